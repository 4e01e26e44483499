/* The descriptor in a content type, and the record of an upload: what is accepted is within the limits, and is written
 * back as the same bytes. */
#include <stdint.h>
#include <string.h>

#include "api/sluice_large.h"
#include "core/base/panic.h"
#include "protocol/large.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *type = (const char *)data;
    const struct sluice_large *found = large_find(type, size);
    ASSERT(large_value_size(type, size, 0) == (found != NULL ? large_size(found) : 0));
    if (found != NULL) {
        const struct sluice_large again = large_make(found->id, large_size(found), large_crc(found));
        const size_t end = (size_t)((const char *)(found + 1) - type);
        ASSERT(memcmp(&again, found, sizeof(again)) == 0);
        ASSERT(large_size(found) > WIRE_VALUE_BYTES_MAX && large_size(found) <= SLUICE_LARGE_BYTES_MAX);
        ASSERT(end == wire_type_size(type, size) && wire_trace(type, end) == NULL && large_find(type, end) == found);
    }
    struct large_record record;
    if (large_record_read(data, size, &record))
        ASSERT(size == sizeof(record) + record.key_size && record.key_size <= WIRE_KEY_BYTES_MAX &&
               record.size <= SLUICE_LARGE_BYTES_MAX);
    return 0;
}
