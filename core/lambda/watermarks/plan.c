/* A reader waits for the lambdas that write its prefixes, and for those that trigger them. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/timers/timed__.h"
#include "core/lambda/watermarks/plan__.h"
#include "protocol/lambda/graph/stages.h"

#define STEPS_PER_LAMBDA 3U /* with windows: the events that open them, the windows, and their runs */

struct planning {
    struct plan *plan;
    const struct map *map;
    const struct map_lambda *reader;
    const struct plan_survey *survey;
    bool no_memory;
    bool has_empty_prefix;
    bool is_direct[STAGES_LAMBDAS_MAX], is_visited[STAGES_LAMBDAS_MAX];
};

static size_t lambda_count(const struct map *map)
{
    return MIN(map->lambda_count, STAGES_LAMBDAS_MAX);
}

static void add_pool(void *arg, const struct map_timing *timing)
{
    struct planning *self = arg;
    struct plan *plan = self->plan;
    plan->unbounded |= timing->lateness_ns == 0;
    for (size_t i = 0; i < plan->pool_count; i++)
        if (plan->pools[i].prefix == timing->prefix)
            return;
    if (timing->lateness_ns == 0)
        return;
    struct map_timing *grown = reallocarray(plan->pools, plan->pool_count + 1, sizeof(*grown));
    self->no_memory |= grown == NULL;
    if (grown == NULL)
        return;
    plan->pools = grown;
    plan->pools[plan->pool_count++] = *timing;
    plan->lateness_ns = MAX(plan->lateness_ns, timing->lateness_ns);
}

static void add_prefix(struct planning *self, const char *prefix, size_t size)
{
    map_timings_each(self->map, prefix, size, add_pool, self);
    self->has_empty_prefix |= self->survey->is_empty(self->survey->arg, prefix, size);
    for (size_t i = 0; i < lambda_count(self->map); i++)
        self->is_direct[i] |= stages_writes(&self->map->lambdas[i], prefix, size);
}

/* Does an enabled lambda write all that this disabled one did? */
static bool is_succeeded(const struct map *map, const struct map_lambda *lambda)
{
    bool covered = false;
    for (const struct map_lambda *other = map->lambdas; !covered && other < map->lambdas + map->lambda_count; other++) {
        covered = other->enabled;
        for (size_t i = 0; covered && i < json_array_size(lambda->outputs); i++) {
            const json_t *entry = json_array_get(lambda->outputs, i);
            covered = outputs_cover(other->outputs, json_string_value(entry), json_string_length(entry));
        }
    }
    return covered;
}

/* A lambda that waits for the reader's own results would never finish first. */
static bool may_await(const struct planning *self, const struct map_lambda *lambda)
{
    return lambda != self->reader && (lambda->enabled || !is_succeeded(self->map, lambda)) &&
           !(self->reader != NULL && stages_waits(lambda) && stages_reaches(self->map, self->reader, lambda));
}

/* The size of its largest windows; 0: it has none. */
static uint64_t window_size(const struct map_lambda *lambda)
{
    ASSERT(lambda != NULL);
    uint64_t largest = lambda->canary != NULL ? window_size(lambda->canary) : 0;
    for (size_t i = 0; i < lambda->watch_count; i++) {
        struct lambda__timed timed;
        if (lambda->watches[i].kind == MAP_WATCH_TIMED &&
            lambda__timed_parse(lambda->watches[i].pattern, &timed) == NULL && timed.kind == LAMBDA__WINDOW)
            largest = MAX(largest, timed.span);
    }
    return largest;
}

static void add_steps(struct plan *plan, const struct map_lambda *lambda, bool tentative, bool is_direct)
{
    const size_t count = window_size(lambda) != 0 ? STEPS_PER_LAMBDA : 1;
    for (size_t i = 0; i < count; i++) {
        struct plan_step *step = &plan->steps[plan->step_count++];
        *step = (struct plan_step){.stage.window_size = i == 1 ? STAGE_ALL_WINDOWS : 0,
                                   .lambda = lambda,
                                   .tentative = tentative,
                                   .is_last = i + 1 == count,
                                   .is_direct = is_direct};
        (void)snprintf(step->stage.lambda, sizeof(step->stage.lambda), "%s", map_lambda_first_name(lambda));
    }
}

/* Two joins that have both found an empty prefix must not wait for each other. */
static bool joins_empty_prefix(const struct planning *self, const struct map_lambda *lambda)
{
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        if (self->survey->is_empty(self->survey->arg, prefix, wait_for_size(prefix)))
            return true;
    return false;
}

/* Adds the lambda behind those that trigger it. Of a cycle, the edge that closes it is left out. */
static void visit(struct planning *self, size_t index, bool tentative)
{
    const struct map_lambda *lambda = &self->map->lambdas[index];
    if (self->is_visited[index] || !may_await(self, lambda) || (tentative && joins_empty_prefix(self, lambda)))
        return;
    self->is_visited[index] = true;
    for (size_t i = 0; i < lambda_count(self->map); i++)
        if (stages_triggers(&self->map->lambdas[i], lambda))
            visit(self, i, tentative);
    add_steps(self->plan, lambda, tentative, self->is_direct[index]);
}

static bool is_candidate(const struct map_lambda *lambda)
{
    return lambda->enabled && lambda->outputs == NULL && lambda->watch_count > 0;
}

static bool add_stages(struct planning *self)
{
    self->plan->steps = calloc(STEPS_PER_LAMBDA * lambda_count(self->map) + 1, sizeof(*self->plan->steps));
    if (self->plan->steps == NULL || self->no_memory)
        return false;
    for (size_t i = 0; i < lambda_count(self->map); i++)
        if (self->is_direct[i])
            visit(self, i, false);
    for (size_t i = 0; self->has_empty_prefix && i < lambda_count(self->map); i++)
        if (!self->is_visited[i] && is_candidate(&self->map->lambdas[i])) {
            self->is_direct[i] = true;
            visit(self, i, true);
        }
    return true;
}

/* The steps from `first_own` on are the reader's, which follow all direct ones. */
static bool link_steps(struct plan *self, size_t first_own)
{
    self->feeds = calloc(self->step_count * self->step_count + 1, sizeof(*self->feeds));
    for (size_t i = 0; self->feeds != NULL && i < self->step_count; i++) {
        const struct plan_step *step = &self->steps[i];
        const bool continues = i > 0 && !step[-1].is_last;
        for (size_t k = 0; k < i; k++) {
            const struct plan_step *earlier = &self->steps[k];
            self->feeds[i * self->step_count + k] =
                continues ? k + 1 == i
                          : earlier->is_last &&
                                (i >= first_own ? earlier->is_direct : stages_triggers(earlier->lambda, step->lambda));
        }
    }
    return self->feeds != NULL;
}

bool plan_join(struct plan *self, const struct map *map, const struct map_lambda *reader, const char *prefixes,
               const struct plan_survey *survey)
{
    struct planning planning = {.plan = self, .map = map, .reader = reader, .survey = survey};
    for (; *prefixes != '\0'; prefixes = wait_for_next(prefixes))
        add_prefix(&planning, prefixes, wait_for_size(prefixes));
    return add_stages(&planning) && link_steps(self, self->step_count);
}

bool plan_results(struct plan *self, const struct map *map, const struct map_lambda *lambda,
                  const struct plan_survey *survey)
{
    struct planning planning = {.plan = self, .map = map, .reader = lambda, .survey = survey};
    for (const struct map_lambda *version = lambda; version != NULL; version = version->canary)
        for (size_t i = 0; i < version->watch_count; i++) {
            const size_t size = stages_watch_start(&version->watches[i]);
            if (size != SIZE_MAX)
                add_prefix(&planning, version->watches[i].pattern, size);
        }
    if (!add_stages(&planning))
        return false;
    const size_t first_own = self->step_count;
    add_steps(self, lambda, false, true);
    self->margin_ns = window_size(lambda); /* a handler may give its result the window's start */
    self->unbounded |= self->pool_count == 0;
    return link_steps(self, first_own);
}

bool plan_pool(struct plan *self, const struct map *map, const char *prefix)
{
    struct planning planning = {.plan = self, .map = map};
    const struct map_timing timing = map_timing_named(map, prefix);
    add_pool(&planning, &timing);
    return !planning.no_memory;
}

void plan_clear(struct plan *self)
{
    free(self->pools);
    free(self->steps);
    free(self->feeds);
    *self = (struct plan){0};
}
