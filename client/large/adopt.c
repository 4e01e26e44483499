/* Large versions from a backup. Their chunks have been restored as an upload, which is sealed as for a commit. */
#include <string.h>

#include "client/large/large__.h"

struct adoption {
    struct large__task task;
    const struct sluice_version *versions;
    const uint64_t *tags; /* by version; NULL: none */
    size_t count, at;
    uint64_t until_ns; /* of the first seal */
};

static const struct sluice_large *descriptor_of(const struct sluice_version *version)
{
    return large_find(version->content_type, version->content_type_size);
}

static void finish(void *arg, const struct sluice_answer *answer)
{
    task__answer(arg, answer);
}

static void on_sealed(void *arg, const struct sluice_answer *answer)
{
    struct adoption *self = arg;
    if (answer->status != SLUICE_OK) {
        large__retry(&self->task, answer);
        return;
    }
    if (self->until_ns == 0 || self->task.upload.value.record.until_ns < self->until_ns)
        self->until_ns = self->task.upload.value.record.until_ns;
    self->at++;
    self->task.start(&self->task);
}

static void on_loaded(struct large__task *task)
{
    const struct adoption *self = (struct adoption *)task;
    const struct sluice_version *version = &self->versions[self->at];
    struct large_record *record = &task->upload.value.record;
    if (record->size != large_size(descriptor_of(version)) || record->crc != large_crc(descriptor_of(version))) {
        large__fail(
            task, SLUICE_CONFLICT, "the chunks of version %llu of %.*s are missing or differ; restore them first",
            (unsigned long long)version->version, version->key_size < 200 ? (int)version->key_size : 200, version->key);
        return;
    }
    record->from_ns = version->time_ns < record->from_ns ? version->time_ns : record->from_ns;
    large__seal(task, on_sealed);
}

static void adopt_next(struct large__task *task)
{
    struct adoption *self = (struct adoption *)task;
    while (self->at < self->count && descriptor_of(&self->versions[self->at]) == NULL)
        self->at++;
    if (self->at == self->count) {
        restore__until(task->base.client, &task->base.call, self->versions, self->tags, self->count, self->until_ns,
                       finish, self);
        return;
    }
    const struct sluice_version *version = &self->versions[self->at];
    if (task->base.client->map == NULL) {
        task__refuse(&task->base, SLUICE_UNAVAILABLE, "no core node has been reached yet; try again");
        return;
    }
    large_restored_id(descriptor_of(version), task->upload.id);
    const char *why = large__place(task->base.client, version->key, version->key_size, task->upload.id);
    if (why != NULL)
        task__refuse(&task->base, SLUICE_TOO_LARGE, why);
    else if (large__task_name(task, version->key, version->key_size, NULL))
        large__load(task, on_loaded);
}

void large__restore(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                    const uint64_t *tags, size_t count, sluice_done done, void *arg)
{
    struct adoption *self = task__create(client, sizeof(*self), call, done, arg);
    if (self == NULL)
        return;
    self->versions = versions;
    self->tags = tags;
    self->count = count;
    self->task.creates = true;
    self->task.start = adopt_next;
    adopt_next(&self->task);
}
