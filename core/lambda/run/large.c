#include "core/lambda/run/large__.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/memory/shared.h"
#include "core/lambda/effects/effects__.h"

#define WORDS_BYTES 256u
#define GRACE_NS    (1 * NS_PER_S) /* for a read that times out to return before the keeper gives up the run */

struct lambda__value *lambda__large_find(const struct sluice_context *context, const void *data)
{
    for (struct lambda__large *each = context->large; each != NULL; each = each->next)
        if (each->value.buf->data == data)
            return &each->value;
    return NULL;
}

void lambda__large_release(struct sluice_context *context)
{
    while (context->large != NULL) {
        struct lambda__large *next = context->large->next;
        buf_unref(context->large->value.buf);
        free(context->large);
        context->large = next;
    }
}

static struct lambda__large *loaded(const struct sluice_context *context, const struct sluice_lambda_object *object)
{
    struct lambda__large *each = context->large;
    while (each != NULL &&
           (each->version != object->version || each->time != object->time_ns || strcmp(each->key, object->key) != 0))
        each = each->next;
    return each;
}

static bool fits(const struct sluice_context *context, uint64_t size, char words[WORDS_BYTES])
{
    const uint64_t sandbox = (uint64_t)context->lambda->limits.memory_mib << 20;
    const bool by_sandbox = context->lambda->isolated && sandbox < LAMBDA__LARGE_BYTES_MAX;
    const uint64_t limit = by_sandbox ? sandbox : LAMBDA__LARGE_BYTES_MAX;
    for (const struct lambda__large *each = context->large; each != NULL; each = each->next)
        size += each->value.size;
    if (size > limit)
        snprintf(words, WORDS_BYTES, "the limit for a run's values over 64 MiB is %llu MiB in total%s",
                 (unsigned long long)(limit >> 20), by_sandbox ? " (memory_mib)" : "");
    return size <= limit;
}

static enum sluice_status read_into(const struct sluice_context *context, const struct sluice_lambda_object *object,
                                    uint64_t until_ns, struct buf **out)
{
    const struct lambda_env *env = &context->host->options.env;
    const struct lambda_object wanted = {.key = object->key,
                                         .key_size = strlen(object->key),
                                         .value_size = object->size,
                                         .version = object->version,
                                         .time = object->time_ns};
    struct lambda_call call = context->call;
    call.deadline_ns = until_ns;
    *out = shared_create(object->size, 0);
    if (*out == NULL)
        *out = buf_create((uint32_t)object->size);
    if (*out == NULL)
        return SLUICE_MEMORY;
    if (!lambda__env_enter(context->host))
        return SLUICE_CLOSED;
    enum sluice_status status = env->read_large(env->arg, &call, &wanted, (*out)->data);
    lambda__env_leave(context->host);
    return status == SLUICE_NOT_FOUND || status == SLUICE_DELETED ? SLUICE_GONE : status;
}

static void deadline_set(struct sluice_context *context, uint64_t deadline_ns)
{
    pthread_mutex_lock(&context->host->lock);
    lambda__deadline_move(context, deadline_ns);
    pthread_mutex_unlock(&context->host->lock);
}

/* On success the value is the first of context->large. */
static int fetch(struct sluice_context *context, const struct sluice_lambda_object *object, char words[WORDS_BYTES])
{
    const uint64_t timeout_ns = context->lambda->limits.load_timeout_ms * NS_PER_MS, began_ns = clock_monotonic_ns();
    if (!fits(context, object->size, words))
        return SLUICE_LAMBDA_MEMORY;
    if (began_ns >= context->call.deadline_ns) {
        snprintf(words, WORDS_BYTES, "the run's deadline has passed");
        return SLUICE_LAMBDA_DEADLINE;
    }
    const uint64_t left_ns = context->call.deadline_ns - began_ns;
    const size_t key_bytes = strlen(object->key) + 1;
    struct lambda__large *self = malloc(sizeof(*self) + key_bytes);
    struct buf *buf = NULL;
    deadline_set(context, began_ns + timeout_ns + GRACE_NS);
    enum sluice_status status = self == NULL ? SLUICE_MEMORY : read_into(context, object, began_ns + timeout_ns, &buf);
    /* The arena is what a lambda in this process keeps beyond its run. */
    if (status == SLUICE_OK && !context->lambda->isolated && !lambda__arena_hold(&context->arena, buf_ref(buf)))
        status = SLUICE_MEMORY;
    if (status != SLUICE_OK) {
        buf_unref(buf);
        free(self);
    } else {
        *self = (struct lambda__large){.next = context->large,
                                       .value = {.buf = buf, .size = object->size, .kind = LAMBDA__VALUE_COPY},
                                       .version = object->version,
                                       .time = object->time_ns};
        memcpy(self->key, object->key, key_bytes);
        context->large = self;
    }
    deadline_set(context, clock_monotonic_ns() + left_ns);
    if (status == SLUICE_DEADLINE)
        snprintf(words, WORDS_BYTES, "reading it took longer than the load timeout of %.3f s (load_timeout_ms)",
                 (double)timeout_ns / (double)NS_PER_S);
    else
        snprintf(words, WORDS_BYTES, "reading it failed: %s",
                 status == SLUICE_GONE ? "it is no longer kept" : sluice_status_text(status));
    return lambda__code_of(status);
}

int lambda__large_load(struct sluice_context *context, struct sluice_lambda_object *object)
{
    char words[WORDS_BYTES];
    const struct lambda__large *found = loaded(context, object);
    int result = found != NULL ? 0 : fetch(context, object, words);
    if (result == 0)
        object->value = (found != NULL ? found : context->large)->value.buf->data;
    else
        snprintf(context->error, sizeof(context->error), "%.1024s version %llu has %llu bytes; %s", object->key,
                 (unsigned long long)object->version, (unsigned long long)object->size, words);
    return result;
}
