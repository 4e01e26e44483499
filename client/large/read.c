/* Ranges of large versions. */
#include <string.h>

#include "client/large/large__.h"
#include "core/base/crc.h"
#include "protocol/stored_labels.h"

struct reading {
    struct large__task task;
    struct sluice_answer answer;
    struct sluice_object object;
    struct sluice_large large;
    char owner[LARGE_ID_DIGITS]; /* the upload that is asked for the current chunk */
    struct sluice_trace trace;
    char type[WIRE_CONTENT_TYPE_BYTES_MAX], labels[STORED_LABELS_TEXT_MAX];
    uint64_t offset, length, filled;
    struct sluice_value *joined; /* NULL: the range lies in one chunk */
};

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t part_size(const struct reading *self)
{
    return lower(self->length - self->filled, SLUICE_CHUNK_BYTES - (self->offset + self->filled) % SLUICE_CHUNK_BYTES);
}

/* Writing an open record again restarts its expiry. */
static void on_record(void *arg, const struct sluice_answer *answer)
{
    struct large__upload upload;
    if (answer->status == SLUICE_OK && large__upload_read(&answer->objects[0], &upload) &&
        upload.value.record.state == LARGE_OPEN)
        large__store(arg, (struct sluice_call){.admin = true}, &upload, job__nothing, NULL);
}

/* A read that makes progress keeps the chunks of a version that retention has removed meanwhile. */
static void keep_chunks(struct reading *self)
{
    char key[LARGE__KEY_BYTES];
    const struct sluice_get get = {
        .call = {.admin = true}, .key = key, .key_size = large__record_key(self->large.id, key)};
    sluice_get(self->task.base.client, &get, on_record, self->task.base.client);
}

static void read_part(struct large__task *task);

static bool is_missing(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED;
}

/* The upload lacks the chunk. If it is a fork, its parent may have it. */
static void on_owner(void *arg, const struct sluice_answer *answer)
{
    struct reading *self = arg;
    struct large__upload upload;
    if (answer->status != SLUICE_OK && !is_missing(answer)) {
        large__retry(&self->task, answer);
    } else if (answer->status == SLUICE_OK && large__upload_read(&answer->objects[0], &upload) &&
               self->offset + self->filled < upload.value.record.shared) {
        memcpy(self->owner, upload.value.record.parent, sizeof(self->owner));
        read_part(&self->task);
    } else {
        large__fail(&self->task, SLUICE_GONE, "the chunks of this version are no longer kept");
    }
}

static void on_part(void *arg, const struct sluice_answer *answer)
{
    struct reading *self = arg;
    if (is_missing(answer)) {
        large__get_record(&self->task, self->owner, on_owner);
        return;
    }
    if (answer->status != SLUICE_OK) {
        large__retry(&self->task, answer);
        return;
    }
    const struct sluice_object *chunk = &answer->objects[0];
    if (chunk->data_size != part_size(self) ||
        (chunk->data_size == chunk->size && !large__chunk_has(chunk, crc32c(chunk->data, chunk->data_size)))) {
        large__fail(&self->task, SLUICE_CORRUPT, "the chunk %.*s has the wrong size or checksum", (int)chunk->key_size,
                    chunk->key);
        return;
    }
    if (self->joined != NULL)
        memcpy(sluice_value_data(self->joined) + self->filled, chunk->data, chunk->data_size);
    self->filled += chunk->data_size;
    if ((self->offset + self->filled) % SLUICE_CHUNK_BYTES == 0)
        keep_chunks(self);
    if (self->filled < self->length) {
        task__renew(&self->task.base);
        memcpy(self->owner, self->large.id, sizeof(self->owner));
        read_part(&self->task);
        return;
    }
    self->object.value = self->joined != NULL ? self->joined : chunk->value;
    self->object.data = self->joined != NULL ? sluice_value_data(self->joined) : chunk->data;
    self->object.data_size = self->length;
    task__answer(&self->task.base, &self->answer);
}

static void read_part(struct large__task *task)
{
    const struct reading *self = (struct reading *)task;
    char key[LARGE__KEY_BYTES];
    uint64_t at = self->offset + self->filled;
    const struct sluice_get get = {.call = task__call(&task->base),
                                   .key = key,
                                   .key_size = large__chunk_key(self->owner, at, key),
                                   .offset = at % SLUICE_CHUNK_BYTES,
                                   .length = part_size(self)};
    sluice_get(task->base.client, &get, on_part, task);
}

static void reading_deinit(struct task *task)
{
    sluice_value_unref(((struct reading *)task)->joined);
}

static void copy_object(struct reading *self, const struct sluice_object *object)
{
    self->object = *object;
    self->object.key = memcpy(self->task.upload.value.key, object->key, object->key_size);
    self->object.content_type = memcpy(self->type, object->content_type, object->content_type_size);
    self->object.large = memcpy(&self->large, object->large, sizeof(self->large));
    memcpy(self->owner, self->large.id, sizeof(self->owner));
    if (object->labels != NULL)
        self->object.labels = memcpy(self->labels, object->labels, object->labels_size);
    if (object->trace != NULL)
        self->object.trace = memcpy(&self->trace, object->trace, sizeof(self->trace));
}

void large__read(struct sluice_client *client, const struct sluice_call *call, const struct sluice_answer *of,
                 uint64_t offset, uint64_t length, sluice_done done, void *arg)
{
    const struct sluice_object *object = &of->objects[0];
    struct reading *self = task__create(client, sizeof(*self), call, done, arg);
    if (self == NULL)
        return;
    self->offset = offset;
    self->length = offset < object->size ? lower(length, object->size - offset) : 0;
    if (object->large == NULL || object->key_size > WIRE_KEY_BYTES_MAX ||
        object->content_type_size > sizeof(self->type) || object->labels_size > sizeof(self->labels) ||
        self->length == 0 || self->length > WIRE_VALUE_BYTES_MAX) {
        task__refuse(&self->task.base, SLUICE_INVALID,
                     "expected a large version, and 1 byte to 64 MiB within its value");
        return;
    }
    copy_object(self, object);
    self->answer = (struct sluice_answer){.status = SLUICE_OK,
                                          .detail = sluice_status_text(SLUICE_OK),
                                          .objects = &self->object,
                                          .object_count = 1,
                                          .at_ns = of->at_ns,
                                          .durable = true,
                                          .fixed = of->fixed};
    self->task.start = read_part;
    self->task.base.deinit = reading_deinit;
    bool joins = part_size(self) < self->length;
    self->joined = joins ? sluice_value_create((uint32_t)self->length) : NULL;
    if (joins && self->joined == NULL)
        task__refuse(&self->task.base, SLUICE_MEMORY, "no memory for the value");
    else
        read_part(&self->task);
}

void sluice_large_read(struct sluice_client *client, const struct sluice_call *call, const struct sluice_object *object,
                       uint64_t offset, uint64_t length, sluice_done done, void *arg)
{
    const struct sluice_answer of = {.objects = object, .object_count = 1, .at_ns = client->seen_time};
    large__read(client, call, &of, offset, length, done, arg);
}
