/* Registrations of timers, windows and fan-ins: their texts, their checks and their callbacks. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/local_time.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/fan_in_memory__.h"
#include "core/lambda/timers/seen_windows__.h"
#include "protocol/lambda/listed.h"

#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

static bool word_take(const char **text, const char *word)
{
    bool found = strncmp(*text, word, strlen(word)) == 0;
    *text += found ? strlen(word) : 0;
    return found;
}

static uint64_t number_take(const char **text)
{
    char *end;
    uint64_t number = strtoull(*text, &end, 10);
    *text = end;
    return number;
}

static bool span_good(uint64_t span)
{
    return span >= LAMBDA__SPAN_MIN_NS && span <= LAMBDA__SPAN_MAX_NS;
}

static bool parse_daily(const char *text, struct lambda__timed *out)
{
    char time[sizeof("HH:MM:SS")];
    int zone_at = 0;
    (void)sscanf(text, TIMER_DAILY "%8s %n", time, &zone_at);
    *out = (struct lambda__timed){.kind = LAMBDA__EVERY, .span = 86400 * NS_PER_S, .zone_at = (uint32_t)zone_at};
    return zone_at != 0 && time_of_day_parse(time, &out->second_of_day);
}

uint64_t lambda__timed_next_tick(const char *text, const struct lambda__timed *timed, uint64_t after_ns)
{
    struct time_zone zone;
    if (timed->zone_at == 0)
        return (after_ns / timed->span + 1) * timed->span;
    (void)time_zone_find(text + timed->zone_at, &zone); /* a zone that was loaded once stays in memory */
    return time_of_day_next(timed->second_of_day, &zone, after_ns);
}

const char *lambda__timed_parse(const char *text, struct lambda__timed *out)
{
    static const char unknown[] = "it registers a kind of timer that this node does not know";
    *out = (struct lambda__timed){0};
    if (word_take(&text, "timer ")) {
        size_t size = strspn(text, NAME_LETTERS);
        out->kind = LAMBDA__TIMER;
        return size == 0 || size > LAMBDA__TIMER_NAME_BYTES || text[size] != '\0'
                   ? "a timer's name must have 1 to 64 of the characters a-z A-Z 0-9 _ . -"
                   : NULL;
    }
    if (strlen(text) >= LAMBDA__TIMED_BYTES)
        return unknown;
    if (strncmp(text, TIMER_DAILY, strlen(TIMER_DAILY)) == 0)
        return parse_daily(text, out) ? NULL : unknown;
    if (word_take(&text, "every "))
        out->kind = LAMBDA__EVERY;
    else if (word_take(&text, "window "))
        out->kind = LAMBDA__WINDOW;
    else if (word_take(&text, "fan-in "))
        out->kind = LAMBDA__FAN_IN;
    else
        return unknown;
    out->span = number_take(&text);
    uint64_t second = number_take(&text);
    out->listed = out->kind == LAMBDA__FAN_IN && second == 2 && word_take(&text, LISTED_MARK);
    if (*text != '\0')
        return unknown;
    if (!span_good(out->span) || (out->kind == LAMBDA__WINDOW && !span_good(second)))
        return "a period, a window's size and step, and a timeout are from 10 ms to 366 days";
    if (out->kind == LAMBDA__WINDOW && (second > out->span || second * LAMBDA__OVERLAP_MAX < out->span))
        return "a window's step must be at most its size, and at least a hundredth of it";
    if (out->kind == LAMBDA__FAN_IN && (second < 2 || second > LAMBDA__INPUTS_MAX))
        return "a fan-in must have 2 to 16 inputs";
    out->step = out->kind == LAMBDA__WINDOW ? second : 0;
    out->inputs = out->kind == LAMBDA__FAN_IN ? (uint32_t)second : 0;
    return NULL;
}

static bool applies(const struct lambda__watch *watches, size_t index, const char *text, const char *key)
{
    if (watches[index].kind != MAP_WATCH_TIMED || strcmp(watches[index].text, text) != 0)
        return false;
    return !word_take(&text, "window ") || pattern_match(watches[index - 1].pattern, key, strlen(key));
}

size_t lambda__timed_find(const struct lambda__watch *watches, size_t count, const char *text, const char *key)
{
    size_t index = 0;
    while (index < count && !applies(watches, index, text, key))
        index++;
    return index;
}

bool lambda__timed_handles(const struct lambda *lambda, const char *text, const char *key)
{
    return lambda != NULL && lambda__timed_find(lambda->wanted, lambda->wanted_count, text, key) < lambda->wanted_count;
}

int lambda__timed_call(const struct lambda__library *library, struct sluice_context *context,
                       const struct sluice_event *event)
{
    int result = 0;
    for (size_t i = 0; i < library->watch_count && result == 0; i++) {
        const struct lambda__watch *watch = &library->watches[i];
        if (event->timer != NULL ? applies(library->watches, i, event->timer, event->object.key)
                                 : map_watch_is_fan_in(watch->kind, watch->text))
            result = watch->callback(context, event, watch->closure);
    }
    return result;
}

/* --- Registering --------------------------------------------------------------------------------------------------*/

static int refuse(const struct sluice_host *host, const char *why)
{
    host->error(host, "%s", why);
    return SLUICE_LAMBDA_INVALID;
}

static int ignore(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    (void)context;
    (void)event;
    (void)closure;
    return 0;
}

/* Adds the watches for `patterns` and then the registration. */
static int add(const struct sluice_host *host, const char *text, int kind, const char *const *patterns, size_t count,
               sluice_callback callback, void *closure)
{
    struct lambda__library *self = host->self;
    struct lambda__timed timed;
    const char *why = lambda__timed_parse(text, &timed);
    if (!self->initializing)
        return SLUICE_LAMBDA_INVALID;
    if (why != NULL)
        return refuse(host, why);
    if (callback == NULL || (count > 0 && patterns == NULL))
        return refuse(host, "a timer, window or fan-in needs a callback, and a fan-in its prefixes");
    if (self->watch_count + count >= LAMBDA_WATCHES_MAX)
        return refuse(host, "a lambda registers at most 64 watches; each timer, window and fan-in counts as one more");
    for (size_t i = 0; timed.kind == LAMBDA__FAN_IN && i < self->watch_count; i++)
        if (map_watch_is_fan_in(self->watches[i].kind, self->watches[i].text))
            return refuse(host, "a lambda has at most one fan-in");
    for (size_t i = 0; i < count; i++) {
        int result = host->watch(host, kind, patterns[i], ignore, NULL);
        if (result != 0)
            return result;
    }
    struct lambda__watch watch = {
        .kind = MAP_WATCH_TIMED, .text = strdup(text), .callback = callback, .closure = closure};
    if (watch.text == NULL)
        return SLUICE_LAMBDA_MEMORY;
    self->watches[self->watch_count++] = watch;
    return 0;
}

static int on_timer(const struct sluice_host *host, const char *name, sluice_callback callback, void *closure)
{
    char text[LAMBDA__TIMED_BYTES];
    (void)snprintf(text, sizeof(text), "timer %.70s", name == NULL ? "" : name);
    return add(host, text, 0, NULL, 0, callback, closure);
}

static int every(const struct sluice_host *host, uint64_t period_ns, sluice_callback callback, void *closure)
{
    char text[LAMBDA__TIMED_BYTES];
    (void)snprintf(text, sizeof(text), "every %llu", (unsigned long long)period_ns);
    return add(host, text, 0, NULL, 0, callback, closure);
}

static int daily(const struct sluice_host *host, const char *time, const char *time_zone, sluice_callback callback,
                 void *closure)
{
    char text[LAMBDA__TIMED_BYTES];
    uint32_t second;
    if (time == NULL || !time_of_day_parse(time, &second))
        return refuse(host, "a daily timer needs " TIME_OF_DAY_EXPECTED);
    if (time_zone == NULL || !time_zone_find(time_zone, &(struct time_zone){0}) ||
        snprintf(text, sizeof(text), TIMER_DAILY "%02u:%02u:%02u %s", second / 3600, second / 60 % 60, second % 60,
                 time_zone) >= (int)sizeof(text))
        return refuse(host, "a daily timer's time zone must be " TIME_ZONE_EXPECTED);
    return add(host, text, 0, NULL, 0, callback, closure);
}

static int on_window(const struct sluice_host *host, int kind, const char *pattern, uint64_t size_ns, uint64_t step_ns,
                     sluice_callback callback, void *closure)
{
    char text[LAMBDA__TIMED_BYTES];
    (void)snprintf(text, sizeof(text), "window %llu %llu", (unsigned long long)size_ns,
                   (unsigned long long)(step_ns == 0 ? size_ns : step_ns));
    return add(host, text, kind, &pattern, 1, callback, closure);
}

static int on_all(const struct sluice_host *host, const char *const *prefixes, size_t count, uint64_t timeout_ns,
                  sluice_callback callback, void *closure)
{
    char text[LAMBDA__TIMED_BYTES];
    (void)snprintf(text, sizeof(text), "fan-in %llu %zu", (unsigned long long)timeout_ns, count);
    return add(host, text, SLUICE_PREFIX, prefixes, count, callback, closure);
}

static int on_results(const struct sluice_host *host, const char *lists, const char *results, uint64_t timeout_ns,
                      sluice_callback callback, void *closure)
{
    char text[LAMBDA__TIMED_BYTES];
    if (lists == NULL || results == NULL)
        return refuse(host, "on_results needs the prefix of the lists and that of the results");
    const char *prefixes[] = {lists + (lists[0] == '/'), results + (results[0] == '/')};
    if (strncmp(prefixes[0], prefixes[1], strnlen(prefixes[0], strlen(prefixes[1]))) == 0)
        return refuse(host, "the prefixes of the lists and of the results must not overlap");
    (void)snprintf(text, sizeof(text), "fan-in %llu 2" LISTED_MARK, (unsigned long long)timeout_ns);
    return add(host, text, SLUICE_PREFIX, prefixes, 2, callback, closure);
}

void lambda__timed_offer(struct sluice_host *host)
{
    host->on_timer = on_timer;
    host->every = every;
    host->daily = daily;
    host->on_window = on_window;
    host->on_all = on_all;
    host->on_results = on_results;
    host->timer_set = lambda__timer_set;
    host->timer_cancel = lambda__timer_cancel;
}

/* --- As the map has them ------------------------------------------------------------------------------------------*/

bool lambda__timed_adopt(struct lambda *lambda)
{
    struct lambda__state_key prefix;
    struct lambda__timed timed;
    char error[128];
    for (size_t i = 0; i < lambda->wanted_count; i++) {
        if (lambda->wanted[i].kind != MAP_WATCH_TIMED || lambda__timed_parse(lambda->wanted[i].text, &timed) != NULL)
            continue;
        lambda->timed |= timed.kind;
        if (timed.kind == LAMBDA__FAN_IN && timed.inputs <= i) {
            lambda->inputs_at = i - timed.inputs;
            lambda->input_count = timed.inputs;
        }
        if (timed.listed && lambda->lists == NULL && (lambda->lists = fan_in__memory_create()) == NULL)
            return false;
    }
    if (lambda->timed == 0)
        return true;
    if ((lambda->timed & LAMBDA__WINDOW) != 0 && lambda->seen_windows == NULL &&
        (lambda->seen_windows = seen_windows_create()) == NULL)
        return false;
    lambda__state_prefix(lambda->first_name, lambda->identity, &prefix);
    prefix.text[prefix.size++] = LAMBDA__STATE_TIMER;
    return pattern_compile(SLUICE_PREFIX, prefix.text, prefix.size, &lambda->timers, error, sizeof(error)) == SLUICE_OK;
}

void lambda__timed_release(struct lambda *lambda)
{
    pattern_destroy(lambda->timers);
    fan_in__memory_destroy(lambda->lists);
    free(lambda->seen_windows);
}

/* The map has the watches from a process that ran the user's code, so they are checked again. */
const char *lambda__timed_error(const struct lambda *lambda)
{
    for (size_t i = 0; i < lambda->wanted_count; i++) {
        struct lambda__timed timed;
        if (lambda->wanted[i].kind != MAP_WATCH_TIMED)
            continue;
        const char *why = lambda__timed_parse(lambda->wanted[i].text, &timed);
        if (why != NULL)
            return why;
        if (timed.zone_at != 0 && !time_zone_find(lambda->wanted[i].text + timed.zone_at, &(struct time_zone){0}))
            return "this node does not know the time zone of its daily timer; install or update the package tzdata";
        for (size_t back = timed.kind == LAMBDA__WINDOW ? 1 : timed.inputs; back > 0; back--)
            if (back > i || lambda->wanted[i - back].pattern == NULL)
                return "a window or a fan-in lacks its watches";
    }
    return NULL;
}
