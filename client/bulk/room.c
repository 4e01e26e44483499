/* Decides which backdated records and replacements fit under their key's count limit.
 *
 * Imports and corrections do not count toward the limit, but a key keeps at most twice the limit in all. So a reading
 * keeps its full life as long as no more uncounted versions follow it than the limit. The history is read backward to
 * see how many do. Another import can take the rest, so the shard refuses a record above a ceiling of version numbers,
 * and the key is planned again. Withdrawals take no room. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"

#define PAGE_FIRST 32U
#define PAGE_MAX   4096U

/* Does it replace the current value? */
static bool replaces_current(const struct bulk_record *record)
{
    return bulk__supersedes(record) && !record->backdated;
}

/* --- Admitting records --- */

/* The uncounted versions that the pending records need beside the backdated ones. */
static uint64_t count_overhead(const struct bulk_key *key)
{
    uint64_t replacements = 0;
    bool restates = false;
    for (const struct bulk_record *record = key->records; record != NULL; record = record->later) {
        replacements += replaces_current(record);
        restates = record->state == BULK_PENDING ? record->backdated : restates;
    }
    return replacements + restates;
}

/* sorted[at] does not fit. A full key keeps the newer records, but a correction is never stored in part. */
static void handle_no_room(struct bulk_key *key, size_t at)
{
    const struct bulk_plan *plan = &key->plan;
    const struct bulk_record *record = key->bulk->sorted[at];
    bool refuses = plan->latest != 0 && plan->latest - plan->oldest + 1 < key->count_limit && key->stored == 0;
    char why[CLIENT_DETAIL_BYTES];
    for (; at < key->end; at++)
        refuses |= bulk__supersedes(key->bulk->sorted[at]);
    if (!refuses) {
        bulk__leave_out_below(key, record->time + 1);
        return;
    }
    (void)snprintf(why, sizeof(why),
                   "the pool keeps %" PRIu64 " versions of %.*s and has room for %" PRIu64
                   " older records or replacements, so more " BULK_EVICTS_TEXT,
                   key->count_limit, (int)MIN(record->put->key_size, 80), record->put->key, plan->room);
    bulk__refuse_past(key, record, why);
}

/* The ceiling includes the spare room, so that a live writer does not invalidate every plan. */
static void admit_newest(struct bulk_key *key)
{
    struct bulk_plan *plan = &key->plan;
    uint64_t spare = plan->room, number = plan->latest;
    for (size_t at = key->first; at < key->end; at++)
        if (bulk__is_pending_past(key->bulk->sorted[at]) && spare-- == 0) {
            handle_no_room(key, at);
            spare = 0;
            break;
        }
    for (const struct bulk_record *record = key->records; record != NULL && plan->latest != 0; record = record->later) {
        number += record->state == BULK_PENDING;
        if (bulk__is_pending_past(record) || replaces_current(record))
            plan->ceiling = MIN(number + MIN(spare, BULK_CEILING_SPAN), plan->latest + BULK_CEILING_SPAN);
    }
}

static void end_plan(struct bulk_key *key)
{
    struct bulk_plan *plan = &key->plan;
    const uint64_t allowance = key->count_limit > 1 ? key->count_limit : 0, used = plan->used + count_overhead(key);
    plan->room = allowance - MIN(allowance, used);
    key->has_planned = true;
    size_t at = key->first;
    while (at < key->end && !replaces_current(key->bulk->sorted[at]))
        at++;
    if (!key->bulk->evicts && at < key->end && plan->has_needed && used > allowance)
        handle_no_room(key, at);
    else if (!key->bulk->evicts)
        admit_newest(key);
    bulk__plan_coverage(key);
}

/* --- Reading the history --- */

static bool has_label(const struct sluice_object *version, const char *name)
{
    return labels_have(version->labels, version->labels_size, name);
}

/* False: earlier versions do not matter. The numbers that a history skips are restatements, which do not count. */
static bool step_back(struct bulk_key *key, const struct sluice_object *version)
{
    struct bulk_plan *plan = &key->plan;
    const uint64_t time = version->object_time_ns, versions = plan->latest - version->version + 1;
    if (!has_label(version, BACKDATED_LABEL) && !has_label(version, RESTATED_LABEL) &&
        !has_label(version, REINSTATED_LABEL) && time != WITHDRAWAL_TIME) {
        if (time <= plan->live_from)
            return false;
        plan->counted += plan->replaced_time == 0 || time < plan->replaced_time;
        plan->replaced_time = has_label(version, REPLACES_LABEL) ? time : 0;
    }
    /* The restatement after a withdrawal takes no room either. */
    if (time == WITHDRAWAL_TIME || has_label(version, REINSTATED_LABEL))
        plan->weightless += time == WITHDRAWAL_TIME && version->version < plan->unread ? 2 : 1;
    else
        plan->weighted += !has_label(version, RESTATED_LABEL) && !has_label(version, SLUICE_SOURCE_TIME_LABEL);
    plan->unread = version->version - 1;
    if (time != WITHDRAWAL_TIME)
        plan->earliest_time = MIN(plan->earliest_time, time);
    if (!version->deleted && !has_label(version, SUPERSEDED_LABEL) && !bulk__will_replace(key, time)) {
        plan->used = versions - plan->counted - plan->weightless;
        plan->has_needed = true;
    }
    if (plan->counted + plan->arriving < key->count_limit)
        return plan->weighted / 2 < key->count_limit;
    /* A repeated import must not bring back the rows that the limit has removed. */
    if (!key->bulk->evicts)
        bulk__leave_out_below(key, plan->earliest_time);
    return false;
}

static void on_page(void *arg, const struct sluice_answer *answer);

static void read_page(struct bulk_key *key)
{
    const struct bulk_plan *plan = &key->plan;
    const uint32_t limit = (uint32_t)MIN(PAGE_FIRST + 4 * (plan->latest - plan->unread), PAGE_MAX);
    bulk__read_history(key, (struct sluice_history){.version_to = plan->unread, .descending = true, .limit = limit},
                       on_page);
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    bool more = true;
    if (!bulk__has_versions(key, answer))
        return;
    if (!key->has_planned) /* a long history must not use up the timeout, but endless plans must */
        task__renew(&key->bulk->task);
    for (size_t i = 0; more && i < answer->object_count; i++)
        more = step_back(key, &answer->objects[i]);
    if (more && answer->cursor != NULL && key->plan.unread >= key->plan.oldest)
        read_page(key);
    else
        end_plan(key);
}

static void on_latest(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    struct bulk_plan *plan = &key->plan;
    uint64_t pending = 0, earliest = UINT64_MAX;
    if (!bulk__has_versions(key, answer))
        return;
    for (const struct bulk_record *record = key->records; record != NULL; record = record->later) {
        pending += record->state == BULK_PENDING;
        plan->arriving += record->state == BULK_PENDING && !record->backdated && !bulk__supersedes(record);
        earliest = bulk__is_pending_past(record) ? MIN(earliest, record->time) : earliest;
    }
    plan->latest = plan->unread = answer->objects->version;
    plan->earliest_time = UINT64_MAX;
    /* Live records that come out of order may push out older readings, like any other live write. */
    if (!key->bulk->replaces && earliest > key->bulk->task.client->seen_time - BACKDATED_LIVE_NS)
        plan->live_from = earliest;
    const uint64_t retained = plan->latest - plan->oldest + 1;
    const bool is_ample = retained + pending + PAGE_MAX < key->count_limit;
    plan->used = is_ample ? retained : 0;
    if (is_ample || plan->arriving >= key->count_limit)
        end_plan(key);
    else
        read_page(key);
}

void bulk__plan_room(struct bulk_key *key)
{
    if (key->count_limit == 0)
        bulk__plan_coverage(key);
    else if (key->plan.oldest == 0)
        end_plan(key);
    else
        bulk__read_history(key, (struct sluice_history){.descending = true, .limit = 1}, on_latest);
}
