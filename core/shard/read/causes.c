#include "core/shard/read/causes.h"

enum sluice_status causes__next(struct versions *versions, uint64_t least, uint64_t *out)
{
    struct version list;
    const enum sluice_status status =
        versions_latest(versions, (struct slice){CAUSES_KEY, strlen(CAUSES_KEY)}, true, &list);
    *out = UINT64_MAX;
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    for (size_t low = 0, high = list.value_size / sizeof(uint64_t); low < high;) {
        const size_t middle = (low + high) / 2;
        uint64_t number;
        memcpy(&number, (const uint8_t *)list.value + middle * sizeof(number), sizeof(number));
        if (number < least) {
            low = middle + 1;
        } else {
            high = middle;
            *out = number;
        }
    }
    version_release(&list);
    return SLUICE_OK;
}

enum sluice_status causes__has(struct versions *versions, uint64_t digest, bool *out)
{
    uint64_t next;
    const enum sluice_status status = causes__next(versions, digest, &next);
    *out = next == digest;
    return status;
}
