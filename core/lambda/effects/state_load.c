/* Where a run's state comes from: what the engine knows of this node's runs, or else the store. The former may be
 * stale, because the commit checks every version. */
#include <stdio.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lambda/commit/commit__.h"
#include "core/lambda/effects/effects__.h"
#include "core/lambda/load/load__.h"
#include "core/lambda/run/run__.h"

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
    if (name[0] == LAMBDA__STATE_DIRECT)
        memcpy(out->text, TOTAL_STOPS, sizeof(TOTAL_STOPS) - 1);
}

bool lambda__state_keys(const struct lambda *lambda, struct lambda__outbox *outbox)
{
    for (struct lambda__effect *entry = outbox->states; entry != NULL; entry = entry->next) {
        struct lambda__state_key key;
        lambda__state_key(lambda, entry->key, &key);
        entry->stored = lambda__arena_text(&outbox->arena, key.text, key.size);
        if (entry->stored == NULL)
            return false;
    }
    return true;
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
    struct lambda__state_value known;
    pthread_mutex_lock(&host->lock);
    bool found = lambda__name_read(context->run->event, (struct slice){key->text, key->size}, &known);
    if (found) {
        *out = (struct sluice_lambda_object){.version = known.version, .deleted = !known.live};
        found = copy_out(context, known.type, known.value, out);
    }
    pthread_mutex_unlock(&host->lock);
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
    status = env->finish(env->arg, &context->call, &object);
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
    lambda__state_key(context->lambda, name, &key);
    if (!context->reloads_state && load_cached(context, &key, out))
        return 0;
    if (!lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    enum sluice_status status = load_stored(context, &key, out);
    lambda__env_leave(context->host);
    return lambda__code_of(status);
}
