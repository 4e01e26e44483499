/* The life of a call: admission, its write, its deadline and its end. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_invoke.h"
#include "client/call/call__.h"
#include "client/objects/write__.h"
#include "core/base/crc.h"
#include "core/base/panic.h"

#define CALLS_MAX        1024U
#define PREFIX_CALLS_MAX 256U
#define LINGER_NS        (30 * NS_PER_S) /* after its timeout, so long an unfinished call counts as load */

static void call_free(struct call *self)
{
    call_result__destroy(self->candidate);
    json_decref(self->reports);
    call_trail__deinit(&self->trail);
    json_decref(self->grants);
    free(self);
}

void call__end(struct call *self)
{
    ASSERT(self->done == NULL);
    list__remove(&self->link);
    timer__stop(&self->calls->client->timers, &self->deadline);
    self->ended = true;
    if (!self->busy)
        call_free(self);
}

bool call__resume(struct call *self)
{
    self->busy = false;
    if (!self->ended)
        return true;
    call_free(self);
    return false;
}

static bool same_prefix(const struct call *a, const struct call *b)
{
    return a->prefix_size == b->prefix_size && memcmp(a->prefix, b->prefix, a->prefix_size) == 0;
}

/* A new pipeline replaces the one that was used longest ago. */
static struct call_pace *pace_of(const struct call *self)
{
    struct call_pipeline *all = self->calls->pipelines, *found = all;
    for (struct call_pipeline *each = all; each < all + CALL_PIPELINES && found->hash != self->pipeline; each++)
        found = each->hash == self->pipeline || each->used_ns < found->used_ns ? each : found;
    if (found->hash != self->pipeline)
        *found = (struct call_pipeline){.hash = self->pipeline};
    found->used_ns = MAX(found->used_ns, self->started_ns);
    return &found->pace;
}

void call__answer(struct call *self, const struct sluice_answer *answer)
{
    const sluice_done done = self->done;
    struct sluice_answer own = *answer;
    own.replayed |= self->replayed;
    self->done = NULL;
    for (struct list *item = self->link.prev; own.status == SLUICE_OK && item != &self->calls->all; item = item->prev) {
        struct call *earlier = LIST__OF(item, struct call, link);
        earlier->overtaken = earlier->overtaken || same_prefix(self, earlier) || earlier->pipeline == self->pipeline;
    }
    if (own.status == SLUICE_OK && !self->replayed)
        call_pace_note(pace_of(self), self->started_ns, self->deadline_ns, self->probes, clock_monotonic_ns());
    if (done != NULL)
        done(self->arg, &own);
}

static void deadline_passed(struct timer *timer)
{
    struct call *self = LIST__OF(timer, struct call, deadline);
    if (self->held != NULL) {
        job__fail(self->held, SLUICE_UNAVAILABLE,
                  "the shards of the result prefix could not be reached in time; nothing was applied, try again");
    } else if (self->done == NULL) {
        call__end(self);
    } else if (self->candidate != NULL && self->candidate->object.data != NULL) {
        call_search__deliver(self);
    } else {
        call_failure__timeout(self);
        call_poll__timed_out(self);
        timer__set(&self->calls->client->timers, timer, self->deadline_ns + LINGER_NS);
    }
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    struct sluice_client *client = self->calls->client;
    self->busy = false;
    self->held = NULL;
    if (answer->status != SLUICE_OK) {
        call__answer(self, answer);
        call__end(self);
        return;
    }
    const struct sluice_object *input = &answer->objects[0];
    self->origin = call_origin_id(&(struct run_place){.shard = input->shard, .time = input->time_ns});
    self->time = self->searched = input->time_ns;
    self->shard = input->shard;
    self->revision = input->version != 0 ? input->revision : 0;
    self->replayed = answer->replayed;
    if (self->replayed) /* the watch delivers all later results */
        self->search_end = client->seen_time;
    timer__set(&client->timers, &self->deadline, self->deadline_ns);
    call_poll__schedule(self);
    const struct sluice_object *early = call_watch__early(self);
    if (early != NULL)
        call_search__offer(self, early);
    else
        call_search__advance(self);
}

void call__release_write(struct call *self)
{
    timer__stop(&self->calls->client->timers, &self->deadline); /* the write knows best how it has ended */
    write__release(self->held);
    self->held = NULL;
}

static bool is_same_graph(const struct map_lambda *a, const struct map_lambda *b)
{
    return a->image != NULL && b->image != NULL && strncmp(a->name, b->name, strcspn(a->name, ".") + 1) == 0;
}

/* A lambda that watches the key's prefix, if it or a stage of its graph drops late calls. NULL: there is none. */
static const char *dropping_lambda(const struct call *self)
{
    const struct map *map = self->calls->client->map;
    for (const struct map_lambda *drops = map->lambdas; drops < map->lambdas + map->lambda_count; drops++) {
        struct call_input input;
        for (size_t i = 0; drops->options.late_calls == LAMBDA_LATE_CALLS_DROP &&
                           call_stages_input(call_failure__stages(self->calls), i, &input);
             i++)
            if ((input.lambda == drops || is_same_graph(input.lambda, drops)) &&
                strncmp(self->key, input.prefix, input.prefix_size) == 0)
                return input.lambda->name;
    }
    return NULL;
}

/* Calls belong to one pipeline if they have the same result prefix, or the same lambda that drops late calls. */
static uint64_t pipeline_of(const struct call *self, const char *dropping)
{
    return dropping != NULL ? (uint64_t)crc32c(dropping, strlen(dropping)) << 2 | 2
                            : (uint64_t)crc32c(self->prefix, self->prefix_size) << 2 | 1;
}

/* A call is overdue if it has waited for longer than this one would, and no later one has been served. */
static bool admit(struct call *self, struct job *write)
{
    const char *dropping = dropping_lambda(self);
    struct call_queue queue = {.now_ns = clock_monotonic_ns(),
                               .timeout_ns = self->deadline_ns - self->started_ns,
                               .drops_late = dropping != NULL};
    unsigned all = 0, expired = 0, same = 0;
    self->pipeline = pipeline_of(self, dropping);
    for (struct list *item = self->link.prev; item != &self->calls->all; item = item->prev) {
        struct call *other = LIST__OF(item, struct call, link);
        if (other->done != NULL)
            all++;
        else if (++expired > CALLS_MAX) /* those of one stuck pipeline must not keep out the calls of others */
            timer__set(&write->client->timers, &other->deadline, self->started_ns);
        const uint64_t waited_ns = other->overtaken ? 0 : self->started_ns - other->started_ns;
        if (other->pipeline == self->pipeline && (other->done != NULL || !other->overtaken)) {
            queue.ahead++;
            queue.oldest_ns = MAX(queue.oldest_ns, waited_ns);
        }
        if (!same_prefix(self, other))
            continue;
        same++;
        queue.overdue += !other->overtaken && waited_ns >= queue.timeout_ns;
    }
    self->ahead = same;
    if (all >= CALLS_MAX || same >= PREFIX_CALLS_MAX) {
        job__refuse(write, SLUICE_BUSY, "the limit of %u unfinished calls%s is reached; nothing was applied, try again",
                    all >= CALLS_MAX ? CALLS_MAX : PREFIX_CALLS_MAX, all >= CALLS_MAX ? "" : " for one result prefix");
        self->pipeline = 0;
        return false;
    }
    const struct call_admission admission = call_pace_admit(pace_of(self), &queue);
    self->probes = admission.probes;
    self->queued_ns = same == 0 ? 0 : call_pace_wait_ns(pace_of(self), queue.ahead);
    if (admission.verdict == CALL_ADMITTED)
        return true;
    self->pipeline = 0;
    if (admission.verdict == CALL_BEHIND)
        job__refuse(write, SLUICE_BUSY,
                    "the pipeline is overloaded: %u earlier calls have waited for longer than this call's timeout; "
                    "nothing was applied, try again",
                    queue.overdue);
    else
        job__refuse(write, SLUICE_BUSY,
                    "the pipeline is overloaded: this call would wait about %" PRIu64 " ms, too long for its timeout "
                    "of %" PRIu64 " ms; nothing was applied, try again",
                    admission.wait_ns / NS_PER_MS, (queue.timeout_ns + NS_PER_MS / 2) / NS_PER_MS);
    return false;
}

static void mapped(struct job *write)
{
    struct call *self = write->arg;
    struct sluice_client *client = write->client;
    if (!admit(self, write))
        return;
    self->lambdas = call_poll__lambdas(client->map);
    self->held = write;
    if (!call_watch__attach(self)) {
        self->held = NULL;
        job__refuse(write, SLUICE_MEMORY, "no memory for the call; nothing was applied");
    } else if (self->held != NULL) {
        timer__set(&client->timers, &self->deadline, self->deadline_ns);
    }
}

static struct calls *calls_of(struct sluice_client *client)
{
    if (client->calls != NULL)
        return client->calls;
    struct calls *self = client->calls = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->client = client;
    self->poll_timer.fire = call_poll__due;
    list__init(&self->all);
    list__init(&self->watches);
    return self;
}

static const char *request_error(const struct sluice_write *write, const char *result, size_t size)
{
    const struct sluice_operation *put = write->operations;
    if (write->operation_count != 1 || put->kind != SLUICE_PUT || put->if_match || put->if_absent || put->if_present ||
        write->ack_delivered)
        return "a call is one put, without a condition or an early acknowledgement";
    if (size == 0 || result[0] == '/' || memchr(result, '\0', size) != NULL)
        return "a call needs the prefix of its result, such as scores/";
    if (wire_key_internal(result, size) || wire_key_internal(put->key, put->key_size))
        return "a call cannot use keys below _sluice/";
    return query__prefix_error(result, size);
}

void sluice_invoke(struct sluice_client *client, const struct sluice_write *write, const char *result,
                   size_t result_size, sluice_done done, void *arg)
{
    sluice_invoke_for(client, write, result, result_size, NULL, NULL, done, arg);
}

void sluice_invoke_for(struct sluice_client *client, const struct sluice_write *write, const char *result,
                       size_t result_size, bool (*has_gone)(void *caller), void *caller, sluice_done done, void *arg)
{
    const char *error = request_error(write, result, result_size);
    struct calls *calls = error == NULL ? calls_of(client) : NULL;
    const struct sluice_operation *put = write->operations;
    struct sluice_labels labels;
    if (calls == NULL || put->labels_size == 0 || sluice_labels_read(put->labels, put->labels_size, &labels) != NULL)
        labels.size = 0; /* the write refuses malformed ones */
    struct call *self = calls == NULL ? NULL : calloc(1, sizeof(*self) + result_size + put->key_size + labels.size + 3);
    if (self == NULL) {
        struct job *job = job__create(client, sizeof(*job), &write->call, done, arg, NULL);
        if (job != NULL)
            job__refuse(job, error != NULL ? SLUICE_INVALID : SLUICE_MEMORY, "%s",
                        error != NULL ? error : "no memory for the call; nothing was applied");
        return;
    }
    self->calls = calls;
    self->done = done;
    self->arg = arg;
    self->has_gone = has_gone;
    self->caller = caller;
    self->grants = json_incref(client->grants);
    self->prefix = memcpy(self->texts, result, result_size);
    self->prefix_size = result_size;
    self->key = memcpy(self->texts + result_size + 1, put->key, put->key_size);
    self->labels = memcpy(self->texts + result_size + put->key_size + 2, labels.text, labels.size);
    self->deadline_ns = job__deadline(client, &write->call);
    self->started_ns = clock_monotonic_ns();
    self->deadline.fire = deadline_passed;
    self->busy = true;
    list__append(&calls->all, &self->link);
    struct job *job = write__hold_call(client, write, written, self);
    if (job != NULL)
        job__when_mapped(job, NULL, mapped);
}

void calls__close(struct calls *self)
{
    static const struct sluice_answer closed = {
        .status = SLUICE_OUTCOME_UNKNOWN,
        .detail = "the client was closed before the result came; retry with the same idempotency key"};
    if (self == NULL)
        return;
    CALLS_EACH(item, self)
    {
        struct call *call = LIST__OF(item, struct call, link);
        if (call->origin != 0) {
            call__answer(call, &closed);
            call__end(call);
        }
    }
}

void calls__destroy(struct calls *self)
{
    if (self == NULL)
        return;
    ASSERT(list__empty(&self->all) && list__empty(&self->watches));
    timer__stop(&self->client->timers, &self->poll_timer);
    call_stages_destroy(self->stages);
    json_decref(self->progress);
    json_decref(self->sweep.found);
    free(self);
}
