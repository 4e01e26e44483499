/* Each call asks the leaders of all shards of some timings, and combines their responses for each timing. */
#include "client/objects/progress.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/control__.h"
#include "protocol/event_time/progress.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/map/timing.h"

/* One timing, copied because the map may change. */
struct part {
    struct part *next;
    struct progress_job *job;
    json_t *sources;
    uint64_t lateness_ns;
    struct wire_passed passed; /* the least of its shards */
    uint64_t reported[TIMING_SOURCES_MAX];
    size_t ask_count;
    struct ask *asks;
    struct wire_progress request;
    char prefix[]; /* the rest of the request */
};

struct progress_job {
    struct job job; /* its name is the source's, or the start of the keys */
    enum { PROGRESS_REPORT, PROGRESS_DESCRIBE, PROGRESS_WATERMARK } kind;
    struct wire_progress request;
    struct progress_watermark *out;
    struct part *parts, **end;
    size_t left;
    uint64_t now; /* the latest time of the leaders; the client's estimate can be seconds ahead */
    struct change change;
    bool no_memory;
    bool forbidden; /* a pool that the caller may only read lists the source */
};

static json_t *decimal(uint64_t number)
{
    return json_sprintf("%llu", (unsigned long long)number);
}

static uint64_t final_by_clock(const struct part *self, uint64_t now)
{
    const uint64_t lateness = MAX(self->lateness_ns, self->passed.lateness);
    return now > lateness ? now - lateness : 0;
}

static json_t *describe(const struct part *self, uint64_t now)
{
    json_auto_t *sources = json_array();
    uint64_t least = UINT64_MAX;
    const char *slowest = NULL;
    for (size_t i = 0; i < json_array_size(self->sources); i++) {
        const uint64_t until = self->reported[i];
        const char *name = json_string_value(json_array_get(self->sources, i));
        slowest = until < least ? name : slowest;
        least = MIN(least, until);
        if (json_array_append_new(
                sources, until == 0 ? json_pack("{s:s}", "name", name)
                                    : json_pack("{s:s, s:o, s:I}", "name", name, "until_ns", decimal(until),
                                                "behind_ms", (json_int_t)((MAX(now, until) - until) / NS_PER_MS))) != 0)
            return NULL;
    }
    const uint64_t final = MAX(MAX(least, MAX(self->passed.floor, 1) - 1), final_by_clock(self, now));
    return json_pack("{s:s, s:o, s:o, s:s, s:O}", "prefix", self->prefix, "lateness_ns", decimal(self->lateness_ns),
                     "final_ns", decimal(final), "slowest", slowest, "sources", sources);
}

static struct progress_watermark watermark_of(const struct part *self, uint64_t now)
{
    if (self == NULL)
        return (struct progress_watermark){.event_time = UINT64_MAX, .now = now, .by_clock = true};
    const bool by_sources = self->passed.floor > final_by_clock(self, now);
    return (struct progress_watermark){.event_time = by_sources ? self->passed.floor - 1 : final_by_clock(self, now),
                                       .cut = by_sources ? self->passed.time : now,
                                       .now = now,
                                       .by_sources = by_sources,
                                       .by_clock = self->sources == NULL && self->passed.lateness <= self->lateness_ns};
}

static void finish(struct progress_job *self)
{
    if (self->kind == PROGRESS_WATERMARK) {
        *self->out = watermark_of(self->parts, client__cluster_time(self->job.client));
        job__answer(&self->job, &(struct sluice_answer){.status = SLUICE_OK, .detail = ""});
        return;
    }
    json_auto_t *pools = json_array();
    bool good = true;
    for (const struct part *part = self->parts; good && part != NULL; part = part->next)
        good = json_array_append_new(pools, self->kind == PROGRESS_REPORT ? json_string(part->prefix)
                                                                          : describe(part, self->now)) == 0;
    job__answer_document(&self->job, good ? json_pack("{s:O}", "pools", pools) : NULL);
}

static void responded(struct ask *ask, const struct reply *reply)
{
    struct part *part = ask->owner;
    struct progress_job *self = part->job;
    struct {
        struct wire_passed passed;
        uint64_t reported[TIMING_SOURCES_MAX];
    } shard = {0};
    /* A leader with another map has other sources, or says CONFLICT. */
    if (reply->status == SLUICE_OK &&
        reply->body_size == sizeof(shard.passed) + json_array_size(part->sources) * sizeof(shard.reported[0])) {
        memcpy(&shard, reply->body, reply->body_size);
    } else if (reply->status == SLUICE_OK || reply->status == SLUICE_CONFLICT) {
        shard.passed.lateness = self->kind == PROGRESS_WATERMARK ? UINT64_MAX : 0;
    } else if (self->kind != PROGRESS_WATERMARK) {
        job__fail_reply(&self->job, reply);
        return;
    }
    if (reply->header != NULL)
        self->now = MAX(self->now, reply->header->time);
    part->passed =
        (struct wire_passed){MAX(part->passed.lateness, shard.passed.lateness),
                             MIN(part->passed.floor, shard.passed.floor), MAX(part->passed.time, shard.passed.time)};
    for (size_t i = 0; i < TIMING_SOURCES_MAX; i++)
        part->reported[i] = MIN(part->reported[i], shard.reported[i]);
    if (--self->left == 0)
        finish(self);
}

static bool may_report(struct progress_job *self, const char *pool)
{
    char start[WIRE_KEY_BYTES_MAX + 2];
    (void)snprintf(start, sizeof(start), "%s%s", pool, pool[0] == '\0' ? "" : "/");
    const bool allowed = permissions_allow(self->job.grants, PERMISSION_WRITE, start, strlen(start));
    self->forbidden |= !allowed && permissions_allow_pool(self->job.grants, pool, true);
    return allowed;
}

/* The source 0 stands for any. */
static bool lists(const struct map_timing *timing, uint64_t source)
{
    for (size_t i = 0; i < json_array_size(timing->sources); i++)
        if (source == 0 || progress_source_id(json_string_value(json_array_get(timing->sources, i))) == source)
            return true;
    return false;
}

static bool concerns(struct progress_job *self, const struct map_timing *timing)
{
    switch (self->kind) {
    case PROGRESS_REPORT:
        return map_timing_has_source(timing, self->job.name) && may_report(self, timing->prefix);
    case PROGRESS_DESCRIBE:
        return lists(timing, self->request.source) && permissions_allow_pool(self->job.grants, timing->prefix, false);
    default:
        return timing->lateness_ns != 0;
    }
}

static void add_part(void *arg, const struct map_timing *timing)
{
    struct progress_job *self = arg;
    const size_t size = strlen(timing->prefix);
    if (self->no_memory || !concerns(self, timing))
        return;
    struct part *part = *self->end = calloc(1, sizeof(*part) + size + 1);
    if (part == NULL) {
        self->no_memory = true;
        return;
    }
    self->end = &part->next;
    *part = (struct part){.job = self,
                          .sources = json_deep_copy(timing->sources),
                          .lateness_ns = timing->lateness_ns,
                          .passed.floor = UINT64_MAX,
                          .asks = calloc(timing->host->shard_count, sizeof(*part->asks)),
                          .request = self->request};
    memcpy(part->prefix, timing->prefix, size + 1);
    memset(part->reported, 0xff, sizeof(part->reported));
    self->no_memory = part->asks == NULL || (timing->sources != NULL && part->sources == NULL);
    for (; !self->no_memory && part->ask_count < timing->host->shard_count; part->ask_count++, self->left++) {
        struct ask *ask = &part->asks[part->ask_count];
        job__ask(&self->job, ask, (enum wire_type)WIRE_PROGRESS, responded);
        ask->owner = part;
        ask->target = ASK_SHARD;
        ask->shard = timing->host->shards[part->ask_count];
        ask->body = &part->request;
        ask->body_size = sizeof(part->request) + size;
    }
}

static void refuse_source(struct progress_job *self)
{
    if (self->forbidden)
        job__fail(&self->job, SLUICE_FORBIDDEN,
                  "a report needs the write role for the whole pool that lists the source");
    else
        job__fail(&self->job, SLUICE_NOT_FOUND,
                  "no pool that this token may write has that name among its sources; add it with `sluice pool set "
                  "PREFIX --sources`");
}

static void go(struct job *job)
{
    struct progress_job *self = (struct progress_job *)job;
    const char *start = self->kind == PROGRESS_REPORT ? "" : job->name;
    if (self->request.until > client__cluster_time(job->client) + PROGRESS_AHEAD_MAX_NS) {
        job__fail(job, SLUICE_INVALID,
                  "the time is more than a minute ahead of the store's; check its unit and the source's clock");
        return;
    }
    if (self->kind == PROGRESS_WATERMARK) {
        const struct map_timing timing = map_timing_named(job->client->map, start);
        add_part(self, &timing);
    } else {
        map_timings_each(job->client->map, start, strlen(start), add_part, self);
    }
    if (self->no_memory) {
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
    } else if (self->left == 0 && self->kind == PROGRESS_REPORT && map_source_lambda(job->name) == NULL) {
        if (!change__renew(&self->change, job, go))
            refuse_source(self);
    } else if (self->left == 0) {
        finish(self);
    } else {
        for (struct part *part = self->parts; part != NULL; part = part->next)
            for (size_t i = 0; i < part->ask_count; i++)
                ask__start(&part->asks[i]);
    }
}

static void deinit(struct job *job)
{
    struct progress_job *self = (struct progress_job *)job;
    change__deinit(&self->change);
    for (struct part *part = self->parts, *next; part != NULL; part = next) {
        next = part->next;
        for (size_t i = 0; i < part->ask_count; i++)
            ask__cancel(&part->asks[i]);
        json_decref(part->sources);
        free(part->asks);
        free(part);
    }
}

static struct progress_job *start(struct sluice_client *client, const struct sluice_call *call, const char *name,
                                  sluice_done done, void *arg)
{
    struct progress_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, deinit);
    if (self == NULL)
        return NULL;
    self->end = &self->parts;
    job__later(&self->job, go);
    return self;
}

static void refuse_lambda(struct job *job)
{
    job__fail(job, SLUICE_INVALID, "the store itself reports the progress of lambdas; choose another name");
}

void sluice__report_progress(struct sluice_client *client, const struct sluice_call *call, const char *source,
                             uint64_t until_ns, sluice_done done, void *arg)
{
    struct progress_job *self = start(client, call, source, done, arg);
    if (self == NULL)
        return;
    self->kind = PROGRESS_REPORT;
    self->request = (struct wire_progress){.source = progress_source_id(source), .until = until_ns};
    if (map_source_lambda(source) != NULL && !call->admin)
        job__later(&self->job, refuse_lambda);
}

void sluice__source_progress(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                             const char *source, sluice_done done, void *arg)
{
    struct progress_job *self = start(client, call, prefix, done, arg);
    if (self == NULL)
        return;
    self->kind = PROGRESS_DESCRIBE;
    self->request.source = source != NULL ? progress_source_id(source) : 0; /* with the time 0, it reports nothing */
}

void sluice__watermark(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                       uint64_t wanted, struct progress_watermark *out, sluice_done done, void *arg)
{
    struct progress_job *self = start(client, call, prefix, done, arg);
    if (self == NULL)
        return;
    self->kind = PROGRESS_WATERMARK;
    self->request.wanted = wanted;
    self->out = out;
}
