#include "core/versions/order.h"

#include <sys/param.h>

#include "core/versions/corrections.h"
#include "core/versions/ties.h"

static uint32_t class_of(uint64_t lead)
{
    return 63 - (uint32_t)__builtin_clzll(lead | UINT64_C(1) << ORDER_CLASS_MIN);
}

static enum sluice_status search(struct versions *self, const struct version *version, uint32_t *out)
{
    const struct slice key = {version->key, version->key_size};
    const uint64_t own = MAX(version->time, version->object_time);
    struct order_reach all;
    struct order_reach near;
    enum sluice_status status = order__reach(self, key, UINT64_MAX, version->time, &all);
    if (status != SLUICE_OK)
        return status;
    const uint64_t highest = MAX(all.time, all.gone);
    if (all.number == version->version && highest == version->object_time)
        *out = ORDER_TIED;
    /* A search that has stopped can stand at a later version, whose lead is not in this one's flags. */
    if (highest <= own || (all.number == 0 && version_ahead_class(version->flags) == 0))
        return SLUICE_OK;
    const uint32_t class = class_of(highest - version->time);
    status = order__reach(self, key, version->time + (UINT64_C(1) << class) - 1, version->time, &near);
    if (status == SLUICE_OK)
        *out = class | (MAX(near.time, near.gone) > own ? ORDER_NEAR : 0);
    return status;
}

enum sluice_status versions_order_of(struct versions *self, const struct version *version, bool is_first, uint32_t *out)
{
    const bool timed = (version->flags & VERSION_OBJECT_TIME) != 0;
    const bool withdrawn = (version->flags & VERSION_TOMBSTONE) != 0 && version->object_time == WITHDRAWAL_TIME;
    *out = ORDER_UNKNOWN;
    if (version->version == 1 || withdrawn)
        return SLUICE_OK;
    if (!timed) { /* its times differ if it stands for a backdated version; see versions_current_as */
        *out = version->object_time != version->time ? ORDER_AFTER : ORDER_UNKNOWN;
        return SLUICE_OK;
    }
    if (version_is_in_order(version->flags)) {
        *out = (version->flags & VERSION_TIED) != 0 ? ORDER_TIED : ORDER_AFTER;
        return SLUICE_OK;
    }
    const enum sluice_status status = is_first ? search(self, version, out) : SLUICE_OK;
    /* A corrupt index must not keep the version out of the backup. */
    return status == SLUICE_GONE || status == SLUICE_NOT_FOUND || status == SLUICE_CORRUPT ? SLUICE_OK : status;
}

enum sluice_status versions_restore_order(struct versions *self, const struct version *latest, struct version *next,
                                          bool tied)
{
    uint64_t later = 0;
    uint32_t count = 0;
    const bool follows_reading = latest->version != 0 && (latest->flags & VERSION_LATE) == 0;
    if ((next->flags & VERSION_LATE) != 0 || (follows_reading && next->object_time < latest->object_time))
        return SLUICE_OK;
    if (latest->version != 0 && !version_is_in_order(latest->flags) && !version_is_in_order(next->flags) &&
        next->object_time != UINT64_MAX) {
        const enum sluice_status status =
            ties__times_from(self, (struct slice){next->key, next->key_size}, next->object_time + 1, 1, &later, &count);
        if (status != SLUICE_OK && status != SLUICE_GONE && status != SLUICE_NOT_FOUND)
            return status;
    }
    tied = tied || (follows_reading && next->object_time == latest->object_time);
    if (count == 0)
        next->flags = (next->flags & ~VERSION_TIED) | VERSION_IN_ORDER | (tied ? VERSION_TIED : 0);
    return SLUICE_OK;
}
