/* A bulk write runs in rounds. It sends its pending records, and looks at what is stored only if a shard refuses one.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/bulk/bulk__.h"
#include "protocol/large.h"

static void deinit(struct task *task)
{
    struct bulk *self = (struct bulk *)task;
    bulk__merge_deinit(self);
    free(self->lanes);
    free(self->keys);
    bytes_free(&self->labels);
    free((void *)self->sorted);
    free(self->records);
    bytes_free(&self->identity);
    free(self->subject);
}

bool bulk__fail(struct bulk *self, const struct bulk_record *record, enum sluice_status status, const char *detail)
{
    const size_t index = (size_t)(record - self->records);
    self->interrupted = true;
    if (self->status != SLUICE_OK && (self->request.result->failed <= index || self->visit == bulk__restate))
        return false;
    self->status = status;
    self->request.result->failed = index;
    (void)snprintf(self->detail, sizeof(self->detail), "%s", detail);
    return false;
}

static bool needs_round(struct bulk *self)
{
    const uint64_t done = self->request.result->stored + self->request.result->skipped;
    if (done > self->done_before)
        task__renew(&self->task);
    self->done_before = done;
    if (self->status != SLUICE_OK || done == self->request.record_count)
        return false;
    return clock_monotonic_ns() < self->task.deadline_ns ||
           bulk__fail(self, self->records, SLUICE_BUSY, "the shards took no record before the timeout; try again");
}

static bool take(bool *due)
{
    const bool was_due = *due;
    *due = false;
    return was_due;
}

/* False: the bulk write has ended. Current values are restated after an error too. */
static bool start_round(struct bulk *self)
{
    if (take(&self->must_omit))
        bulk__omit_refused(self);
    const bool pending = needs_round(self);
    self->interrupted = false;
    if (pending && take(&self->must_compare))
        bulk__compare(self);
    else if (pending && take(&self->must_plan))
        bulk__each_key(self, bulk__plan);
    else if (pending)
        bulk__send(self);
    else if (take(&self->must_flush))
        bulk__flush_restatements(self);
    else if (take(&self->must_restate))
        bulk__each_key(self, bulk__restate);
    else if (self->status == SLUICE_OK && take(&self->must_count))
        bulk__each_key(self, bulk__count_displaced);
    else
        return false;
    return true;
}

void bulk__call_ended(struct bulk *self)
{
    while (--self->calls == 0) {
        self->calls = 1; /* a call that fails at once must not end the round */
        if (!start_round(self)) {
            task__answer(&self->task, &(struct sluice_answer){.status = self->status,
                                                              .detail = self->detail,
                                                              .at_ns = self->task.client->seen_time});
            return;
        }
    }
}

static bool check_record(struct bulk *self, const struct bulk_record *record)
{
    const struct sluice_operation *put = record->put;
    enum sluice_status status = SLUICE_INVALID;
    const char *why = write__operation_error(put, self->task.call.admin, &status);
    if (why == NULL && (put->kind != SLUICE_PUT || (operation_flags(put) & ~WIRE_OBJECT_TIME) != 0))
        why = "a bulk write takes only puts without conditions";
    if (why == NULL && large_find(put->content_type, put->content_type_size) != NULL)
        why = "the content type ends with the descriptor of a large object";
    return why == NULL || bulk__fail(self, record, status, why);
}

static void begin(void *arg, const struct sluice_answer *answer)
{
    struct bulk *self = arg;
    bool good = answer->status == SLUICE_OK || bulk__fail(self, self->records, answer->status, answer->detail);
    for (size_t i = 0; good && i < self->request.record_count; i++) {
        self->records[i].put = &self->request.records[i];
        good = check_record(self, &self->records[i]);
    }
    if (good)
        bulk__group(self);
    self->calls = 1;
    bulk__call_ended(self);
}

void bulk__mapped(struct job *job)
{
    job__answer(job, &(struct sluice_answer){.status = SLUICE_OK, .detail = ""});
}

static bool allocate(struct bulk *self)
{
    const struct sluice_put_many *request = &self->request;
    self->records = calloc(request->record_count + 1, sizeof(*self->records));
    self->sorted = (struct bulk_record **)calloc(request->record_count + 1, sizeof(struct bulk_record *));
    self->subject = strdup(request->subject != NULL ? request->subject : "");
    if (self->records == NULL || self->sorted == NULL || self->subject == NULL)
        return false;
    return request->idempotency_key == NULL ||
           (bytes_append(&self->identity, &request->position, sizeof(request->position)) == SLUICE_OK &&
            bytes_append(&self->identity, request->idempotency_key, request->idempotency_key_size) == SLUICE_OK);
}

void sluice_put_many(struct sluice_client *client, const struct sluice_put_many *request, sluice_done done, void *arg)
{
    sluice_import(client, request, 0, NULL, done, arg);
}

void sluice_import(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                   struct sluice_bulk_losses *losses, sluice_done done, void *arg)
{
    struct sluice_put_many allowed = *request;
    allowed.backfill |= (flags & SLUICE_IMPORT_REPLACE) != 0;
    sluice__import_each(client, &allowed, flags, losses, NULL, done, arg);
}

void sluice__import_each(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                         struct sluice_bulk_losses *losses, struct bulk_refusals *refusals, sluice_done done, void *arg)
{
    *request->result = (struct sluice_bulk_result){0};
    if (refusals != NULL)
        *refusals = (struct bulk_refusals){0};
    if (losses != NULL)
        losses->left_out = losses->displaced = losses->replaced = losses->conflicts = 0;
    struct bulk *self = task__create(client, sizeof(*self), &request->call, done, arg);
    if (self == NULL)
        return;
    self->task.deinit = deinit;
    self->request = *request;
    self->refusals = refusals;
    self->evicts = (flags & SLUICE_IMPORT_EVICT) != 0;
    self->replaces = (flags & SLUICE_IMPORT_REPLACE) != 0;
    self->losses = losses != NULL ? losses : &self->unreported;
    if ((flags & ~(SLUICE_IMPORT_EVICT | SLUICE_IMPORT_REPLACE)) != 0) {
        task__refuse(&self->task, SLUICE_INVALID, "an import takes only SLUICE_IMPORT_EVICT and SLUICE_IMPORT_REPLACE");
    } else if (request->record_count > SLUICE_BULK_RECORDS_MAX) {
        task__refuse(&self->task, SLUICE_TOO_LARGE, "one call takes at most 65536 records");
    } else if (!allocate(self)) {
        task__refuse(&self->task, SLUICE_MEMORY, "no memory for the records");
    } else {
        struct job *job = job__create(client, sizeof(*job), &request->call, begin, self, NULL);
        if (job != NULL)
            job__later(job, bulk__mapped);
    }
}
