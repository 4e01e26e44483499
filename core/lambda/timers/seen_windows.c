#include <stdlib.h>
#include <string.h>

#include "core/lambda/timers/seen_windows__.h"
#include "protocol/text/fnv.h"

constexpr size_t PLACES = 4096;

struct seen_windows {
    struct seen {
        uint64_t windows; /* a hash of the key, the registration and the windows */
        uint64_t time;    /* the commit timestamp of their earliest reading that has run here */
    } places[PLACES];
};

struct seen_windows *seen_windows_create()
{
    return calloc(1, sizeof(struct seen_windows));
}

bool seen_windows_add(const struct sluice_context *context, struct window window)
{
    const struct sluice_lambda_object *event = &context->event->object;
    const uint64_t starts[] = {window_first(window, event->object_time_ns), window_last(window, event->object_time_ns)};
    const uint64_t key = fnv1a(fnv1a(FNV_BASIS, event->key, strlen(event->key)), &window, sizeof(window));
    const uint64_t windows = fnv1a(key, starts, sizeof(starts));
    struct seen *seen = &context->lambda->seen_windows->places[lambda__mix(key) % PLACES];
    pthread_mutex_lock(&context->host->lock);
    const bool had_reading = seen->windows == windows && seen->time < event->time_ns;
    if (!had_reading)
        *seen = (struct seen){windows, event->time_ns};
    pthread_mutex_unlock(&context->host->lock);
    return had_reading;
}
