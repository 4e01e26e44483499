/* Appends. The shard applies an ordinary one. If it refuses the result as too large, the bytes go to chunks, and the
 * new version is written on the condition that its source is still the latest. */
#include "client/large/derive__.h"

static void read_latest(struct large__task *task);

static void on_patched_again(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_TOO_LARGE)
        derive__again(arg, &(struct sluice_answer){.status = SLUICE_CONDITION_FAILED});
    else
        task__answer(arg, answer);
}

/* The shard replays an earlier success, refuses a condition or a missing object, or appends to a small value. */
static void patch_again(struct derive *self)
{
    derive__write(self, &self->operation, 0, true, on_patched_again);
}

static bool condition_holds(const struct sluice_operation *patch, const struct sluice_object *latest)
{
    return !patch->if_absent && (!patch->if_match || (patch->if_version == latest->version &&
                                                      (patch->if_epoch == 0 || patch->if_epoch == latest->epoch)));
}

static void append_to(struct derive *self, const struct sluice_object *latest)
{
    char why[CLIENT_DETAIL_BYTES];
    const enum sluice_status status = derive__take_source(self, latest, why);
    if (status != SLUICE_OK)
        large__fail(&self->task, status, "%s", why);
    else if (latest->large != NULL)
        derive__share(self);
    else
        derive__upload(self);
}

static void on_latest(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    const struct sluice_object *latest = derive__found(answer) ? &answer->objects[0] : NULL;
    if (latest == NULL && answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED)
        derive__again(self, answer);
    else if (latest == NULL || !condition_holds(&self->operation, latest) ||
             latest->size + self->operation.data_size <= WIRE_VALUE_BYTES_MAX)
        patch_again(self);
    else
        append_to(self, latest);
}

static void read_latest(struct large__task *task)
{
    const struct sluice_operation *patch = &((struct derive *)task)->operation;
    const struct sluice_get get = {
        .call = task__call(&task->base), .key = patch->key, .key_size = patch->key_size, .head = true};
    sluice_get(task->base.client, &get, on_latest, task);
}

static void on_patched(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    const struct sluice_client *client = self->task.base.client;
    char place[LARGE_PLACE_DIGITS];
    if (answer->status != SLUICE_TOO_LARGE || client->map == NULL ||
        large__place(client, self->operation.key, self->operation.key_size, place) != NULL) {
        task__answer(&self->task.base, answer);
        return;
    }
    if (self->write.idempotency_key != NULL && !write__key_of(&self->write, &self->key)) {
        large__fail(&self->task, SLUICE_MEMORY, "no memory for the write; nothing was applied");
        return;
    }
    /* The shard keeps this refusal under the key's own name, and so sends every retry here. */
    self->key.name[0] ^= 1;
    if (answer->replayed)
        patch_again(self);
    else
        read_latest(&self->task);
}

void sluice_append(struct sluice_client *client, const struct sluice_write *request, uint64_t bytes_max,
                   sluice_done done, void *arg)
{
    struct derive *self = derive__create(client, sizeof(*self), request, bytes_max, done, arg);
    if (self == NULL)
        return;
    self->read_source = read_latest;
    self->keep_type = true;
    self->keep_labels = self->labels.size == 0;
    if (self->operation.kind != SLUICE_PATCH || self->operation.codec != SLUICE_CODEC_APPEND)
        task__refuse(&self->task.base, SLUICE_INVALID, "an append is one patch with the codec SLUICE_CODEC_APPEND");
    else
        sluice_write(client, request, on_patched, self);
}
