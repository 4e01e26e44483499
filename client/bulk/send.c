/* Sends the pending records of each shard as a pipeline of commands, each of which names its predecessor. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"
#include "core/base/panic.h"
#include "protocol/event_time/late.h"

#define BATCH_BYTES  (64U << 10)
#define WINDOW       1024U /* records in flight to one shard */
#define FALL_COST    16U   /* a record that goes back in time counts as so many: the shard must search its index */
#define WINDOW_BYTES (1U << 20)
#define MARK_BYTES   152U  /* of BACKDATED_LABEL and REPLACES_LABEL */
#define CALLS_MAX    2048U /* of the whole client; beyond that, each shard gets one command at a time */

static size_t record_bytes(const struct bulk_record *record)
{
    const struct sluice_operation *put = record->put;
    return wire_operation_bytes(put->key_size,
                                put->content_type_size + put->labels_size +
                                    (record->backdated || record->replaces ? MARK_BYTES : 0),
                                put->data_size);
}

static bool is_large(const struct bulk_record *record)
{
    return record_bytes(record) + WIRE_STORED_TYPE_BYTES_MAX >= FABRIC_BULK_BYTES_MIN;
}

static bool needs_identity(const struct bulk *self, const struct bulk_record *record)
{
    return record->time == 0 && self->identity.size > 0;
}

/* A round's first command goes alone. If its records are stored already, its successors would only fill the log. */
static bool has_room(const struct bulk_lane *lane)
{
    const struct sluice_client *client = lane->bulk->task.client;
    return lane->cost_in_flight == 0 ||
           (lane->open && !lane->large && !is_large(lane->unsent) && lane->cost_in_flight < WINDOW &&
            lane->bytes_in_flight < WINDOW_BYTES && client->in_flight < MIN(CALLS_MAX, client->in_flight_max / 2));
}

static bool joins_batch(const struct bulk *self, const struct bulk_record *first, const struct bulk_record *record)
{
    return record != NULL && record->key->batch != self->batches && first->sent_cost < BULK_BATCH_MAX &&
           first->sent_bytes + record_bytes(record) <= BATCH_BYTES && !needs_identity(self, first) &&
           !needs_identity(self, record) && !first->key->is_suspect && !record->key->is_suspect;
}

/* self->labels has space for a whole batch, and so does not move. */
static bool set_labels(struct bulk *self, const struct bulk_record *record, struct slice labels,
                       struct sluice_operation *put)
{
    if (self->labels.size == 0 && bytes_reserve(&self->labels, BATCH_BYTES) != SLUICE_OK)
        return bulk__fail(self, record, SLUICE_MEMORY, "no memory for the records");
    ASSERT(self->labels.size + labels.size <= BATCH_BYTES);
    put->labels = memcpy(self->labels.data + self->labels.size, labels.data, labels.size);
    put->labels_size = labels.size;
    self->labels.size += labels.size;
    return true;
}

static bool mark_replacement(struct bulk *self, const struct bulk_record *record, const char *others, size_t size,
                             struct sluice_operation *put)
{
    struct stored_labels labels;
    if (stored_labels_read(others, size, &labels) != NULL ||
        !labels_add_number(&labels, REPLACES_LABEL, record->merged) || !labels_fit_with_marks(labels.text, labels.size))
        return bulk__fail(self, record, SLUICE_UNPROCESSABLE,
                          "with the option replace, a record may have at most 30 labels with 900 bytes");
    return set_labels(self, record, (struct slice){labels.text, labels.size}, put);
}

/* A program that copies a history passes on marks which say nothing about this key. */
static bool drop_marks(struct bulk *self, const struct bulk_record *record, struct sluice_operation *put)
{
    struct sluice_labels others;
    size_t size = put->labels_size;
    const char *unmarked = labels_unmarked(put->labels, &size, &others);
    if (record->replaces)
        return mark_replacement(self, record, unmarked, size, put);
    return unmarked == put->labels || set_labels(self, record, (struct slice){others.text, others.size}, put);
}

static bool mark_backdated(struct bulk *self, const struct bulk_record *record, struct sluice_operation *put)
{
    struct bulk_key *key = record->key;
    const bool is_ready = put->labels_size == 0 && self->mark_coverage.end != 0 &&
                          memcmp(&self->mark_coverage, &record->coverage, sizeof(record->coverage)) == 0;
    self->mark_coverage = put->labels_size == 0 ? record->coverage : (struct coverage){0};
    if (!is_ready && !labels_backdate(put->labels, put->labels_size, &record->coverage, &self->mark))
        return bulk__fail(self, record, SLUICE_UNPROCESSABLE, BULK_LABELS_TEXT);
    key->backdated = MAX(key->backdated, 1);
    self->must_restate = true;
    return record->replaces ? mark_replacement(self, record, self->mark.text, self->mark.size, put)
                            : set_labels(self, record, (struct slice){self->mark.text, self->mark.size}, put);
}

static bool fill_batch(struct bulk *self, struct bulk_lane *lane)
{
    struct bulk_record *first = lane->unsent;
    const uint64_t follows = lane->cost_in_flight == 0 ? 0 : self->task.client->sequence + 1 - lane->sequence;
    const enum bulk_room room = lane->refusals == 0 ? BULK_ROOM_FREE : self->evicts ? BULK_ROOM_ANY : BULK_ROOM_OLDER;
    const struct map *map = self->task.client->map;
    const bool backfill = self->request.backfill || (!self->replaces && map != NULL && map->level < COUNTS_LATE_LEVEL);
    self->batches++;
    self->labels.size = 0;
    first->sent_count = first->sent_bytes = first->sent_cost = 0;
    do {
        const struct bulk_record *record = lane->unsent;
        struct sluice_operation *put = &self->batch[first->sent_count++];
        const uint64_t ceiling =
            record->backdated || (record->guarded && bulk__supersedes(record)) ? record->key->plan.ceiling : 0;
        *put = *record->put;
        put->if_version =
            bulk_condition_pack((struct bulk_condition){.follows = MIN(follows, BULK_FOLLOWS_MAX),
                                                        .ceiling = ceiling != 0 ? bulk_ceiling(ceiling) : 0,
                                                        .ties = record->ties,
                                                        .backfill = backfill || record->merged != 0,
                                                        .guarded = record->guarded,
                                                        .room = record->guarded ? room : BULK_ROOM_FREE});
        if (!(record->backdated ? mark_backdated(self, record, put) : drop_marks(self, record, put)))
            return false;
        first->sent_bytes += (uint32_t)record_bytes(record);
        first->sent_cost += record->time < record->key->sent_time ? FALL_COST : 1;
        record->key->sent_time = record->time;
        record->key->batch = self->batches;
        lane->unsent = record->next;
    } while (joins_batch(self, first, lane->unsent));
    return true;
}

static void on_written(void *arg, const struct sluice_answer *answer);

static void send_batch(struct bulk *self, struct bulk_lane *lane)
{
    struct bulk_record *first = lane->unsent;
    if (!fill_batch(self, lane))
        return;
    struct sluice_write write = {
        .call = self->task.call, .operations = self->batch, .operation_count = first->sent_count};
    if (needs_identity(self, first)) {
        const uint64_t position = self->request.position + (uint64_t)(first - self->records);
        memcpy(self->identity.data, &position, sizeof(position));
        write.idempotency_key = (const char *)self->identity.data;
        write.idempotency_key_size = self->identity.size;
        write.subject = self->subject;
    }
    lane->sequence = write__bulk(self->task.client, &write, on_written, first);
    if (lane->sequence == 0) {
        (void)bulk__fail(self, first, SLUICE_UNAVAILABLE, BULK_OVERLOADED_TEXT);
        return;
    }
    lane->large = is_large(first);
    lane->cost_in_flight += first->sent_cost;
    lane->bytes_in_flight += first->sent_bytes;
    self->calls++;
}

static void fill_window(struct bulk *self, struct bulk_lane *lane)
{
    while (!self->interrupted && lane->unsent != NULL && has_room(lane))
        send_batch(self, lane);
}

/* The next round skips the stored records, and lets the others displace older readings. The one after it also leaves
 * out those that precede their keys' trimmed histories. */
static void note_no_room(struct bulk *self, struct bulk_record *first, const struct bulk_record *record,
                         const char *limit)
{
    struct bulk_lane *lane = record->key->lane;
    char why[CLIENT_DETAIL_BYTES];
    lane->refused = true;
    self->must_compare |= !self->has_compared;
    self->must_plan |= lane->refusals == 1;
    if (lane->refusals < 2)
        return;
    (void)snprintf(why, sizeof(why), "%s, so the record " BULK_EVICTS_TEXT, limit);
    if (self->refusals != NULL)
        bulk__note_refused(first, true, why);
    else
        (void)bulk__fail(self, record, SLUICE_UNPROCESSABLE, why);
}

/* A leader refuses other late records only until it has learnt of COUNTS_LATE_LEVEL, so those are sent again. */
static void note_late(struct bulk *self, struct bulk_record *first, const struct bulk_record *record)
{
    if (self->replaces && self->refusals != NULL)
        bulk__note_refused(first, true, BULK_LATE_TEXT);
    else if (self->replaces)
        (void)bulk__fail(self, record, SLUICE_UNPROCESSABLE, BULK_LATE_TEXT);
}

static void note_refusal(struct bulk *self, struct bulk_record *first, const struct sluice_answer *answer)
{
    const struct bulk_record *record = first;
    for (uint32_t i = 0; answer->object_count > 0 && i < MIN(answer->objects->operation, first->sent_count - 1); i++)
        record = record->next;
    self->interrupted = true;
    /* Records that are stored already need no space. */
    const bool is_full = answer->status == SLUICE_QUOTA_EXCEEDED || answer->status == SLUICE_STORAGE_FULL;
    self->must_compare |= answer->status == BULK_NOT_CURRENT && self->has_count_limit;
    if (answer->status == BULK_TIME_TAKEN || (is_full && !self->has_compared))
        self->must_compare = true;
    else if (answer->status == BULK_NOT_CURRENT)
        self->must_plan = true;
    else if (answer->status == BULK_NO_ROOM)
        note_no_room(self, first, record, answer->detail);
    else if (answer->status == BULK_LATE)
        note_late(self, first, record);
    else if (bulk__can_skip(first->key, answer->status))
        bulk__note_refused(first, false, answer->detail);
    else if (answer->status != BULK_OUT_OF_TURN && answer->status != SLUICE_BUSY)
        (void)bulk__fail(self, record, answer->status, answer->detail);
}

/* `version` is NULL if the response does not have it. */
static void note_stored(struct bulk *self, struct bulk_record *record, const struct sluice_object *version)
{
    struct bulk_key *key = record->key;
    record->state = BULK_DONE;
    record->stored = true;
    self->losses->replaced += record->replaces ? record->ties : 0;
    key->stored++;
    key->is_suspect = false;
    if (record->backdated)
        key->backdated = version != NULL ? MAX(key->backdated, version->version) : UINT64_MAX;
    const bool counts = !record->backdated && !(record->replaces && record->ties > 0);
    const bool overflows = record->backdated && key->count_limit != 0 && key->plan.room == 0;
    key->uncounted += !counts;
    key->plan.room -= record->backdated && key->plan.room > 0;
    if (version == NULL)
        return;
    key->written = MAX(key->written, version->version - MIN(version->version, key->uncounted));
    if (!record->guarded || record->time < BACKDATED_ABSOLUTE_NS ||
        record->time >= version->time_ns - BACKDATED_LIVE_NS)
        return;
    if (key->lane->refusals > 0 || overflows)
        self->losses->displaced++;
    else
        key->stored_past += counts;
}

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct bulk_record *first = arg, *record = first;
    struct bulk_lane *lane = first->key->lane;
    struct bulk *self = lane->bulk;
    struct sluice_bulk_result *result = self->request.result;
    lane->cost_in_flight -= first->sent_cost;
    lane->bytes_in_flight -= first->sent_bytes;
    /* GONE: an earlier attempt was applied, and retention has removed its versions since. */
    if (answer->status == SLUICE_OK || answer->status == SLUICE_GONE) {
        for (uint32_t i = 0; i < first->sent_count; i++, record = record->next)
            note_stored(self, record, i < answer->object_count ? &answer->objects[i] : NULL);
        *(answer->replayed ? &result->skipped : &result->stored) += first->sent_count;
        lane->open = true;
        fill_window(self, lane);
    } else {
        note_refusal(self, first, answer);
    }
    bulk__call_ended(self);
}

void bulk__send(struct bulk *self)
{
    for (size_t i = 0; i < self->lane_count; i++)
        self->lanes[i] = (struct bulk_lane){.bulk = self,
                                            .shard = self->lanes[i].shard,
                                            .is_volatile = self->lanes[i].is_volatile,
                                            .refusals = self->lanes[i].refusals + self->lanes[i].refused};
    for (size_t i = self->request.record_count; i-- > 0;) {
        struct bulk_record *record = &self->records[i];
        if (record->state != BULK_PENDING)
            continue;
        record->next = record->key->lane->unsent;
        record->key->lane->unsent = record;
    }
    for (size_t i = 0; i < self->lane_count; i++)
        fill_window(self, &self->lanes[i]);
}
