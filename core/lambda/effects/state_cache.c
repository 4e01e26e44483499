/* Where a run's state comes from: the node's cache of what its own runs have committed, or else the store. The cache
 * may be stale, because the commit checks every version. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lambda/effects/effects__.h"

#include <uthash.h>

#include "core/lambda/load/load__.h"
#include "core/lambda/run/run__.h"

#define CACHE_BYTES_MAX (32u << 20)
#define DISTRUST_LOADS  64u /* after a conflict: another node probably writes the name too */

struct lambda__cached {
    UT_hash_handle hh; /* the least recently published is first */
    uint64_t version;
    uint32_t distrust; /* so many loads go to the store */
    bool live;
    size_t key_size, type_size, value_size;
    char bytes[]; /* key, type, value */
};

void lambda__state_prefix(const char *lambda, uint64_t identity, struct lambda__state_key *out)
{
    out->size = (size_t)snprintf(out->text, sizeof(out->text), RUN_STATE_POOL "/%s.%llx/", lambda,
                                 (unsigned long long)identity);
}

void lambda__state_key(const struct lambda *lambda, const char *name, struct lambda__state_key *out)
{
    size_t size = strlen(name + 1);
    lambda__state_prefix(lambda->first_name, lambda->identity, out);
    char *at = out->text + out->size;
    at[0] = name[0];
    if (out->size + 2 + size <= WIRE_KEY_BYTES_MAX && text_key_error(name + 1, size) == NULL) {
        at[1] = '/';
        memcpy(at + 2, name + 1, size + 1);
    } else {
        at[1] = '#';
        lambda__sha256(name + 1, size, at + 2);
    }
    out->size += strlen(at);
}

static size_t cost(const struct lambda__cached *cached)
{
    return sizeof(*cached) + cached->key_size + cached->type_size + cached->value_size;
}

static struct lambda__cached *find(const struct lambda_host *host, const struct lambda__state_key *key)
{
    struct lambda__cached *cached = NULL;
    HASH_FIND(hh, host->cached, key->text, key->size, cached);
    return cached;
}

static void drop(struct lambda_host *host, struct lambda__cached *cached)
{
    host->cached_bytes -= cost(cached);
    HASH_DEL(host->cached, cached); // NOLINT(clang-analyzer-*): the table holds it
    free(cached);
}

void lambda__state_cache_free(struct lambda_host *host)
{
    while (host->cached != NULL)
        drop(host, host->cached); // NOLINT(clang-analyzer-unix.Malloc): drop moves the head on
}

static bool copy_out(struct sluice_context *context, struct slice type, struct slice value,
                     struct sluice_lambda_object *out)
{
    out->key = "";
    out->content_type = lambda__arena_text(&context->arena, type.data, type.size);
    out->value = lambda__arena_text(&context->arena, value.data, value.size);
    out->size = value.size;
    return out->content_type != NULL && out->value != NULL;
}

static bool load_cached(struct sluice_context *context, const struct lambda__state_key *key,
                        struct sluice_lambda_object *out)
{
    struct lambda_host *host = context->host;
    bool found = false;
    pthread_mutex_lock(&host->state_lock);
    struct lambda__cached *cached = find(host, key);
    if (cached != NULL && cached->distrust > 0) {
        cached->distrust--;
    } else if (cached != NULL) {
        const char *type = cached->bytes + cached->key_size;
        *out = (struct sluice_lambda_object){.version = cached->version, .deleted = !cached->live};
        found = copy_out(context, (struct slice){type, cached->type_size},
                         (struct slice){type + cached->type_size, cached->value_size}, out);
    }
    pthread_mutex_unlock(&host->state_lock);
    return found;
}

static bool take_lost(void *arg, const struct lambda_object *first)
{
    struct lambda_object *out = arg;
    if (first->key_size == out->key_size && first->value == NULL)
        *out = (struct lambda_object){.version = first->version,
                                      .revision = first->revision,
                                      .time = first->time,
                                      .shard = first->shard,
                                      .content_type = "",
                                      .value = "",
                                      .deleted = true};
    return false;
}

/* A value that no replica can repair counts as removed. Otherwise no run could ever read or replace it. */
static enum sluice_status load_lost(struct sluice_context *context, const struct lambda__state_key *key,
                                    struct lambda_object *out)
{
    const struct lambda_env *env = &context->host->options.env;
    *out = (struct lambda_object){.key_size = key->size};
    if (env->state_list == NULL ||
        env->state_list(env->arg, &context->call, key->text, key->size, true, take_lost, out) != SLUICE_OK ||
        !out->deleted)
        return SLUICE_CORRUPT;
    lambda__count(context->feed->slot, "lost_state", 1);
    lambda__print(context->feed->slot, "the state %s is corrupt on all replicas, and counts as removed", key->text);
    return SLUICE_OK;
}

static enum sluice_status load_stored(struct sluice_context *context, const struct lambda__state_key *key,
                                      struct sluice_lambda_object *out)
{
    const struct lambda_env *env = &context->host->options.env;
    struct lambda_object object = {0};
    enum sluice_status status = env->state(env->arg, &context->call, key->text, key->size, &object);
    if (status == SLUICE_CORRUPT)
        status = load_lost(context, key, &object);
    *out = (struct sluice_lambda_object){.version = object.version, .deleted = object.deleted};
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = lambda__finish_writer(context->host, &context->call, &object);
    if (status != SLUICE_OK)
        context->no_room = status;
    if (status == SLUICE_OK && !copy_out(context, (struct slice){object.content_type, object.content_type_size},
                                         (struct slice){object.value, object.deleted ? 0 : object.value_size}, out))
        status = SLUICE_MEMORY;
    if (object.owner != NULL)
        env->release(env->arg, object.owner);
    return status;
}

int lambda__state_load(struct sluice_context *context, const char *name, struct sluice_lambda_object *out)
{
    struct lambda__state_key key;
    if (name[0] < 'a' || name[0] > 'z' || name[1] == '\0' || context->reads_only)
        return SLUICE_LAMBDA_INVALID;
    if (atomic_load(&context->host->level) < RUN_LEVEL) {
        lambda__print(context->feed->slot, "state is available once all nodes run a release that has it");
        return SLUICE_LAMBDA_UNAVAILABLE;
    }
    lambda__state_key(context->lambda, name, &key);
    if (!context->reloads_state && load_cached(context, &key, out))
        return 0;
    if (!lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    enum sluice_status status = load_stored(context, &key, out);
    lambda__env_leave(context->host);
    return lambda__code_of(status);
}

/* Under the lock. Without memory the cache only misses. */
static void store(struct lambda_host *host, const struct lambda__state_key *key, const struct lambda__effect *entry)
{
    struct lambda__cached *before = find(host, key);
    uint32_t distrust = before == NULL ? 0 : before->distrust;
    if (before != NULL)
        drop(host, before);
    size_t size = key->size + entry->content_type_size + entry->value_size;
    struct lambda__cached *cached = entry->read_version == RUN_VERSION_UNKNOWN ? NULL : malloc(sizeof(*cached) + size);
    if (cached == NULL)
        return;
    *cached = (struct lambda__cached){.version = entry->read_version,
                                      .distrust = distrust,
                                      .live = !entry->remove,
                                      .key_size = key->size,
                                      .type_size = entry->content_type_size,
                                      .value_size = entry->value_size};
    memcpy(cached->bytes, key->text, key->size);
    memcpy(cached->bytes + key->size, entry->content_type, entry->content_type_size);
    if (entry->value_size > 0)
        memcpy(cached->bytes + key->size + entry->content_type_size, entry->value, entry->value_size);
    HASH_ADD_KEYPTR(hh, host->cached, cached->bytes, cached->key_size, cached);
    host->cached_bytes += cost(cached);
    while (host->cached != NULL && host->cached_bytes > CACHE_BYTES_MAX)
        drop(host, host->cached); // NOLINT(clang-analyzer-unix.Malloc): drop moves the head on
}

static void distrust(struct lambda_host *host, const struct lambda__state_key *key, const struct lambda__effect *entry)
{
    struct lambda__cached *cached = find(host, key);
    (void)entry;
    if (cached != NULL)
        cached->distrust = DISTRUST_LOADS;
}

static void each_state(const struct lambda__event *event,
                       void (*change)(struct lambda_host *, const struct lambda__state_key *,
                                      const struct lambda__effect *))
{
    struct lambda_host *host = event->lambda->host;
    for (const struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next) {
        struct lambda__state_key key;
        lambda__state_key(event->lambda, entry->key, &key);
        pthread_mutex_lock(&host->state_lock);
        change(host, &key, entry);
        pthread_mutex_unlock(&host->state_lock);
    }
}

void lambda__state_publish(const struct lambda__event *event)
{
    each_state(event, store);
}

void lambda__state_distrust(const struct lambda__event *event)
{
    each_state(event, distrust);
}
