/* A node retries the parked events whose records lie in the shards that it leads. It writes the same request for a
 * replay as a user does, conditional on the record's version, so two nodes or a node and a user cannot both succeed.
 *
 * A *sweep* reads a lambda's records in *steps* of one page, and sleeps until the earliest one is due. It stores
 * nothing: a feed that starts wakes it, and so does each record that a feed is offered. A step leaves at most a
 * *window* of retries pending. The window doubles while retries succeed, so a backlog drains quickly after an outage,
 * and costs little during one.
 *
 * Invariant: the client's thread owns a sweep's `step` while its state is RUNNING, and the reactor otherwise. */
#include "node/lambda/parked_retries.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/shard/cursor.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/parked_retry.h"

constexpr uint32_t PAGE_RECORDS = 256;
constexpr unsigned WINDOW_MIN = 4;
constexpr unsigned WINDOW_MAX = 64;
constexpr uint64_t STEP_PAUSE_NS = 100 * NS_PER_MS;
constexpr uint64_t FAILURE_PAUSE_NS = NS_PER_S;
/* After an upload or a change of leader. The uploader can still roll back, skip an event or replay it with pins. */
constexpr uint64_t SETTLE_NS = PARKED_PAUSE_MIN_NS;
/* A request that is older takes no room in the window. It is never repeated, because it may still run. */
constexpr uint64_t PENDING_NS = 300 * NS_PER_S;

struct step {
    struct inner_call call;
    struct sluice_client *client;
    char *cursor; /* heap: the key before the page; NULL: it is the first */
    /* What the reactor knows. */
    struct bytes shards; /* uint32_t: those whose records it may retry */
    uint64_t identity, registered_ns, version, canary_version;
    uint64_t now, previous; /* the commit timestamps of this step and the last */
    unsigned window;
    /* What the step finds. */
    unsigned pending, writing;
    bool failed;       /* a request, or a retry since the previous step */
    bool progressed;   /* it has found no retry pending, and requested some */
    bool stays;        /* the page has to be read again */
    uint64_t earliest; /* when the first of the other records is due */
    _Atomic enum { IDLE, RUNNING, FINISHED } state;
};

struct parked_sweep {
    struct parked_sweep *next;
    struct node__lambdas *lambdas;
    char name[LAMBDA_NAME_BYTES_MAX + 1]; /* the lambda's first */
    uint64_t settled_ns;                  /* no step begins earlier */
    uint64_t pass_ns;                     /* when the next pass over the records begins; UINT64_MAX: never */
    uint64_t step_ns;                     /* when the present pass continues; 0: there is none */
    unsigned pages;                       /* that it has left */
    struct step step;
};

/* --- A step, on the client's thread --- */

static void step_release(struct parked_sweep *sweep)
{
    struct node__lambdas *lambdas = sweep->lambdas;
    if (--sweep->step.writing > 0)
        return;
    atomic_store(&sweep->step.state, FINISHED);
    lambda_env__wake(lambdas);
}

static void requested(void *arg, const struct sluice_answer *answer)
{
    struct parked_sweep *sweep = arg;
    sweep->step.failed |= answer->status != SLUICE_OK;
    step_release(sweep);
}

static void request(struct parked_sweep *sweep, const struct sluice_object *object, json_t *record)
{
    struct step *self = &sweep->step;
    char *text = parked_request(record, object->time_ns, true) ? json_dumps(record, JSON_COMPACT) : NULL;
    if (text == NULL) {
        self->failed = true;
        return;
    }
    const struct sluice_operation operation = {.kind = SLUICE_PUT,
                                               .key = object->key,
                                               .key_size = object->key_size,
                                               .content_type = PARKED_REPLAY_TYPE,
                                               .content_type_size = strlen(PARKED_REPLAY_TYPE),
                                               .data = text,
                                               .data_size = strlen(text),
                                               .if_match = true,
                                               .if_version = object->version};
    self->writing++;
    sluice_write(self->client,
                 &(struct sluice_write){.call.admin = true, .operations = &operation, .operation_count = 1}, requested,
                 sweep);
    free(text);
}

/* NULL unless this node is to retry it. */
static json_t *record_of(const struct step *self, const struct sluice_object *object)
{
    const uint32_t *shards = (const void *)self->shards.data;
    for (size_t i = 0; object->data != NULL && i < self->shards.size / sizeof(*shards); i++)
        if (shards[i] == object->shard)
            return json_loadb(object->data, object->data_size, 0, NULL);
    return NULL;
}

static bool is_replaying(const struct step *self, const struct sluice_object *object)
{
    return parked_is_replaying(object->content_type, object->content_type_size, object->time_ns, self->registered_ns);
}

static uint64_t due_of(const struct step *self, const struct sluice_object *object, const json_t *record)
{
    const enum parked_retry retry = parked_retry_of(record, self->identity);
    const uint64_t version = parked_retry_version(record);
    if (retry == PARKED_RETRY_MANUAL || is_replaying(self, object))
        return UINT64_MAX;
    if (version != self->version && version != self->canary_version)
        return object->time_ns + SETTLE_NS;
    return retry == PARKED_RETRY_AUTOMATIC ? parked_retry_due(record, object->time_ns) : UINT64_MAX;
}

static void review(struct step *self, const struct sluice_object *object)
{
    json_auto_t *record = object->time_ns + PENDING_NS > self->now ? record_of(self, object) : NULL;
    if (!parked_is_automatic(record))
        return;
    if (is_replaying(self, object))
        self->pending++;
    else if (object->time_ns > self->previous)
        self->failed = true;
}

static void consider(struct parked_sweep *sweep, const struct sluice_object *object)
{
    struct step *self = &sweep->step;
    json_auto_t *record = record_of(self, object);
    const uint64_t due = due_of(self, object, record);
    if (due > self->now) {
        self->earliest = MIN(self->earliest, due);
    } else if (self->pending < self->window) {
        self->pending++;
        request(sweep, object, record);
    }
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct parked_sweep *sweep = arg;
    struct step *self = &sweep->step;
    const size_t count = answer->status == SLUICE_OK ? answer->object_count : 0;
    self->failed = answer->status != SLUICE_OK;
    for (size_t i = 0; i < count; i++)
        review(self, &answer->objects[i]);
    if (self->failed)
        self->window = WINDOW_MIN;
    const bool was_idle = self->pending == 0;
    for (size_t i = 0; i < count; i++)
        consider(sweep, &answer->objects[i]);
    self->progressed = was_idle && self->pending > 0;
    self->stays = answer->status != SLUICE_OK || self->pending > 0;
    if (!self->stays) {
        const struct sluice_object *last = answer->cursor != NULL && count > 0 ? &answer->objects[count - 1] : NULL;
        free(self->cursor);
        self->cursor = last != NULL ? strndup(last->key, last->key_size) : NULL;
    }
    step_release(sweep);
}

/* A listing's own cursor would show the later pages as of the first. */
static void step_start(struct sluice_client *client, struct inner_call *call)
{
    struct parked_sweep *sweep = call->arg;
    struct step *self = &sweep->step;
    char prefix[sizeof(PARKED_PREFIX) + sizeof(sweep->name)];
    (void)snprintf(prefix, sizeof(prefix), PARKED_PREFIX "%s/", sweep->name);
    const struct sluice_list list = {.call.admin = true,
                                     .prefix = prefix,
                                     .prefix_size = strlen(prefix),
                                     .limit = PAGE_RECORDS,
                                     .values = true,
                                     .start_after = self->cursor,
                                     .start_after_size = self->cursor != NULL ? strlen(self->cursor) : 0};
    self->client = client;
    sluice_list(client, &list, on_page, sweep);
}

/* --- Sweeps --- */

static bool holds_records(const struct node__feed *feed)
{
    const struct map *map = node__map(feed->lambdas->node);
    const struct map_shard *shard = map_shard_find(map, feed->group);
    return !feed->everywhere && feed->background.started_ns == 0 && shard != NULL &&
           &map->pools[shard->pool] == map_pool_of(map, PARKED_PREFIX, strlen(PARKED_PREFIX));
}

/* NULL: no memory. */
static struct parked_sweep *wake(const struct node__feed *feed, uint64_t due_ns)
{
    struct node__lambdas *lambdas = feed->lambdas;
    struct parked_sweep *self = lambdas->sweeps;
    while (self != NULL && strcmp(self->name, lambda_first_name(feed->lambda)) != 0)
        self = self->next;
    if (self == NULL) {
        self = calloc(1, sizeof(*self));
        if (self == NULL)
            return NULL;
        self->lambdas = lambdas;
        self->pass_ns = UINT64_MAX;
        (void)snprintf(self->name, sizeof(self->name), "%s", lambda_first_name(feed->lambda));
        LL_PREPEND(lambdas->sweeps, self);
    }
    self->pass_ns = MIN(self->pass_ns, due_ns);
    return self;
}

/* Such a feed is offered every record that its lambda has ever had. A listing would only cost its shards a sync. */
static bool sees_all_records(const struct node__feed *feed)
{
    return lambda_version(feed->lambda) == 1 && feed->canary == NULL &&
           host_cursor(feed->lambdas->node->host, feed->group, feed->cursor) == 0;
}

void parked_retries_follow(const struct node__feed *feed)
{
    if (node__map(feed->lambdas->node)->level < PARKED_RETRY_LEVEL || !holds_records(feed) || sees_all_records(feed))
        return;
    const uint64_t due_ns = clock_monotonic_ns() + SETTLE_NS;
    struct parked_sweep *self = wake(feed, due_ns);
    if (self != NULL)
        self->settled_ns = due_ns;
}

void parked_retries_notice(const struct node__feed *feed, const struct version *version)
{
    if ((version->flags & VERSION_TOMBSTONE) == 0 && version->key_size > strlen(PARKED_PREFIX) &&
        memcmp(version->key, PARKED_PREFIX, strlen(PARKED_PREFIX)) == 0 && holds_records(feed))
        (void)wake(feed, clock_monotonic_ns() + PARKED_PAUSE_MIN_NS);
}

/* False: this node has no feed that could get the lambda's replays. */
static bool step_prepare(struct parked_sweep *self)
{
    struct step *step = &self->step;
    const struct node *node = self->lambdas->node;
    step->shards.size = 0;
    for (const struct node__feed *feed = self->lambdas->feeds; feed != NULL; feed = feed->next) {
        if (strcmp(lambda_first_name(feed->lambda), self->name) != 0 || !holds_records(feed))
            continue;
        const struct map_lambda *entry = map_lambda_find(node__map(node), lambda_name(feed->lambda));
        if (entry == NULL || bytes_append(&step->shards, &feed->group, sizeof(feed->group)) != SLUICE_OK)
            continue;
        step->identity = entry->identity;
        step->registered_ns = entry->registered_ns;
        step->version = lambda_version(feed->lambda);
        step->canary_version = feed->canary != NULL ? lambda_version(feed->canary) : 0;
    }
    step->previous = step->now;
    step->now = host_time(node->host);
    step->pending = 0;
    step->writing = 1;
    step->earliest = UINT64_MAX;
    step->call = (struct inner_call){.start = step_start, .arg = self};
    return step->shards.size > 0;
}

static void step_begin(struct parked_sweep *self)
{
    if (self->step_ns == 0) {
        self->pass_ns = UINT64_MAX;
        self->pages = 0;
        self->step.window = WINDOW_MIN;
        self->step.now = host_time(self->lambdas->node->host);
    }
    if (!step_prepare(self)) { /* the next feed that starts wakes a sweep again */
        self->step_ns = 0;
        self->pass_ns = UINT64_MAX;
        return;
    }
    self->step_ns = clock_monotonic_ns() + FAILURE_PAUSE_NS;
    atomic_store(&self->step.state, RUNNING);
    if (!inner_post(self->lambdas->inner, &self->step.call))
        atomic_store(&self->step.state, IDLE);
}

static void step_end(struct parked_sweep *self, uint64_t now_ns)
{
    struct step *step = &self->step;
    const bool is_slow = step->stays && !step->progressed;
    atomic_store(&step->state, IDLE);
    if (step->earliest != UINT64_MAX)
        self->pass_ns = MIN(self->pass_ns, now_ns + (step->earliest - step->now));
    if (!step->failed && step->progressed)
        step->window = MIN(2 * step->window, WINDOW_MAX);
    self->step_ns = now_ns + (step->failed || is_slow ? FAILURE_PAUSE_NS : STEP_PAUSE_NS);
    if (step->stays)
        return;
    self->pages++;
    if (step->cursor == NULL) { /* reading the records takes a small part of the time, however many they are */
        self->step_ns = 0;
        self->settled_ns = MAX(self->settled_ns, now_ns + self->pages * NS_PER_S);
    }
}

/* Takes the sweep at this place out of its list. */
static void sweep_free(struct parked_sweep **place)
{
    struct parked_sweep *self = *place;
    *place = self->next;
    bytes_free(&self->step.shards);
    free(self->step.cursor);
    free(self);
}

void parked_retries_round(struct node__lambdas *lambdas)
{
    const uint64_t now_ns = clock_monotonic_ns();
    for (struct parked_sweep **place = &lambdas->sweeps; *place != NULL;) {
        struct parked_sweep *self = *place;
        if (atomic_load(&self->step.state) == FINISHED)
            step_end(self, now_ns);
        const bool is_idle = atomic_load(&self->step.state) == IDLE;
        if (is_idle && self->step_ns == 0 && self->pass_ns == UINT64_MAX) {
            sweep_free(place);
            continue;
        }
        if (is_idle && now_ns >= MAX(self->step_ns != 0 ? self->step_ns : self->pass_ns, self->settled_ns))
            step_begin(self);
        place = &self->next;
    }
}

void parked_retries_free(struct node__lambdas *lambdas)
{
    while (lambdas->sweeps != NULL)
        sweep_free(&lambdas->sweeps);
}
