/* Copies. An ordinary value is read and put. A large one shares its chunks if they lie where the target's belong. */
#include <stdio.h>
#include <string.h>

#include "client/large/derive__.h"

#define OF_SOURCE "the source of the copy: "

struct copying {
    struct derive derive;
    /* What a retry must repeat besides the put. It takes the place of the value in the request's digest. */
    struct {
        uint64_t version, epoch;
        uint8_t keep_type, keep_labels;
        char key[WIRE_KEY_BYTES_MAX];
    } from;
    size_t key_size;
    enum sluice_status refusal;
    char why[CLIENT_DETAIL_BYTES];
};

/* Asks whether the idempotency key has an answer, with a put whose condition no version meets. */
static void probe(struct derive *self, sluice_done done)
{
    struct sluice_operation put = self->operation;
    put.if_match = true;
    put.if_absent = put.if_present = false;
    put.if_version = UINT64_MAX;
    put.if_epoch = 0;
    derive__write(self, &put, 0, true, done);
}

static bool is_unanswered(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_CONDITION_FAILED && !answer->replayed;
}

static void report_refusal(struct copying *self)
{
    large__fail(&self->derive.task, self->refusal, "%s", self->why);
}

static void on_probed_before_refusal(void *arg, const struct sluice_answer *answer)
{
    if (is_unanswered(answer) || answer->status == SLUICE_QUOTA_EXCEEDED)
        report_refusal(arg);
    else
        task__answer(arg, answer);
}

/* For a refusal that depends on the source, which may have been another when the request first came. */
static void refuse(struct derive *derive, enum sluice_status status, const char *subject, const char *why)
{
    struct copying *self = (struct copying *)derive;
    self->refusal = status;
    (void)snprintf(self->why, sizeof(self->why), "%s%s", subject, why);
    if (derive->write.idempotency_key != NULL)
        probe(derive, on_probed_before_refusal);
    else
        report_refusal(self);
}

static void on_probed_before_upload(void *arg, const struct sluice_answer *answer)
{
    if (is_unanswered(answer))
        derive__upload(arg);
    else
        task__answer(arg, answer);
}

static void copy_large(struct large__task *task)
{
    struct derive *self = (struct derive *)task;
    char place[LARGE_PLACE_DIGITS];
    const char *why = large__place(task->base.client, self->operation.key, self->operation.key_size, place);
    if (why != NULL)
        refuse(self, SLUICE_TOO_LARGE, "", why);
    else if (large__may_keep(task->base.client, self->operation.key, self->operation.key_size, self->source.large->id))
        derive__share(self);
    else if (self->write.idempotency_key != NULL)
        probe(self, on_probed_before_upload);
    else
        derive__upload(self);
}

static void copy_from(struct derive *self, const struct sluice_object *source)
{
    char why[CLIENT_DETAIL_BYTES];
    const enum sluice_status status = derive__take_source(self, source, why);
    if (status != SLUICE_OK) {
        refuse(self, status, "", why);
        return;
    }
    if (source->large != NULL) {
        large__renew_map(&self->task, copy_large);
        return;
    }
    struct sluice_operation put = derive__put(self);
    put.data = source->data;
    put.data_size = source->data_size;
    derive__write(self, &put, 0, false, derive__finish);
}

static void on_source(void *arg, const struct sluice_answer *answer)
{
    struct copying *self = arg;
    const enum sluice_status status = answer->status;
    if (status == SLUICE_NOT_FOUND || status == SLUICE_DELETED || status == SLUICE_GONE)
        refuse(&self->derive, status, OF_SOURCE, answer->detail);
    else if (!derive__found(answer))
        derive__again(&self->derive, answer);
    else if (self->from.epoch != 0 && self->from.epoch != answer->objects[0].epoch)
        refuse(&self->derive, SLUICE_GONE, OF_SOURCE, "that version is of another epoch of the key");
    else
        copy_from(&self->derive, &answer->objects[0]);
}

static void read_source(struct large__task *task)
{
    const struct copying *self = (struct copying *)task;
    struct sluice_get get = {.call = task__call(&task->base),
                             .key = self->from.key,
                             .key_size = self->key_size,
                             .version = self->from.version};
    get.call.admin = task->base.call.admin;
    sluice_get(task->base.client, &get, on_source, task);
}

static void begin(struct large__task *task)
{
    if (task->base.client->map == NULL)
        large__renew_map(task, read_source);
    else
        read_source(task);
}

/* The key has the name that it has for a put, and a digest that no put has. */
static bool make_key(struct copying *self)
{
    struct sluice_operation put = self->derive.operation;
    struct sluice_write write = self->derive.write;
    put.data = &self->from;
    put.data_size = (size_t)(self->from.key - (const char *)&self->from) + self->key_size;
    write.operations = &put;
    if (write.idempotency_key != NULL && !write__key_of(&write, &self->derive.key))
        return false;
    self->derive.key.digest = ~self->derive.key.digest;
    return true;
}

void sluice_copy(struct sluice_client *client, const struct sluice_write *request, const struct sluice_copy *copy,
                 sluice_done done, void *arg)
{
    struct copying *self = (struct copying *)derive__create(client, sizeof(*self), request, copy->bytes_max, done, arg);
    if (self == NULL)
        return;
    struct large__task *task = &self->derive.task;
    const char *why = "a copy is one put";
    enum sluice_status status = self->derive.operation.kind != SLUICE_PUT
                                    ? SLUICE_INVALID
                                    : query__check_key(copy->source, copy->source_size, request->call.admin, &why);
    if (status != SLUICE_OK) {
        task__refuse(&task->base, status, why);
        return;
    }
    self->from.version = copy->version;
    self->from.epoch = copy->epoch;
    self->from.keep_type = self->derive.keep_type = copy->keep_type;
    self->from.keep_labels = self->derive.keep_labels = copy->keep_labels;
    memcpy(self->from.key, copy->source, copy->source_size);
    self->key_size = copy->source_size;
    task->start = self->derive.read_source = begin;
    if (make_key(self))
        begin(task);
    else
        task__refuse(&task->base, SLUICE_MEMORY, "no memory for the write; nothing was applied");
}
