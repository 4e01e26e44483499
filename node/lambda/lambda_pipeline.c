/* What windows and joins ask about their inputs, through the inner client. Any thread but the reactor. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "client/lambda/runs/pipeline.h"
#include "client/objects/progress.h"
#include "node/lambda/lambda_env.h"
#include "protocol/map/timing.h"

struct request {
    struct sluice_call options;
    const char *name; /* of a key or a lambda */
    uint64_t number;  /* a version, an event time or an identity */
    struct query_authors span;
    const json_t *facts;
    void *out;
    uint64_t map_epoch; /* of the client, when the request began */
    enum sluice_status status;
    struct sluice_client *client;
    struct inner_call *call;
};

static void finish(struct request *self, enum sluice_status status)
{
    self->status = status;
    inner_done(self->call);
}

static struct request *begin(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = call->arg;
    self->client = client;
    self->call = call;
    self->map_epoch = sluice__map(client) != NULL ? sluice__map(client)->epoch : 0;
    return self;
}

static void timer_read(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    struct lambda_writer *out = self->out;
    if (answer->status == SLUICE_OK)
        finish(self, lambda_env__keep(answer->objects, &out->timer));
    else
        finish(self, answer->status == SLUICE_GONE || answer->status == SLUICE_NOT_FOUND ? SLUICE_OK : answer->status);
}

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "" : text;
}

static void writer_read(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    struct lambda_writer *out = self->out;
    json_t *cause = answer->status == SLUICE_OK ? json_loads(answer->json, 0, NULL) : NULL;
    if (cause == NULL) {
        finish(self, answer->status == SLUICE_OK ? SLUICE_MEMORY : answer->status);
        return;
    }
    const json_t *event = json_object_get(cause, "event"), *timer = json_object_get(cause, "timer");
    /* A window's timer stores the name, and may outlast a rename. */
    const struct map_lambda *lambda = map_lambda_find(sluice__map(self->client), text_of(cause, "lambda"));
    (void)snprintf(out->lambda, sizeof(out->lambda), "%s",
                   lambda != NULL ? map_lambda_first_name(lambda) : text_of(cause, "lambda"));
    (void)snprintf(out->key, sizeof(out->key), "%s", text_of(timer != NULL ? timer : event, "key"));
    out->version = (uint64_t)json_integer_value(json_object_get(event, "version"));
    const struct sluice_get get = {.call = self->options,
                                   .key = out->key,
                                   .key_size = strlen(out->key),
                                   .version = (uint64_t)json_integer_value(json_object_get(timer, "version"))};
    json_decref(cause);
    if (get.version != 0)
        sluice_get(self->client, &get, timer_read, self);
    else
        finish(self, SLUICE_OK);
}

static void read_writer(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__writer(client, &self->options, self->name, self->number, writer_read, self);
}

static enum sluice_status writer(void *arg, const struct lambda_call *call, const char *key, uint64_t version,
                                 struct lambda_writer *out)
{
    struct node__lambdas *lambdas = arg;
    struct request self = {.options = {.timeout_ms = lambda_env__timeout(call), .admin = true},
                           .name = key,
                           .number = version,
                           .out = out};
    *out = (struct lambda_writer){0};
    return inner_run(lambdas->inner, read_writer, &self) ? self.status : SLUICE_CLOSED;
}

static void answered(void *arg, const struct sluice_answer *answer)
{
    finish(arg, answer->status);
}

static void read_progress(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__progress(client, &self->options, self->name, true, self->out, answered, self);
}

static enum sluice_status progress(void *arg, const struct lambda_call *call, const char *name,
                                   struct lambda_progress *out)
{
    struct node__lambdas *lambdas = arg;
    struct pipeline_progress found = {0};
    struct request self = {
        .options = {.timeout_ms = lambda_env__timeout(call), .admin = true}, .name = name, .out = &found};
    if (!inner_run(lambdas->inner, read_progress, &self))
        return SLUICE_CLOSED;
    *out = (struct lambda_progress){.identity = found.identity,
                                    .oldest = found.oldest,
                                    .now = found.now,
                                    .stopped = found.stopped,
                                    .timed = found.timed,
                                    .backfills = found.backfills,
                                    .outputs_epoch = found.outputs_epoch,
                                    .map_epoch = self.map_epoch};
    return self.status;
}

static enum sluice_status run(struct node__lambdas *lambdas, const struct lambda_call *call, struct request *self,
                              void (*start)(struct sluice_client *client, struct inner_call *call))
{
    self->options = (struct sluice_call){.timeout_ms = lambda_env__timeout(call), .admin = true};
    return inner_run(lambdas->inner, start, self) ? self->status : SLUICE_CLOSED;
}

static void read_authors(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__authors(client, &self->options, self->name, self->span, self->out, answered, self);
}

static enum sluice_status authors(void *arg, const struct lambda_call *call, const char *key, struct query_authors span,
                                  struct bytes *out)
{
    return run(arg, call, &(struct request){.name = key, .span = span, .out = out}, read_authors);
}

static void read_timing(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    struct lambda_timing *out = self->out;
    const struct map *map = sluice__map(client);
    const struct map_pool *host = map != NULL ? map_pool_of(map, self->name, strlen(self->name)) : NULL;
    if (host != NULL) {
        const struct map_timing found = map_key_timing(host, self->name, strlen(self->name));
        out->lateness_ns = found.lateness_ns;
        out->map_stamp = run_map_stamp(map_stamp_generation(map), map->epoch);
        out->has_sources = found.sources != NULL;
        (void)snprintf(out->prefix, sizeof(out->prefix), "%s", found.prefix);
    }
    finish(self, host != NULL ? SLUICE_OK : SLUICE_UNAVAILABLE);
}

static enum sluice_status timing(void *arg, const char *key, struct lambda_timing *out)
{
    struct node__lambdas *lambdas = arg;
    struct request self = {.name = key, .out = out};
    return inner_run(lambdas->inner, read_timing, &self) ? self.status : SLUICE_CLOSED;
}

static void read_watermark(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__watermark(client, &self->options, self->name, self->number, self->out, answered, self);
}

static enum sluice_status watermark(void *arg, const struct lambda_call *call, const char *pool, uint64_t wanted,
                                    struct lambda_watermark *out)
{
    struct progress_watermark found = {0};
    struct request self = {.name = pool, .number = wanted, .out = &found};
    const enum sluice_status status = run(arg, call, &self, read_watermark);
    *out = (struct lambda_watermark){found.event_time, found.cut,        found.now,
                                     found.by_clock,   found.by_sources, self.map_epoch};
    return status;
}

static void send_report(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__report_progress(client, &self->options, self->name, self->number, answered, self);
}

static enum sluice_status report_progress(void *arg, const struct lambda_call *call, const char *source,
                                          uint64_t until_ns)
{
    return run(arg, call, &(struct request){.name = source, .number = until_ns}, send_report);
}

static void send_facts(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__note_stage(client, &self->options, self->name, self->number, self->facts, answered, self);
}

static enum sluice_status note_stage(void *arg, const struct lambda_call *call, const char *name, uint64_t identity,
                                     json_t *facts)
{
    return run(arg, call, &(struct request){.name = name, .number = identity, .facts = facts}, send_facts);
}

void lambda_pipeline__offer(struct lambda_env *env)
{
    env->authors = authors;
    env->writer = writer;
    env->progress = progress;
    env->timing = timing;
    env->watermark = watermark;
    env->report_progress = report_progress;
    env->note_stage = note_stage;
}
