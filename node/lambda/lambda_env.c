/* What the lambda host asks of the node, answered through the inner client: files, state and news.
 * Reads are in lambda_queries.c and writes in lambda_writes.c. Called from worker threads. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <unistd.h>

#include "client/client.h"
#include "core/base/log/log.h"
#include "node/lambda/lambda_reads.h"
#include "protocol/lambda/files/kept_files.h"

#define CRASHED_MS 3000u   /* for the map's change */
#define SPREADS_US 200000u /* until all nodes have seen it, most likely */

/* ---- state, files ---- */

struct getting {
    struct sluice_get request;
    struct lambda_object *out;
    enum sluice_status status;
    struct inner_call *call;
};

static void got(void *arg, const struct sluice_answer *answer)
{
    struct getting *getting = arg;
    getting->status = answer->status;
    if ((answer->status == SLUICE_OK || answer->status == SLUICE_DELETED) && answer->object_count == 1) {
        getting->status = lambda_env__keep(&answer->objects[0], getting->out);
        if (getting->status == SLUICE_OK && answer->status == SLUICE_DELETED)
            getting->out->deleted = true;
    }
    inner_done(getting->call);
}

static void start_get(struct sluice_client *client, struct inner_call *call)
{
    struct getting *getting = call->arg;
    getting->call = call;
    sluice_get(client, &getting->request, got, getting);
}

static enum sluice_status get_state(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                    struct lambda_object *out)
{
    struct node__lambdas *self = arg;
    enum sluice_status status = lambda_writes__state_pool(self, call);
    if (status != SLUICE_OK)
        return status;
    struct getting getting = {.out = out,
                              .request = {.call = {.timeout_ms = lambda_env__timeout(call), .admin = true},
                                          .key = key,
                                          .key_size = key_size}};
    return inner_run(self->inner, start_get, &getting) ? getting.status : SLUICE_CLOSED;
}

static enum sluice_status fetch_file(struct node__lambdas *self, const char *name, const char *beside, uint64_t version,
                                     struct lambda_object *out)
{
    char key[80];
    int size = snprintf(key, sizeof(key), "_sluice/lambdas/%s%s", name, beside);
    struct getting getting = {
        .out = out,
        .request = {
            .call = {.timeout_ms = 10000, .admin = true}, .key = key, .key_size = (size_t)size, .version = version}};
    return inner_run(self->inner, start_get, &getting) ? getting.status : SLUICE_CLOSED;
}

/* Where a canary's file came after it, retention may have dropped the one in service: libsluice has put it beside.
 * Whoever loads it compares its checksum. */
static enum sluice_status fetch(void *arg, const char *name, uint64_t version, struct lambda_object *out)
{
    struct node__lambdas *self = arg;
    enum sluice_status status = fetch_file(self, name, "", version, out);
    if (status != SLUICE_GONE)
        return status;
    for (unsigned i = 0; i < KEPT_FILES; i++) {
        status = fetch_file(self, name, kept_file_suffix(i), 0, out);
        if (status == SLUICE_OK && !kept_file_is(version, out->content_type, strlen(out->content_type)))
            lambda_env__release(self, out->owner);
        else if (status != SLUICE_NOT_FOUND && status != SLUICE_DELETED && status != SLUICE_CORRUPT)
            return status;
    }
    status = fetch_file(self, name, "/in-service", 0, out);
    return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status; /* that shard may have no leader yet: asked again */
}

/* ---- the end ---- */

struct crashing {
    const char *lambda, *words;
    uint64_t version;
    enum sluice_status status;
    struct inner_call *call;
};

static void noted(void *arg, const struct sluice_answer *answer)
{
    struct crashing *crashing = arg;
    crashing->status = answer->status;
    inner_done(crashing->call);
}

static void start_crashed(struct sluice_client *client, struct inner_call *call)
{
    struct crashing *crashing = call->arg;
    const struct sluice_call options = {.timeout_ms = CRASHED_MS, .admin = true};
    crashing->call = call;
    sluice__lambda_crashed(client, &options, crashing->lambda, crashing->version, crashing->words, noted, crashing);
}

/* Whoever leads next must know by then: it would run the same event. */
static bool crashed(void *arg, const char *lambda, uint64_t version, const char *words)
{
    struct node__lambdas *self = arg;
    struct crashing crashing = {.lambda = lambda, .version = version, .words = words};
    bool told = inner_run(self->inner, start_crashed, &crashing) && crashing.status == SLUICE_OK;
    LOG_WARN("node", "%s version %llu crashed this node and is %s: %s", lambda, (unsigned long long)version,
             told ? "disabled on all nodes" : "not loaded here, but the other nodes have not been notified yet", words);
    return told;
}

static void start_takeover(struct sluice_client *client, struct inner_call *call)
{
    struct crashing *news = call->arg;
    const struct sluice_call options = {.timeout_ms = CRASHED_MS, .admin = true};
    news->call = call;
    sluice__lambda_takeover(client, &options, news->lambda, news->version, news->words, noted, news);
}

static void takeover(void *arg, const char *lambda, uint64_t version, const char *serving)
{
    const struct node__lambdas *self = arg;
    struct crashing news = {.lambda = lambda, .version = version, .words = serving};
    if (inner_run(self->inner, start_takeover, &news) && news.status != SLUICE_OK && news.status != SLUICE_NOT_FOUND)
        LOG_WARN("node", "cannot record which version of %s serves: %s", lambda, sluice_status_text(news.status));
}

static void leave(void *arg)
{
    struct node__lambdas *self = arg;
    usleep(SPREADS_US);
    node__leave(self->node);
}

/* ---- news ---- */

static void room(void *arg, uint64_t tag)
{
    struct node__lambdas *self = arg;
    (void)tag;
    atomic_store(&self->room, true);
    lambda_env__wake(self);
}

static void changed(void *arg)
{
    struct node__lambdas *self = arg;
    atomic_store(&self->changed, true);
    lambda_env__wake(self);
}

struct lambda_env lambda_env__make(struct node__lambdas *self)
{
    struct lambda_env env = {
        .arg = self,
        .report = lambda_calls__report,
        .get = lambda_queries__get,
        .read_large = lambda_large__read,
        .list = lambda_queries__list,
        .history = lambda_queries__history,
        .snapshot = lambda_queries__snapshot,
        .state = get_state,
        .query = lambda_queries__query,
        .fetch = fetch,
        .watch = resource_watches__add,
        .read_upload = lambda_large__read_upload,
        .checksum = lambda_large__checksum,
        .release = lambda_env__release,
        .run = spread__run,
        .crashed = crashed,
        .takeover = takeover,
        .leave = leave,
        .room = room,
        .changed = changed,
    };
    lambda_writes__offer(&env);
    lambda_timers__offer(&env);
    lambda_pipeline__offer(&env);
    lambda_wheels__offer(&env);
    return env;
}
