/* The request and the source of a copy or an append. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/large/derive__.h"
#include "protocol/applied_label.h"
#include "protocol/event_time/backdated.h"

#define RACE_PAUSE_NS (16 * NS_PER_MS) /* at most */

static void derive_deinit(struct task *task)
{
    struct derive *self = (struct derive *)task;
    free((char *)(uintptr_t)self->write.subject);
    free((char *)(uintptr_t)self->write.idempotency_key);
    sluice_value_unref(self->operation.value);
}

/* False: no memory. */
static bool copy_request(struct derive *self, const struct sluice_write *request)
{
    const struct sluice_operation *given = request->operations;
    struct sluice_operation *own = &self->operation;
    *own = *given;
    own->key = self->task.upload.value.key;
    own->content_type = self->type;
    if (given->content_type_size > 0)
        memcpy(self->type, given->content_type, given->content_type_size);
    own->labels = self->labels.text;
    own->labels_size = self->labels.size;
    own->data = "";
    own->data_size = given->kind == SLUICE_PATCH ? given->data_size : 0;
    own->value = NULL;
    if (own->data_size > 0 && given->value != NULL)
        own->value = sluice_value_ref(given->value);
    else if (own->data_size > 0 && (own->value = sluice_value_create((uint32_t)own->data_size)) != NULL)
        memcpy(sluice_value_data(own->value), given->data, own->data_size);

    self->write = (struct sluice_write){
        .operations = own, .operation_count = 1, .ack_delivered = request->ack_delivered, .into = SLUICE_INTO_STORED};
    if (request->trace != NULL)
        self->write.trace = memcpy(&self->trace, request->trace, sizeof(self->trace));
    if (request->idempotency_key != NULL) {
        self->write.subject = strdup(request->subject != NULL ? request->subject : "");
        self->write.idempotency_key = text__dup(request->idempotency_key, request->idempotency_key_size);
        self->write.idempotency_key_size = request->idempotency_key_size;
        if (self->write.subject == NULL || self->write.idempotency_key == NULL)
            return false;
    }
    return own->data_size == 0 || own->value != NULL;
}

struct derive *derive__create(struct sluice_client *client, size_t size, const struct sluice_write *request,
                              uint64_t bytes_max, sluice_done done, void *arg)
{
    const struct sluice_operation *given = request->operations;
    struct derive *self = task__create(client, size, &request->call, done, arg);
    const char *why = NULL;
    if (self == NULL)
        return NULL;
    self->task.base.deinit = derive_deinit;
    self->bytes_max = bytes_max != 0 && bytes_max < SLUICE_LARGE_BYTES_MAX ? bytes_max : SLUICE_LARGE_BYTES_MAX;
    if (request->operation_count != 1 || given->content_type_size > sizeof(self->type))
        task__refuse(&self->task.base, SLUICE_INVALID,
                     "expected one operation, with a content type of at most 255 bytes");
    else if (given->kind == SLUICE_PATCH && given->data_size > WIRE_VALUE_BYTES_MAX)
        task__refuse(&self->task.base, SLUICE_TOO_LARGE, "one append is limited to 64 MiB");
    else if ((why = stored_labels_read(given->labels, given->labels_size, &self->labels)) != NULL)
        task__refuse(&self->task.base, SLUICE_INVALID, why);
    else if (!large__task_name(&self->task, given->key, given->key_size, NULL))
        return NULL;
    else if (!copy_request(self, request))
        task__refuse(&self->task.base, SLUICE_MEMORY, "no memory for the write; nothing was applied");
    else
        return self;
    return NULL;
}

bool derive__found(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_OK ||
           (answer->status == SLUICE_TOO_LARGE && answer->object_count == 1 && answer->objects[0].large != NULL);
}

enum sluice_status derive__take_source(struct derive *self, const struct sluice_object *source,
                                       char why[CLIENT_DETAIL_BYTES])
{
    const uint64_t size = source->size + self->operation.data_size;
    self->source = *source;
    self->source.key = NULL;
    self->source.trace = NULL;
    self->source.value = NULL;
    self->source.data = NULL;
    self->source.content_type = memcpy(self->source_type, source->content_type, source->content_type_size);
    if (source->labels != NULL) {
        self->source.labels = memcpy(self->source_labels, source->labels, source->labels_size);
        self->source.labels_size = applied_label_remove(self->source_labels, source->labels_size);
    }
    if (source->large != NULL)
        self->source.large = memcpy(&self->source_large, source->large, sizeof(self->source_large));
    if (size > self->bytes_max) {
        (void)snprintf(why, CLIENT_DETAIL_BYTES, "the value would have %llu bytes, and the limit is %llu",
                       (unsigned long long)size, (unsigned long long)self->bytes_max);
        return SLUICE_TOO_LARGE;
    }
    if ((source->large != NULL || size > WIRE_VALUE_BYTES_MAX) &&
        derive__put(self).content_type_size > SLUICE_LARGE_TYPE_BYTES_MAX) {
        (void)snprintf(why, CLIENT_DETAIL_BYTES, "the content type of a value over 64 MiB is limited to %u bytes",
                       SLUICE_LARGE_TYPE_BYTES_MAX);
        return SLUICE_INVALID;
    }
    return SLUICE_OK;
}

struct sluice_operation derive__put(const struct derive *self)
{
    const struct sluice_object *source = &self->source;
    struct sluice_operation put = self->operation;
    put.kind = SLUICE_PUT;
    put.value = NULL;
    put.data_size = 0;
    if (self->keep_type) {
        put.content_type = source->content_type;
        put.content_type_size = source->content_type_size;
    }
    if (self->keep_labels) {
        put.labels = source->labels;
        put.labels_size = source->labels_size;
    }
    if (self->operation.kind == SLUICE_PATCH) {
        put.if_match = true;
        put.if_version = source->version;
        put.if_epoch = source->epoch;
    } else if (!put.has_object_time && source->object_time_ns != source->time_ns) {
        put.has_object_time = true;
        put.object_time_ns = source->object_time_ns;
    }
    if (!put.if_match)
        put.if_version = WIRE_PUT_CURRENT;
    return put;
}

void derive__write(struct derive *self, const struct sluice_operation *operation, uint64_t until_ns, bool tentative,
                   sluice_done done)
{
    struct sluice_write write = self->write;
    const struct write__attempt attempt = {
        .key = write.idempotency_key != NULL ? &self->key : NULL, .until_ns = until_ns, .tentative = tentative};
    write.call = task__call(&self->task.base);
    write.call.admin = self->task.base.call.admin;
    write.operations = operation;
    write__try(self->task.base.client, &write, &attempt, done, self);
}

void derive__finish(void *arg, const struct sluice_answer *answer)
{
    task__answer(arg, answer);
}

void derive__again(struct derive *self, const struct sluice_answer *failure)
{
    static const struct sluice_answer raced = {
        .status = SLUICE_BUSY,
        .detail = "other writes of this object kept coming first; nothing was applied, try again"};
    self->task.start = self->read_source;
    if (failure->status == SLUICE_CONDITION_FAILED)
        large__retry_after(&self->task, &raced, random_os() % RACE_PAUSE_NS);
    else
        large__retry(&self->task, failure);
}
