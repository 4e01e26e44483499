/* Gives each backdated record its coverage: see protocol/event_time/backdated.h.
 *
 * The coverage ends at the next reading that retention will remove first: a stored one, or a record that is sent
 * earlier. One pass back through the event times merges the records with the key's history. */
#include <sys/param.h>

#include "client/bulk/bulk__.h"

#define INTERVAL_NS_MAX (24 * BACKDATED_LIVE_NS)
#define PAGE_MIN        16U
#define PAGE_MAX        4096U

static uint64_t after(const struct bulk_span *span, uint64_t intervals)
{
    return span->last + MIN(intervals * span->interval, UINT64_MAX - 1 - span->last);
}

/* Retention may have removed readings just before the key's oldest version, so no span crosses that. */
static void find_spans(struct bulk_key *key)
{
    struct bulk_plan *plan = &key->plan;
    uint64_t previous = 0;
    for (size_t i = key->first; i < key->end; i++) {
        const struct bulk_record *record = key->bulk->sorted[i];
        struct bulk_span *span = &plan->spans[record->time < plan->oldest_time];
        if (!bulk__is_pending_past(record))
            continue;
        if (span->interval == 0)
            *span = (struct bulk_span){record->time, 1};
        else
            span->interval = MAX(span->interval, MIN(previous - record->time, INTERVAL_NS_MAX));
        plan->lowest = record->time != previous ? i : plan->lowest;
        previous = record->time;
    }
}

/* `bound` is the nearest record with a later event time that is sent earlier. */
static void find_bound(struct bulk_plan *plan, struct bulk_record *record)
{
    const bool tied = plan->above != NULL && plan->above->time == record->time;
    record->coverage = (struct coverage){.flags = tied || plan->equal.time == record->time ? COVERAGE_TIED : 0};
    record->bound = tied ? plan->beyond : plan->above;
    if (!tied) {
        plan->beyond = plan->above;
        plan->above = record;
    }
    while (record->bound != NULL && record->bound > record)
        record->bound = record->bound->bound;
}

static void find_end(const struct bulk_plan *plan, struct bulk_record *record)
{
    const struct bulk_span *span = &plan->spans[record->time < plan->oldest_time];
    struct coverage *coverage = &record->coverage;
    struct bulk_neighbor next = plan->later;
    if (record->bound != NULL && record->bound->time <= next.time)
        next = (struct bulk_neighbor){record->bound->time, record->bound->backdated, .tied = true};
    coverage->end = after(span, 1);
    coverage->span_end = record->time < plan->oldest_time ? coverage->end : 0;
    coverage->since = coverage->span_end != 0 ? plan->since : 0;
    if (next.time > after(span, COVERAGE_SEAM_INTERVALS))
        return;
    coverage->flags |= COVERAGE_CLOSED;
    if (next.time <= coverage->end || next.backdated || plan->oldest <= 1) {
        coverage->end = next.time;
        coverage->flags |= next.tied ? 0 : COVERAGE_SOLE;
    }
}

static uint64_t find_fall(const struct bulk_plan *plan, const struct bulk_record *record)
{
    const struct bulk_record *bound = record->bound;
    if (bound == NULL || bound != plan->beyond || !bound->backdated || bound->time >= plan->later.time ||
        bound->time != record->coverage.end || (record->coverage.flags & COVERAGE_TIED) != 0)
        return 0;
    return bound->coverage.fall != 0 ? bound->coverage.fall : bound->time;
}

/* `previous` is the time of the stored reading before it, or 0. */
static uint64_t find_lead(const struct bulk_key *key, const struct bulk_record *record, uint64_t previous)
{
    const struct bulk_plan *plan = &key->plan;
    const size_t below = bulk__ties_end(key->bulk, plan->lowest);
    if (plan->beyond == NULL || !plan->beyond->backdated || (previous == 0 && plan->oldest > 1 && record->ties > 0))
        return 0;
    if (below < key->end)
        previous = MAX(previous, key->bulk->sorted[below]->time);
    return MIN(MIN(plan->beyond->time - record->time, INTERVAL_NS_MAX), record->time - previous);
}

/* All readings after `time` have been seen. */
static void cover_after(struct bulk_key *key, uint64_t time)
{
    struct bulk_plan *plan = &key->plan;
    for (; plan->covered < key->end; plan->covered++) {
        struct bulk_record *record = key->bulk->sorted[plan->covered];
        if (record->state != BULK_PENDING)
            continue;
        if (record->time <= time)
            return;
        if (plan->equal.time > record->time)
            plan->later = plan->equal;
        find_bound(plan, record);
        find_end(plan, record);
        if (plan->covered == plan->lowest)
            record->coverage.lead = find_lead(key, record, time);
        else /* the label has no room for both */
            record->coverage.fall = find_fall(plan, record);
    }
}

static void meet(struct bulk_key *key, const struct sluice_object *version)
{
    struct bulk_plan *plan = &key->plan;
    const uint64_t time = version->object_time_ns;
    cover_after(key, time);
    if (bulk__will_replace(key, time))
        return;
    if (time < after(&plan->spans[1], 1))
        plan->since = MIN(plan->since, version->time_ns);
    const bool tied = plan->equal.time == time;
    if (!tied)
        plan->later = plan->equal;
    plan->equal = (struct bulk_neighbor){time, labels_backdated(version->labels, version->labels_size), tied};
}

static void on_page(void *arg, const struct sluice_answer *answer);

static void read_page(struct bulk_key *key, size_t progress, const char *cursor)
{
    const struct sluice_history history = {.time_to_ns = key->plan.read_from,
                                           .limit = (uint32_t)MIN(PAGE_MIN + 4 * progress, PAGE_MAX),
                                           .cursor = cursor,
                                           .descending = true,
                                           .by_object_time = true};
    bulk__read_history(key, history, on_page);
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    struct bulk_plan *plan = &key->plan;
    const size_t before = plan->covered;
    if (answer->status != SLUICE_OK && answer->status != SLUICE_EPOCH_LOST && !bulk__has_versions(key, answer))
        return;
    for (size_t i = 0; i < answer->object_count; i++)
        meet(key, &answer->objects[i]);
    if (answer->cursor == NULL || plan->covered > plan->lowest) {
        cover_after(key, 0);
        key->has_covered = true;
        bulk__key_done(key);
        return;
    }
    /* Skips a dense history between two records, as if it had a reading at every time. */
    const uint64_t next = key->bulk->sorted[plan->covered]->time;
    const bool skips = plan->covered == before && answer->object_count > 0 &&
                       answer->objects[answer->object_count - 1].object_time_ns > next;
    if (skips) {
        if (answer->objects[answer->object_count - 1].object_time_ns < plan->oldest_time)
            plan->since = 0;
        plan->equal = (struct bulk_neighbor){.time = next + 1, .tied = true};
        plan->read_from = next;
    }
    if (!key->has_covered) /* as in room.c */
        task__renew(&key->bulk->task);
    read_page(key, plan->covered - before, skips ? NULL : answer->cursor);
}

void bulk__plan_coverage(struct bulk_key *key)
{
    struct bulk_plan *plan = &key->plan;
    find_spans(key);
    plan->covered = key->first;
    plan->equal.time = plan->later.time = UINT64_MAX;
    plan->read_from =
        MAX(after(&plan->spans[0], COVERAGE_SEAM_INTERVALS), after(&plan->spans[1], COVERAGE_SEAM_INTERVALS));
    if (plan->read_from != 0 && plan->oldest != 0) {
        read_page(key, 0, NULL);
        return;
    }
    cover_after(key, 0);
    bulk__key_done(key);
}
