/* What windows ask about the lambdas that feed them, through the inner client. Any thread but the reactor. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "client/lambda/pipeline.h"
#include "node/lambda/lambda_env.h"

struct request {
    struct sluice_call options;
    const char *name; /* of a key or a lambda */
    uint64_t version;
    void *out;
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
    sluice__writer(client, &self->options, self->name, self->version, writer_read, self);
}

static enum sluice_status writer(void *arg, const struct lambda_call *call, const char *key, uint64_t version,
                                 struct lambda_writer *out)
{
    struct node__lambdas *lambdas = arg;
    struct request self = {.options = {.timeout_ms = lambda_env__timeout(call), .admin = true},
                           .name = key,
                           .version = version,
                           .out = out};
    *out = (struct lambda_writer){0};
    return inner_run(lambdas->inner, read_writer, &self) ? self.status : SLUICE_CLOSED;
}

static void progress_read(void *arg, const struct sluice_answer *answer)
{
    finish(arg, answer->status);
}

static void read_progress(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = begin(client, call);
    sluice__progress(client, &self->options, self->name, true, self->out, progress_read, self);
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
                                    .timed = found.timed};
    return self.status;
}

void lambda_pipeline__offer(struct lambda_env *env)
{
    env->writer = writer;
    env->progress = progress;
}
