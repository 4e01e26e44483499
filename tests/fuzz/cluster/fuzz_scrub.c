/* A scrub message that the parser accepts is written back byte for byte. */
#include <string.h>

#include "core/base/panic.h"
#include "core/shard/scrub/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const uint8_t *data, size_t size)
{
    struct scrub_message message;
    struct bytes written = {0};
    if (scrub_message_read(data, size, &message) && scrub_message_write(&message, &written) == SLUICE_OK)
        ASSERT(written.size == size && memcmp(written.data, data, size) == 0);
    bytes_free(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct scrub_head head;
    struct bytes fitted = {0};
    check(data, size);
    if (size < sizeof(head) || bytes_append(&fitted, data, size) != SLUICE_OK)
        return 0;
    /* Random sizes would hardly ever add up. */
    memcpy(&head, data, sizeof(head));
    size_t rest = size - sizeof(head);
    head.type %= SCRUB_WORKING + 2;
    head.digest_count = (uint16_t)(head.digest_count % (rest / sizeof(uint64_t) + 1));
    rest -= head.digest_count * sizeof(uint64_t);
    head.from_size = (uint16_t)(head.from_size % (rest + 1));
    head.to_size = (uint16_t)(rest - head.from_size);
    memcpy(fitted.data, &head, sizeof(head));
    check(fitted.data, size);
    bytes_free(&fitted);
    return 0;
}
