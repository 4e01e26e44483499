/* Each write owes one report from each lambda that watches its key. A call is finished when no report is owed. Debts
 * are counted separately for each number of hops, so a report cannot pay for one of its own ancestors. */
#include "client/call/outcome.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/sluice_labels.h"
#include "core/base/clock.h"
#include "core/base/pattern.h"
#include "protocol/lambda/graph/graph.h"
#include "protocol/lambda/listed.h"
#include "protocol/lambda/options/permissions.h"

/* One version of a lambda that can write. */
struct stage {
    const struct map_lambda *lambda, *version;
    struct pattern **patterns; /* by watch; NULL where that is no pattern */
    size_t pattern_count;
    const struct graph *graph; /* NULL: it is in none */
    size_t vertex;
};

struct call_stages {
    const struct map *map;
    struct graph **graphs; /* ends with NULL */
    size_t count;
    struct stage each[];
};

static bool stage_add(struct call_stages *self, const struct map_lambda *lambda, const struct map_lambda *version)
{
    if (version == NULL || version->watch_count == 0 || strcmp(lambda->placement, "all") == 0)
        return true;
    struct pattern **patterns = calloc(version->watch_count, sizeof(struct pattern *));
    if (patterns == NULL)
        return false;
    self->each[self->count++] = (struct stage){lambda, version, patterns, version->watch_count, NULL, 0};
    for (size_t i = 0; i < version->watch_count; i++) {
        const struct map_watch *watch = &version->watches[i];
        char error[256];
        if (watch->kind < MAP_WATCH_DELTAS && pattern_compile(watch->kind, watch->pattern, strlen(watch->pattern),
                                                              &patterns[i], error, sizeof(error)) == SLUICE_MEMORY)
            return false;
    }
    return true;
}

/* A graph that cannot be read declares nothing. */
static void add_graphs(struct call_stages *self, const struct map *map)
{
    struct graph **next = self->graphs = calloc(map->graph_count + 1, sizeof(struct graph *));
    for (size_t i = 0; next != NULL && i < map->graph_count; i++) {
        const struct map_graph *entry = &map->graphs[i];
        char error[GRAPH_ERROR_BYTES], name[GRAPH_STAGE_BYTES_MAX + 1];
        struct graph *graph;
        if (graph_parse(entry->name, entry->document, strlen(entry->document), &graph, error) != SLUICE_OK)
            continue;
        *next++ = graph;
        for (size_t vertex = 0; vertex < graph->vertex_count; vertex++) {
            graph_stage_name(entry->name, graph->vertices[vertex].name, name);
            for (struct stage *stage = self->each; stage < self->each + self->count; stage++)
                if (stage->lambda->image != NULL && strcmp(stage->lambda->name, name) == 0) {
                    stage->graph = graph;
                    stage->vertex = vertex;
                }
        }
    }
}

struct call_stages *call_stages_create(const struct map *map)
{
    struct call_stages *self = calloc(1, sizeof(*self) + 2 * map->lambda_count * sizeof(struct stage));
    for (size_t i = 0; self != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        if (!stage_add(self, lambda, lambda) || !stage_add(self, lambda, lambda->canary)) {
            call_stages_destroy(self);
            return NULL;
        }
    }
    if (self == NULL)
        return NULL;
    self->map = map;
    add_graphs(self, map);
    return self;
}

void call_stages_destroy(struct call_stages *self)
{
    if (self == NULL)
        return;
    for (struct graph **graph = self->graphs; graph != NULL && *graph != NULL; graph++)
        graph_destroy(*graph);
    free(self->graphs);
    for (size_t i = 0; i < self->count; i++) {
        for (size_t k = 0; k < self->each[i].pattern_count; k++)
            pattern_destroy(self->each[i].patterns[k]);
        free(self->each[i].patterns);
    }
    free(self);
}

static bool matches(const struct pattern *pattern, const char *key)
{
    return pattern != NULL && pattern_match(pattern, key, strlen(key));
}

static bool watches(const struct stage *stage, const char *key)
{
    const struct map_lambda *canary = stage->lambda->canary;
    if (canary != NULL && (map_key_place(key, strlen(key)) < canary->share) != (stage->version == canary))
        return false;
    for (size_t i = 0; i < stage->version->watch_count; i++)
        if (matches(stage->patterns[i], key))
            return true;
    return false;
}

static bool overlaps(const char *declared, const char *prefix, size_t size)
{
    return strncmp(declared, prefix, strnlen(declared, size)) == 0;
}

static bool permits(const struct stage *stage, const char *prefix, size_t size)
{
    const json_t *allowed = json_object_get(stage->version->permissions, "write");
    for (size_t i = 0; i < json_array_size(allowed); i++)
        if (overlaps(json_string_value(json_array_get(allowed, i)), prefix, size))
            return true;
    return stage->version->permissions == NULL;
}

static bool has_edge(const struct stage *stage, const char *prefix, size_t size)
{
    const struct graph *graph = stage->graph;
    for (const struct graph_edge *edge = graph->edges; edge < graph->edges + graph->edge_count; edge++)
        if (edge->from == stage->vertex && overlaps(graph->vertices[edge->to].prefix, prefix, size))
            return true;
    return false;
}

/* Do its edges say which stages write under the prefix? */
static bool declares_writers(const struct graph *graph, const char *prefix)
{
    for (size_t i = 0; graph != NULL && i < graph->edge_count; i++) {
        const char *target = graph->vertices[graph->edges[i].to].prefix;
        if (strncmp(prefix, target, strlen(target)) == 0)
            return true;
    }
    return false;
}

struct report {
    int kind;
    json_int_t hops;
    const char *lambda, *key, *text;
    bool spent; /* it has paid for a write */
};

struct tally {
    const struct call_stages *stages;
    const struct call_retry *retry;
    const char *result;
    struct report *reports, *end;
    struct call_outcome outcome;
    bool on_path;  /* the edges of graphs count, and the failures of side branches do not */
    bool *visited; /* by stage, for may_contribute */
};

static bool may_write(const struct tally *self, const struct stage *stage, const char *prefix, size_t size)
{
    return permits(stage, prefix, size) &&
           (!self->on_path || !declares_writers(stage->graph, self->result) || has_edge(stage, prefix, size));
}

// NOLINTNEXTLINE(misc-no-recursion): once for each stage
static bool reaches_result(const struct tally *self, const struct stage *stage)
{
    self->visited[stage - self->stages->each] = true;
    bool reaches = may_write(self, stage, self->result, strlen(self->result));
    for (size_t index = 0; !reaches && index < self->stages->count; index++) {
        const struct stage *next = &self->stages->each[index];
        for (size_t i = 0; !self->visited[index] && i < next->pattern_count; i++) {
            size_t size;
            const char *prefix = next->patterns[i] == NULL ? NULL : pattern_prefix(next->patterns[i], &size);
            reaches = prefix != NULL && may_write(self, stage, prefix, size) && reaches_result(self, next);
        }
    }
    return reaches;
}

/* May it write a result, directly or through other lambdas? */
static bool may_contribute(const struct tally *self, const struct stage *stage)
{
    memset(self->visited, 0, self->stages->count * sizeof(bool));
    return reaches_result(self, stage);
}

static bool is_on_path(const struct tally *self, const char *lambda)
{
    for (const struct stage *stage = self->stages->each; stage < self->stages->each + self->stages->count; stage++)
        if (strcmp(stage->lambda->name, lambda) == 0 && may_contribute(self, stage))
            return true;
    return false;
}

static void blame(struct tally *self, enum call_reason reason, const char *lambda, const char *key, const char *text)
{
    if (reason <= self->outcome.reason || (self->on_path && !is_on_path(self, lambda)))
        return;
    self->outcome.reason = reason;
    self->outcome.lambda = lambda;
    self->outcome.key = key;
    self->outcome.text = text;
}

/* `passes`: a report of a skip does not count, because it may be about another write or a former filter. */
static bool pay(struct tally *self, const char *lambda, const char *key, json_int_t hops, bool passes)
{
    for (struct report *each = self->reports; each < self->end; each++)
        if (!each->spent && each->hops == hops && each->kind <= CALL_DROPPED && each->kind != CALL_TIMER_HANDLED &&
            !(passes && each->kind == CALL_FILTERED) && strcmp(each->key, key) == 0 &&
            strcmp(each->lambda, lambda) == 0) {
            each->spent = true;
            return true;
        }
    return false;
}

bool call_backfill_covers(const struct map_lambda *lambda, uint64_t time)
{
    const struct map_background *backfill = map_background_at(&lambda->background, time, time);
    return backfill != NULL && !backfill->cancelled;
}

static bool covers(const struct map_lambda *lambda, uint64_t time)
{
    return time > map_lambda_after(lambda) || call_backfill_covers(lambda, time);
}

/* Has every event since that time met the present selection? A former version runs until the next one has loaded. */
static bool is_unchanged(const struct map_lambda *lambda, uint64_t time)
{
    return lambda->selection_ns == 0 || lambda->selection_ns + LAMBDA_TIME_MS_MAX * NS_PER_MS < time;
}

static bool skips_superseded(const struct map_lambda *lambda)
{
    return strcmp(map_lambda_order(lambda), "latest") == 0;
}

/* `labels` NULL: they are not known. */
static bool filters_out(const struct stage *stage, const char *labels)
{
    const char *filter = stage->version->options.label;
    return labels != NULL && filter[0] != '\0' && !sluice_labels_match(filter, strlen(filter), labels, strlen(labels));
}

/* Is the stage finished with a write? Only an unchanged filter proves a skip. With another one, a former version may
 * have run the event, or still be running it, and a backfill may run an event that a former version has skipped. */
static bool has_ended(struct tally *self, const struct stage *stage, const char *key, const char *labels,
                      json_int_t hops)
{
    const struct map_lambda *lambda = stage->lambda;
    if (self->retry == NULL)
        return pay(self, lambda->name, key, hops, false);
    const bool unchanged = is_unchanged(lambda, self->retry->time);
    if (!filters_out(stage, labels)) {
        const bool backfills = map_lambda_after(lambda) < lambda->registered_ns || lambda->background.started_ns != 0;
        return pay(self, lambda->name, key, hops, unchanged ? labels != NULL : backfills);
    }
    if (!unchanged || !lambda->enabled || !covers(lambda, self->retry->time))
        return pay(self, lambda->name, key, hops, false);
    blame(self, REASON_FILTERED, lambda->name, key, "");
    return true;
}

static bool is_trigger(const struct map *map, const char *key)
{
    const struct map_pool *pool = map_pool_of(map, key, strlen(key));
    return pool != NULL && pool->kind == MAP_POOL_TRIGGER;
}

static void follow_stage(struct tally *self, const struct stage *stage, const char *key, const char *labels,
                         json_int_t hops)
{
    if (has_ended(self, stage, key, labels, hops) || !may_contribute(self, stage))
        return;
    /* A lambda may have run a retry's event before it was disabled. Its cursor shows that, which trail.c reads. */
    if (stage->lambda->enabled || (self->retry != NULL && !is_trigger(self->stages->map, key)))
        self->outcome.awaited = stage->lambda->name;
    else
        blame(self, REASON_DISABLED, stage->lambda->name, key, "");
}

/* False: no lambda watches the key. `labels` NULL: only reports say what is skipped. */
static bool follow_write(struct tally *self, const char *key, const char *labels, json_int_t hops)
{
    bool watched = false;
    for (size_t i = 0; i < self->stages->count; i++) {
        const struct stage *stage = &self->stages->each[i];
        if (!watches(stage, key))
            continue;
        watched = true;
        follow_stage(self, stage, key, labels, hops);
    }
    return watched;
}

static void take_report(struct tally *self, const struct report *report)
{
    static const enum call_reason reasons[] = {
        [CALL_FILTERED] = REASON_FILTERED, [CALL_SUPERSEDED] = REASON_SUPERSEDED, [CALL_DROPPED] = REASON_OVERLOADED,
        [CALL_REFUSED] = REASON_REFUSED,   [CALL_PARKED] = REASON_FAILED,
    };
    if (report->kind < CALL_HANDLED || report->kind > CALL_PARKED) {
        self->outcome.uncertain = true;
        return;
    }
    blame(self, reasons[report->kind], report->lambda, report->key, report->text);
    if (report->kind == CALL_PUT && strncmp(report->key, self->result, strlen(self->result)) == 0)
        self->outcome.written = true;
    const bool filters = report->kind == CALL_PUT && strcmp(report->text, CALL_LABELS_KEPT) != 0;
    if (report->kind == CALL_PUT || report->kind == CALL_REMOVED)
        (void)follow_write(self, report->key, filters ? report->text : NULL, report->hops + 1);
}

/* `pattern` NULL: with any key. */
static size_t count_reports(const struct tally *self, const struct stage *stage, int kind,
                            const struct pattern *pattern)
{
    size_t count = 0;
    for (const struct report *each = self->reports; each < self->end; each++)
        count += each->kind == kind && strcmp(each->lambda, stage->lambda->name) == 0 &&
                 (pattern == NULL || matches(pattern, each->key));
    return count;
}

static bool awaits_prefix(const struct tally *self, const struct stage *stage, size_t index, uint64_t inputs)
{
    uint64_t present = 0;
    for (size_t back = 1; back <= inputs && back <= index; back++)
        present += count_reports(self, stage, CALL_HANDLED, stage->patterns[index - back]) > 0;
    return present != 0 && present != inputs && count_reports(self, stage, CALL_TIMER_HANDLED, NULL) == 0;
}

/* Reports do not say what a list names. In a lambda without other handlers, an effect shows that this one has run. */
static bool awaits_list(const struct tally *self, const struct stage *stage, size_t index)
{
    size_t effects = 0;
    for (int kind = CALL_PUT; stage->pattern_count == 3 && kind <= CALL_PARKED; kind++)
        effects += count_reports(self, stage, kind, NULL);
    const size_t timeouts = count_reports(self, stage, CALL_TIMER_HANDLED, NULL);
    const size_t ended = timeouts > 0 ? timeouts : effects > 0;
    return index >= 2 && count_reports(self, stage, CALL_HANDLED, stage->patterns[index - 2]) > ended;
}

/* A fan-in that has only some of its inputs runs at its timeout. Its registration is "fan-in TIMEOUT INPUTS", and
 * follows the watches of those inputs. */
static void follow_fan_in(struct tally *self, const struct stage *stage, size_t index)
{
    char *rest;
    const char *text = stage->version->watches[index].pattern;
    const uint64_t timeout_ns = strtoull(text + strlen("fan-in"), &rest, 10);
    const bool waits = registration_is_listed(text) ? awaits_list(self, stage, index)
                                                    : awaits_prefix(self, stage, index, strtoull(rest, NULL, 10));
    if (!waits || !may_contribute(self, stage))
        return;
    self->outcome.awaited = stage->lambda->name;
    if (timeout_ns > self->outcome.fan_in_ns)
        self->outcome.fan_in_ns = timeout_ns;
}

/* The caller frees self->reports. False: no memory. */
static bool read_reports(struct tally *self, json_t *reports)
{
    self->reports = self->end = calloc(json_object_size(reports) + 1, sizeof(*self->reports));
    if (self->reports == NULL)
        return false;
    for (void *at = json_object_iter(reports); at != NULL; at = json_object_iter_next(reports, at)) {
        struct report *next = self->end;
        if (json_unpack(json_object_iter_value(at), "{s:i, s:I, s:s, s:s, s:s}", "kind", &next->kind, "hops",
                        &next->hops, "lambda", &next->lambda, "key", &next->key, "text", &next->text) == 0 &&
            next->hops <= UINT32_MAX)
            self->end++;
        else
            self->outcome.uncertain = true;
    }
    return true;
}

static struct call_outcome evaluate(struct tally self, json_t *reports, const char *key)
{
    const struct call_stages *stages = self.stages;
    if (!read_reports(&self, reports))
        return (struct call_outcome){.uncertain = true};
    if (!follow_write(&self, key, self.retry != NULL ? self.retry->labels : NULL, 0) && self.end == self.reports)
        self.outcome.reason = REASON_UNWATCHED;
    for (const struct report *each = self.reports; each < self.end; each++)
        take_report(&self, each);
    for (size_t i = 0; i < stages->count; i++) {
        const struct map_lambda *version = stages->each[i].version;
        /* A former version, with other watches, may owe reports. */
        self.outcome.uncertain |= self.retry != NULL && self.outcome.lambda == NULL &&
                                  version->selection_ns > self.retry->time && may_contribute(&self, &stages->each[i]);
        for (size_t k = 0; k < version->watch_count; k++)
            if (map_watch_is_fan_in(version->watches[k].kind, version->watches[k].pattern))
                follow_fan_in(&self, &stages->each[i], k);
    }
    free(self.reports);
    return self.outcome;
}

struct call_outcome call_outcome_of(const struct call_stages *stages, json_t *reports, const char *key,
                                    const struct call_retry *retry, const char *result)
{
    struct tally tally = {.stages = stages, .retry = retry, .result = result};
    if (stages == NULL || (tally.visited = calloc(stages->count + 1, sizeof(bool))) == NULL)
        return (struct call_outcome){.uncertain = true};
    const struct call_outcome whole = evaluate(tally, reports, key);
    /* Nothing enforces edges, so they count only once the path that they declare has failed. */
    tally.on_path = true;
    const struct call_outcome path = whole.lambda != NULL ? evaluate(tally, reports, key) : whole;
    free(tally.visited);
    return path.lambda != NULL ? path : whole;
}

bool call_stages_input(const struct call_stages *self, size_t number, struct call_input *out)
{
    for (size_t index = 0, count = 0; self != NULL && index < self->count; index++) {
        const struct stage *stage = &self->each[index];
        *out = (struct call_input){.stage = index,
                                   .lambda = stage->lambda,
                                   .may_skip = stage->version->options.label[0] != '\0' ||
                                               skips_superseded(stage->lambda) || stage->lambda->selection_ns != 0};
        for (size_t i = 0; i < stage->pattern_count; i++) {
            out->has_timers |= stage->version->watches[i].kind == MAP_WATCH_TIMED;
            if (stage->patterns[i] != NULL && count++ == number)
                out->prefix = pattern_prefix(stage->patterns[i], &out->prefix_size);
        }
        if (count > number)
            return true;
    }
    return false;
}

struct call_outcome call_outcome_of_write(const struct call_stages *stages, const struct call_input *input,
                                          const struct sluice_object *write, const char *result)
{
    const struct stage *stage = &stages->each[input->stage];
    struct tally tally = {.stages = stages, .result = result, .visited = calloc(stages->count, sizeof(bool))};
    char *key = write == NULL ? NULL : strndup(write->key, write->key_size);
    char *labels = write == NULL || write->deleted
                       ? NULL
                       : strndup(write->labels_size > 0 ? write->labels : "", write->labels_size);
    struct call_outcome outcome = {0};
    if (key == NULL || (watches(stage, key) && covers(stage->lambda, write->time_ns))) {
        const bool contributes = tally.visited == NULL || may_contribute(&tally, stage);
        const bool unchanged = key != NULL && is_unchanged(stage->lambda, write->time_ns);
        if (unchanged && (write->deleted ? stage->version->options.deletes == 0 : filters_out(stage, labels)))
            outcome.reason = REASON_FILTERED;
        else if (contributes && (unchanged ? skips_superseded(stage->lambda) : input->may_skip))
            outcome.reason = REASON_UNKNOWN;
        if (contributes && (outcome.reason != REASON_FILTERED || !stage->lambda->enabled))
            outcome.awaited = stage->lambda->name;
    }
    free(labels);
    free(key);
    free(tally.visited);
    return outcome;
}
