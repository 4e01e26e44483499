/* The registrations and events of a lambda on trial. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/load/shadow__.h"
#include "core/lambda/run/run__.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/trial.h"

struct lambda__shadow lambda__shadow;
static struct lambda__shadow *const self = &lambda__shadow;

struct handler {
    sluice_callback callback;
    sluice_batch_callback batch_callback;
    void *closure;
};

static struct {
    json_t *document;
    char *config;
    struct handler handlers[LAMBDA_WATCHES_MAX + 1];
    size_t handler_count;
    bool is_registering; /* the host adds the watches of a window or a fan-in */
} own;

const char *lambda__shadow_of(const char *key, lambda__shadow_key out)
{
    if (key == nullptr)
        return nullptr;
    (void)snprintf(out, sizeof(lambda__shadow_key), "%s%s", self->results, key + (key[0] == '/'));
    return out;
}

bool lambda__shadow_reveal(struct sluice_lambda_object *object)
{
    const bool is_shadow = object->key != nullptr && strncmp(object->key, self->results, self->results_size) == 0;
    if (is_shadow)
        object->key += self->results_size;
    return is_shadow;
}

/* --- Events --- */

static bool is_in_range(const struct sluice_event *event)
{
    if (event->window_end_ns != 0)
        return event->window_end_ns > self->from && event->window_start_ns <= self->to;
    const uint64_t time = event->timer != nullptr && event->inputs == nullptr ? event->object.time_ns
                          : event->hops > 0                                   ? event->origin_object_time_ns
                                                                              : event->object.object_time_ns;
    return time >= self->from && time <= self->to;
}

static void work_for(const struct sluice_event *event)
{
    struct sluice_lambda_object object = event->inputs != nullptr ? event->inputs[0] : event->object;
    self->real_time_ns = lambda__shadow_reveal(&object) && event->hops > 0 ? event->origin_time_ns : 0;
}

/* False: the lambda does not get this event. */
static bool show(const struct sluice_event *event, struct sluice_event *out)
{
    const char *key = event->object.key;
    *out = *event;
    if (!is_in_range(event))
        return false;
    work_for(event);
    return lambda__shadow_reveal(&out->object) || event->inputs != nullptr ||
           !outputs_cover(self->shadowed, key, strlen(key));
}

static int on_event(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct handler *handler = closure;
    struct sluice_event shown;
    if (!show(event, &shown))
        return 0;
    struct sluice_lambda_object inputs[event->input_count + 1];
    for (size_t i = 0; i < event->input_count; i++) {
        inputs[i] = event->inputs[i];
        (void)lambda__shadow_reveal(&inputs[i]);
    }
    shown.inputs = event->inputs == nullptr ? nullptr : inputs;
    return handler->callback(context, &shown, handler->closure);
}

static int on_batch(struct sluice_context *context, const struct sluice_event *const *events, size_t count,
                    void *closure)
{
    const struct handler *handler = closure;
    static struct sluice_event copies[LAMBDA_BATCH_MAX];
    const struct sluice_event *shown[LAMBDA_BATCH_MAX];
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        shown[kept] = &copies[kept];
        kept += show(events[i], &copies[kept]);
    }
    return kept == 0 ? 0 : handler->batch_callback(context, shown, kept, handler->closure);
}

static int for_event(struct sluice_context *context, const struct sluice_event *event)
{
    for (uint32_t i = 0; event != nullptr && i < MAX(context->event_count, 1); i++) {
        const struct sluice_event *each = context->event_count == 0 ? context->event : context->events[i];
        struct sluice_lambda_object object = each->object;
        if (object.time_ns == event->object.time_ns && lambda__shadow_reveal(&object) &&
            strcmp(object.key, event->object.key) == 0) {
            work_for(each);
            return self->real.for_event(context, each);
        }
    }
    self->real_time_ns = event != nullptr ? 0 : self->real_time_ns;
    return self->real.for_event(context, event);
}

/* --- Registrations --- */

/* Beyond the last handler, the host refuses the registration. */
static struct handler *keep(struct handler handler)
{
    struct handler *kept = &own.handlers[own.handler_count];
    own.handler_count += own.handler_count < LAMBDA_WATCHES_MAX;
    *kept = handler;
    return kept;
}

static struct handler *keep_callback(sluice_callback callback, void *closure)
{
    return keep((struct handler){.callback = callback, .closure = closure});
}

/* The pattern for the shadows of the keys that one matches. NULL: no earlier stage writes such keys. */
static const char *shadow_pattern(int kind, const char *pattern, lambda__shadow_key out)
{
    if (pattern == nullptr)
        return nullptr;
    pattern += kind != SLUICE_REGEX && pattern[0] == '/';
    const size_t size = stages_watch_start(&(struct map_watch){kind, (char *)(uintptr_t)pattern});
    if (size == SIZE_MAX || !outputs_overlap(self->shadowed, pattern, size))
        return nullptr;
    if (kind != SLUICE_REGEX)
        return lambda__shadow_of(pattern, out);
    (void)snprintf(out, sizeof(lambda__shadow_key), "\\Q%s\\E(?:%s)", self->results, pattern + (pattern[0] == '^'));
    return out;
}

/* A pattern also matches keys that no earlier stage writes, so it stays beside that of the shadows. */
static int watch(const struct sluice_host *host, int kind, const char *pattern, sluice_callback callback, void *closure)
{
    lambda__shadow_key text;
    if (own.is_registering || kind == SLUICE_WARM_UP || callback == nullptr)
        return self->real.watch(host, kind, pattern, callback, closure);
    struct handler *handler = keep_callback(callback, closure);
    const int result = self->real.watch(host, kind, pattern, on_event, handler);
    return result != 0 || shadow_pattern(kind, pattern, text) == nullptr
               ? result
               : self->real.watch(host, kind, text, on_event, handler);
}

static int watch_batch(const struct sluice_host *host, int kind, const char *pattern, sluice_batch_callback callback,
                       void *closure)
{
    lambda__shadow_key text;
    struct handler *handler = keep((struct handler){.batch_callback = callback, .closure = closure});
    const int result = self->real.watch_batch(host, kind, pattern, callback == nullptr ? nullptr : on_batch, handler);
    return result != 0 || shadow_pattern(kind, pattern, text) == nullptr
               ? result
               : self->real.watch_batch(host, kind, text, on_batch, handler);
}

static int on_window(const struct sluice_host *host, int kind, const char *pattern, uint64_t size_ns, uint64_t step_ns,
                     sluice_callback callback, void *closure)
{
    lambda__shadow_key text;
    struct handler *handler = keep_callback(callback, closure);
    own.is_registering = true;
    int result = self->real.on_window(host, kind, pattern, size_ns, step_ns, on_event, handler);
    if (result == 0 && shadow_pattern(kind, pattern, text) != nullptr)
        result = self->real.on_window(host, kind, text, size_ns, step_ns, on_event, handler);
    own.is_registering = false;
    return result;
}

static int on_all(const struct sluice_host *host, const char *const *prefixes, size_t count, uint64_t timeout_ns,
                  sluice_callback callback, void *closure)
{
    static lambda__shadow_key texts[LAMBDA_WATCHES_MAX];
    const char *inputs[LAMBDA_WATCHES_MAX] = {};
    for (size_t i = 0; prefixes != nullptr && i < count && i < LAMBDA_WATCHES_MAX; i++)
        inputs[i] = shadow_pattern(SLUICE_PREFIX, prefixes[i], texts[i]) ?: prefixes[i];
    own.is_registering = true;
    const int result = self->real.on_all(host, inputs, count, self->fan_in_ns ?: timeout_ns, on_event,
                                         keep_callback(callback, closure));
    own.is_registering = false;
    return result;
}

static int on_results(const struct sluice_host *host, const char *lists, const char *results, uint64_t timeout_ns,
                      sluice_callback callback, void *closure)
{
    lambda__shadow_key texts[2];
    own.is_registering = true;
    const int result = self->real.on_results(host, shadow_pattern(SLUICE_PREFIX, lists, texts[0]) ?: lists,
                                             shadow_pattern(SLUICE_PREFIX, results, texts[1]) ?: results,
                                             self->fan_in_ns ?: timeout_ns, on_event, keep_callback(callback, closure));
    own.is_registering = false;
    return result;
}

static int on_timer(const struct sluice_host *host, const char *name, sluice_callback callback, void *closure)
{
    return self->real.on_timer(host, name, on_event, keep_callback(callback, closure));
}

static int every(const struct sluice_host *host, uint64_t period_ns, sluice_callback callback, void *closure)
{
    return self->real.every(host, period_ns, on_event, keep_callback(callback, closure));
}

static int daily(const struct sluice_host *host, const char *time, const char *zone, sluice_callback callback,
                 void *closure)
{
    return self->real.daily(host, time, zone, on_event, keep_callback(callback, closure));
}

static uint64_t number_of(const json_t *settings, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(settings, name));
}

const char *lambda__shadow_enter(struct lambda__library *library, const char *config)
{
    if (library->slot != nullptr || strstr(config, TRIAL_MEMBER) == nullptr)
        return config;
    own.document = json_loads(config, 0, nullptr);
    own.config = json_dumps(json_object_get(own.document, "config"), JSON_COMPACT);
    const json_t *settings = json_object_get(own.document, TRIAL_MEMBER);
    const char *results = json_string_value(json_object_get(settings, "results"));
    if (own.config == nullptr || results == nullptr || !outputs_valid(json_object_get(settings, "shadowed")))
        return config;
    struct sluice_host *host = &library->host;
    *self = (struct lambda__shadow){.real = *host,
                                    .results = results,
                                    .results_size = strlen(results),
                                    .shadowed = json_object_get(settings, "shadowed"),
                                    .models = json_object_get(settings, "models"),
                                    .from = number_of(settings, "from"),
                                    .to = number_of(settings, "to"),
                                    .fan_in_ns = number_of(settings, "fan_in_ns")};
    host->watch = watch;
    host->watch_batch = watch_batch;
    host->on_window = on_window;
    host->on_all = on_all;
    host->on_results = on_results;
    host->on_timer = on_timer;
    host->every = every;
    host->daily = daily;
    host->for_event = for_event;
    lambda__shadow_offer_access(host);
    return own.config;
}

void lambda__shadow_warm_ups(struct lambda__library *library)
{
    for (size_t i = 0; i < library->warm_up_count; i++) {
        const char *key = json_string_value(json_object_get(self->models, library->warm_ups[i].text));
        char *copy = key == nullptr ? nullptr : strdup(key);
        if (copy != nullptr) {
            free(library->warm_ups[i].text);
            library->warm_ups[i].text = copy;
        }
    }
}
