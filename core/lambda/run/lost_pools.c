#include <string.h>

#include "core/lambda/run/lost_pools__.h"
#include "core/lambda/run/run__.h"

struct lost_pool {
    struct lost_pool *next; /* sorted */
    bool reported;
    char prefix[];
};

static bool note(void *arg, const char *prefix)
{
    struct sluice_context *context = arg;
    struct lost_pool **link = &context->lost_pools;
    while (*link != NULL && strcmp((*link)->prefix, prefix) < 0)
        link = &(*link)->next;
    if (*link != NULL && strcmp((*link)->prefix, prefix) == 0)
        return true;
    struct lost_pool *pool = lambda__arena_take(&context->arena, sizeof(*pool) + strlen(prefix) + 1);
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
        if (strncmp(pool->prefix, prefix, strlen(prefix)) == 0)
            result = lambda__page_add(page, &(struct sluice_lambda_object){.key = pool->prefix, .content_type = ""});
    return result;
}
