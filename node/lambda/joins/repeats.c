/* From the spans of changed readings to the runs that may have read them:
 *
 * 1. An event in a span is affected if it was committed before the change.
 * 2. Once the lambda has run it, a request in its shard runs it again, in its key's order.
 *
 * A window is affected if it overlaps the span and had closed before the change. One of its events stands for it. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_blocking.h"
#include "client/lambda/runs/pipeline.h"
#include "client/lambda/runs/runs.h"
#include "client/objects/range.h"
#include "core/base/pattern.h"
#include "node/lambda/joins/follower__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/waiting.h"
#include "protocol/lambda/window.h"
#include "protocol/lambda/withdrawn.h"
#include "protocol/stored_type.h"

/* The span of a key's newest reading is *open*: it reaches to the present. If old readings keep coming, as from a
 * buffer or a clock that is behind, each would repeat all later events. Open spans therefore wait for so many times as
 * long as their last round took. Meanwhile the next readings close most of them. */
constexpr uint64_t OPEN_PAUSE_FACTOR = 9;
constexpr size_t REQUESTS_MAX = 32; /* that a live event can find ahead of it */

/* --- Requests --- */

struct requests {
    struct follower *follower;
    struct request {
        struct requests *all;
        const struct sluice_object *event;
        char *text;
        bool is_stored, is_for_windows;
    } items[REQUESTS_MAX];
    size_t count, open;
    uint64_t last_ns;       /* the commit timestamp of the latest that is stored */
    uint64_t first_wait_ns; /* for the lambda's backlog, which is no cost of the round */
    json_t *keys;           /* that the repeats read anew; none if the lambda may not repeat */
    bool of_deletes;        /* only those count */
    bool is_checked, may_repeat;
    bool has_told; /* a lambda that may not repeat has got the round's one request, which it only counts */
    struct inner_call *call;
};

struct authors_request {
    const struct sluice_object *event;
    struct bytes *out;
};

static void start_authors(struct sluice_client *client, const void *request, void *arg)
{
    const struct authors_request *self = request;
    const struct sluice_object *event = self->event;
    const struct query_authors span = {event->object_time_ns, event->object_time_ns, event->version - 1};
    sluice__authors(client, &FOLLOWER_CALL, event->key, span, self->out, follower__answered, arg);
}

/* The reinstatement of a client's reading has written its results again under a new origin, which a fan-in needs for
 * all its inputs. The origin stays zero if the event has gone. */
static bool find_origin(struct follower *follower, const struct sluice_object *event, struct run_origin *out)
{
    struct bytes reply = {};
    struct authored each;
    uint64_t same[AUTHORS_PAGE]; /* the event's version and its copies, which may be copies of each other */
    size_t count = 0;
    struct sluice_answer *answer = follower__call(follower, start_authors, &(struct authors_request){event, &reply});
    for (size_t at = 0; authors_next(reply.data, reply.size, &at, &each) == 1;) {
        const struct stored_type type = stored_type_read(each.view.content_type, each.view.record->content_type_size);
        size_t original = (each.author->flags & WIRE_AUTHOR_COPY) != 0 ? 0 : count;
        while (original < count && same[original] != each.author->sequence)
            original++;
        const bool is_own = each.view.record->version == event->version;
        if (count == AUTHORS_PAGE || (!is_own && original == count))
            continue;
        same[count++] = each.view.record->version;
        if (is_own || (out->hops == 0 && labels_have(type.labels, type.labels_size, REINSTATED_LABEL) &&
                       !labels_backdated(type.labels, type.labels_size)))
            *out = each.author->origin;
    }
    const bool goes_on = answer != nullptr;
    sluice_answer_free(answer);
    bytes_free(&reply);
    return goes_on;
}

/* The text stays NULL if the event has gone. */
static bool describe(struct follower *follower, struct request *self)
{
    const struct sluice_object *event = self->event;
    struct run_origin origin = {};
    if (!find_origin(follower, event, &origin))
        return false;
    if (origin.id == 0)
        return true;
    json_auto_t *record =
        json_pack("{s:s, s:I, s:I, s:I, s:I, s:o, s:I, s:s%, s:O}", "key", event->key, "version",
                  (json_int_t)event->version, "shard", (json_int_t)event->shard, "revision",
                  (json_int_t)event->revision, "time_ns", (json_int_t)event->time_ns, "origin",
                  json_sprintf("%" PRIu64 " %" PRIu64 " %" PRIu64, origin.time, origin.object_time, origin.id), "marks",
                  (json_int_t)(RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES), "labels",
                  event->labels ?: "", event->labels_size, JOINS_MEMBER, self->all->keys);
    const json_int_t time = (json_int_t)event->object_time_ns;
    if (self->is_for_windows && self->all->may_repeat &&
        json_object_update_new(record,
                               json_pack("{s:i, s:[I, I, i]}", "version", 0, WITHDRAWN_MEMBER, time, time, 0)) != 0)
        return false;
    if (self->all->of_deletes && self->all->may_repeat && json_object_set_new(record, JOINS_DELETES, json_true()) != 0)
        return false;
    self->text = json_dumps(record, JSON_COMPACT);
    return self->text != nullptr;
}

static void one_done(struct requests *self)
{
    if (--self->open == 0)
        inner_done(self->call);
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    self->is_stored = answer->status == SLUICE_OK || run_write_refused(answer->status);
    if (answer->status == SLUICE_OK && answer->object_count > 0)
        self->all->last_ns = MAX(self->all->last_ns, answer->objects->time_ns);
    one_done(self->all);
}

static void write_all(struct sluice_client *client, struct inner_call *call)
{
    struct requests *self = call->arg;
    char key[sizeof(RESUME_PREFIX JOINS_REQUEST) + MAP_LAMBDA_NAME_BYTES_MAX + 1];
    const int size =
        snprintf(key, sizeof(key), RESUME_PREFIX "%s/" JOINS_REQUEST, map_lambda_first_name(self->follower->lambda));
    self->call = call;
    self->open = 1;
    for (struct request *each = self->items; each < self->items + self->count; each++) {
        if (each->text == nullptr || each->is_stored)
            continue;
        const struct sluice_operation put = {.kind = SLUICE_PUT,
                                             .key = key,
                                             .key_size = (size_t)size,
                                             .data = each->text,
                                             .data_size = strlen(each->text)};
        const struct sluice_write write = {.call = FOLLOWER_CALL, .operations = &put, .operation_count = 1};
        self->open++;
        sluice__run_write_beside(client, &write, each->event->key, written, each);
    }
    one_done(self);
}

static bool are_stored(const struct requests *self)
{
    for (const struct request *each = self->items; each < self->items + self->count; each++)
        if (each->text != nullptr && !each->is_stored)
            return false;
    return true;
}

/* State sees each event once. What the first runs write tells whether the joined keys are results of their own. */
static bool check(struct requests *self)
{
    bool has_state = false;
    if (self->is_checked)
        return true;
    if (!follower__await_outputs(self->follower) || !follower__has_state(self->follower, &has_state))
        return false;
    self->may_repeat = !has_state && stages_follows(self->follower->lambda);
    if (!self->may_repeat)
        self->keys = json_array();
    else if (follower__keys(self->follower, &self->keys))
        self->has_told = !self->of_deletes && json_array_size(self->keys) == 0;
    return self->is_checked = self->keys != nullptr;
}

/* It first waits for the events' own runs, and for the previous requests. */
static bool flush(struct requests *self)
{
    struct follower *follower = self->follower;
    if (self->count == 0)
        return true;
    const uint64_t began_ns = clock_monotonic_ns();
    bool good = follower__await_events(follower, MAX(self->last_ns, self->items[self->count - 1].event->time_ns));
    self->first_wait_ns += self->is_checked ? 0 : clock_monotonic_ns() - began_ns;
    good = good && check(self);
    for (size_t i = 0; good && !self->has_told && i < self->count; i++) {
        good = describe(follower, &self->items[i]);
        self->has_told = !self->may_repeat;
    }
    while (good && !are_stored(self))
        good = inner_run(follower->inner, write_all, self) && (are_stored(self) || follower__pause(follower, NS_PER_S));
    for (; self->count > 0; self->count--)
        free(self->items[self->count - 1].text);
    return good;
}

/* --- Events and windows --- */

static void take_timing(void *arg, const struct map_timing *timing)
{
    struct map_timing *all = arg;
    all->lateness_ns = timing->lateness_ns != 0 ? MIN(all->lateness_ns, timing->lateness_ns) : all->lateness_ns;
    all->sources = all->sources ?: timing->sources;
}

struct map_timing follower__timing(const struct map *map, const struct map_lambda *lambda)
{
    struct map_timing all = {.lateness_ns = INT64_MAX};
    for (size_t i = 1; i < lambda->watch_count; i++)
        if (window_read(&lambda->watches[i], &(struct window){}))
            map_timings_each(map, lambda->watches[i - 1].pattern, stages_watch_start(&lambda->watches[i - 1]),
                             take_timing, &all);
    return all;
}

/* Spans that overlap or are close, by their starts. */
struct group {
    const struct span *spans;
    size_t count;
    struct span whole;
    uint64_t longest;
};

static bool is_affected(const struct group *self, const struct sluice_object *event)
{
    const uint64_t time = event->object_time_ns;
    size_t end = 0;
    for (size_t high = self->count; end < high;) {
        const size_t middle = end + (high - end) / 2;
        if (self->spans[middle].from <= time)
            end = middle + 1;
        else
            high = middle;
    }
    for (; end > 0 && time - self->spans[end - 1].from <= self->longest; end--)
        if (time <= self->spans[end - 1].to && event->time_ns < self->spans[end - 1].time)
            return true;
    return false;
}

/* The run finds out itself whether a correction has superseded it. */
static bool is_event(const struct map_lambda *lambda, const struct sluice_object *version, bool of_windows)
{
    const char *filter = lambda->options.label;
    const bool takes_delete = !of_windows && lambda->options.deletes != 0;
    return (!version->deleted || takes_delete) && !wire_key_internal(version->key, version->key_size) &&
           !labels_have(version->labels, version->labels_size, WITHDRAWS_LABEL) &&
           !labels_have(version->labels, version->labels_size, REINSTATED_LABEL) &&
           !labels_have(version->labels, version->labels_size, RESTATED_LABEL) &&
           labels_relabeled(version->labels, version->labels_size) == 0 &&
           (filter[0] == '\0' || version->deleted ||
            sluice_labels_match(filter, strlen(filter), version->labels, version->labels_size));
}

struct range_request {
    struct sluice_range range;
    struct range_filter filter;
};

static void start_range(struct sluice_client *client, const void *request, void *arg)
{
    const struct range_request *self = request;
    sluice__range_where(client, &self->range, &self->filter, follower__answered, arg);
}

/* The event times of the windows that overlap the group, and that have ended by this time. For deletes, they begin
 * within it, since a window that runs again for its own result might do so without end. */
static struct span window_times(const struct group *group, struct window window, bool of_deletes, uint64_t ended)
{
    const uint64_t from = group->whole.from;
    const uint64_t first = of_deletes ? window_last(window, from - 1) + window.step : window_first(window, from);
    const uint64_t last = window_last(window, MIN(group->whole.to, ended - MIN(ended, window.span)));
    return (struct span){MAX(first, 1), first <= last ? last + window.span - 1 : 0, group->whole.time};
}

/* Sources can close a window before the lateness has passed. A lambda that only counts what it misses would then count
 * punctual readings. */
static bool find_closed(struct requests *requests, const struct group *group, struct window window, struct span *out)
{
    const struct map_timing timing = follower__timing(requests->follower->map, requests->follower->lambda);
    const uint64_t time = group->whole.time;
    const struct span early = window_times(group, window, requests->of_deletes, time);
    *out = window_times(group, window, requests->of_deletes, time - MIN(time, timing.lateness_ns));
    if (timing.sources == nullptr || early.to == out->to)
        return true;
    if (!check(requests))
        return false;
    *out = requests->may_repeat ? early : *out;
    return true;
}

/* False: an event of the same windows is in `seen` already. */
static bool stands_for_windows(json_t *seen, struct window window, const struct sluice_object *event)
{
    json_auto_t *name = json_sprintf("%" PRIu64 " %" PRIu64 " %s", window_first(window, event->object_time_ns),
                                     window_last(window, event->object_time_ns), event->key);
    const bool is_new = json_object_get(seen, json_string_value(name)) == nullptr;
    (void)json_object_set(seen, json_string_value(name), json_true());
    return is_new;
}

static bool repeat_watched(struct requests *requests, const struct group *group, const struct map_watch *watch)
{
    struct follower *self = requests->follower;
    struct window window;
    struct span times = group->whole;
    const bool has_windows =
        watch + 1 < self->lambda->watches + self->lambda->watch_count && window_read(watch + 1, &window);
    if (has_windows && !find_closed(requests, group, window, &times))
        return false;
    const uint64_t earliest =
        times.from >= BACKDATED_ABSOLUTE_NS ? times.from - MIN(times.from, follower__lead(self)) : 0;
    struct range_request request = {.range = {.call = FOLLOWER_CALL,
                                              .prefix = watch->pattern,
                                              .prefix_size = stages_watch_start(watch),
                                              .time_from_ns = MAX(earliest, self->joins.first_ns),
                                              .time_to_ns = group->whole.time - 1,
                                              .gaps = true},
                                    .filter = {times.from, times.to, RANGE_FILTER_READINGS}};
    struct pattern *pattern = nullptr;
    struct sluice_answer *page = nullptr;
    json_auto_t *seen = json_object();
    char error[128];
    if (request.range.prefix_size == SIZE_MAX || times.from > times.to ||
        request.range.time_from_ns > request.range.time_to_ns)
        return true;
    bool good = pattern_compile(watch->kind, watch->pattern, strlen(watch->pattern), &pattern, error, sizeof(error)) ==
                SLUICE_OK;
    while (good && !requests->has_told && (page == nullptr || page->cursor != nullptr)) {
        struct sluice_answer *before = page;
        request.range.cursor = before != nullptr ? before->cursor : nullptr;
        good = (page = follower__call(self, start_range, &request)) != nullptr;
        sluice_answer_free(before);
        for (size_t i = 0; good && i < page->object_count; i++) {
            const struct sluice_object *each = &page->objects[i];
            if (!is_event(self->lambda, each, has_windows) || !pattern_match(pattern, each->key, each->key_size) ||
                !(has_windows ? stands_for_windows(seen, window, each) : is_affected(group, each)))
                continue;
            requests->items[requests->count++] =
                (struct request){.all = requests, .event = each, .is_for_windows = has_windows};
            good = requests->count < REQUESTS_MAX || flush(requests);
        }
        good = good && flush(requests);
    }
    sluice_answer_free(page);
    pattern_destroy(pattern);
    return good;
}

static int by_start(const void *left, const void *right)
{
    const struct span *a = left, *b = right;
    return (a->from > b->from) - (a->from < b->from);
}

static struct group first_group(const struct span *spans, size_t count)
{
    struct group self = {.spans = spans, .whole = spans[0]};
    for (; self.count < count && spans[self.count].from <= follower__sum(self.whole.to, FOLLOWER_CLOSE_NS);
         self.count++) {
        const struct span *each = &spans[self.count];
        self.whole.to = MAX(self.whole.to, each->to);
        self.whole.time = MAX(self.whole.time, each->time);
        self.longest = MAX(self.longest, each->to - each->from);
    }
    return self;
}

static bool repeat_spans(struct requests *requests, const struct bytes *found)
{
    const struct map_lambda *lambda = requests->follower->lambda;
    struct span *spans = (void *)found->data;
    const size_t count = found->size / sizeof(*spans);
    bool good = true;
    if (count > 0)
        qsort(spans, count, sizeof(*spans), by_start);
    for (size_t done = 0; good && !requests->has_told && done < count;) {
        const struct group group = first_group(spans + done, count - done);
        for (size_t i = 0; good && i < lambda->watch_count; i++)
            good = repeat_watched(requests, &group, &lambda->watches[i]);
        done += group.count;
    }
    json_decref(requests->keys);
    return good;
}

bool follower__repeat(struct follower *self, struct bytes *changes, uint64_t *due_ns)
{
    struct requests joins = {.follower = self}, deletes = {.follower = self, .of_deletes = true};
    struct bytes found[2] = {};
    const uint64_t began_ns = clock_monotonic_ns();
    bool opens = began_ns >= *due_ns && changes->size > 0;
    bool good =
        (changes->size == 0 || follower__take_spans(self, changes, &opens, found)) && repeat_spans(&joins, &found[0]);
    const uint64_t now_ns = clock_monotonic_ns();
    if (opens)
        *due_ns = now_ns + OPEN_PAUSE_FACTOR * (now_ns - began_ns - joins.first_wait_ns);
    good = good && repeat_spans(&deletes, &found[1]) &&
           (deletes.last_ns == 0 || follower__await_events(self, deletes.last_ns));
    bytes_free(&found[0]);
    bytes_free(&found[1]);
    return good;
}
