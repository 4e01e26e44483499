/* Announces an upload to all nodes as a candidate for its key. See docs/design/warm-up.md. */
#include <stdio.h>
#include <string.h>

#include "client/admin/deploy.h"
#include "client/control__.h"
#include "client/large/large__.h"

struct trying {
    struct large__task task;
    struct model_trial trial;
};

struct announcing {
    struct job job;
    struct gather gather;
    struct model_trial trial;
};

static void announced(struct gather *gather)
{
    struct announcing *self = LIST__OF(gather, struct announcing, gather);
    json_int_t nodes = 0;
    for (size_t i = 0; i < gather->count; i++)
        nodes += gather->nodes[i].json != NULL;
    job__answer_document(&self->job, json_pack("{s:s, s:I}", "upload", self->trial.upload, "nodes", nodes));
}

static void announce(struct job *job)
{
    struct announcing *self = (struct announcing *)job;
    self->gather.prompt = true;
    if (!gather__start(&self->gather, job, WIRE_MODEL_TRIAL, &self->trial, sizeof(self->trial), announced))
        job__fail(job, SLUICE_UNAVAILABLE, "no node is running");
}

static void announcing_deinit(struct job *job)
{
    gather__deinit(&((struct announcing *)job)->gather);
}

static void finish(void *arg, const struct sluice_answer *answer)
{
    task__answer(arg, answer);
}

static void on_loaded(struct large__task *task)
{
    const struct sluice_call call = task__call(&task->base);
    struct announcing *self = job__create(task->base.client, sizeof(*self), &call, finish, task, announcing_deinit);
    if (self == NULL)
        return;
    self->trial = ((struct trying *)task)->trial;
    self->trial.size = task->upload.value.record.size;
    self->trial.crc = task->upload.value.record.crc;
    job__later(&self->job, announce);
}

/* The record proves that the upload belongs to the key for which the caller was authorized. */
static void load(struct large__task *task)
{
    large__load(task, on_loaded);
}

void sluice__upload_try(struct sluice_client *client, const struct sluice_upload *upload, const char *content_type,
                        enum model_trial_step step, sluice_done done, void *arg)
{
    struct trying *self = task__create(client, sizeof(*self), &upload->call, done, arg);
    if (self == NULL || !large__task_name(&self->task, upload->key, upload->key_size, upload->id))
        return;
    if (client->map == NULL) {
        task__refuse(&self->task.base, SLUICE_UNAVAILABLE, "no node has been reached yet; try again");
        return;
    }
    struct model_trial *trial = &self->trial;
    if ((size_t)snprintf(trial->content_type, sizeof(trial->content_type), "%s", content_type) >=
        sizeof(trial->content_type)) {
        task__refuse(&self->task.base, SLUICE_INVALID, "a content type has at most 255 bytes");
        return;
    }
    trial->step = step;
    memcpy(trial->upload, upload->id, LARGE_ID_DIGITS);
    memcpy(trial->key, upload->key, upload->key_size);
    self->task.start = load;
    load(&self->task);
}
