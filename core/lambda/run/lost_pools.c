#include <stdio.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/run/lost_pools__.h"
#include "core/lambda/run/run__.h"

/* In the arena of the effects, because a process's other arena is freed after each of its requests. */
struct lost_pool {
    struct lost_pool *next; /* sorted */
    bool reported;
    bool has_failed; /* the first item only: no pool, but the key of a read that the loss has failed */
    char prefix[];
};

static bool note(void *arg, const char *prefix)
{
    struct sluice_context *context = arg;
    struct lost_pool **link = &context->lost_pools;
    while (*link != NULL && ((*link)->has_failed || strcmp((*link)->prefix, prefix) < 0))
        link = &(*link)->next;
    if (*link != NULL && strcmp((*link)->prefix, prefix) == 0)
        return true;
    struct lost_pool *pool = lambda__arena_take(&context->outbox.arena, sizeof(*pool) + strlen(prefix) + 1);
    if (pool == NULL)
        return false;
    *pool = (struct lost_pool){.next = *link};
    memcpy(pool->prefix, prefix, strlen(prefix) + 1);
    *link = pool;
    return true;
}

struct lambda_call lost_pools__call(struct sluice_context *context)
{
    struct lambda_call call = context->call;
    call.partial = context->allows_partial;
    call.note_lost = note;
    call.lost_arg = context;
    return call;
}

void lost_pools__report(struct sluice_context *context)
{
    for (struct lost_pool *pool = context->lost_pools; pool != NULL; pool = pool->next) {
        if (pool->reported)
            continue;
        pool->reported = true;
        lambda__count(context->feed->slot, "incomplete_reads", 1);
        lambda__print(context->feed->slot, "a read for %s is incomplete: %s has lost that part of its history",
                      context->event->object.key, pool->prefix);
    }
}

int lost_pools__page(const struct sluice_context *context, const char *prefix, struct lambda__page *page)
{
    int result = 0;
    for (const struct lost_pool *pool = context->lost_pools; pool != NULL && result == 0; pool = pool->next)
        if (!pool->has_failed && strncmp(pool->prefix, prefix, strlen(prefix)) == 0)
            result = lambda__page_add(page, &(struct sluice_lambda_object){.key = pool->prefix, .content_type = ""});
    return result;
}

bool lost_pools__has_failed(const struct sluice_context *context)
{
    return context->lost_pools != NULL && context->lost_pools->has_failed;
}

int lost_pools__code(struct sluice_context *context, const char *key, enum sluice_status status)
{
    const bool is_first = status == SLUICE_EPOCH_LOST && !lost_pools__has_failed(context);
    struct lost_pool *read =
        is_first ? lambda__arena_take(&context->outbox.arena, sizeof(*read) + strlen(key) + 1) : NULL;
    if (read != NULL) {
        *read = (struct lost_pool){.next = context->lost_pools, .reported = true, .has_failed = true};
        memcpy(read->prefix, key, strlen(key) + 1);
        context->lost_pools = read;
    }
    return lambda__code_of(status);
}

void lost_pools__explain(struct sluice_context *context)
{
    char error[sizeof(context->error)];
    if (!lost_pools__has_failed(context) || context->error[0] == '\0')
        return;
    const size_t size = (size_t)snprintf(
        error, sizeof(error), "the volatile pool of %.200s has lost its memory since the time that the run reads; ",
        context->lost_pools->prefix);
    (void)snprintf(error + size, sizeof(error) - size, "%.*s", (int)(sizeof(error) - size - 1), context->error);
    memcpy(context->error, error, sizeof(error));
}
