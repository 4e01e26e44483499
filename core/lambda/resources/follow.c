/* Finds the version of a key at a run's cut.
 *
 * A request to the key's shard always gives the answer, but costs four thread switches even on one node. So the reactor
 * keeps a span for each recently used key up to date while it offers events. A span is a fact about closed time: it
 * never becomes wrong, and a cut that it does not cover falls back to the request. */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/resources/pinned__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/results/earlier__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/run__.h"
#include "protocol/lambda/parked.h"

#define KEYS_MAX          8u
#define UNUSED_EVENTS_MAX 65536u /* offered since a key's last use, before the reactor stops following it */

struct followed_key {
    size_t size;       /* 0: unused */
    uint64_t last_use; /* the value of `clock` */
    struct resource_span span;
    char key[WIRE_KEY_BYTES_MAX + 1];
};

/* Of one lambda name. */
struct resource__followed {
    pthread_mutex_t lock;
    uint64_t clock; /* counts events and uses */
    struct followed_key keys[KEYS_MAX];
};

void lambda_resources_follow(const struct lambda *lambda, uint64_t time, resource_extend extend, void *arg)
{
    struct resource__followed *self = atomic_load(&lambda->slot->followed);
    if (self == NULL || pthread_mutex_trylock(&self->lock) != 0)
        return;
    self->clock++;
    for (size_t i = 0; i < KEYS_MAX; i++) {
        struct followed_key *each = &self->keys[i];
        if (each->size != 0 && each->span.until < time && self->clock - each->last_use < UNUSED_EVENTS_MAX)
            extend(arg, each->key, each->size, time, &each->span);
    }
    pthread_mutex_unlock(&self->lock);
}

bool lambda__resources_park(const struct lambda__event *event, json_t *note)
{
    struct resource__followed *self = atomic_load(&event->lambda->slot->followed);
    if (self == NULL) /* with a selector, only other nodes may know them */
        return event->lambda->options.selector[0] == '\0' ||
               json_object_set_new(note, PARKED_SHARDS, json_pack("[i]", 0)) == 0;
    json_t *shards = json_array();
    bool good = true;
    pthread_mutex_lock(&self->lock);
    for (size_t i = 0; i < KEYS_MAX && self->keys[i].size != 0; i++) /* a full table may have lost keys */
        good &= json_array_append_new(shards, json_integer(i + 1 < KEYS_MAX ? self->keys[i].span.shard : 0)) == 0;
    pthread_mutex_unlock(&self->lock);
    return json_object_set_new(note, PARKED_SHARDS, shards) == 0 && good;
}

void resource__followed_free(struct lambda__slot *slot)
{
    struct resource__followed *self = atomic_load(&slot->followed);
    if (self != NULL)
        pthread_mutex_destroy(&self->lock);
    free(self);
}

/* NULL: out of memory. */
static struct resource__followed *followed_of(struct lambda__slot *slot)
{
    struct resource__followed *self = atomic_load(&slot->followed);
    if (self != NULL)
        return self;
    pthread_mutex_lock(&slot->host->lock);
    self = atomic_load(&slot->followed);
    if (self == NULL && (self = calloc(1, sizeof(*self))) != NULL) {
        pthread_mutex_init(&self->lock, NULL);
        atomic_store(&slot->followed, self);
    }
    pthread_mutex_unlock(&slot->host->lock);
    return self;
}

/* Under the lock: the key's place, which it takes from the least recently used key if it has none. */
static struct followed_key *place_of(struct resource__followed *self, const char *key, bool takes)
{
    size_t size = strlen(key);
    struct followed_key *oldest = &self->keys[0];
    for (struct followed_key *each = self->keys; each < self->keys + KEYS_MAX; each++) {
        if (each->size == size && memcmp(each->key, key, size) == 0) {
            each->last_use = ++self->clock;
            return each;
        }
        oldest = each->last_use < oldest->last_use ? each : oldest;
    }
    if (!takes)
        return NULL;
    memcpy(oldest->key, key, size + 1);
    oldest->size = size;
    oldest->span = (struct resource_span){0};
    oldest->last_use = ++self->clock;
    return oldest;
}

/* Up to this timestamp the run sees every version. After it, and up to call->at, it sees only some. */
static uint64_t complete_until(const struct lambda_call *call)
{
    return call->cut_origin != 0 && call->cut_time < call->at ? call->cut_time : call->at;
}

/* Called with the lock, which it releases. */
static bool recall(struct resource__followed *self, struct resource__request *request)
{
    const struct lambda_call *call = &request->context->call;
    const struct followed_key *place = place_of(self, request->key, false);
    bool covers = place != NULL && place->span.version != 0 && place->span.time <= complete_until(call) &&
                  call->at <= place->span.until;
    if (covers)
        request->span = place->span;
    pthread_mutex_unlock(&self->lock);
    return covers;
}

static void remember(struct resource__followed *self, const char *key, const struct resource_span *span)
{
    pthread_mutex_lock(&self->lock);
    struct followed_key *place = place_of(self, key, true);
    if (span->until > place->span.until)
        place->span = *span;
    pthread_mutex_unlock(&self->lock);
}

static int ask(struct resource__request *request)
{
    struct sluice_context *context = request->context;
    const struct lambda_env *env = &context->host->options.env;
    struct lambda_call call = context->call;
    struct lambda_object object = {0};
    enum sluice_status status = SLUICE_CLOSED;
    call.without_value = true;
    if (lambda__env_enter(context->host)) {
        status = env->get(env->arg, &call, request->key, strlen(request->key), 0, &object);
        if (status == SLUICE_OK && object.owner != NULL)
            env->release(env->arg, object.owner);
        lambda__env_leave(context->host);
    }
    int result = status == SLUICE_OK && object.deleted ? SLUICE_LAMBDA_NOT_FOUND : lambda__code_of(status);
    if (result == SLUICE_LAMBDA_NOT_FOUND)
        return resource__fail(context, result, "resource %s: no such object at the cut of this event", request->key);
    if (result != 0)
        return resource__fail(context, result, "resource %s: %s", request->key, sluice_status_text(status));
    uint64_t complete = complete_until(&call);
    request->span = (struct resource_span){.version = object.version,
                                           .time = object.time,
                                           .until = object.time > complete ? object.time : complete,
                                           .size = object.value_size,
                                           .shard = object.shard};
    return 0;
}

static const struct earlier *repeated_by(const struct sluice_context *context)
{
    return context->evidence != NULL ? context->evidence->repeated : NULL;
}

/* NOT_FOUND: the cut decides. It blocks for a repeat, which keeps the models of the run that it replaces. */
static enum sluice_status take_pin(struct resource__request *request)
{
    const struct earlier *repeated = repeated_by(request->context);
    struct lambda_pin pin;
    enum sluice_status status = repeated != NULL ? earlier__model(repeated, request->key, &pin) : SLUICE_NOT_FOUND;
    if (status == SLUICE_NOT_FOUND)
        status = lambda__pin_find(request->context->run->event, request->key, &pin);
    if (status == SLUICE_OK)
        request->span = (struct resource_span){.version = pin.version, .time = pin.time, .size = pin.size};
    return status;
}

int resource__version(struct resource__request *request)
{
    enum sluice_status pinned = take_pin(request);
    if (pinned == SLUICE_OK)
        return 0;
    if (pinned != SLUICE_NOT_FOUND)
        return resource__fail(request->context, lambda__code_of(pinned), "resource %s: %s", request->key,
                              sluice_status_text(pinned));
    struct resource__followed *followed = followed_of(request->context->lambda->slot);
    if (followed != NULL && pthread_mutex_lock(&followed->lock) == 0 && recall(followed, request))
        return 0;
    int result = ask(request);
    if (result == 0 && followed != NULL)
        remember(followed, request->key, &request->span);
    return result;
}

bool resource__version_known(struct resource__request *request)
{
    if (repeated_by(request->context) != NULL)
        return false;
    enum sluice_status pinned = take_pin(request);
    if (pinned != SLUICE_NOT_FOUND)
        return pinned == SLUICE_OK;
    struct resource__followed *followed = atomic_load(&request->context->lambda->slot->followed);
    return followed != NULL && pthread_mutex_trylock(&followed->lock) == 0 && recall(followed, request);
}
