#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/watermarks/windows__.h"

#define FORGOTTEN_NS (2 * NS_PER_S) /* the scheduler asks more often for a window that still waits */

void pool_windows_pass(struct pool_windows *self, const struct lambda__passed *passed)
{
    if (passed->event_time > self->event_time) {
        self->event_time = passed->event_time;
        self->final_at = passed->final_at;
    }
    if (self->event_time >= self->last || clock_monotonic_ns() > self->asked_ns + FORGOTTEN_NS)
        self->first = self->last = 0;
    else if (self->event_time >= self->first)
        self->first = self->last;
}

void pool_windows_free(struct pool_windows *list)
{
    for (struct pool_windows *next; list != NULL; list = next) {
        next = list->next;
        free(list);
    }
}

/* NULL: no memory. */
static struct pool_windows *find(struct lambda_host *host, const char *prefix)
{
    struct pool_windows **link = &host->pool_windows;
    while (*link != NULL && strcmp((*link)->prefix, prefix) != 0)
        link = &(*link)->next;
    if (*link == NULL && (*link = calloc(1, sizeof(**link) + strlen(prefix) + 1)) != NULL)
        memcpy((*link)->prefix, prefix, strlen(prefix) + 1);
    return *link;
}

static uint64_t by_sources(struct lambda_host *host, struct pool_windows *pool, uint64_t event_time)
{
    uint64_t final_at = 0;
    pthread_mutex_lock(&host->lock);
    if (pool->event_time >= event_time) {
        final_at = pool->final_at;
    } else {
        if (pool->first == 0 || event_time < pool->first) {
            pool->first = event_time;
            sem_post(&host->watermarks_wake);
        }
        pool->last = MAX(pool->last, event_time);
        pool->asked_ns = clock_monotonic_ns();
    }
    pthread_mutex_unlock(&host->lock);
    return final_at;
}

static bool read_timing(struct lambda_host *host, const char *key, struct window_timing *out)
{
    const struct lambda_env *env = &host->options.env;
    struct lambda_timing timing = {0};
    if (env->timing(env->arg, key, &timing) != SLUICE_OK)
        return false;
    pthread_mutex_lock(&host->lock);
    struct pool_windows *pool = timing.has_sources ? find(host, timing.prefix) : NULL;
    pthread_mutex_unlock(&host->lock);
    *out = (struct window_timing){.map_stamp = timing.has_sources && pool == NULL ? 0 : timing.map_stamp,
                                  .lateness_ns = timing.lateness_ns,
                                  .pool = pool};
    return true;
}

uint64_t windows_final_at(struct lambda_host *host, const char *key, uint64_t end, struct window_timing *timing)
{
    const bool holds = timing->map_stamp != 0 && timing->map_stamp >= atomic_load(&host->delivery.map_stamp);
    if (!holds && !read_timing(host, key, timing))
        return 0;
    const uint64_t now = clock_realtime_ns();
    if (now > end && now - end >= timing->lateness_ns)
        return end + timing->lateness_ns;
    return timing->pool != NULL ? by_sources(host, timing->pool, MAX(end, 2) - 1) : 0;
}
