/* Decides which pending records are backdated, and whether their key has room for them. For each key it reads:
 *
 * 1. the current value, below whose event time a record is backdated;
 * 2. the oldest version, below whose event time retention may have removed readings;
 * 3. under a count limit, the latest version and those that the records would push out.
 *
 * A backdated record fits only if no version that it pushes out has a later event time. Other writers can
 * take that room, so the shard refuses a record above a ceiling of version numbers, and the key is planned again. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"

#define OVERHANG_NS_MAX     (24 * BACKDATED_LIVE_NS)
#define LOOKAHEAD_SHIFT_MAX 12U

static bool is_pending_past(const struct bulk_record *record)
{
    return record->state == BULK_PENDING && record->backdated;
}

/* Follows the key's current value through its pending records. Returns the first backdated one, or NULL. */
static const struct bulk_record *mark_backdated(struct bulk_key *key, const struct sluice_object *current, uint64_t now)
{
    uint64_t current_time = current != NULL ? current->object_time_ns : 0;
    uint64_t below = current != NULL ? backdated_below(current_time, current->time_ns) : 0;
    const struct bulk_record *first = NULL;
    key->plan = (struct bulk_plan){.at = key->first};
    key->plans++;
    for (struct bulk_record *record = key->records; record != NULL; record = record->later) {
        if (record->state != BULK_PENDING)
            continue;
        /* A correction is no live reading, even on a relative clock. */
        const bool corrects = key->bulk->replaces && record->ties > 0;
        record->backdated = record->guarded && record->time < (corrects ? current_time : below);
        if (!record->backdated) {
            current_time = record->time != 0 ? record->time : now;
            below = backdated_below(current_time, now);
        } else if (first == NULL) {
            first = record;
        }
        key->plan.added = record->backdated; /* the restatement */
        key->plan.pending++;
    }
    return first;
}

/* The records before the key's history cover the time up to where the next one was due. */
static void find_span(struct bulk_key *key)
{
    uint64_t last = 0, previous = 0, interval = 1;
    for (size_t i = key->first; i < key->end; i++) {
        const struct bulk_record *record = key->bulk->sorted[i];
        if (!is_pending_past(record) || record->time >= key->plan.oldest_time)
            continue;
        last = MAX(last, record->time);
        interval = previous == 0 ? interval : MAX(interval, previous - record->time);
        previous = record->time;
    }
    key->plan.until = last + MIN(interval, OVERHANG_NS_MAX);
}

static void leave_out_below(struct bulk_key *key, uint64_t time)
{
    for (struct bulk_record *record = key->records; record != NULL; record = record->later)
        if (is_pending_past(record) && record->time < time) {
            record->state = BULK_OMITTED;
            key->bulk->request.result->skipped++;
            key->bulk->losses->left_out++;
        }
}

/* A full key keeps its newest readings. Filling another with a part of the past would only cost it live ones later. */
static void handle_no_room(struct bulk_key *key, const struct bulk_record *record)
{
    const struct bulk_plan *plan = &key->plan;
    const uint64_t retained = plan->latest - plan->oldest + 1;
    char why[CLIENT_DETAIL_BYTES];
    if (plan->latest == 0 || retained >= key->count_limit || key->stored > 0) {
        leave_out_below(key, record->time + 1);
        return;
    }
    (void)snprintf(
        why, sizeof(why),
        "the pool keeps %" PRIu64 " versions of %.*s, which has %" PRIu64 ", so %" PRIu64 " more " BULK_EVICTS_TEXT,
        key->count_limit, (int)MIN(record->put->key_size, 80), record->put->key, retained, plan->pending + 1);
    (void)bulk__fail(key->bulk, record, SLUICE_UNPROCESSABLE, why);
}

/* Admits records, the newest first, until the next one would push out this version. False: all are decided. */
static bool admit_before(struct bulk_key *key, uint64_t version)
{
    struct bulk_plan *plan = &key->plan;
    for (; plan->at < key->end; plan->at++) {
        const struct bulk_record *record = key->bulk->sorted[plan->at];
        if (record->state != BULK_PENDING)
            continue;
        const uint64_t number = plan->latest + plan->added + 1;
        if (number - MIN(number, key->count_limit) >= version)
            return true;
        if (record->backdated && (record->time < plan->evicted_time || plan->added >= key->count_limit)) {
            handle_no_room(key, record);
            return false;
        }
        plan->added++;
    }
    return false;
}

/* False: the key's turn has ended. One that has changed meanwhile is planned again. */
static bool has_versions(struct bulk_key *key, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK && answer->object_count > 0)
        return true;
    if (answer->status == SLUICE_OK || answer->status == SLUICE_GONE || answer->status == SLUICE_NOT_FOUND)
        key->bulk->must_plan = true;
    else
        (void)bulk__fail(key->bulk, key->records, answer->status, answer->detail);
    bulk__key_done(key);
    return false;
}

/* Is it a reading that neither an earlier correction nor a pending one supersedes? */
static bool is_needed(const struct bulk_key *key, const struct sluice_object *version)
{
    if (version->deleted || labels_have(version->labels, version->labels_size, SUPERSEDED_LABEL))
        return false;
    struct bulk_record *const *sorted = key->bulk->sorted;
    size_t low = key->first;
    for (size_t high = key->end; key->bulk->replaces && low < high;) {
        const size_t middle = (low + high) / 2;
        if (sorted[middle]->time > version->object_time_ns)
            low = middle + 1;
        else
            high = middle;
    }
    return low == key->end || sorted[low]->time != version->object_time_ns || !sorted[low]->replaces ||
           sorted[low]->state != BULK_PENDING;
}

/* Ends the plan. The ceiling leaves room for the restatement. It includes the room of any further versions that the
 * records may push out, so that a live writer does not invalidate every plan. */
static void set_ceiling(struct bulk_key *key, const struct sluice_object *further, size_t count)
{
    struct bulk_plan *plan = &key->plan;
    uint64_t number = plan->latest, earliest = UINT64_MAX, needed = plan->oldest;
    for (const struct bulk_record *record = key->records; record != NULL; record = record->later) {
        number += record->state == BULK_PENDING;
        if (is_pending_past(record)) {
            plan->ceiling = number;
            earliest = MIN(earliest, record->time);
        }
    }
    for (size_t i = 0; i < count && plan->evicted_time <= earliest &&
                       (!is_needed(key, &further[i]) || further[i].object_time_ns <= earliest);
         i++)
        needed = further[i].version + 1;
    const uint64_t highest = needed + MIN(key->count_limit, INT64_MAX) - 2;
    plan->ceiling = MIN(MAX(plan->ceiling, highest), plan->latest + BULK_CEILING_SPAN);
    bulk__key_done(key);
}

static void on_evicted(void *arg, const struct sluice_answer *answer);

static void read_evicted(struct bulk_key *key, uint64_t from)
{
    const struct bulk_plan *plan = &key->plan;
    const uint32_t lookahead = 1U << MIN(2 * key->plans, LOOKAHEAD_SHIFT_MAX);
    if (admit_before(key, from > plan->latest ? UINT64_MAX : from))
        bulk__read_history(key,
                           (struct sluice_history){.version_from = from,
                                                   .version_to = plan->latest,
                                                   .limit = (uint32_t)plan->pending + lookahead},
                           on_evicted);
    else
        set_ceiling(key, NULL, 0);
}

static void on_evicted(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    if (!has_versions(key, answer))
        return;
    for (size_t i = 0; i < answer->object_count; i++) {
        if (!admit_before(key, answer->objects[i].version)) {
            set_ceiling(key, answer->objects + i, answer->object_count - i);
            return;
        }
        if (is_needed(key, &answer->objects[i]))
            key->plan.evicted_time = MAX(key->plan.evicted_time, answer->objects[i].object_time_ns);
    }
    read_evicted(key, answer->objects[answer->object_count - 1].version + 1);
}

static void on_latest(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    if (!has_versions(key, answer))
        return;
    const uint64_t latest = key->plan.latest = answer->objects->version;
    read_evicted(key, MAX(key->plan.oldest, latest - MIN(latest, key->count_limit) + 1));
}

static void on_oldest(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    if (!has_versions(key, answer))
        return;
    key->plan.oldest = answer->objects->version;
    key->plan.oldest_time = answer->objects->object_time_ns;
    find_span(key);
    if (key->lane->refusals + key->lane->refused > 1 && key->plan.oldest > 1)
        leave_out_below(key, key->plan.oldest_time);
    if (key->count_limit != 0 && !key->bulk->evicts)
        bulk__read_history(key, (struct sluice_history){.descending = true, .limit = 1}, on_latest);
    else
        bulk__key_done(key);
}

static void on_current(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    struct sluice_labels labels;
    const struct sluice_object *current = answer->status == SLUICE_OK ? answer->objects : NULL;
    if (answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED && !has_versions(key, answer))
        return;
    const struct bulk_record *first = mark_backdated(key, current, key->bulk->task.client->seen_time);
    key->bulk->largest_current = MAX(key->bulk->largest_current, current != NULL ? current->size : 0);
    const char *why = first != NULL && current != NULL ? bulk__restated_labels(current, &labels) : NULL;
    if (why != NULL) {
        (void)bulk__fail(key->bulk, first, SLUICE_UNPROCESSABLE, why);
    } else if (first != NULL && answer->status != SLUICE_NOT_FOUND) {
        bulk__read_history(key, (struct sluice_history){.limit = 1}, on_oldest);
        return;
    } else if (first != NULL && key->count_limit != 0 && !key->bulk->evicts) {
        (void)admit_before(key, UINT64_MAX);
    }
    bulk__key_done(key);
}

bool bulk__plan(struct bulk_key *key)
{
    const struct bulk_record *record = key->records;
    while (record != NULL && (record->state != BULK_PENDING || !record->guarded))
        record = record->later;
    if (record != NULL)
        bulk__read_current(key, false, on_current);
    return record != NULL;
}
