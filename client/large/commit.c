/* From an upload to a version: the record is sealed until a time, and the descriptor is written before that time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/large/large__.h"
#include "protocol/stored_labels.h"

#define SLACK_NS NS_PER_S /* between this client's estimate of the cluster time and a shard's clock */

struct commit {
    struct large__task task;
    struct sluice_write write;
    struct sluice_operation put;
    struct sluice_trace trace;
    char type[WIRE_CONTENT_TYPE_BYTES_MAX];
    struct stored_labels labels;
    char own_key[SLUICE_UPLOAD_ID_BYTES + 64];
    char *subject, *idempotency_key;
};

void large__mark_sealed(struct large__task *task)
{
    struct large_record *record = &task->upload.value.record;
    const struct sluice_call call = task__call(&task->base);
    uint64_t until_ns = client__cluster_time(task->base.client) + call.timeout_ms * NS_PER_MS + SLACK_NS;
    record->state = LARGE_SEALED;
    record->until_ns = until_ns > record->until_ns ? until_ns : record->until_ns;
}

void large__seal(struct large__task *task, sluice_done sealed)
{
    large__mark_sealed(task);
    large__store(task->base.client, task__call(&task->base), &task->upload, sealed, task);
}

static void finish(void *arg, const struct sluice_answer *answer)
{
    task__answer(arg, answer);
}

static struct sluice_large descriptor(const struct large__task *task)
{
    return large_make(task->upload.id, task->upload.value.record.size, task->upload.value.record.crc);
}

static void on_sealed(void *arg, const struct sluice_answer *answer)
{
    struct commit *self = arg;
    if (answer->status != SLUICE_OK) {
        large__retry(&self->task, answer);
        return;
    }
    const struct sluice_large large = descriptor(&self->task);
    memcpy(self->type + self->put.content_type_size, &large, sizeof(large));
    self->put.content_type_size += sizeof(large);
    self->put.data_size = 0;
    self->write.call = task__call(&self->task.base);
    write__large(self->task.base.client, &self->write, self->task.upload.value.record.until_ns, finish, self);
}

static void on_searched(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        task__answer(arg, answer);
    else if (answer->status == SLUICE_NOT_FOUND)
        large__seal(arg, on_sealed);
    else
        large__retry(arg, answer);
}

static void put_plain(struct commit *self, const void *data)
{
    self->put.data = data;
    self->write.call = task__call(&self->task.base);
    sluice_write(self->task.base.client, &self->write, finish, self);
}

static void on_gathered(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        put_plain(arg, answer->objects[0].data);
    else
        task__answer(arg, answer);
}

static void gather(struct commit *self)
{
    const struct sluice_large large = descriptor(&self->task);
    const struct sluice_object object = {.key = "", .content_type = "", .size = self->put.data_size, .large = &large};
    const struct sluice_call call = task__call(&self->task.base);
    if (object.size == 0)
        put_plain(self, "");
    else
        sluice_large_read(self->task.base.client, &call, &object, 0, object.size, on_gathered, self);
}

static void on_loaded(struct large__task *task)
{
    struct commit *self = (struct commit *)task;
    const struct large_record *record = &task->upload.value.record;
    char place[LARGE_PLACE_DIGITS];
    if (record->size != self->put.data_size)
        large__fail(task, SLUICE_CONFLICT, "the upload has %llu bytes, but the request ends at %zu",
                    (unsigned long long)record->size, self->put.data_size);
    else if (record->size <= WIRE_VALUE_BYTES_MAX)
        gather(self);
    else if (self->put.content_type_size > SLUICE_LARGE_TYPE_BYTES_MAX)
        large__fail(task, SLUICE_INVALID, "the content type of a value over 64 MiB is limited to %u bytes",
                    SLUICE_LARGE_TYPE_BYTES_MAX);
    else if (large__place(task->base.client, self->put.key, self->put.key_size, place) != NULL ||
             (record->until_ns == 0 &&
              !large__may_keep(task->base.client, self->put.key, self->put.key_size, task->upload.id)))
        large__fail(
            task, SLUICE_CONFLICT,
            "the kind, replicas or selector of the key's pool have changed since the upload began; start a new upload");
    else if (record->until_ns != 0)
        large__find(task->base.client, task__call(&task->base), &task->upload, record->until_ns, on_searched, task);
    else
        large__seal(task, on_sealed);
}

static void commit_start(struct large__task *task)
{
    large__load(task, on_loaded);
}

static void commit_deinit(struct task *task)
{
    free(((struct commit *)task)->subject);
    free(((struct commit *)task)->idempotency_key);
}

/* False: no memory. */
static bool copy_request(struct commit *self, const struct sluice_write *request)
{
    struct sluice_operation *put = &self->put;
    *put = request->operations[0];
    if (put->content_type_size > 0)
        memcpy(self->type, put->content_type, put->content_type_size);
    put->key = self->task.upload.value.key;
    put->content_type = self->type;
    put->labels = self->labels.text;
    put->labels_size = self->labels.size;
    put->data = put->value = NULL;
    self->write = (struct sluice_write){.operations = put, .operation_count = 1, .into = SLUICE_INTO_STORED};
    if (request->trace != NULL) {
        self->trace = *request->trace;
        self->write.trace = &self->trace;
    }
    if (request->idempotency_key == NULL) {
        /* Commits that overlap make one version. One with another condition is another request. */
        self->write.idempotency_key = self->own_key;
        self->write.idempotency_key_size = (size_t)snprintf(
            self->own_key, sizeof(self->own_key), "%s %d%d%d %llx %llx", self->task.upload.id, put->if_match,
            put->if_absent, put->if_present, (unsigned long long)put->if_version, (unsigned long long)put->if_epoch);
        return true;
    }
    self->write.subject = self->subject = strdup(request->subject != NULL ? request->subject : "");
    self->idempotency_key = text__dup(request->idempotency_key, request->idempotency_key_size);
    self->write.idempotency_key = self->idempotency_key;
    self->write.idempotency_key_size = request->idempotency_key_size;
    return self->subject != NULL && self->idempotency_key != NULL;
}

void sluice_upload_commit(struct sluice_client *client, const char *id, const struct sluice_write *request,
                          sluice_done done, void *arg)
{
    const struct sluice_operation *put = request->operations;
    struct commit *self = task__create(client, sizeof(*self), &request->call, done, arg);
    if (self == NULL)
        return;
    self->task.start = commit_start;
    self->task.base.deinit = commit_deinit;
    const char *why = NULL;
    if (request->operation_count != 1 || put->kind != SLUICE_PUT || put->content_type_size > sizeof(self->type))
        task__refuse(&self->task.base, SLUICE_INVALID, "a commit is one put, with a content type of at most 255 bytes");
    else if ((why = stored_labels_read(put->labels, put->labels_size, &self->labels)) != NULL)
        task__refuse(&self->task.base, SLUICE_INVALID, why);
    else if (!large__task_name(&self->task, put->key, put->key_size, id != NULL ? id : ""))
        return;
    else if (!copy_request(self, request))
        task__refuse(&self->task.base, SLUICE_MEMORY, "no memory for the write; nothing was applied");
    else
        commit_start(&self->task);
}
