#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/patience.h"
#include "core/lambda/watermarks/readers__.h"
#include "protocol/lambda/graph/health.h"
#include "protocol/map/rename.h"

#define REPORT_NS (250 * NS_PER_MS)
#define REPEAT_NS (500 * NS_PER_MS) /* a report is repeated, because a new leader knows none */
#define SURVEY_NS (200 * NS_PER_MS)

void readers_reset(struct readers *self, struct map *map)
{
    for (struct reader *reader = self->first, *next; reader != NULL; reader = next) {
        next = reader->next;
        plan_clear(&reader->tracker.plan);
        free(reader->name);
        free(reader->prefixes);
        free(reader);
    }
    self->first = NULL;
    map_destroy((struct map *)(uintptr_t)self->survey.map);
    self->survey.map = map;
    if (self->survey.filled == NULL)
        self->survey.filled = json_object();
}

void readers_deinit(struct readers *self)
{
    readers_reset(self, NULL);
    json_decref(self->survey.filled);
}

struct reader *readers_find(struct readers *self, enum reader_kind kind, const char *name, const char *prefixes)
{
    for (struct reader *reader = self->first; reader != NULL; reader = reader->next)
        if (reader->kind == kind && strcmp(reader->name, name) == 0 && strcmp(reader->prefixes, prefixes) == 0)
            return reader;
    struct reader *reader = calloc(1, sizeof(*reader));
    char *own_name = strdup(name), *own_prefixes = strdup(prefixes);
    if (reader == NULL || own_name == NULL || own_prefixes == NULL) {
        free(reader);
        free(own_name);
        free(own_prefixes);
        return NULL;
    }
    *reader = (struct reader){.next = self->first, .kind = kind, .name = own_name, .prefixes = own_prefixes};
    return self->first = reader;
}

static bool same_steps(const struct plan *one, const struct plan *other)
{
    bool same = one->step_count == other->step_count;
    for (size_t i = 0; same && i < one->step_count; i++)
        same = one->steps[i].lambda == other->steps[i].lambda && one->steps[i].tentative == other->steps[i].tentative;
    return same;
}

/* A plan with tentative stages lasts only while a prefix is empty. */
static void make_plan(struct readers *self, struct reader *reader)
{
    const struct map *map = self->survey.map;
    const struct map_lambda *lambda = reader->kind != READER_POOL ? rename_resolve(map, reader->name) : NULL;
    const struct plan_survey survey = {survey_is_empty, &self->survey};
    struct plan plan = {.unbounded = reader->kind == READER_RESULTS && lambda == NULL};
    self->survey.is_incomplete = false;
    const bool made = reader->kind == READER_JOIN   ? plan_join(&plan, map, lambda, reader->prefixes, &survey)
                      : reader->kind == READER_POOL ? plan_pool(&plan, map, reader->name)
                                                    : lambda == NULL || plan_results(&plan, map, lambda, &survey);
    const bool is_new = reader->state == READER_UNPLANNED || !same_steps(&plan, &reader->tracker.plan);
    bool tentative = false;
    for (size_t i = 0; made && i < plan.step_count; i++)
        tentative |= plan.steps[i].tentative;
    reader->state = !made || self->survey.is_incomplete ? READER_UNPLANNED
                    : tentative                         ? READER_TENTATIVE
                                                        : READER_PLANNED;
    reader->survey_ns = clock_monotonic_ns() + SURVEY_NS;
    if (!is_new || reader->state == READER_UNPLANNED) {
        plan_clear(&plan);
        return;
    }
    plan_clear(&reader->tracker.plan);
    reader->tracker = (struct tracker){.plan = plan, .map_epoch = map->epoch};
}

static void report(const struct readers *self, struct reader *reader)
{
    const struct lambda_host *host = self->survey.host;
    const uint64_t now_ns = clock_monotonic_ns(), passed = reader->tracker.passed.event_time;
    const uint64_t until = passed - MIN(passed, reader->tracker.plan.margin_ns);
    const struct lambda_call call = {.deadline_ns = now_ns + REPORT_NS + patience_ns(host)};
    char source[TIMING_SOURCE_BYTES_MAX + 1];
    if (until == 0 || (until == reader->reported && now_ns < reader->reported_ns + REPEAT_NS))
        return;
    (void)snprintf(source, sizeof(source), TIMING_SOURCE_LAMBDA "%s", reader->name);
    if (host->options.env.report_progress(host->options.env.arg, &call, source, until) == SLUICE_OK) {
        reader->reported = until;
        reader->reported_ns = now_ns;
    }
}

static struct reader *source_reader(struct readers *self, const json_t *source)
{
    const char *name = map_source_lambda(json_string_value(source));
    return name != NULL ? readers_find(self, READER_RESULTS, name, "") : NULL;
}

static uint64_t plus(uint64_t time, uint64_t span)
{
    return time == 0 ? 0 : MIN(time, INT64_MAX) + span;
}

/* The rounds end the recursion, also where sources form a cycle. */
bool readers_step(struct readers *self, struct reader *reader, struct tracker_demand demand)
{
    struct tracker *tracker = &reader->tracker;
    if (reader->round == self->round)
        return reader->state != READER_UNPLANNED;
    reader->round = self->round;
    const bool is_idle = demand.first == 0 && !(tracker->by_sources && tracker->sample_count > 0);
    if (reader->state == READER_UNPLANNED ||
        (reader->state == READER_TENTATIVE && !is_idle && clock_monotonic_ns() >= reader->survey_ns))
        make_plan(self, reader);
    if (reader->state == READER_UNPLANNED || (reader->kind == READER_RESULTS && tracker->plan.unbounded))
        return reader->state != READER_UNPLANNED;
    demand = (struct tracker_demand){plus(demand.first, tracker->plan.margin_ns),
                                     plus(demand.last, tracker->plan.margin_ns)};
    for (size_t i = 0; demand.last > tracker->latest.event_time && i < tracker->plan.pool_count; i++)
        for (size_t k = 0; k < json_array_size(tracker->plan.pools[i].sources); k++) {
            struct reader *source = source_reader(self, json_array_get(tracker->plan.pools[i].sources, k));
            if (source != NULL)
                (void)readers_step(
                    self, source,
                    (struct tracker_demand){MAX(demand.first, tracker->latest.event_time + 1), demand.last});
        }
    /* Asking the stages can cost a sync, so it waits until a sample is worth passing. */
    if (tracker_sample(tracker, self->survey.host, demand) &&
        (demand.first != 0 ? tracker->latest.event_time >= demand.first : tracker->by_sources) &&
        (reader->kind != READER_RESULTS || tracker->sample_count > 0))
        tracker_pass(tracker, self->survey.host);
    if (reader->kind == READER_RESULTS)
        report(self, reader);
    return true;
}

void readers_explain(const struct reader *reader, struct tracker_demand demand, bool names,
                     char out[LAMBDA__AWAITED_BYTES])
{
    const struct tracker *tracker = &reader->tracker;
    const struct plan_step *step = tracker_laggard(tracker);
    const bool awaits_pool = tracker->slowest != NULL && (step == NULL || tracker->latest.event_time < demand.first);
    if (reader->state == READER_UNPLANNED || (tracker->slowest == NULL && step == NULL))
        (void)snprintf(out, LAMBDA__AWAITED_BYTES, "the shards of the prefixes that it joins");
    else if (awaits_pool && tracker->slowest->sources == NULL)
        out[0] = '\0';
    else if (awaits_pool)
        (void)snprintf(out, LAMBDA__AWAITED_BYTES, HEALTH_AWAITS_SOURCE " /%.128s", tracker->slowest->prefix);
    else
        (void)snprintf(out, LAMBDA__AWAITED_BYTES, "%s%s, which %s", names ? "the lambda " : "a lambda upstream",
                       names ? step->lambda->name : "",
                       !step->lambda->enabled ? "is disabled"
                       : step->tentative      ? "has written nothing yet and may fill an empty prefix"
                                              : "is behind or does not run");
}
