/* The first version of an object that the retention rules keep. Both tiers and all reads decide it here. */
#include "core/versions/retention.h"

static enum sluice_status apply_rules(const struct versions_retention *self, retention__newest_at newest_at,
                                      const struct counted_key *key, uint64_t *first,
                                      struct retention__newest *at_cutoff)
{
    *first = 1;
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
        if (from > *first && keep > 1 && (newest.flags & VERSION_IMPORTED) != 0)
            status = counted_first(key, keep, newest.number, newest.time, &from);
        if (status != SLUICE_OK)
            return status;
        if (from > *first)
            *first = from;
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
    enum sluice_status status = apply_rules(self, newest_at, key, &out->by_rules, &earliest);
    out->kept = out->by_rules;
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
