#include "client/lambda/waiting.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/control__.h"
#include "client/lambda/lambda__.h"
#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/restored.h"

void sluice__waiting_ask(struct sluice_client *client, const struct sluice_call *call, uint32_t shard, json_t *request,
                         sluice_done done, void *arg)
{
    json_auto_t *taken = request;
    struct single_job *self = job__single(client, call, done, arg);
    if (self == NULL)
        return;
    char *text = json_dumps(taken, JSON_COMPACT);
    self->owned = (void *)text;
    if (text == NULL) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    job__ask(&self->job, &self->ask, (enum wire_type)WIRE_WAITING, job__pass_reply);
    self->ask.target = ASK_SHARD;
    self->ask.shard = shard;
    self->ask.flags |= WIRE_FLAG_ADMIN;
    self->ask.body = text;
    self->ask.body_size = strlen(text);
    ask__start(&self->ask);
}

struct resume_job {
    struct job job;
    struct change change;
    struct ask ask;
    json_t *page, *events, *ends;
    const char *lambda;
    char first_name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    json_int_t at, first;
    uint32_t shards[RESUME_EVENTS_MAX]; /* by event; 0: it is queued */
    uint32_t last_shard;                /* that was sent the ends */
    struct bytes command;
};

static void resume_deinit(struct job *job)
{
    struct resume_job *self = (struct resume_job *)job;
    ask__cancel(&self->ask);
    change__deinit(&self->change);
    json_decref(self->page);
    bytes_free(&self->command);
}

static bool append_event(struct resume_job *self, size_t index)
{
    char key[sizeof(RESUME_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + 48];
    const json_t *event = json_array_get(self->events, index);
    const size_t key_size = (size_t)snprintf(key, sizeof(key), RESUME_PREFIX "%s/%lld.%llu", self->first_name, self->at,
                                             (unsigned long long)self->first + index);
    const size_t value_size = json_dumpb(event, NULL, 0, JSON_COMPACT);
    const struct wire_operation operation = {.kind = WIRE_PUT,
                                             .flags = WIRE_IF_ABSENT,
                                             .key_size = (uint16_t)key_size,
                                             .value_size = (uint32_t)value_size,
                                             .size = (uint32_t)wire_operation_bytes(key_size, 0, value_size)};
    char *bytes = calloc(1, operation.size);
    if (bytes == NULL)
        return false;
    memcpy(mempcpy(bytes, &operation, sizeof(operation)), key, key_size);
    const bool good = json_dumpb(event, bytes + wire_operation_bytes(key_size, 0, 0), value_size, JSON_COMPACT) > 0 &&
                      bytes_append(&self->command, bytes, operation.size) == SLUICE_OK;
    free(bytes);
    return good;
}

static void written(struct ask *ask, const struct reply *reply);

/* One command has all of the page's events for a shard. Its digest is their origin's time, which retention heeds. */
static void write_next(struct resume_job *self)
{
    struct wire_command head = {.version = 1, .kind = WIRE_COMMAND_WRITE, .request_digest = (uint64_t)self->at};
    uint32_t shard = 0;
    self->command.size = 0;
    bool good = bytes_append(&self->command, &head, sizeof(head)) == SLUICE_OK;
    for (size_t i = 0; good && i < json_array_size(self->events); i++) {
        if (self->shards[i] == 0 || (shard != 0 && self->shards[i] != shard))
            continue;
        const char *origin = json_string_value(json_object_get(json_array_get(self->events, i), "origin"));
        if (origin != NULL && strtoull(origin, NULL, 10) < head.request_digest)
            head.request_digest = strtoull(origin, NULL, 10);
        shard = self->shards[i];
        self->shards[i] = 0;
        head.operation_count++;
        good = append_event(self, i);
    }
    if (!good || shard == 0) {
        job__answer_document(&self->job, good ? json_pack("{s:b}", "restored", true) : NULL);
        return;
    }
    head.size = (uint32_t)self->command.size;
    memcpy(self->command.data, &head, sizeof(head));
    job__ask(&self->job, &self->ask, WIRE_WRITE, written);
    write__ask(&self->ask, (const void *)self->command.data, shard);
    ask__start(&self->ask);
}

static bool append_list(struct resume_job *self, const char *key, const json_t *list)
{
    const size_t count = json_array_size(list), key_size = strlen(key);
    const struct wire_operation operation = {.kind = WIRE_PUT,
                                             .key_size = (uint16_t)key_size,
                                             .value_size = (uint32_t)(count * sizeof(uint64_t)),
                                             .size =
                                                 (uint32_t)wire_operation_bytes(key_size, 0, count * sizeof(uint64_t))};
    uint64_t *words = calloc(operation.size / sizeof(*words), sizeof(*words));
    if (words == NULL)
        return false;
    (void)mempcpy(mempcpy(words, &operation, sizeof(operation)), key, key_size);
    uint64_t *numbers = words + operation.size / sizeof(*words) - count;
    for (size_t i = 0; i < count; i++)
        numbers[i] = (uint64_t)json_integer_value(json_array_get(list, i));
    const bool good = bytes_append(&self->command, words, operation.size) == SLUICE_OK;
    free(words);
    return good;
}

static bool build_ends(struct resume_job *self)
{
    struct wire_command head = {.version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = 1};
    if (bytes_append(&self->command, &head, sizeof(head)) != SLUICE_OK ||
        !append_list(self, BACKFILL_ENDS_KEY, self->ends))
        return false;
    head.size = (uint32_t)self->command.size;
    memcpy(self->command.data, &head, sizeof(head));
    return true;
}

/* The next shard that stores the objects of users. NULL: none. */
static const struct map_shard *shard_after(const struct map *map, uint32_t id)
{
    const struct map_shard *next = NULL;
    for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++) {
        const struct map_pool *pool = &map->pools[shard->pool];
        if (pool->state != MAP_POOL_LIVE || pool->kind == MAP_POOL_TRIGGER || run_is_internal_pool(pool->prefix))
            continue;
        if (shard->id > id && (next == NULL || shard->id < next->id))
            next = shard;
    }
    return next;
}

static void write_ends(struct resume_job *self)
{
    const struct map_shard *shard = shard_after(self->job.client->map, self->last_shard);
    const bool good = self->command.size > 0 || build_ends(self);
    if (!good || shard == NULL) {
        job__answer_document(&self->job, good ? json_pack("{s:b}", "restored", true) : NULL);
        return;
    }
    self->last_shard = shard->id;
    job__ask(&self->job, &self->ask, WIRE_WRITE, written);
    write__ask(&self->ask, (const void *)self->command.data, shard->id);
    ask__start(&self->ask);
}

static void written(struct ask *ask, const struct reply *reply)
{
    struct resume_job *self = ask->owner;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_CONDITION_FAILED)
        job__fail_reply(&self->job, reply);
    else if (self->ends != NULL)
        write_ends(self);
    else
        write_next(self);
}

static bool find_shards(struct resume_job *self)
{
    for (size_t i = 0; i < json_array_size(self->events); i++) {
        const char *key = json_string_value(json_object_get(json_array_get(self->events, i), "key")), *why;
        if (key == NULL || query__check_key(key, strlen(key), false, &why) != SLUICE_OK)
            return false;
        const struct map_pool *pool = map_pool_of(self->job.client->map, key, strlen(key));
        if (pool != NULL && pool->kind == MAP_POOL_TRIGGER) /* a timer's run is named after its first effect */
            key = RESUME_PREFIX;
        const struct route *route = route__of_key(self->job.client, key, strlen(key));
        if (route == NULL)
            return false;
        self->shards[i] = route->id;
    }
    return true;
}

static void resume_go(struct job *job)
{
    struct resume_job *self = (struct resume_job *)job;
    if (change__renew(&self->change, job, resume_go))
        return;
    const struct map *map = job->client->map;
    const struct map_lambda *lambda = map_lambda_find(map, self->lambda);
    (void)snprintf(self->first_name, sizeof(self->first_name), "%s",
                   lambda != NULL ? map_lambda_first_name(lambda) : "");
    if (map->history.restore.until_ns != (uint64_t)self->at)
        job__fail(job, SLUICE_CONFLICT, "this store was not restored to the time of these events' backup");
    else if (map->image.at_ns == (uint64_t)self->at && (map->image.omitted & MAP_IMAGE_LAMBDAS) == 0)
        job__fail(job, SLUICE_CONFLICT, "this store has these events already, from the image of that time");
    else if (self->ends != NULL)
        write_ends(self);
    else if (lambda == NULL)
        job__fail(job, SLUICE_INVALID, "the lambda of these events is not installed");
    else if (!find_shards(self))
        job__fail(job, SLUICE_INVALID, "a waiting event has no valid key");
    else
        write_next(self);
}

void sluice__waiting_resume(struct sluice_client *client, const struct sluice_call *call, const char *page, size_t size,
                            sluice_done done, void *arg)
{
    struct resume_job *self = job__create(client, sizeof(*self), call, done, arg, resume_deinit);
    if (self == NULL)
        return;
    self->page = json_loadb(page, size, 0, NULL);
    self->ends = json_object_get(self->page, "backfill_ends");
    if (!call->admin)
        job__refuse(&self->job, SLUICE_FORBIDDEN, "a restore needs admin");
    else if (json_unpack(self->page, "{s:s, s:I, s:I, s:o}", "lambda", &self->lambda, "at_ns", &self->at, "first",
                         &self->first, "events", &self->events) != 0 ||
             self->at <= 0 || self->first < 0 || !json_is_array(self->events) ||
             json_array_size(self->events) > RESUME_EVENTS_MAX)
        job__refuse(&self->job, SLUICE_INVALID, "expected JSON with lambda, at_ns, first and at most %u events",
                    RESUME_EVENTS_MAX);
    else if (self->ends != NULL && (!json_is_array(self->ends) || json_array_size(self->ends) > BACKFILL_ENDS_MAX ||
                                    json_array_size(self->events) > 0))
        job__refuse(&self->job, SLUICE_INVALID, "expected at most %u backfill_ends, in a page without events",
                    BACKFILL_ENDS_MAX);
    else if (json_dumpb(self->events, NULL, 0, JSON_COMPACT) > WIRE_VALUE_BYTES_MAX)
        job__refuse(&self->job, SLUICE_TOO_LARGE, "a page of waiting events has at most 64 MiB");
    else
        job__later(&self->job, resume_go);
}
