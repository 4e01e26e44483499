/* The first version of an object that the retention rules keep. Both tiers and all reads decide it here. */
#include <sys/param.h>

#include "core/versions/readings/backdated.h"
#include "core/versions/retention.h"
#include "protocol/event_time/corrections.h"
#include "protocol/retained.h"

struct retention__newest retention__newest_of(const struct version *version)
{
    const bool deleted = (version->flags & VERSION_TOMBSTONE) != 0;
    return (struct retention__newest){
        .number = version->version,
        .time = version->time,
        .object_time = version->object_time,
        .flags = version->flags,
        .backdated = version_is_backdated(version),
        .stand_in = restored_is_stand_in(deleted, version->content_type, version->content_type_size)};
}

static bool needs_earlier(const struct retention__newest *version)
{
    const uint32_t timed = VERSION_RESTORED | VERSION_OBJECT_TIME, flags = version->flags;
    return (flags & timed) == timed && !version_is_reimported(flags) &&
           (!version_is_in_order(flags) || version->object_time == WITHDRAWAL_TIME);
}

/* From a restored version that is late or out of order back to the last one that is in order, or to a gap. A cut has
 * one version for each hold, its own, and one reading. A version that repeats the one before may stand for a
 * withdrawal (versions_current_as), and so counts as a gap. */
static enum sluice_status reach_reading(retention__newest_at newest_at, const struct counted_key *key,
                                        struct retention__newest version, uint64_t *out)
{
    for (uint32_t i = 0; i <= VERSIONS_HOLDS_MAX && needs_earlier(&version); i++) {
        struct retention__newest before;
        const enum sluice_status status = newest_at(key->arg, version.time - 1, &before);
        if (status != SLUICE_OK)
            return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
        const bool repeats = before.object_time == version.object_time && !version.backdated && needs_earlier(&before);
        if (before.number + 1 != version.number || before.stand_in || repeats)
            break;
        *out = before.number;
        version = before;
    }
    return SLUICE_OK;
}

static enum sluice_status apply_rules(const struct versions_retention *self, retention__newest_at newest_at,
                                      const struct counted_key *key, struct retention__first *out,
                                      struct retention__newest *at_cutoff)
{
    out->by_rules = out->kept = 1;
    for (uint32_t i = 0; i <= self->rule_count; i++) {
        bool purge = i == self->rule_count;
        uint64_t time = purge ? self->purged_time : self->rules[i].time;
        uint64_t keep = purge ? 0 : self->rules[i].keep;
        struct retention__newest newest;
        enum sluice_status status = time == 0 ? SLUICE_NOT_FOUND : newest_at(key->arg, time, &newest);
        if (status == SLUICE_NOT_FOUND)
            continue;
        if (status != SLUICE_OK)
            return status;
        if (i + 1 == self->rule_count)
            *at_cutoff = newest;
        bool counts = purge ? (newest.flags & VERSION_TOMBSTONE) && retention__purges(self, newest.time, newest.flags)
                            : newest.number >= keep;
        uint64_t from = counts ? newest.number - keep + 1 : 1;
        if (from > out->by_rules && keep > 1 && (newest.flags & VERSION_IMPORTED) != 0)
            status = counted_first(key, keep, newest.number, newest.time, &from);
        out->by_rules = MAX(out->by_rules, from);
        if (keep == 1 && self->purged_time == VERSIONS_SPARES_READINGS)
            status = reach_reading(newest_at, key, newest, &from);
        if (status != SLUICE_OK)
            return status;
        out->kept = MAX(out->kept, from);
    }
    return SLUICE_OK;
}

/* Of the states at the cutoff and at holds that lie within the history, the earliest reaches back furthest. All
 * replicas store the versions that decide this. */
enum sluice_status retention__first_kept(const struct versions_retention *self, retention__newest_at newest_at,
                                         retention__current_of current_of, const struct counted_key *key,
                                         struct retention__first *out)
{
    struct retention__newest earliest = {0}, held;
    enum sluice_status status = apply_rules(self, newest_at, key, out, &earliest);
    out->at_cutoff = earliest.number;
    if (status != SLUICE_OK || out->by_rules == 1)
        return status;
    for (uint32_t i = self->hold_count; i-- > 0 && earliest.number > out->by_rules;) {
        if (self->holds[i] >= earliest.time)
            continue;
        status = newest_at(key->arg, self->holds[i], &held);
        if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
            return status;
        if (status == SLUICE_NOT_FOUND || held.number < out->by_rules)
            break;
        earliest = held;
    }
    uint64_t current = 0;
    status = earliest.backdated ? current_of(key->arg, &earliest, &current) : SLUICE_OK;
    if (current != 0 && current < out->kept)
        out->kept = current;
    return status;
}
