#include "gateway/service/admin/mirrors.h"

#include <sched.h>
#include <stdlib.h>
#include <sys/param.h>

#include "gateway/mirror/mirror.h"
#include "gateway/service/admin/handlers__.h"

#define LIST_LIMIT_DEFAULT 1000u

struct handover {
    struct mirror_task task;
    struct service_job job;
    struct service *service;
    struct sluice_get get; /* of MIRROR_FIND */
    sluice_done done;
    void *arg;
};

/* The value is read here, so that ranges and large objects work as in any get. */
static void get_found(struct handover *self)
{
    const struct sluice_object *found = &self->task.answer.objects[0];
    self->get.key = found->key;
    /* A withdrawal that leaves no reading is a deletion only to a read by time. */
    self->get.version = found->deleted ? 0 : found->version;
    self->get.at_ns = found->deleted ? found->time_ns : 0;
    self->get.stable = false;
    if (found->version != 0)
        sluice_get(self->service->client, &self->get, self->done, self->arg);
    else
        self->done(self->arg, &(struct sluice_answer){.status = SLUICE_NOT_FOUND,
                                                      .detail = "the key had no version at that source time"});
}

static void on_loop(struct service_job *job)
{
    struct handover *self = (struct handover *)(void *)((char *)job - offsetof(struct handover, job));
    struct mirror_task *task = &self->task;
    const struct sluice_object output = {.data = task->output.out.data, .data_size = task->output.out.size};
    bool good = task->answer.status == SLUICE_OK;
    if (good && (task->operation == MIRROR_CALL_TARGET || task->operation == MIRROR_CALL_SOURCE))
        self->done(self->arg, &(struct sluice_answer){.detail = "", .objects = &output, .object_count = 1});
    else if (good && task->operation == MIRROR_FIND)
        get_found(self);
    else
        self->done(self->arg, &task->answer);
    mirror_task_deinit(task);
    json_decref(task->arguments);
    free(self);
}

static void on_done(struct mirror_task *task)
{
    struct handover *self = (struct handover *)task;
    while (!service_post(self->service, &self->job))
        sched_yield();
}

/* Takes the arguments of the task; NULL stands for a failed allocation. */
static void submit(struct service_call *call, const struct handover *wanted)
{
    const char *why = NULL, *subject = auth_subject_label(call->subject);
    struct handover *self = wanted->task.arguments != NULL ? malloc(sizeof(*self)) : NULL;
    if (self != NULL) {
        *self = *wanted;
        self->service = call->service;
        self->job.run = on_loop;
        self->task.call = call->store;
        self->task.subject = subject != NULL ? subject : "";
        self->task.admin = auth_everything(call->subject, AUTH_ADMIN, &why) == SLUICE_OK;
        self->task.done = on_done;
        if (mirrors_submit(call->service->shared->mirrors, &self->task))
            return;
    }
    free(self);
    json_decref(wanted->task.arguments);
    (void)service_refuse(call, SLUICE_BUSY, "the gateway has no capacity for another request about mirrors; try again");
    service_fail(call, wanted->done, wanted->arg);
}

static void administer(struct service_call *call, enum mirror_operation operation)
{
    json_t *arguments = call->arguments != NULL ? json_deep_copy(call->arguments) : json_object();
    submit(call, &(struct handover){
                     .task = {.operation = operation, .arguments = arguments}, .done = call->done, .arg = call->arg});
}

void mirror__put(struct service_call *call)
{
    administer(call, MIRROR_PUT);
}

void mirror__get(struct service_call *call)
{
    administer(call, MIRROR_GET);
}

void mirror__delete(struct service_call *call)
{
    administer(call, MIRROR_DELETE);
}

static void refuse(struct service_call *call, enum sluice_status status, const char *why, sluice_done done, void *arg)
{
    (void)service_refuse(call, status, "%s", why);
    service_fail(call, done, arg);
}

void service_mirror_call(struct service_call *call, bool target, struct slice body, sluice_done done, void *arg)
{
    if (!service_check(call))
        service_fail(call, done, arg);
    else if (auth_subject_is_ticket(call->subject))
        refuse(call, SLUICE_FORBIDDEN, "a mirror needs a token, not a ticket", done, arg);
    else
        submit(call, &(struct handover){.task = {.operation = target ? MIRROR_CALL_TARGET : MIRROR_CALL_SOURCE,
                                                 .arguments = json_deep_copy(call->arguments),
                                                 .body = body},
                                        .done = done,
                                        .arg = arg});
}

/* --- Reads by source time --- */

bool mirrors__clock(const struct service_call *call)
{
    return call->source_clock || (call->arguments != NULL && service_chose(call, "clock", "source"));
}

/* libsluice checks the encoding. */
static json_t *text_of(const char *text, size_t size)
{
    return json_stringn_nocheck(size > 0 ? text : "", size);
}

static json_t *texts_of(const char *const *texts, const size_t *sizes, size_t count)
{
    json_auto_t *list = json_array();
    for (size_t i = 0; i < count; i++)
        if (json_array_append_new(list, text_of(texts[i], sizes[i])) != 0)
            return NULL;
    return json_incref(list);
}

static json_int_t time_of(uint64_t at_ns)
{
    return (json_int_t)MIN(at_ns, INT64_MAX);
}

void mirrors__get(struct service_call *call, const struct sluice_get *get, sluice_done done, void *arg)
{
    json_t *arguments = json_pack("{s:I, s:[o]}", "at", time_of(get->at_ns), "keys", text_of(get->key, get->key_size));
    submit(call,
           &(struct handover){
               .task = {.operation = MIRROR_FIND, .arguments = arguments}, .get = *get, .done = done, .arg = arg});
}

void mirrors__list(struct service_call *call, const struct sluice_list *list, sluice_done done, void *arg)
{
    if (list->delimiter != 0) {
        refuse(call, SLUICE_INVALID, "a listing by source time takes no delimiter", done, arg);
        return;
    }
    if (list->deleted) {
        refuse(call, SLUICE_INVALID, "a listing by source time cannot include deleted keys", done, arg);
        return;
    }
    json_t *arguments =
        json_pack("{s:I, s:[o], s:I, s:o, s:o, s:o}", "at", time_of(list->at_ns), "prefixes",
                  text_of(list->prefix, list->prefix_size), "limit",
                  (json_int_t)(list->limit != 0 ? MIN(list->limit, LIMIT_PAGE_RECORDS) : LIST_LIMIT_DEFAULT), "cursor",
                  json_string_nocheck(list->cursor != NULL ? list->cursor : ""), "start_after",
                  text_of(list->start_after, list->start_after_size), "label",
                  text_of(list->label_filter, list->label_filter_size));
    submit(call,
           &(struct handover){.task = {.operation = MIRROR_LIST, .arguments = arguments}, .done = done, .arg = arg});
}

void mirrors__snapshot(struct service_call *call, const struct sluice_snapshot *snapshot, sluice_done done, void *arg)
{
    json_t *arguments = json_pack("{s:I, s:o, s:o}", "at", time_of(snapshot->at_ns), "keys",
                                  texts_of(snapshot->keys, snapshot->key_sizes, snapshot->key_count), "prefixes",
                                  texts_of(snapshot->prefixes, snapshot->prefix_sizes, snapshot->prefix_count));
    submit(call, &(struct handover){
                     .task = {.operation = MIRROR_SNAPSHOT, .arguments = arguments}, .done = done, .arg = arg});
}
