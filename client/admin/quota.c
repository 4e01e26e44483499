/* Quotas: their limits are in the cluster map, and the nodes know their usage. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_quota.h"
#include "client/control__.h"
#include "core/base/text.h"
#include "protocol/map/quota.h"

#define COUNT_WAIT_NS (2 * NS_PER_S)
#define POLL_NS       (20 * NS_PER_MS)

_Static_assert(2 * SLUICE_QUOTA_DEPTH_MAX >= QUOTA_PREFIX_BYTES_MAX, "a segment and its slash take two bytes");

struct quota_job {
    struct job job;
    struct change change;
    struct gather gather;
    struct timer poll;
    uint64_t limits[QUOTA_LIMITS];
    bool omitted[QUOTA_LIMITS]; /* a put keeps these */
    uint64_t wait_until_ns;     /* for every node to enforce the quota; 0: the job does not wait */
};

static void quota_deinit(struct job *job)
{
    struct quota_job *self = (struct quota_job *)job;
    timer__stop(&job->client->timers, &self->poll);
    gather__deinit(&self->gather);
    change__deinit(&self->change);
}

static const struct map_quota *named(const struct quota_job *self)
{
    return quota_find(self->job.client->map, self->job.name, strlen(self->job.name));
}

/* --- Usage --- */

enum { PART_SHARD, PART_RANK, PART_BYTES, PART_OBJECTS };

static json_int_t field(const json_t *part, size_t index)
{
    return json_integer_value(json_array_get(part, index));
}

static const json_t *account_in(const json_t *told, const struct map_quota *quota)
{
    size_t i;
    const json_t *account;
    json_array_foreach(json_object_get(told, "quotas"), i, account)
    {
        if (json_integer_value(json_object_get(account, "id")) == (json_int_t)quota->id)
            return account;
    }
    return NULL;
}

struct usage {
    json_int_t bytes, objects, refused_bytes, refused_objects;
    bool counted;
    bool enforced; /* each node that answered has the quota and a count of all its shards */
};

/* `best` has a place for each shard of the map. */
static void hear(const struct quota_job *self, const json_t *told, const struct map_quota *quota, const json_t **best,
                 struct usage *usage)
{
    const struct map *map = self->job.client->map;
    const json_t *account = account_in(told, quota), *part;
    size_t i;
    if (account == NULL || json_integer_value(json_object_get(told, "epoch")) <= (json_int_t)self->change.epoch)
        usage->enforced = false;
    usage->refused_bytes += json_integer_value(json_object_get(account, "refused_bytes"));
    usage->refused_objects += json_integer_value(json_object_get(account, "refused_objects"));
    json_array_foreach(json_object_get(account, "shards"), i, part)
    {
        const struct map_shard *shard = map_shard_find(map, (uint32_t)field(part, PART_SHARD));
        const json_t **place = shard == NULL ? NULL : &best[shard - map->shards];
        if (field(part, PART_RANK) == QUOTA_RANK_PARTIAL)
            usage->enforced = false;
        if (place != NULL && (*place == NULL || field(part, PART_RANK) > field(*place, PART_RANK)))
            *place = part;
    }
}

static bool measure(const struct quota_job *self, const struct map_quota *quota, struct usage *out)
{
    const struct map *map = self->job.client->map;
    const json_t **best = (const json_t **)calloc(map->shard_count + 1, sizeof(const json_t *));
    if (best == NULL)
        return false;
    *out = (struct usage){.counted = true, .enforced = true};
    for (size_t i = 0; i < self->gather.count; i++)
        if (self->gather.nodes[i].json != NULL)
            hear(self, self->gather.nodes[i].json, quota, best, out);
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pool_count; pool++) {
        size_t count = quota_counts_pool(map, quota, pool) ? pool->shard_count : 0;
        for (size_t i = 0; i < count; i++) {
            const json_t *part = best[map_shard_find(map, pool->shards[i]) - map->shards];
            out->counted = out->counted && field(part, PART_RANK) != QUOTA_RANK_PARTIAL;
            out->bytes += field(part, PART_BYTES);
            out->objects += field(part, PART_OBJECTS);
        }
    }
    free((void *)best);
    return true;
}

/* NULL: out of memory. */
static json_t *quota_json(const struct quota_job *self, const struct map_quota *quota, bool *enforced)
{
    struct usage usage;
    json_t *document = json_pack("{s:s}", "prefix", quota->prefix);
    if (!measure(self, quota, &usage) || !quota_limits_write(quota->limits, document) ||
        json_object_update_new(
            document, json_pack("{s:s, s:{s:I, s:I, s:I}, s:{s:I, s:I}}", "state", usage.counted ? "live" : "counting",
                                "used", "bytes", usage.bytes, "objects", usage.objects, "shards",
                                (json_int_t)quota_shards_used(self->job.client->map, quota), "refused", "bytes",
                                usage.refused_bytes, "objects", usage.refused_objects)) != 0) {
        json_decref(document);
        return NULL;
    }
    *enforced = usage.enforced && usage.counted;
    return document;
}

static void answer_all(struct quota_job *self)
{
    const struct map *map = self->job.client->map;
    json_t *quotas = json_array();
    bool enforced;
    for (size_t i = 0; quotas != NULL && i < map->quota_count; i++)
        if (json_array_append_new(quotas, quota_json(self, &map->quotas[i], &enforced)) != 0) {
            json_decref(quotas);
            quotas = NULL;
        }
    job__answer_document(&self->job, json_pack("{s:o}", "quotas", quotas));
}

static void told(struct gather *gather)
{
    struct quota_job *self = LIST__OF(gather, struct quota_job, gather);
    uint64_t now = clock_monotonic_ns();
    bool enforced = true;
    if (self->job.name == NULL) {
        answer_all(self);
        return;
    }
    if (named(self) == NULL) {
        job__fail(&self->job, self->wait_until_ns != 0 ? SLUICE_CONFLICT : SLUICE_NOT_FOUND,
                  "the quota has been removed meanwhile");
        return;
    }
    json_t *document = quota_json(self, named(self), &enforced);
    if (enforced || now >= self->wait_until_ns) {
        job__answer_document(&self->job, document);
        return;
    }
    json_decref(document);
    timer__set(&self->job.client->timers, &self->poll, now + POLL_NS);
}

static void ask_nodes(struct job *job)
{
    struct quota_job *self = (struct quota_job *)job;
    self->gather.prompt = true;
    if (!gather__start(&self->gather, job, (enum wire_type)WIRE_QUOTA_USAGE, job->name,
                       job->name == NULL ? 0 : strlen(job->name), told))
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
}

static void ask_again(struct timer *timer)
{
    ask_nodes(&LIST__OF(timer, struct quota_job, poll)->job);
}

/* NULL: the call has been refused. */
static struct quota_job *create(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                                sluice_done done, void *arg)
{
    struct quota_job *self = job__create_named(client, sizeof(*self), call, prefix, done, arg, quota_deinit);
    const char *why = prefix == NULL ? NULL : quota_prefix_error(prefix, strlen(prefix));
    if (why == NULL && prefix != NULL)
        why = text_key_error(prefix, strlen(prefix));
    if (self != NULL && why != NULL) {
        job__refuse(&self->job, SLUICE_INVALID, "%s", why);
        return NULL;
    }
    if (self != NULL)
        self->poll.fire = ask_again;
    return self;
}

/* --- Get --- */

static void get_go(struct job *job)
{
    struct quota_job *self = (struct quota_job *)job;
    bool missing = job->name != NULL && named(self) == NULL;
    if (missing && change__renew(&self->change, job, get_go))
        return;
    if (missing)
        job__fail(job, SLUICE_NOT_FOUND, "this prefix has no quota");
    else if (job->client->map->quota_count == 0)
        answer_all(self);
    else
        ask_nodes(job);
}

void sluice_quota_get(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                      sluice_done done, void *arg)
{
    struct quota_job *self = create(client, call, prefix, done, arg);
    if (self != NULL)
        job__later(&self->job, get_go);
}

/* --- Put --- */

static void was_put(struct ask *ask, const struct reply *reply)
{
    struct quota_job *self = ask->owner;
    uint64_t wait_ns = job__left_ns(&self->job) / 2;
    self->wait_until_ns = clock_monotonic_ns() + (wait_ns < COUNT_WAIT_NS ? wait_ns : COUNT_WAIT_NS);
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else
        job__when_changed(&self->job, ask_nodes);
}

/* The shortest of the caller's admin prefixes above the quota; NULL: the caller has no restriction. */
static const char *owner_of(const struct job *job)
{
    const char *owner = NULL;
    const json_t *each;
    size_t i;
    json_array_foreach(json_object_get(job->grants, "admin"), i, each)
    {
        const char *prefix = json_string_value(each);
        if (prefix != NULL && strncmp(job->name, prefix, strlen(prefix)) == 0 &&
            (owner == NULL || strlen(prefix) < strlen(owner)))
            owner = prefix;
    }
    return owner;
}

static void put_go(struct job *job)
{
    struct quota_job *self = (struct quota_job *)job;
    if (change__renew(&self->change, job, put_go))
        return;
    const struct map_quota *former = named(self);
    for (size_t i = 0; former != NULL && i < QUOTA_LIMITS; i++)
        if (self->omitted[i])
            self->limits[i] = former->limits[i];
    json_t *document = json_pack("{s:s, s:s, s:s*, s:{}}", "change", "quota_put", "prefix", job->name, "owner",
                                 owner_of(job), "limits");
    if (!quota_limits_write(self->limits, json_object_get(document, "limits"))) {
        json_decref(document);
        document = NULL;
    }
    if (!change__send(&self->change, job, document, was_put))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void sluice_quota_put(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                      const char *limits, sluice_done done, void *arg)
{
    char error[160];
    struct quota_job *self = create(client, call, prefix != NULL ? prefix : "", done, arg);
    if (self == NULL)
        return;
    json_t *json = limits == NULL ? NULL : json_loads(limits, JSON_REJECT_DUPLICATES, NULL);
    for (size_t i = 0; i < QUOTA_LIMITS; i++)
        self->omitted[i] = json_object_get(json, quota_limit_names[i]) == NULL;
    if (quota_limits_read(json, self->limits, error, sizeof(error)))
        job__later(&self->job, put_go);
    else
        job__refuse(&self->job, SLUICE_INVALID, "%s", error);
    json_decref(json);
}

/* --- Delete --- */

static void answer_deleted(struct job *job)
{
    job__answer_document(job, json_pack("{s:s, s:b}", "prefix", job->name, "deleted", 1));
}

static void was_deleted(struct ask *ask, const struct reply *reply)
{
    struct quota_job *self = ask->owner;
    if (reply->status == SLUICE_OK || change__was_done(&self->change, reply))
        job__when_changed(&self->job, answer_deleted);
    else
        job__fail_reply(&self->job, reply);
}

static void delete_go(struct job *job)
{
    struct quota_job *self = (struct quota_job *)job;
    self->change.there = named(self) != NULL;
    if (!self->change.there && change__renew(&self->change, job, delete_go))
        return;
    if (!self->change.there)
        job__fail(job, SLUICE_NOT_FOUND, "this prefix has no quota");
    else if (!change__send(&self->change, job, json_pack("{s:s, s:s}", "change", "quota_delete", "prefix", job->name),
                           was_deleted))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void sluice_quota_delete(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                         sluice_done done, void *arg)
{
    struct quota_job *self = create(client, call, prefix != NULL ? prefix : "", done, arg);
    if (self != NULL)
        job__later(&self->job, delete_go);
}

/* --- Rates --- */

size_t sluice_quota_rates(const struct sluice_client *client, const char *path, size_t size,
                          struct sluice_quota_rate out[SLUICE_QUOTA_DEPTH_MAX])
{
    const struct map *map = client->map;
    size_t count = 0;
    for (size_t i = 0; map != NULL && i < map->quota_count; i++) {
        const struct map_quota *quota = &map->quotas[i];
        if (quota->limits[QUOTA_RATE] != QUOTA_UNLIMITED && quota_encloses(quota, path, size))
            out[count++] = (struct sluice_quota_rate){
                .prefix = quota->prefix, .id = quota->id, .index = i, .rate = quota->limits[QUOTA_RATE]};
    }
    return count;
}
