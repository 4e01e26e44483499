/* Withdraws a range of readings, in these steps:
 *
 * 1. Count them.
 * 2. If the current value is among them, store a spare copy of the newest remaining reading, which retention keeps.
 * 3. Store the withdrawal as a backdated version. On a deleted key it is a tombstone, and nothing follows. If another
 *    write has come after the spare, or has changed which reading remains, go back to step 2.
 * 4. Store what reads now show: a restatement of the current value, a reinstatement or a tombstone. The leader does the
 *    same if this client dies or fails. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/sluice_series.h"
#include "client/bulk/bulk__.h"
#include "client/bulk/refusals.h"
#include "client/lambda/backfill/replacing.h"

#define ATTEMPTS_MAX    32U /* each may leave a spare */
#define LARGE_ATTEMPTS  8U  /* one with a large spare counts as so many */
#define UNCOPYABLE_TEXT "the key's current and remaining values must have at most 64 MiB"

struct withdrawal {
    struct task task;
    struct withdrawn_range range;
    bool is_admin;
    uint64_t count;
    bool hits_current;
    uint32_t attempts;
    uint32_t ceiling; /* BULK_TIES_MAX past the latest version before the search for the remaining reading, or 0 */
    uint64_t until;   /* the event time at which read_last begins, or 0 */
    uint64_t number;  /* of the withdrawal's version */
    size_t key_size;
    char key[WIRE_KEY_BYTES_MAX];
};

static void fail(struct withdrawal *self, enum sluice_status status, const char *why)
{
    char detail[CLIENT_DETAIL_BYTES];
    (void)snprintf(
        detail, sizeof(detail), "%s%s",
        self->number != 0 ? "the readings are withdrawn, but the current value may not be updated yet: " : "", why);
    task__answer(&self->task, &(struct sluice_answer){.status = status, .detail = detail});
}

static void succeed(struct withdrawal *self)
{
    char json[48];
    (void)snprintf(json, sizeof(json), "{\"withdrawn\":%" PRIu64 "}", self->count);
    task__answer(&self->task,
                 &(struct sluice_answer){
                     .status = SLUICE_OK, .detail = "", .json = json, .at_ns = self->task.client->seen_time});
}

/* False: the withdrawal has failed and is freed. */
static bool passed(struct withdrawal *self, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK)
        fail(self, answer->status, answer->detail);
    return answer->status == SLUICE_OK;
}

static void read_current(struct withdrawal *self, sluice_done done)
{
    const struct sluice_get get = {.call = self->task.call, .key = self->key, .key_size = self->key_size};
    sluice_get(self->task.client, &get, done, self);
}

static void read_last(struct withdrawal *self, const char *cursor, sluice_done done)
{
    const struct sluice_history history = {.call = self->task.call,
                                           .key = self->key,
                                           .key_size = self->key_size,
                                           .time_to_ns = self->until,
                                           .cursor = cursor,
                                           .limit = 1,
                                           .values = self->hits_current,
                                           .descending = true,
                                           .by_object_time = true};
    sluice_history(self->task.client, &history, done, self);
}

static void put_copy(struct withdrawal *self, const struct sluice_object *source, const char *mark,
                     struct bulk_condition condition, sluice_done done)
{
    struct stored_labels labels;
    const uint64_t value = strcmp(mark, RESTATED_LABEL) == 0 ? source->object_time_ns : 0;
    if (!labels_mark(source->labels, source->labels_size, mark, value, &labels) || source->large != NULL)
        fail(self, SLUICE_UNPROCESSABLE, UNCOPYABLE_TEXT);
    else if (!bulk__put_copy(&self->task, source, &labels, condition, done, self))
        fail(self, SLUICE_UNAVAILABLE, BULK_OVERLOADED_TEXT);
}

/* --- The current value --- */

/* The leader restates the value if this has failed. */
static void on_restated(void *arg, const struct sluice_answer *answer)
{
    (void)answer;
    succeed(arg);
}

static void delete_key(struct withdrawal *self)
{
    /* At any other event time, the tombstone would hide readings that are imported later. */
    const struct sluice_operation delete = {.kind = SLUICE_DELETE,
                                            .key = self->key,
                                            .key_size = self->key_size,
                                            .if_match = true,
                                            .if_version = self->number,
                                            .has_object_time = true,
                                            .object_time_ns = WITHDRAWAL_TIME};
    const struct sluice_write write = {.call = self->task.call, .operations = &delete, .operation_count = 1};
    sluice_write(self->task.client, &write, on_restated, self);
}

static void on_current(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    const struct sluice_object *current = answer->objects;
    if (answer->status != SLUICE_DELETED && !passed(self, answer))
        return;
    const struct bulk_condition reinstatement = {
        .guarded = true, .restates = true, .follows = self->number, .backfill = true};
    if (answer->status == SLUICE_DELETED)
        delete_key(self);
    else if (current->version > self->number)
        succeed(self);
    else if (self->hits_current)
        put_copy(self, current, REINSTATED_LABEL, reinstatement, on_restated);
    else
        put_copy(self, current, RESTATED_LABEL, bulk__restatement(current), on_restated);
}

/* --- The withdrawal --- */

static void store(void *arg, const struct sluice_answer *answer);

static void on_tombstone(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    if (answer->status == BULK_NOT_CURRENT && clock_monotonic_ns() < self->task.deadline_ns)
        read_current(self, store);
    else if (answer->status == BULK_NOT_CURRENT)
        fail(self, SLUICE_BUSY, answer->detail);
    else if (passed(self, answer))
        succeed(self);
}

/* The refused put has passed the check of lateness. The range spares the deletion,
 * or reads by event time would find a value again. */
static void store_tombstone(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    struct withdrawn_range range = self->range;
    struct stored_labels labels;
    if (!passed(self, answer))
        return;
    if (answer->object_count == 0 && answer->cursor != NULL) {
        read_last(self, answer->cursor, store_tombstone);
        return;
    }
    if (answer->object_count > 0 && answer->objects->deleted && range.to >= answer->objects->object_time_ns)
        range.to = answer->objects->object_time_ns - 1;
    labels_of_withdrawal(range, &labels);
    const struct sluice_operation delete = {.kind = SLUICE_DELETE,
                                            .key = self->key,
                                            .key_size = self->key_size,
                                            .if_version = bulk_condition_pack((struct bulk_condition){.guarded = true}),
                                            .has_object_time = true,
                                            .object_time_ns = WITHDRAWAL_TIME,
                                            .labels = labels.text,
                                            .labels_size = labels.size};
    const struct sluice_write write = {.call = self->task.call, .operations = &delete, .operation_count = 1};
    sluice_write(self->task.client, &write, on_tombstone, self);
}

static void on_withdrawn(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    if (answer->status == BULK_LATE) {
        fail(self, SLUICE_UNPROCESSABLE,
             "the range begins at a time that is final, so withdrawing it needs the admin role for the key");
    } else if (answer->status == BULK_TIME_TAKEN) {
        fail(self, SLUICE_UNPROCESSABLE, "a key can have only 1024 withdrawals until all nodes are upgraded");
    } else if (answer->status == BULK_OUT_OF_TURN && self->attempts < ATTEMPTS_MAX) {
        read_current(self, store);
    } else if (answer->status == BULK_OUT_OF_TURN) {
        fail(self, SLUICE_UNPROCESSABLE,
             "nothing is withdrawn, because new readings keep arriving; end the range earlier, or try again");
    } else if (answer->status == BULK_NOT_CURRENT) {
        self->until = 0;
        read_last(self, NULL, store_tombstone);
    } else if (passed(self, answer)) {
        self->number = answer->objects->version;
        task__renew(&self->task);
        read_current(self, on_current);
    }
}

/* It is stored even if the range is empty here, because a mirror's target may retain more. */
static void put_withdrawal(struct withdrawal *self, enum bulk_room room)
{
    const struct bulk_condition condition = {
        .guarded = true, .ties = BULK_TIES_MAX - 1, .backfill = self->is_admin, .ceiling = self->ceiling, .room = room};
    const struct sluice_object empty = {.key = self->key,
                                        .key_size = self->key_size,
                                        .content_type = "",
                                        .data = "",
                                        .object_time_ns = WITHDRAWAL_TIME};
    struct stored_labels labels;
    labels_of_withdrawal(self->range, &labels);
    if (!bulk__put_copy(&self->task, &empty, &labels, condition, on_withdrawn, self))
        fail(self, SLUICE_UNAVAILABLE, BULK_OVERLOADED_TEXT);
}

static void on_spare(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == BULK_NOT_CURRENT || passed(arg, answer))
        put_withdrawal(arg, BULK_ROOM_SPARED);
}

/* The withdrawal follows at once, so that a live put seldom comes between them. It waits for a large spare, which it
 * would overtake, and in the last attempt, to report why spares fail. */
static void put_spare(struct withdrawal *self, const struct sluice_object *reading)
{
    const struct bulk_condition condition = {
        .guarded = true, .restates = true, .follows = reading->version, .backfill = true};
    const size_t bytes = wire_operation_bytes(self->key_size, WIRE_STORED_TYPE_BYTES_MAX, reading->data_size);
    const bool large = bytes >= FABRIC_BULK_BYTES_MIN, waits = large || self->attempts >= ATTEMPTS_MAX;
    self->attempts += large ? LARGE_ATTEMPTS - 1 : 0;
    struct stored_labels labels;
    if (!labels_mark(reading->labels, reading->labels_size, REINSTATED_LABEL, 0, &labels) ||
        !labels_add_name(&labels, BACKDATED_LABEL) || reading->large != NULL)
        fail(self, SLUICE_UNPROCESSABLE, UNCOPYABLE_TEXT);
    else if (!bulk__put_copy(&self->task, reading, &labels, condition, waits ? on_spare : job__nothing, self))
        fail(self, SLUICE_UNAVAILABLE, BULK_OVERLOADED_TEXT);
    else if (!waits)
        put_withdrawal(self, BULK_ROOM_SPARED);
}

static void on_remaining(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    const struct sluice_object *found = answer->object_count > 0 ? answer->objects : NULL;
    if (answer->status != SLUICE_GONE && answer->status != SLUICE_EPOCH_LOST && !passed(self, answer))
        return;
    const bool within = found != NULL && withdrawn_range_has(self->range, found->object_time_ns);
    if (found == NULL && answer->cursor != NULL) {
        read_last(self, answer->cursor, on_remaining);
    } else if (within && self->range.from > WITHDRAWAL_TIME) {
        self->until = self->range.from - 1;
        read_last(self, NULL, on_remaining);
    } else if (found == NULL || within || found->deleted) {
        put_withdrawal(self, BULK_ROOM_ANY);
    } else {
        put_spare(self, found);
    }
}

static void on_latest(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    if (!passed(self, answer))
        return;
    self->ceiling = bulk_ceiling((answer->object_count > 0 ? answer->objects->version : 0) + BULK_TIES_MAX);
    read_last(self, NULL, on_remaining);
}

static void read_latest(struct withdrawal *self)
{
    const struct sluice_history history = {
        .call = self->task.call, .key = self->key, .key_size = self->key_size, .limit = 1, .descending = true};
    sluice_history(self->task.client, &history, on_latest, self);
}

static void store(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    struct stored_labels labels;
    if (answer->status != SLUICE_DELETED && !passed(self, answer))
        return;
    self->attempts++;
    self->ceiling = 0;
    self->until = 0;
    self->hits_current =
        answer->status == SLUICE_OK && withdrawn_range_has(self->range, answer->objects->object_time_ns);
    if (answer->status == SLUICE_OK && bulk__restated_labels(answer->objects, &labels) != NULL)
        fail(self, SLUICE_UNPROCESSABLE, UNCOPYABLE_TEXT);
    else if (self->hits_current)
        read_latest(self);
    else
        put_withdrawal(self, BULK_ROOM_SPARED);
}

static void on_counted(void *arg, const struct sluice_answer *answer);

static void count_page(void *arg, const struct sluice_answer *previous)
{
    struct withdrawal *self = arg;
    const struct sluice_series series = {.call = self->task.call,
                                         .key = self->key,
                                         .key_size = self->key_size,
                                         .time_from_ns = self->range.from,
                                         .time_to_ns = self->range.to,
                                         .step_ns = INT64_MAX,
                                         .cursor = previous->cursor,
                                         .by_object_time = true,
                                         .gaps = true};
    if (!passed(self, previous))
        return;
    sluice_series(self->task.client, &series, on_counted, self);
}

static void on_counted(void *arg, const struct sluice_answer *answer)
{
    struct withdrawal *self = arg;
    struct sluice_step step;
    if (!passed(self, answer))
        return;
    for (size_t at = 0; answer->object_count > 0 && at < answer->objects->data_size; at += sizeof(step)) {
        memcpy(&step, (const char *)answer->objects->data + at, sizeof(step));
        self->count += step.count + step.skipped;
    }
    if (answer->cursor != NULL)
        count_page(self, answer);
    else
        read_current(self, store);
}

void sluice__withdraw_as(struct sluice_client *client, const struct sluice_withdraw *request, bool is_admin,
                         sluice_done done, void *arg)
{
    struct withdrawal *self = task__create(client, sizeof(*self), &request->call, done, arg);
    if (self == NULL)
        return;
    self->range =
        (struct withdrawn_range){request->time_from_ns, request->time_to_ns != 0 ? request->time_to_ns : UINT64_MAX};
    self->is_admin = is_admin;
    const char *why = NULL;
    const enum sluice_status status = query__check_key(request->key, request->key_size, false, &why);
    if (status != SLUICE_OK) {
        task__refuse(&self->task, status, why);
    } else if (request->time_from_ns == 0 && request->time_to_ns == 0) {
        task__refuse(&self->task, SLUICE_INVALID, "a withdrawal needs the start of its range, the end, or both");
    } else if (self->range.from > self->range.to) {
        task__refuse(&self->task, SLUICE_INVALID, "the start of the range is later than its end");
    } else {
        memcpy(self->key, request->key, request->key_size);
        self->key_size = request->key_size;
        struct job *job = job__create(client, sizeof(*job), &request->call, count_page, self, NULL);
        if (job != NULL)
            job__later(job, bulk__mapped);
    }
}

void sluice_withdraw(struct sluice_client *client, const struct sluice_withdraw *request, sluice_done done, void *arg)
{
    sluice__withdraw_as(client, request, true, done, arg);
}
