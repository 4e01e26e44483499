/* Leaves out refused records, so that sluice__import_each stores the others.
 *
 * A shard refuses a whole command, while other commands with the same keys are in flight. The response is therefore
 * only noted in the key, and the records are left out between two rounds. */
#include <stdio.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"
#include "client/objects/lateness.h"
#include "protocol/map/timing.h"

#define MARGIN_DOUBLINGS_MAX 10U

static void note_first(struct bulk *self, const struct bulk_record *record, const char *why)
{
    const size_t index = (size_t)(record - self->records);
    if (self->refusals->why[0] != '\0' && self->refusals->first <= index)
        return;
    self->refusals->first = index;
    (void)snprintf(self->refusals->why, sizeof(self->refusals->why), "%s", why);
}

static void omit(struct bulk *self, struct bulk_record *record)
{
    if (record->state != BULK_PENDING)
        return;
    record->state = BULK_OMITTED;
    self->request.result->skipped++;
    self->refusals->count++;
}

bool bulk__refuse(struct bulk *self, struct bulk_record *record, enum sluice_status status, const char *why)
{
    if (self->refusals == NULL)
        return bulk__fail(self, record, status, why);
    if (record->state == BULK_PENDING)
        note_first(self, record, why);
    omit(self, record);
    return true;
}

bool bulk__refuse_key(struct bulk_key *key, enum sluice_status status, const char *why)
{
    struct bulk_record *record = key->records;
    while (record != NULL && bulk__refuse(key->bulk, record, status, why))
        record = record->later;
    return record == NULL;
}

void bulk__refuse_past(struct bulk_key *key, const struct bulk_record *cause, const char *why)
{
    struct bulk *self = key->bulk;
    if (self->refusals == NULL) {
        (void)bulk__fail(self, cause, SLUICE_UNPROCESSABLE, why);
        return;
    }
    for (struct bulk_record *record = key->records; record != NULL; record = record->later)
        if (record->backdated || (self->replaces && record->ties > 0))
            (void)bulk__refuse(self, record, SLUICE_UNPROCESSABLE, why);
}

/* --- Responses of shards --- */

bool bulk__can_skip(const struct bulk_key *key, enum sluice_status status)
{
    if (key->bulk->refusals == NULL)
        return false;
    return status == SLUICE_QUOTA_EXCEEDED || status == SLUICE_UNPROCESSABLE || status == SLUICE_TOO_LARGE ||
           status == SLUICE_TRIGGER_POOL || status == SLUICE_CORRUPT ||
           (status == SLUICE_STORAGE_FULL && key->lane->is_volatile);
}

void bulk__note_refused(struct bulk_record *first, bool for_age, const char *why)
{
    struct bulk_key *key = first->key;
    struct bulk_record *record = first;
    if (first->sent_count > 1) {
        for (uint32_t i = 0; i < first->sent_count; i++, record = record->next)
            record->key->is_suspect = true;
        return;
    }
    note_first(key->bulk, first, why);
    if (for_age)
        key->refused_until = MAX(key->refused_until, first->time);
    else if (key->refused_from == NULL || first < key->refused_from)
        key->refused_from = first;
    key->bulk->must_omit = true;
}

void bulk__omit_refused(struct bulk *self)
{
    for (struct bulk_key *key = self->keys; key < self->keys + self->key_count; key++) {
        if (key->refused_from == NULL && key->refused_until == 0)
            continue;
        for (struct bulk_record *record = key->records; record != NULL; record = record->later) {
            if ((key->refused_from != NULL && record >= key->refused_from) ||
                (record->time != 0 && record->time <= key->refused_until))
                omit(self, record);
            self->must_plan |= bulk__is_pending_past(record);
        }
        key->refused_from = NULL;
        key->refused_until = 0;
    }
}

/* --- Late records ---
 *
 * The keys of one shard that have the same timing become late together, and exactly where reads by event time become
 * final. A binary search with such reads finds all late records at once; a write for each would take a commit each. */

static bool is_candidate(const struct bulk_key *key, const struct bulk_record *record)
{
    return record->state == BULK_PENDING && record->time != 0 && record->key->late_with == key;
}

static struct map_timing timing_of(const struct bulk_key *key)
{
    const struct map *map = key->bulk->task.client->map;
    const struct sluice_operation *put = key->records->put;
    const struct map_pool *pool = map == NULL ? NULL : map_pool_of(map, put->key, put->key_size);
    return pool == NULL ? (struct map_timing){0} : map_key_timing(pool, put->key, put->key_size);
}

/* The limit moves with the clock. Without a margin, it could overtake each next record of a dense backlog. */
static void end_search(struct bulk_key *key)
{
    struct bulk *self = key->bulk;
    const uint64_t doubled_ns = NS_PER_MS << MIN(key->lane->late_rounds, MARGIN_DOUBLINGS_MAX);
    const uint64_t margin_ns = MIN(timing_of(key).lateness_ns / 2, doubled_ns);
    key->lane->late_rounds++;
    for (struct bulk_record *record = self->records; record < self->records + self->request.record_count; record++)
        if (is_candidate(key, record) && (record->time <= key->late_until ||
                                          sluice__is_late(self->task.client, record->put->key, record->put->key_size,
                                                          record->time - MIN(record->time, margin_ns))))
            (void)bulk__refuse(self, record, SLUICE_UNPROCESSABLE, BULK_LATE_TEXT);
    key->late_until = 0;
}

static void on_probe(void *arg, const struct sluice_answer *answer);

/* False: no record's time is in doubt any more. */
static bool probe(struct bulk_key *key)
{
    const struct bulk *self = key->bulk;
    uint64_t lowest = UINT64_MAX, highest = 0;
    for (size_t i = 0; i < self->request.record_count; i++) {
        const struct bulk_record *record = &self->records[i];
        if (is_candidate(key, record) && record->time > key->late_until && record->time < key->timely_from) {
            lowest = MIN(lowest, record->time);
            highest = MAX(highest, record->time);
        }
    }
    if (highest == 0) {
        end_search(key);
        return false;
    }
    key->probed = lowest + (highest - lowest) / 2;
    bulk__read_history(
        key, (struct sluice_history){.time_to_ns = key->probed, .limit = 1, .descending = true, .by_object_time = true},
        on_probe);
    return true;
}

/* After an error the time counts as timely, and the next write tells. */
static void on_probe(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    *(answer->fixed ? &key->late_until : &key->timely_from) = key->probed;
    if (!probe(key))
        bulk__key_done(key);
}

bool bulk__find_late(struct bulk_key *key)
{
    if (key->late_until == 0)
        return false;
    const struct bulk *self = key->bulk;
    const char *prefix = timing_of(key).prefix;
    for (struct bulk_key *other = self->keys; other < self->keys + self->key_count; other++)
        if (other->lane == key->lane && timing_of(other).prefix == prefix)
            other->late_with = key;
    key->timely_from = UINT64_MAX;
    return probe(key);
}
