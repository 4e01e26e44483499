#include "protocol/restored_losses.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PREFIX_BYTES (sizeof(PURGE_TYPE_PREFIX) - 1)
#define DIGITS       (PURGE_TYPE_BYTES - PREFIX_BYTES)

void purge_type_write(uint64_t from_time, char out[PURGE_TYPE_BYTES + 1])
{
    (void)snprintf(out, PURGE_TYPE_BYTES + 1, PURGE_TYPE_PREFIX "%016llx", (unsigned long long)from_time);
}

bool purge_type_read(const char *field, size_t size, uint64_t *from_time)
{
    char digits[DIGITS + 1] = {0};
    if (size < PURGE_TYPE_BYTES || memcmp(field, PURGE_TYPE_PREFIX, PREFIX_BYTES) != 0)
        return false;
    memcpy(digits, field + PREFIX_BYTES, DIGITS);
    if (strspn(digits, "0123456789abcdef") != DIGITS)
        return false;
    *from_time = strtoull(digits, NULL, 16);
    return true;
}
