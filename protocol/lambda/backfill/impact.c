#include "protocol/lambda/backfill/impact.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/map/shared_pools.h"
#include "protocol/map/timing.h"

#define MILLISECOND UINT64_C(1000000)
#define ADVICE_NS   (600000 * MILLISECOND) /* in which advice is followed */

void impact_extend(struct withdrawn_range *self, struct withdrawn_range more)
{
    if (more.to != 0)
        *self = self->to == 0 ? more : (struct withdrawn_range){MIN(self->from, more.from), MAX(self->to, more.to)};
}

struct latenesses {
    uint64_t least, most; /* 0: no pool has one */
};

static void note_lateness(void *arg, const struct map_timing *timing)
{
    struct latenesses *self = arg;
    if (timing->lateness_ns != 0)
        self->least = self->least == 0 ? timing->lateness_ns : MIN(self->least, timing->lateness_ns);
    self->most = MAX(self->most, timing->lateness_ns);
}

/* The age limit of the pool that holds the keys beginning with these bytes; UINT64_MAX: none. */
static uint64_t age_limit(const struct map *map, const char *start, size_t size)
{
    const struct map_pool *pool = map_pool_of(map, start, size);
    const struct map_limits limits = pool != NULL ? map_key_limits(pool, start, size) : (struct map_limits){0};
    return map_limits_age(&limits) != 0 ? map_limits_age(&limits) : UINT64_MAX;
}

/* The event time from which a join's inputs are still there when the advice is followed. */
static uint64_t retained_from(const struct map *map, const struct map_lambda *lambda, uint64_t now)
{
    uint64_t age = UINT64_MAX;
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        age = MIN(age, age_limit(map, prefix, wait_for_size(prefix)));
    for (const struct map_watch *each = lambda->watches; each < lambda->watches + lambda->watch_count; each++)
        if (stages_watch_start(each) != SIZE_MAX)
            age = MIN(age, age_limit(map, each->pattern, stages_watch_start(each)));
    return now - MIN(now, age - MIN(age / 2, ADVICE_NS));
}

/* A join may read any time back, and as far ahead as its readings can have arrived. That margin must not reach into
 * what retention removes. An earlier change is of imported readings, whose inputs may all be there. */
struct withdrawn_range impact_joined_range(const struct impact *self, const struct map_lambda *lambda,
                                           struct withdrawn_range changed)
{
    struct latenesses found = {0};
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        map_timings_each(self->map, prefix, wait_for_size(prefix), note_lateness, &found);
    const uint64_t retained = retained_from(self->map, lambda, self->now);
    const uint64_t margin = found.most + lambda->options.wait_ahead_ms * MILLISECOND;
    uint64_t from = changed.from > margin ? changed.from - margin : 1;
    if (from < retained && changed.from + ADVICE_NS >= retained)
        from = MIN(retained, changed.from);
    return changed.to != 0 ? (struct withdrawn_range){from, REPLACE_NO_END} : changed;
}

/* Any other lambda may only act on the outside world, which a backfill would repeat. */
static bool has_results(const struct map_lambda *lambda)
{
    return lambda->outputs != NULL || stages_waits(lambda);
}

static bool makes_late_results(const struct impact *self, const struct impact_stage *stage, const json_t *outputs)
{
    struct latenesses found = {0};
    for (size_t i = 0; i < json_array_size(outputs); i++) {
        const json_t *entry = json_array_get(outputs, i);
        map_timings_each(self->map, json_string_value(entry), json_string_length(entry), note_lateness, &found);
    }
    return stage->imported.to != 0 && !replace_has_windows(stage->lambda) && found.least != 0 &&
           stage->imported.from + found.least < self->now;
}

void impact_pass_on(struct impact *self, struct impact_stage *stage)
{
    const struct map_lambda *lambda = stage->lambda;
    const bool has_windows = replace_has_windows(lambda);
    if (has_windows && self->is_late)
        impact_extend(&stage->own, stage->imported);
    self->is_late |= makes_late_results(self, stage, lambda->outputs);
    struct withdrawn_range replaced = stage->followed;
    impact_extend(&replaced, stage->own);
    if (replaced.to != 0)
        replaced = replace_ranges_of(self->map, lambda, replaced).events;
    for (struct impact_stage *next = stage + 1; next < self->stages + self->count; next++) {
        if (stages_triggers(lambda, next->lambda)) {
            impact_extend(&next->imported, has_windows ? (struct withdrawn_range){0} : stage->imported);
            const bool follows = has_results(lambda) && replace_follows(self->map, lambda, next->lambda);
            impact_extend(follows ? &next->followed : &next->own, replaced);
        }
        if (stages_joins(lambda, next->lambda)) {
            struct withdrawn_range changed = replaced;
            impact_extend(&changed, self->is_late ? stage->imported : (struct withdrawn_range){0});
            impact_extend(&next->own, impact_joined_range(self, next->lambda, changed));
        }
    }
}

static int by_depth(const void *left, const void *right)
{
    const struct impact_stage *a = left, *b = right;
    return a->depth != b->depth ? (a->depth > b->depth) - (a->depth < b->depth)
                                : strcmp(a->lambda->name, b->lambda->name);
}

struct impact *impact_create(const struct map *map, uint64_t now)
{
    struct impact *self = calloc(1, sizeof(*self));
    for (size_t i = 0; self != NULL && i < MIN(map->lambda_count, STAGES_LAMBDAS_MAX); i++)
        if (map->lambdas[i].outputs != NULL || map->lambdas[i].watch_count > 0)
            self->stages[self->count++] = (struct impact_stage){.lambda = &map->lambdas[i],
                                                                .depth = replace_depth(map, &map->lambdas[i]),
                                                                .follows = stages_follows(&map->lambdas[i])};
    if (self != NULL) {
        self->map = map;
        self->now = now;
        qsort(self->stages, self->count, sizeof(*self->stages), by_depth);
    }
    return self;
}

bool impact_needs_backfill(const struct impact_stage *stage)
{
    const bool is_covered = stage->followed.from <= stage->own.from && stage->followed.to >= stage->own.to;
    return !stage->follows && stage->own.to != 0 && !is_covered && has_results(stage->lambda);
}

bool impact_may_hide_readers(const struct impact *self, const struct impact_stage *stage)
{
    if (stage->lambda->outputs != NULL || (stage->own.to == 0 && stage->imported.to == 0))
        return false;
    json_auto_t *anywhere = json_pack("[s]", "");
    struct map_lambda assumed = *stage->lambda;
    assumed.outputs = assumed.permissions != NULL ? json_object_get(assumed.permissions, "write") : anywhere;
    const bool changes_final = self->is_late || stage->own.to != 0 || makes_late_results(self, stage, assumed.outputs);
    for (const struct impact_stage *each = self->stages; each < self->stages + self->count; each++)
        if (changes_final && each != stage && !each->follows && stages_waits(each->lambda) && each->own.to == 0 &&
            each->followed.to == 0 && stages_reaches(self->map, &assumed, each->lambda))
            return true;
    return false;
}

/* --- Outputs that were not known yet --- */

static bool add_outdated(json_t *names, const struct map *map, const struct map_lambda *stage, bool is_late,
                         uint64_t from, uint64_t now)
{
    struct impact *walk = impact_create(map, now);
    bool good = walk != NULL;
    if (good)
        walk->is_late = is_late;
    for (size_t i = 0; good && i < walk->count; i++) {
        struct impact_stage *each = &walk->stages[i];
        if (each->lambda == stage) /* the results of a window have no other way to later stages */
            *(is_late && replace_has_windows(stage) ? &each->own : &each->imported) =
                (struct withdrawn_range){from, REPLACE_NO_END};
        impact_pass_on(walk, each);
        good = !impact_needs_backfill(each) || json_object_set_new(names, each->lambda->name, json_true()) == 0;
    }
    free(walk);
    return good;
}

/* `stage` is in the map, which is the caller's own copy. */
static json_t *outdated_with(const struct map *map, struct map_lambda *stage, json_t *outputs,
                             struct impact_results results, uint64_t now)
{
    json_auto_t *names = json_object();
    stage->outputs = json_array_size(outputs) > 0 ? outputs : NULL;
    return (!results.amends || add_outdated(names, map, stage, true, 1, now)) &&
                   (results.age_ns == 0 ||
                    add_outdated(names, map, stage, false, now - MIN(results.age_ns, now - 1), now))
               ? json_incref(names)
               : NULL;
}

json_t *impact_of_outputs(const struct map *map, const char *stage, json_t *before, json_t *after,
                          struct impact_results results, uint64_t now)
{
    struct map view = *map;
    view.lambdas = calloc(map->lambda_count + 1, sizeof(*map->lambdas));
    if (view.lambdas == NULL)
        return NULL;
    memcpy(view.lambdas, map->lambdas, map->lambda_count * sizeof(*map->lambdas));
    struct map_lambda *changed = map_lambda_find(&view, stage);
    json_auto_t *named = changed != NULL ? outdated_with(&view, changed, before, results, now) : json_object();
    json_auto_t *all = changed != NULL ? outdated_with(&view, changed, after, results, now) : json_object();
    free(view.lambdas);
    for (void *at = json_object_iter(named); at != NULL; at = json_object_iter_next(named, at))
        (void)json_object_del(all, json_object_iter_key(at));
    return named != NULL ? json_incref(all) : NULL;
}
