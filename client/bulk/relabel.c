/* Changes the labels of a reading, in these steps:
 *
 * 1. Find the version that counts for it now. That is another one if it was labelled before, or is a copy.
 * 2. Find out whether that is the key's current value.
 * 3. Store a copy with the new labels in its place. If either finding is outdated by then, go back to step 1. */
#include "client/bulk/relabel.h"

#include <string.h>

#include "api/sluice_blocking.h"
#include "client/bulk/bulk__.h"

struct labelling {
    struct task task;
    struct relabel request;
    uint64_t event_time;
    uint64_t original; /* the commit timestamp of the reading's first version; 0: it is the last one of its time */
    uint64_t latest;   /* the number of the key's latest version */
    struct sluice_answer *reading;
    char key[WIRE_KEY_BYTES_MAX + 1];
};

static void deinit(struct task *task)
{
    sluice_answer_free(((struct labelling *)task)->reading);
}

static void fail(struct labelling *self, enum sluice_status status, const char *why)
{
    task__answer(&self->task, &(struct sluice_answer){.status = status, .detail = why});
}

/* False: the task has failed and is freed. */
static bool passed(struct labelling *self, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK)
        fail(self, answer->status, answer->detail);
    return answer->status == SLUICE_OK;
}

static uint64_t original_of(const struct sluice_object *version)
{
    return labels_relabeled(version->labels, version->labels_size) != 0
               ? labels_target(version->labels, version->labels_size)
               : version->time_ns;
}

static void get_head(struct labelling *self, uint64_t version, sluice_done done)
{
    const struct sluice_get get = {.call = task__call(&self->task),
                                   .key = self->key,
                                   .key_size = strlen(self->key),
                                   .version = version,
                                   .head = true};
    sluice_get(self->task.client, &get, done, self);
}

static void read_history(struct labelling *self, struct sluice_history history, sluice_done done)
{
    history.call = task__call(&self->task);
    history.key = self->key;
    history.key_size = strlen(self->key);
    history.limit = 1;
    history.descending = true;
    sluice_history(self->task.client, &history, done, self);
}

static void on_version(void *arg, const struct sluice_answer *answer);

static void on_stored(void *arg, const struct sluice_answer *answer)
{
    struct labelling *self = arg;
    if (answer->status != BULK_NOT_CURRENT && answer->status != BULK_TIME_TAKEN)
        task__answer(&self->task, answer);
    else if (clock_monotonic_ns() < self->task.deadline_ns)
        get_head(self, self->request.version, on_version);
    else
        fail(self, SLUICE_BUSY, "the reading keeps changing; try again");
}

static const char *new_labels(const struct labelling *self, const struct sluice_object *reading,
                              struct stored_labels *out)
{
    const struct sluice_labels *set = &self->request.set, *removed = &self->request.removed;
    struct sluice_labels scratch;
    struct sluice_label label, other;
    size_t size = set->size;
    const char *given = labels_unmarked(set->text, &size, &scratch);
    const char *why = stored_labels_read(given, size, out);
    for (size_t at = 0; why == nullptr && sluice_labels_next(reading->labels, reading->labels_size, &at, &label);) {
        char name[SLUICE_LABEL_NAME_BYTES_MAX + 1] = {};
        memcpy(name, label.name, label.name_size);
        if (!label_is_mark(&label) && !sluice_labels_find(set->text, set->size, name, &other) &&
            !sluice_labels_find(removed->text, removed->size, name, &other))
            why = stored_labels_add(out, &label);
    }
    return why;
}

static bool has_labels(const struct sluice_object *reading, const struct stored_labels *labels)
{
    struct sluice_labels scratch;
    size_t size = reading->labels_size;
    const char *text = labels_unmarked(reading->labels, &size, &scratch);
    return size == labels->size && (size == 0 || memcmp(text, labels->text, size) == 0);
}

static void on_current(void *arg, const struct sluice_answer *answer)
{
    struct labelling *self = arg;
    const struct sluice_object *reading = self->reading->objects;
    struct stored_labels labels;
    if (answer->status == SLUICE_DELETED) {
        fail(self, SLUICE_CONFLICT, "the key is deleted, so its history cannot change");
        return;
    }
    if (!passed(self, answer))
        return;
    const bool is_current = answer->objects->object_time_ns == self->event_time;
    const struct bulk_condition condition = {.guarded = true,
                                             .ties = BULK_TIES_MAX - 1,
                                             .backfill = true,
                                             .ceiling = is_current ? bulk_ceiling(self->latest + 1) : 0,
                                             .room = BULK_ROOM_ANY};
    const char *why = new_labels(self, reading, &labels);
    if (why != nullptr)
        fail(self, SLUICE_INVALID, why);
    else if (has_labels(reading, &labels))
        task__answer(&self->task, self->reading);
    else if (!labels_add_relabel(&labels, original_of(reading), reading->version) ||
             (!is_current && !labels_add_name(&labels, BACKDATED_LABEL)))
        fail(self, SLUICE_INVALID, "the version has no room for these labels; remove or shorten one");
    else if (!bulk__put_copy(&self->task, reading, &labels, condition, on_stored, self))
        fail(self, SLUICE_UNAVAILABLE, BULK_OVERLOADED_TEXT);
}

static void on_latest(void *arg, const struct sluice_answer *answer)
{
    struct labelling *self = arg;
    if (!passed(self, answer))
        return;
    /* A history leaves restatements out, but get_head has seen those. */
    if (answer->object_count > 0 && answer->objects->version > self->latest)
        self->latest = answer->objects->version;
    get_head(self, 0, on_current);
}

/* A copy of any but the last reading of one event time would change their order. */
static void on_reading(void *arg, const struct sluice_answer *answer)
{
    struct labelling *self = arg;
    if (!passed(self, answer))
        return;
    if (answer->object_count == 0 || answer->objects->deleted ||
        (self->original != 0 && original_of(answer->objects) != self->original)) {
        fail(self, SLUICE_CONFLICT,
             "the version was withdrawn, or a later one has the same event time; label that one");
        return;
    }
    sluice_answer_free(self->reading);
    self->reading = nullptr;
    sluice_keep_answer((void *)&self->reading, answer);
    if (passed(self, self->reading))
        read_history(self, (struct sluice_history){}, on_latest);
}

static void on_version(void *arg, const struct sluice_answer *answer)
{
    struct labelling *self = arg;
    const struct sluice_object *version = answer->objects;
    if (!passed(self, answer))
        return;
    const bool is_copy = labels_have(version->labels, version->labels_size, RESTATED_LABEL) ||
                         labels_have(version->labels, version->labels_size, REINSTATED_LABEL);
    self->event_time = version->object_time_ns;
    self->original = is_copy ? 0 : original_of(version);
    self->latest = version->version > self->latest ? version->version : self->latest;
    const struct sluice_history at_its_time = {
        .time_from_ns = self->event_time, .time_to_ns = self->event_time, .values = true, .by_object_time = true};
    if (self->task.client->map->level < RUN_REVISIONS_LEVEL)
        fail(self, SLUICE_CONFLICT, "labelling a version needs release 0.8.0 on all nodes");
    else if (version->large != nullptr)
        fail(self, SLUICE_CONFLICT, "a value over 64 MiB keeps its labels; copy it to its own key with new ones");
    else if (type_is_video_frame(version->content_type, version->content_type_size))
        fail(self, SLUICE_CONFLICT, "an H.264 or H.265 frame keeps its labels; label a result of its event time");
    else
        read_history(self, at_its_time, on_reading);
}

void sluice__relabel(struct sluice_client *client, const struct relabel *request, sluice_done done, void *arg)
{
    struct labelling *self = task__create(client, sizeof(*self), &request->call, done, arg);
    if (self == nullptr)
        return;
    const char *why = nullptr;
    const enum sluice_status status = query__check_key(request->key, strlen(request->key), false, &why);
    if (status != SLUICE_OK) {
        task__refuse(&self->task, status, why);
        return;
    }
    self->task.deinit = deinit;
    self->request = *request;
    memcpy(self->key, request->key, strlen(request->key));
    get_head(self, request->version, on_version);
}

void sluice__correct_current(struct sluice_client *client, const struct sluice_call *call,
                             const struct sluice_object *value, sluice_done done, void *arg)
{
    const struct bulk_condition condition = {.guarded = true,
                                             .ties = BULK_TIES_MAX - 1,
                                             .backfill = true,
                                             .ceiling = bulk_ceiling(value->version + 1),
                                             .room = BULK_ROOM_ANY};
    struct stored_labels labels;
    if (!labels_mark(value->labels, value->labels_size, REPLACES_LABEL, 0, &labels))
        done(arg, &(struct sluice_answer){.status = SLUICE_INVALID, .detail = "the labels are invalid"});
    else if (!bulk__put_copy(&(struct task){.client = client, .call = *call}, value, &labels, condition, done, arg))
        done(arg, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE, .detail = BULK_OVERLOADED_TEXT});
}
