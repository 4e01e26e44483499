/* The requests of a replacing backfill, through the inner client. */
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/sluice_bulk.h"
#include "client/lambda/runs/runs.h"
#include "client/objects/progress.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/text.h"
#include "node/lambda/backfill/replacer__.h"
#include "protocol/map/timing.h"
#include "protocol/text/fnv.h"

#define TIMEOUT_MS      5000U
#define PAUSE_US        20000U
#define PAGE            1000U
#define RETRACTIONS_MAX 128U
#define FULL_PAUSES     25U /* each attempt counts the readings again */

static const struct sluice_call options = {.timeout_ms = TIMEOUT_MS, .admin = true};

struct call {
    void (*start)(struct sluice_client *client, struct call *self);
    void *request;
    const char *name; /* of a key or a lambda */
    uint64_t number;
    replacer_visit visit;
    void *arg;
    json_t **document;
    char *cursor; /* of the next page */
    bool once;    /* the caller repeats it */
    enum sluice_status status;
    struct replacer *replacer;
    struct inner_call *inner;
};

static void answered(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    self->status = answer->status;
    (void)snprintf(self->replacer->detail, sizeof(self->replacer->detail), "%s", answer->detail);
    if (self->visit != NULL && (answer->status == SLUICE_OK || answer->status == SLUICE_DELETED)) {
        bool wanted = true;
        for (size_t i = 0; wanted && i < answer->object_count; i++)
            wanted = self->visit(self->arg, &answer->objects[i]);
        free(self->cursor);
        self->cursor = wanted && answer->cursor != NULL ? strdup(answer->cursor) : NULL;
        if (wanted && answer->cursor != NULL && self->cursor == NULL)
            self->status = SLUICE_INTERNAL;
    }
    if (self->document != NULL && answer->status == SLUICE_OK)
        *self->document = json_loads(answer->json, 0, NULL);
    inner_done(self->inner);
}

static void begin(struct sluice_client *client, struct inner_call *inner)
{
    struct call *self = inner->arg;
    self->inner = inner;
    self->start(client, self);
}

enum sluice_status replacer__pause(struct replacer *self)
{
    (void)usleep(PAUSE_US);
    return atomic_load(&self->stop) ? SLUICE_CLOSED : SLUICE_OK;
}

static bool is_temporary(enum sluice_status status)
{
    return status != SLUICE_OK && status != SLUICE_CORRUPT && status != SLUICE_EPOCH_LOST &&
           status != SLUICE_INTERNAL && !run_write_refused(status);
}

static enum sluice_status run(struct replacer *replacer, struct call self)
{
    self.replacer = replacer;
    do {
        if (atomic_load(&replacer->stop) || !inner_run(replacer->inner, begin, &self)) {
            self.status = SLUICE_CLOSED;
            break;
        }
        if (is_temporary(self.status))
            (void)replacer__pause(replacer);
    } while ((is_temporary(self.status) && !self.once) || (self.status == SLUICE_OK && self.cursor != NULL));
    free(self.cursor);
    return self.status;
}

enum sluice_status replacer__refuse(struct replacer *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(self->refusal, sizeof(self->refusal), format, arguments);
    va_end(arguments);
    for (size_t i = 0; !text_utf8_valid(self->refusal, strlen(self->refusal)); i++) /* a cut has split a character */
        if ((unsigned char)self->refusal[i] >= 0x80U)
            self->refusal[i] = '?';
    return SLUICE_UNPROCESSABLE;
}

static void start_list(struct sluice_client *client, struct call *self)
{
    struct sluice_list *request = self->request;
    request->call = options;
    request->cursor = self->cursor;
    request->limit = PAGE;
    sluice_list(client, request, answered, self);
}

enum sluice_status replacer__list(struct replacer *self, struct sluice_list request, replacer_visit visit, void *arg)
{
    return run(self, (struct call){.start = start_list, .request = &request, .visit = visit, .arg = arg});
}

struct names {
    struct bytes *out;
    enum sluice_status status;
};

static bool add_name(void *arg, const struct sluice_object *object)
{
    struct names *self = arg;
    if (!wire_key_internal(object->key, object->key_size) &&
        (self->status = bytes_append(self->out, object->key, object->key_size)) == SLUICE_OK)
        self->status = bytes_append(self->out, "", 1);
    return self->status == SLUICE_OK;
}

enum sluice_status replacer__keys(struct replacer *self, struct slice prefix, struct bytes *out)
{
    struct names names = {.out = out};
    const struct sluice_list request = {.prefix = prefix.data, .prefix_size = prefix.size, .deleted = true};
    const enum sluice_status status = replacer__list(self, request, add_name, &names);
    return status != SLUICE_OK ? status : names.status;
}

static void start_history(struct sluice_client *client, struct call *self)
{
    struct sluice_history *request = self->request;
    request->call = options;
    request->cursor = self->cursor;
    sluice_history(client, request, answered, self);
}

enum sluice_status replacer__history(struct replacer *self, struct sluice_history request, replacer_visit visit,
                                     void *arg)
{
    return run(self, (struct call){.start = start_history, .request = &request, .visit = visit, .arg = arg});
}

static void start_range(struct sluice_client *client, struct call *self)
{
    sluice_range(client, self->request, answered, self);
}

enum sluice_status replacer__probe(struct replacer *self, struct slice prefix, uint64_t from_ns)
{
    struct sluice_range request = {
        .call = options, .prefix = prefix.data, .prefix_size = prefix.size, .time_from_ns = from_ns, .limit = 1};
    return run(self, (struct call){.start = start_range, .request = &request});
}

static void start_writer(struct sluice_client *client, struct call *self)
{
    sluice__version_writer(client, &options, self->name, self->number, self->request, answered, self);
}

enum sluice_status replacer__writer(struct replacer *self, const char *key, uint64_t version,
                                    struct version_writer *out)
{
    return run(self, (struct call){.start = start_writer, .request = out, .name = key, .number = version});
}

static enum sluice_status await_space(struct replacer *self, const char *key, enum sluice_status status)
{
    if (status == SLUICE_STORAGE_FULL && !atomic_exchange(&self->lacks_space, true))
        LOG_WARN("lambda", "%s waits for space to withdraw its earlier results in %s: %s", self->lambda->name, key,
                 self->detail);
    for (unsigned i = 0; i < FULL_PAUSES && status == SLUICE_STORAGE_FULL; i++)
        status = replacer__pause(self) == SLUICE_OK ? status : SLUICE_CLOSED;
    return status;
}

/* Those of one round share a sync. */
struct retractions {
    struct call *call;
    size_t count, open;
    struct retraction {
        struct retractions *all;
        struct run_request request;
        bool is_stored;
    } items[RETRACTIONS_MAX];
    struct sluice_answer failure;
    char detail[sizeof(((struct replacer *)0)->detail)];
};

static void one_ended(struct retractions *self)
{
    if (--self->open == 0)
        answered(self->call, &self->failure);
}

static void retracted(void *arg, const struct sluice_answer *answer)
{
    struct retraction *self = arg;
    self->is_stored = answer->status == SLUICE_OK;
    if (!self->is_stored) {
        self->all->failure.status = answer->status;
        (void)snprintf(self->all->detail, sizeof(self->all->detail), "%s", answer->detail);
    }
    one_ended(self->all);
}

/* A second retraction of a result changes nothing, so each attempt is a write of its own. */
static void start_retractions(struct sluice_client *client, struct call *call)
{
    struct retractions *self = call->request;
    struct replacer *replacer = call->replacer;
    const uint64_t first = replacer->sequence + 1;
    self->call = call;
    self->open = 1;
    self->failure = (struct sluice_answer){.detail = self->detail};
    for (struct retraction *each = self->items; each < self->items + self->count; each++) {
        if (each->is_stored)
            continue;
        each->request.write.client = replacer->client;
        each->request.write.sequence = ++replacer->sequence;
        each->request.write.watermark = first;
        self->open++;
        sluice__run_request(client, &each->request, TIMEOUT_MS, retracted, each);
    }
    one_ended(self);
}

static struct lambda_write retraction_of(const char *key, struct stale result)
{
    struct run_origin origin = result.origin;
    if (origin.id == 0)
        origin = (struct run_origin){
            .time = result.time, .object_time = result.event_time, .id = fnv1a(result.time, key, strlen(key)) >> 1 | 1};
    origin.cycle_hops = run_origin_cycle_hops(&origin) | (REPLACE_MARKS & ~RUN_ORIGIN_RECOMPUTES);
    return (struct lambda_write){.origin = origin,
                                 .flags = WIRE_OBJECT_TIME,
                                 .if_version = RUN_RETRACTS | result.time,
                                 .object_time = result.event_time,
                                 .key = key,
                                 .key_size = strlen(key),
                                 .content_type = "",
                                 .value = ""};
}

enum sluice_status replacer__retract(struct replacer *self, const char *key, const struct stale *results, size_t count)
{
    struct retractions *round = malloc(sizeof(*round));
    enum sluice_status status = round != NULL ? SLUICE_OK : SLUICE_MEMORY;
    for (size_t done = 0; status == SLUICE_OK && done < count; done += round->count) {
        round->count = MIN(count - done, RETRACTIONS_MAX);
        round->detail[0] = '\0';
        for (size_t i = 0; i < round->count; i++)
            round->items[i] = (struct retraction){
                .all = round, .request = {.kind = RUN_REQUEST_WRITE, .write = retraction_of(key, results[done + i])}};
        do
            status = await_space(self, key,
                                 run(self, (struct call){.start = start_retractions, .request = round, .once = true}));
        while (status != SLUICE_CLOSED && is_temporary(status));
    }
    atomic_store(&self->lacks_space, false);
    free(round);
    return status == SLUICE_CONDITION_FAILED ? SLUICE_OK : status; /* the key is gone altogether */
}

static void start_progress(struct sluice_client *client, struct call *self)
{
    sluice__progress(client, &options, self->name, true, self->request, answered, self);
}

enum sluice_status replacer__progress(struct replacer *self, const char *name, struct pipeline_progress *out)
{
    return run(self, (struct call){.start = start_progress, .request = out, .name = name});
}

static void start_watermark(struct sluice_client *client, struct call *self)
{
    sluice__watermark(client, &options, self->name, self->number, self->request, answered, self);
}

enum sluice_status replacer__watermark(struct replacer *self, const char *key, uint64_t wanted, uint64_t *out)
{
    const struct map_pool *pool = map_pool_of(self->map, key, strlen(key));
    struct progress_watermark found = {0};
    const char *prefix = pool != NULL ? map_key_timing(pool, key, strlen(key)).prefix : "";
    const enum sluice_status status =
        run(self, (struct call){.start = start_watermark, .request = &found, .name = prefix, .number = wanted});
    *out = found.event_time;
    return status;
}

static void start_status(struct sluice_client *client, struct call *self)
{
    sluice_lambda_get(client, &options, self->name, answered, self);
}

enum sluice_status replacer__status(struct replacer *self, json_t **out)
{
    return run(self, (struct call){.start = start_status, .name = self->lambda->name, .document = out});
}

static void start_step(struct sluice_client *client, struct call *self)
{
    sluice__replace_step(client, &options, self->request, answered, self);
}

enum sluice_status replacer__step(struct replacer *self, json_t *step)
{
    const struct map_background *backfill = &self->lambda->background;
    json_auto_t *phase = json_pack("{s:s, s:s, s:o, s:i}", "change", REPLACE_STEP, "name", self->lambda->name,
                                   "started_ns", json_sprintf("%llu", (unsigned long long)backfill->started_ns),
                                   "phase", (int)backfill->replace.phase);
    if (json_object_update(step, phase) != 0)
        return SLUICE_MEMORY;
    return run(self, (struct call){.start = start_step, .request = step});
}
