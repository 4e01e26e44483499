/* The inputs of on_results. An origin's lists take its results in order: each name gets the first version of its key
 * that no earlier list has taken. Later versions change no such choice, so all runs agree on it.
 *
 * Most results complete no list. One missing result proves that, so their runs look only for the one that an earlier
 * scan has chosen. It is a random one, so a list of N names needs about ln N scans in any order of arrival. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/fan_in_memory__.h"

#define NAMES_MAX      1024u
#define LIST_BYTES_MAX (1u << 20)
#define LISTS_MAX      256u /* of one origin */

struct candidate {
    struct fan_in__input input;
    bool taken;
};

/* The origin's versions below one prefix. */
struct candidates {
    struct lambda__arena *arena;
    bool with_deletions;
    struct candidate *each;
    size_t count, room;
};

static bool collect(void *arg, const struct fan_in__input *input)
{
    struct candidates *self = arg;
    if (input->deleted && !self->with_deletions)
        return true;
    if (self->count == self->room) {
        self->room = 2 * self->room + 16;
        struct candidate *more = lambda__arena_take(self->arena, self->room * sizeof(*more));
        if (more == NULL || self->arena->bytes > LAMBDA_RUN_BYTES_MAX)
            return false;
        self->each = self->count == 0 ? more : memcpy(more, self->each, self->count * sizeof(*more));
    }
    const char *key = lambda__arena_text(self->arena, input->key, strlen(input->key));
    if (key == NULL)
        return false;
    self->each[self->count] = (struct candidate){.input = *input};
    self->each[self->count++].input.key = key;
    return true;
}

static int by_key(const void *a, const void *b)
{
    const struct fan_in__input *left = a, *right = b;
    const int order = strcmp(left->key, right->key);
    return order != 0 ? order : (left->version > right->version) - (left->version < right->version);
}

static int by_time(const void *a, const void *b)
{
    const struct fan_in__input *left = a, *right = b;
    return left->time == right->time ? by_key(a, b) : left->time < right->time ? -1 : 1;
}

static int candidates_read(struct sluice_context *context, const struct run_origin *origin, const char *prefix,
                           int (*order)(const void *, const void *), struct candidates *self)
{
    self->arena = &context->arena;
    const int result = fan_in__scan(context, origin, prefix, collect, self);
    if (result == 0 && self->count > 1)
        qsort(self->each, self->count, sizeof(*self->each), order);
    return result;
}

/* Fills in `input` from the first free version of its key between the two times, if there is one. */
static void take(struct candidates *results, uint64_t from, uint64_t to, struct fan_in__input *input)
{
    size_t low = 0, high = results->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(results->each[middle].input.key, input->key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low < results->count && strcmp(results->each[low].input.key, input->key) == 0; low++) {
        struct candidate *each = &results->each[low];
        if (!each->taken && each->input.time >= from && each->input.time <= to) {
            each->taken = true;
            *input = each->input;
            input->is_followed = low + 1 < results->count && strcmp(each[1].input.key, input->key) == 0;
            return;
        }
    }
}

/* --- Reading a list. `*why` says what is wrong with it. -----------------------------------------------------------*/

static int name_add(struct sluice_context *context, const struct lambda__watch *results, const char *name, json_t *seen,
                    struct fan_in__inputs *self, const char **why)
{
    char key[WIRE_KEY_BYTES_MAX + 1];
    size_t prefix_size;
    const char *prefix = pattern_prefix(results->pattern, &prefix_size);
    const size_t size = (size_t)snprintf(key, sizeof(key), "%.*s%s", (int)prefix_size, prefix, name ? name : "");
    if (name == NULL)
        *why = "its names must be JSON strings";
    else if (size >= sizeof(key) || text_key_error(key, size) != NULL)
        *why = "one of its names does not form a valid key with the prefix of the results";
    else if (json_object_get(seen, name) != NULL)
        *why = "it has a name twice";
    if (*why != NULL)
        return 0;
    if (json_object_set_new_nocheck(seen, name, json_true()) != 0)
        return SLUICE_LAMBDA_MEMORY;
    self->each[self->count] = (struct fan_in__input){.key = lambda__arena_text(&context->arena, key, size)};
    return self->each[self->count++].key != NULL ? 0 : SLUICE_LAMBDA_MEMORY;
}

/* Gives the list, and an absent input for each of its names. */
static int list_parse(struct sluice_context *context, const struct lambda__watch *results,
                      const struct fan_in__input *list, struct fan_in__inputs *out, const char **why)
{
    struct sluice_lambda_object stored;
    json_error_t error;
    struct lambda__evidence *evidence = context->evidence;
    context->evidence = NULL; /* the record of an answer names only its own list */
    int result = lambda__host_interface.get_version(context, list->key, list->version, &stored);
    context->evidence = evidence;
    if (result != 0)
        return result == SLUICE_LAMBDA_NOT_FOUND ? SLUICE_LAMBDA_GONE : result;
    if (stored.size > LIST_BYTES_MAX) {
        *why = "it is larger than 1 MiB";
        return 0;
    }
    json_auto_t *names = json_loadb(stored.size > 0 ? stored.value : "", stored.size,
                                    JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, &error);
    if (names == NULL && json_error_code(&error) == json_error_out_of_memory)
        return SLUICE_LAMBDA_MEMORY;
    const size_t count = json_array_size(names) + json_object_size(names);
    if (names == NULL)
        *why = json_error_code(&error) == json_error_duplicate_key
                   ? "it has a name twice"
                   : "it must be a JSON array of names, or a JSON object with a member for each";
    else if (count > NAMES_MAX)
        *why = "it has more than 1,024 names";
    if (*why != NULL)
        return 0;
    if ((out->each = lambda__arena_take(&context->arena, (count + 1) * sizeof(*out->each))) == NULL)
        return SLUICE_LAMBDA_MEMORY;
    out->each[0] = *list;
    out->first = out->each;
    out->count = 1;
    json_auto_t *seen = json_object();
    void *member = json_object_iter(names);
    for (size_t i = 0; result == 0 && *why == NULL && i < count; i++) {
        const char *name = member != NULL ? json_object_iter_key(member) : json_string_value(json_array_get(names, i));
        result = name_add(context, results, name, seen, out, why);
        member = json_object_iter_next(names, member);
    }
    return result;
}

/* --- Avoiding the scan --------------------------------------------------------------------------------------------*/

/* The origin has this mark if a repeat or a correction has led to the result. */
static bool is_revision(const struct lambda__timer *timer)
{
    return (run_origin_marks(&timer->head.origin) & (RUN_ORIGIN_REPLACES | RUN_ORIGIN_RECOMPUTES)) ==
           RUN_ORIGIN_REPLACES;
}

static void count_unused(const struct sluice_context *context, bool is_late)
{
    lambda__count(context->feed->slot, is_late ? "late_inputs" : "extra_inputs", 1);
}

static bool note_first(void *arg, const struct fan_in__input *input)
{
    uint64_t *version = arg;
    *version = *version == 0 || input->version < *version ? input->version : *version;
    return true;
}

/* `*out` is the origin's first version of the key, or 0. False: the read has failed. */
static bool first_of_key(struct sluice_context *context, const struct run_origin *origin, const char *prefix,
                         const char *key, uint64_t *out)
{
    *out = 0;
    return fan_in__scan_key(context, origin, prefix, key, note_first, out) == 0;
}

/* As fan_in__memory_find, but parses a list that is not known yet. False: that has failed. */
static bool recall(struct sluice_context *context, const struct lambda__watch *results,
                   const struct fan_in__input *list, const char *key, struct fan_in__known *out)
{
    struct fan_in__memory *memory = context->lambda->lists;
    struct fan_in__inputs inputs = {0};
    const char *why = NULL;
    if (fan_in__memory_find(memory, list, key, out))
        return true;
    if (list_parse(context, results, list, &inputs, &why) != 0)
        return false;
    fan_in__memory_add(memory, list, why == NULL ? inputs.each + 1 : NULL, why == NULL ? inputs.count - 1 : 0);
    return fan_in__memory_find(memory, list, key, out);
}

/* True: the result completes no list, and is counted if need be. False: only a scan can tell. */
static bool completes_nothing(struct sluice_context *context, const struct lambda__watch *results,
                              const struct lambda__timer *timer, const struct candidates *lists,
                              const struct sluice_lambda_object *event)
{
    const struct fan_in__input *list = NULL;
    struct fan_in__known known, each;
    uint64_t version, due = 0;
    for (size_t i = 0; i < lists->count; i++) {
        if (i == LISTS_MAX || !recall(context, results, &lists->each[i].input, event->key, &each) ||
            (each.names_key && list != NULL))
            return false;
        if (each.names_key) {
            list = &lists->each[i].input;
            known = each;
        }
    }
    if (!first_of_key(context, &timer->head.origin, results->text, event->key, &version) || version != event->version ||
        (list != NULL && fan_in__due(context, list->time, timer->timed.span, &due) != 0))
        return false;
    if (list != NULL && event->time_ns > due && is_revision(timer))
        return false;
    if (event->time_ns > due || list == NULL) {
        if (list == NULL || !fan_in__extends_to(context, list->time, timer->timed.span, due, event->time_ns))
            count_unused(context, list != NULL);
        return true;
    }
    return known.missing[0] != '\0' &&
           first_of_key(context, &timer->head.origin, results->text, known.missing, &version) && version == 0;
}

static void choose_missing(const struct sluice_context *context, const struct fan_in__inputs *inputs)
{
    const char *chosen = NULL;
    for (uint64_t i = 1, seen = 0; i < inputs->count; i++)
        if (inputs->each[i].version == 0 && lambda__mix(context->call.at + i) % ++seen == 0)
            chosen = inputs->each[i].key;
    if (chosen != NULL)
        fan_in__memory_miss(context->lambda->lists, inputs->first, chosen);
}

/* --- Finding a run's list -----------------------------------------------------------------------------------------*/

static int refuse(struct sluice_context *context, const char *list, const char *why)
{
    (void)snprintf(context->error, sizeof(context->error), "the fan-in cannot use the list %.1024s: %s", list, why);
    return SLUICE_LAMBDA_INVALID;
}

static bool has_event(const struct candidates *self, const struct sluice_lambda_object *event)
{
    for (size_t i = 0; i < self->count; i++)
        if (fan_in__is_event(&self->each[i].input, event))
            return true;
    return false;
}

/* NULL: the list does not name the key. */
static const struct fan_in__input *result_of(const struct fan_in__inputs *inputs, const char *key)
{
    for (uint32_t i = 1; i < inputs->count; i++)
        if (strcmp(inputs->each[i].key, key) == 0)
            return &inputs->each[i];
    return NULL;
}

/* Gives the list the results that the earlier lists have left, up to `to`. A backfill can repeat a list, which must not
 * get what came too late for the former one. */
static void take_all(struct candidates *results, uint64_t span, uint64_t to, struct fan_in__inputs *inputs)
{
    const uint64_t from = inputs->lists_before > 0 && inputs->first->time > span ? inputs->first->time - span : 0;
    for (uint32_t k = 1; k < inputs->count; k++)
        take(results, from, to, &inputs->each[k]);
}

int fan_in__list_read(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct lambda__timer *timer, bool timed_out, const struct sluice_lambda_object *event,
                      struct fan_in__inputs *out)
{
    const uint64_t span = timer->timed.span;
    struct candidates lists = {0}, results = {.with_deletions = true};
    const bool needs_list = timed_out || pattern_match(prefixes[0].pattern, event->key, strlen(event->key));
    if (needs_list && event->deleted)
        return 0;
    int result = candidates_read(context, &timer->head.origin, prefixes[0].text, by_time, &lists);
    if (result != 0 || lists.count == 0)
        return result == 0 && needs_list ? SLUICE_LAMBDA_GONE : result;
    if (!needs_list && completes_nothing(context, &prefixes[1], timer, &lists, event))
        return 0;
    lambda__count(context->feed->slot, "result_scans", 1);
    result = candidates_read(context, &timer->head.origin, prefixes[1].text, by_key, &results);
    bool late = false, awaited = false;
    for (uint32_t i = 0; result == 0 && i < lists.count; i++) {
        const struct fan_in__input *list = &lists.each[i].input;
        const bool own = timed_out ? list->time == timer->head.since && strcmp(list->key, timer->key) == 0
                                   : fan_in__is_event(list, event);
        const char *why = i >= LISTS_MAX ? "its origin has more than 256 lists" : NULL;
        struct fan_in__inputs inputs = {.lists_before = i};
        uint64_t due = 0;
        if (why == NULL && (result = list_parse(context, &prefixes[1], list, &inputs, &why)) != 0)
            break;
        if (why != NULL && own)
            return refuse(context, list->key, why);
        if (why != NULL || (result = fan_in__due(context, list->time, span, &due)) != 0)
            continue;
        take_all(&results, span, own && timed_out ? MAX(due, context->call.at) : due, &inputs);
        if (own || (!needs_list && fan_in__has_event(&inputs, event))) {
            choose_missing(context, &inputs);
            *out = inputs;
            return 0;
        }
        const struct fan_in__input *named = result_of(&inputs, event->key);
        out->misses_event |= named != NULL && is_revision(timer);
        if (named != NULL && named->version == 0) {
            late = true;
            awaited |= event->time_ns > due && fan_in__extends_to(context, list->time, span, due, event->time_ns);
        }
    }
    if (result != 0 || needs_list || !has_event(&results, event))
        return result != 0 ? result : SLUICE_LAMBDA_GONE;
    if (!awaited && !out->misses_event)
        count_unused(context, late);
    return 0;
}

/* --- Answering again ----------------------------------------------------------------------------------------------*/

int fan_in__result_revised(struct sluice_context *context, const struct lambda__watch *prefixes,
                           const struct lambda__timer *timer, const char *key)
{
    struct candidates lists = {0};
    struct fan_in__known known;
    int result = candidates_read(context, &timer->head.origin, prefixes[0].text, by_time, &lists);
    for (size_t i = 0; result == 0 && i < MIN(lists.count, LISTS_MAX); i++)
        if (!recall(context, &prefixes[1], &lists.each[i].input, key, &known) || known.names_key)
            result = fan_in__list_revised(context, timer, &lists.each[i].input);
    return result;
}

/* `*out` is the index of the last revision of the timer's list, or the number of lists. */
static int find_revision(struct sluice_context *context, const struct lambda__timer *timer,
                         const struct candidates *lists, size_t *out)
{
    const struct fan_in__input *first = NULL;
    int result = 0;
    *out = lists->count;
    for (size_t i = 0; result == 0 && i < MIN(lists->count, LISTS_MAX); i++) {
        const struct fan_in__input *list = &lists->each[i].input;
        uint64_t version = list->version;
        if (strcmp(list->key, timer->key) != 0)
            continue;
        if (first != NULL && list->event_time == first->event_time)
            result = fan_in__first_version(context, list, &version);
        first = first == NULL && version == timer->head.since ? list : first;
        *out = version == timer->head.since ? i : *out;
    }
    return result;
}

static bool share_name(const struct fan_in__inputs *a, const struct fan_in__inputs *b)
{
    for (uint32_t i = 1; i < a->count; i++)
        if (result_of(b, a->each[i].key) != NULL)
            return true;
    return false;
}

/* Gives the last list those of its results that count now, and that no earlier list needs which counts too. */
static int take_counting(struct sluice_context *context, struct fan_in__inputs *lists, size_t last,
                         struct candidates *results, struct fan_in__inputs *out)
{
    int result = 0;
    for (struct candidate *each = results->each; result == 0 && each < results->each + results->count; each++)
        if (result_of(out, each->input.key) != NULL)
            result = fan_in__is_superseded(context, &each->input, &each->taken, &out->is_over);
    for (size_t i = 0; result == 0 && i < last; i++) {
        bool is_superseded = true;
        if (share_name(&lists[i], out))
            result = fan_in__is_superseded(context, lists[i].each, &is_superseded, &(bool){false});
        if (!is_superseded)
            take_all(results, 0, UINT64_MAX, &lists[i]);
    }
    take_all(results, 0, UINT64_MAX, out);
    return result;
}

int fan_in__list_again(struct sluice_context *context, const struct lambda__watch *prefixes,
                       const struct lambda__timer *timer, struct fan_in__inputs *first, struct fan_in__inputs *counting)
{
    struct candidates lists = {0}, results = {.with_deletions = true};
    const char *why = NULL;
    size_t own = 0;
    int result = candidates_read(context, &timer->head.origin, prefixes[0].text, by_time, &lists)
                     ?: candidates_read(context, &timer->head.origin, prefixes[1].text, by_key, &results)
                     ?: find_revision(context, timer, &lists, &own);
    if (result != 0 || own == lists.count)
        return result;
    struct fan_in__inputs *parsed = lambda__arena_take(&context->arena, (own + 1) * sizeof(*parsed));
    if (parsed == NULL)
        return SLUICE_LAMBDA_MEMORY;
    for (uint32_t i = 0; result == 0 && i <= own; i++) {
        struct fan_in__input *list = &lists.each[i].input;
        uint64_t due = 0;
        why = NULL;
        parsed[i] = (struct fan_in__inputs){.lists_before = i};
        result = list_parse(context, &prefixes[1], list, &parsed[i], &why)
                     ?: fan_in__due(context, list->time, timer->timed.span, &due);
        if (why != NULL) /* it takes no results */
            parsed[i] = (struct fan_in__inputs){.each = list, .count = 1, .lists_before = i, .first = list};
        if (result == 0)
            take_all(&results, timer->timed.span, due, &parsed[i]);
    }
    bool is_superseded = false;
    result = result ?: fan_in__is_superseded(context, &lists.each[own].input, &is_superseded, &counting->is_over);
    if (result != 0 || (why != NULL && !is_superseded)) /* such a list is parked, and the earlier answer stays */
        return result;
    *first = parsed[own];
    if (is_superseded)
        return 0;
    return list_parse(context, &prefixes[1], first->first, counting, &why)
               ?: take_counting(context, parsed, own, &results, counting);
}
