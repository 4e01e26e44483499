/* Decides which pending records are backdated. For each key it reads:
 *
 * 1. the current value, below whose event time a record is backdated;
 * 2. the oldest version, below whose event time retention may have removed readings. */
#include <stdio.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"

/* Follows the key's current value through its pending records. Returns the first backdated one, or NULL. */
static const struct bulk_record *mark_backdated(struct bulk_key *key, const struct sluice_object *current, uint64_t now)
{
    uint64_t current_time = current != NULL ? current->object_time_ns : 0;
    uint64_t below = current != NULL ? backdated_below(current_time, current->time_ns) : 0;
    const struct bulk_record *first = NULL;
    key->plan = (struct bulk_plan){.since = current != NULL ? current->time_ns : 0};
    for (struct bulk_record *record = key->records; record != NULL; record = record->later) {
        if (record->state != BULK_PENDING)
            continue;
        /* A correction is no live reading, even on a relative clock. */
        const bool corrects = (key->bulk->replaces || record->replaces) && record->ties > 0;
        record->backdated = record->guarded && record->time < (corrects ? current_time : below);
        if (!record->backdated) {
            current_time = record->time != 0 ? record->time : now;
            below = backdated_below(current_time, now);
        } else if (first == NULL) {
            first = record;
        }
    }
    return first;
}

/* Most labels are too short to reach either limit, because each takes at least three bytes. */
static bool has_few_labels(const struct sluice_operation *put)
{
    return put->labels_size / 3 < SLUICE_LABELS_MAX - 1;
}

bool bulk__can_restate(const struct bulk_record *record)
{
    const struct sluice_operation *put = record->put;
    struct stored_labels labels;
    return has_few_labels(put) || (labels_mark(put->labels, put->labels_size, RESTATED_LABEL, record->time, &labels) &&
                                   labels_fit_with_marks(labels.text, labels.size));
}

static bool can_backdate(const struct sluice_operation *put)
{
    struct stored_labels labels;
    return has_few_labels(put) ||
           labels_backdate(put->labels, put->labels_size, &(struct coverage){.span_end = 1}, &labels);
}

/* A pending record that has no room for the mark that it needs, or NULL. */
static const struct bulk_record *find_unmarkable(const struct bulk_key *key)
{
    const struct bulk_record *current = NULL, *restated = NULL;
    for (const struct bulk_record *record = key->records; record != NULL; record = record->later) {
        if (record->state != BULK_PENDING)
            continue;
        if (record->backdated && !can_backdate(record->put))
            return record;
        current = record->backdated ? current : record;
        restated = record->backdated ? current : NULL;
    }
    return restated != NULL && !bulk__can_restate(restated) ? restated : NULL;
}

/* Without marks, the key's records can only be ordinary puts. */
static void handle_unmarkable(struct bulk_key *key, const struct bulk_record *cause, const char *why)
{
    char detail[CLIENT_DETAIL_BYTES];
    if (key->bulk->evicts && !key->bulk->replaces) {
        for (struct bulk_record *record = key->records; record != NULL; record = record->later)
            record->guarded = record->backdated = false;
        return;
    }
    (void)snprintf(detail, sizeof(detail), "%s%s", why,
                   key->bulk->replaces ? "" : "; the option evict stores all records and makes the last one current");
    bulk__refuse_past(key, cause, detail);
}

bool bulk__will_replace(const struct bulk_key *key, uint64_t time)
{
    struct bulk_record *const *sorted = key->bulk->sorted;
    size_t low = key->first;
    for (size_t high = key->end; (key->bulk->replaces || key->bulk->merges) && low < high;) {
        const size_t middle = (low + high) / 2;
        if (sorted[middle]->time > time)
            low = middle + 1;
        else
            high = middle;
    }
    return low < key->end && sorted[low]->time == time && bulk__supersedes(sorted[low]);
}

void bulk__leave_out_below(struct bulk_key *key, uint64_t time)
{
    for (struct bulk_record *record = key->records; record != NULL; record = record->later)
        if (bulk__is_pending_past(record) && record->time < time) {
            record->state = BULK_OMITTED;
            key->bulk->request.result->skipped++;
            key->bulk->losses->left_out++;
        }
}

bool bulk__has_versions(struct bulk_key *key, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK && answer->object_count > 0)
        return true;
    if (answer->status == SLUICE_OK || answer->status == SLUICE_GONE || answer->status == SLUICE_NOT_FOUND)
        key->bulk->must_plan = true;
    else if (answer->status == SLUICE_CORRUPT) /* the shard would refuse the write with this status too */
        (void)bulk__refuse_key(
            key, SLUICE_UNPROCESSABLE,
            "an index record of this key is corrupt; use another key, wait for its repair from another "
            "replica, or restore a backup");
    else
        (void)bulk__fail(key->bulk, key->records, answer->status, answer->detail);
    bulk__key_done(key);
    return false;
}

static void on_oldest(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    if (!bulk__has_versions(key, answer))
        return;
    key->plan.oldest = answer->objects->version;
    key->plan.oldest_time = answer->objects->object_time_ns;
    if (key->lane->refusals + key->lane->refused > 1 && key->plan.oldest > 1)
        bulk__leave_out_below(key, key->plan.oldest_time);
    bulk__plan_room(key);
}

static void on_current(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    struct stored_labels labels;
    const struct sluice_object *current = answer->status == SLUICE_OK ? answer->objects : NULL;
    if (answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED && !bulk__has_versions(key, answer))
        return;
    const struct bulk_record *first = mark_backdated(key, current, key->bulk->task.client->seen_time);
    key->bulk->largest_current = MAX(key->bulk->largest_current, current != NULL ? current->size : 0);
    const char *why = first != NULL && current != NULL ? bulk__restated_labels(current, &labels) : NULL;
    /* An import's marks count toward the limits of labels. */
    if (why == NULL && first != NULL && current != NULL && !labels_fit_with_marks(labels.text, labels.size))
        why = BULK_LABELS_TEXT;
    const bool replaces_current =
        key->count_limit > 1 && current != NULL && bulk__will_replace(key, current->object_time_ns);
    const struct bulk_record *unmarkable = why != NULL ? first : find_unmarkable(key);
    if (unmarkable != NULL) {
        handle_unmarkable(key, unmarkable, why != NULL ? why : BULK_LABELS_TEXT);
    } else if (replaces_current || (first != NULL && answer->status != SLUICE_NOT_FOUND)) {
        bulk__read_history(key, (struct sluice_history){.limit = 1}, on_oldest);
        return;
    } else if (first != NULL) {
        bulk__plan_room(key);
        return;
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
