#include "client/lambda/runs/pipeline.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/lambda/lambda__.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/rename.h"

/* UINT64_MAX: the cursor has no such member. */
static uint64_t time_of(const json_t *cursor, const char *name)
{
    const char *text = json_string_value(json_object_get(cursor, name));
    return text == NULL ? UINT64_MAX : strtoull(text, NULL, 10);
}

/* A write gets its timestamp before it commits, so events after this time may be yet to come. A shard has no cursor
 * while it has no leader, or while its leader loads the lambda. */
static uint64_t shard_closed(const json_t *cursors, uint32_t shard)
{
    uint64_t closed = 0;
    for (size_t i = 0; i < json_array_size(cursors); i++)
        if (json_integer_value(json_object_get(json_array_get(cursors, i), "shard")) == shard)
            closed = MAX(closed, time_of(json_array_get(cursors, i), "closed_ns"));
    return closed;
}

static uint64_t watch_closed(const struct sluice_client *client, const json_t *cursors, const struct map_watch *watch)
{
    uint32_t *shards = NULL;
    size_t count = 0;
    bool literal = watch->kind == WIRE_PATTERN_KEY || watch->kind == WIRE_PATTERN_PREFIX;
    const char *prefix = literal ? watch->pattern : "";
    uint64_t closed = route__shards_of_prefix(client, prefix, strlen(prefix), &shards, &count) ? UINT64_MAX : 0;
    for (size_t i = 0; closed != 0 && i < count; i++) {
        const uint64_t time = shard_closed(cursors, shards[i]);
        closed = MIN(closed, time);
    }
    free(shards);
    return closed;
}

static uint64_t oldest_of(const struct sluice_client *client, const struct map_lambda *lambda, const json_t *cursors)
{
    uint64_t oldest = UINT64_MAX;
    for (size_t i = 0; i < lambda->watch_count; i++) {
        const struct map_watch *watch = &lambda->watches[i];
        const uint64_t closed = watch->kind < MAP_WATCH_DELTAS ? watch_closed(client, cursors, watch) : UINT64_MAX;
        oldest = MIN(oldest, closed);
    }
    for (size_t i = 0; i < json_array_size(cursors); i++)
        oldest = MIN(oldest, time_of(json_array_get(cursors, i), "oldest_ns"));
    return oldest;
}

static uint64_t outputs_epoch(const json_t *cursors)
{
    json_int_t epoch = 0;
    for (size_t i = 0; i < json_array_size(cursors); i++)
        epoch = MAX(epoch, json_integer_value(json_object_get(json_array_get(cursors, i), "outputs_epoch")));
    return (uint64_t)epoch;
}

static bool backfills(json_t *status, const struct map *map, const struct map_lambda *lambda)
{
    if (lambda->background.started_ns != 0)
        lambda_backfill__show(status, map, lambda);
    const json_t *last = json_object_get(status, "backfill");
    return json_is_false(json_object_get(last, "finished")) || json_object_get(last, "waits_for") != NULL;
}

static bool is_timed(const struct map_lambda *lambda)
{
    for (size_t i = 0; lambda != NULL && i < lambda->watch_count; i++)
        if (lambda->watches[i].kind == MAP_WATCH_TIMED)
            return true;
    return false;
}

struct progress_job {
    struct job job; /* its name is the lambda's */
    struct gather gather;
    char asked[MAP_LAMBDA_NAME_BYTES_MAX + 1]; /* the name that the nodes know */
    struct change change;
    struct pipeline_progress *out;
    bool closing;
};

static void ask_nodes(struct job *job);

/* A node with an older map may still report the stop that an upload or an enabling has ended. */
static bool is_current(const json_t *entry, const struct map_lambda *lambda)
{
    const char *state = json_string_value(json_object_get(entry, "state"));
    return state != NULL && (strcmp(state, "disabled") == 0
                                 ? !lambda->enabled
                                 : (uint64_t)json_integer_value(json_object_get(entry, "version")) == lambda->version);
}

/* The nodes' lists of that name, as one. NULL: no memory. */
static json_t *joined_lists(const struct gather *gather, const struct map_lambda *lambda, const char *name)
{
    json_auto_t *all = json_array();
    for (size_t i = 0; i < gather->count; i++) {
        const json_t *entry = lambda__entry(&gather->nodes[i], lambda->name);
        json_t *list = json_object_get(entry, name);
        if (json_is_array(list) && is_current(entry, lambda) && json_array_extend(all, list) != 0)
            return NULL;
    }
    return json_incref(all);
}

/* Windows know the lambdas that they wait for by their first names. */
static const struct map_lambda *find_lambda(const struct job *job)
{
    return rename_resolve(job->client->map, job->name);
}

static void gathered(struct gather *gather)
{
    struct progress_job *self = LIST__OF(gather, struct progress_job, gather);
    const struct sluice_client *client = self->job.client;
    const struct map_lambda *lambda = find_lambda(&self->job);
    if (lambda == NULL) {
        if (!change__renew(&self->change, &self->job, ask_nodes))
            job__fail(&self->job, SLUICE_NOT_FOUND, "there is no such lambda");
        return;
    }
    json_t *status = lambda__json(gather, lambda);
    const char *state = json_string_value(json_object_get(status, "state"));
    json_auto_t *stopped_at = self->closing ? NULL : joined_lists(gather, lambda, "stopped_at");
    json_auto_t *backfill_at = self->closing ? NULL : joined_lists(gather, lambda, "backfill_at");
    /* Without a cursor, a shard counts as lagging. */
    (void)json_array_extend(json_object_get(status, "cursors"), stopped_at);
    *self->out =
        (struct pipeline_progress){.identity = lambda->identity,
                                   .oldest = oldest_of(client, lambda, json_object_get(status, "cursors")),
                                   .now = client->seen_time,
                                   .outputs_epoch = outputs_epoch(json_object_get(status, "cursors")),
                                   .backfills = self->closing && backfills(status, client->map, lambda),
                                   .stopped_at = stopped_at,
                                   .backfill_at = backfill_at,
                                   .timed = is_timed(lambda) || is_timed(lambda->canary),
                                   .stopped = !lambda->enabled || (state != NULL && strcmp(state, "failed") == 0)};
    json_decref(status);
    job__answer(&self->job, &(struct sluice_answer){.status = state != NULL ? SLUICE_OK : SLUICE_MEMORY, .detail = ""});
}

static void ask_nodes(struct job *job)
{
    struct progress_job *self = (struct progress_job *)job;
    const struct map_lambda *lambda = find_lambda(job);
    (void)snprintf(self->asked, sizeof(self->asked), "%s", lambda != NULL ? lambda->name : job->name);
    self->gather.prompt = true;
    /* The NUL after the name asks for closed times, which can cost a sync. */
    if (!gather__start(&self->gather, job, WIRE_LAMBDA_STATUS, self->asked, strlen(self->asked) + self->closing,
                       gathered))
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
}

static void progress_deinit(struct job *job)
{
    struct progress_job *self = (struct progress_job *)job;
    gather__deinit(&self->gather);
    change__deinit(&self->change);
}

void sluice__progress(struct sluice_client *client, const struct sluice_call *call, const char *name, bool closing,
                      struct pipeline_progress *out, sluice_done done, void *arg)
{
    struct progress_job *self = job__create(client, sizeof(*self), call, done, arg, progress_deinit);
    if (self == NULL)
        return;
    self->out = out;
    self->closing = closing;
    self->job.name = text__dup(name, strlen(name));
    if (self->job.name == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else
        job__later(&self->job, ask_nodes);
}

struct outputs_job {
    struct job job;
    struct change change;
    json_t *document;
};

static void outputs_added(struct ask *ask, const struct reply *reply)
{
    struct outputs_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__answer(&self->job, &(struct sluice_answer){.status = SLUICE_OK, .detail = ""});
    else
        job__fail_reply(&self->job, reply);
}

static void send_outputs(struct job *job)
{
    struct outputs_job *self = (struct outputs_job *)job;
    if (!change__send(&self->change, job, json_incref(self->document), outputs_added))
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
}

static void outputs_deinit(struct job *job)
{
    struct outputs_job *self = (struct outputs_job *)job;
    change__deinit(&self->change);
    json_decref(self->document);
}

void sluice__note_stage(struct sluice_client *client, const struct sluice_call *call, const char *name,
                        uint64_t identity, const json_t *facts, sluice_done done, void *arg)
{
    struct outputs_job *self = job__create(client, sizeof(*self), call, done, arg, outputs_deinit);
    if (self == NULL)
        return;
    json_auto_t *copy = json_deep_copy(facts);
    self->document = json_pack("{s:s, s:s, s:o}", "change", STAGES_CHANGE, "name", name, "identity",
                               json_sprintf("%llu", (unsigned long long)identity));
    if (json_object_update(self->document, copy) != 0) {
        json_decref(self->document);
        self->document = NULL;
    }
    job__later(&self->job, send_outputs);
}
