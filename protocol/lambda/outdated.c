/* Follows a change through the pipeline, in the order of its stages. Each lambda has three ranges of event times:
 *
 * - new old events, for which it runs by itself;
 * - outdated results, which a backfill of its own or of an earlier stage replaces;
 * - the part of those that only a backfill of its own replaces. */
#include "protocol/lambda/outdated.h"

#include <jansson.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "protocol/backdated.h"
#include "protocol/lambda/permissions.h"
#include "protocol/map/shared_pools.h"
#include "protocol/map/timing.h"

#define ADVICE_NS (600 * NS_PER_S) /* in which advice is followed */

/* An empty range is all zero. */
static void extend(struct withdrawn_range *self, struct withdrawn_range more)
{
    if (more.to != 0)
        *self = self->to == 0 ? more : (struct withdrawn_range){MIN(self->from, more.from), MAX(self->to, more.to)};
}

/* --- The lambdas that read the keys --- */

struct reader {
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    struct withdrawn_range events, joined;
};

static bool watches(const struct map_lambda *lambda, const char *key, size_t size)
{
    for (const struct map_watch *each = lambda->watches; each < lambda->watches + lambda->watch_count; each++) {
        const size_t start = stages_watch_start(each);
        if ((each->kind == WIRE_PATTERN_KEY ? start == size : start <= size) && memcmp(each->pattern, key, start) == 0)
            return true;
    }
    return false;
}

static bool joins(const struct map_lambda *lambda, const char *key, size_t size)
{
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        if (wait_for_size(prefix) <= size && memcmp(prefix, key, wait_for_size(prefix)) == 0)
            return true;
    return false;
}

static struct reader *find_reader(const struct outdated *self, const char *name)
{
    struct reader *all = (struct reader *)(void *)self->readers.data;
    for (size_t i = 0; i < self->readers.size / sizeof(*all); i++)
        if (strcmp(all[i].name, name) == 0)
            return &all[i];
    return NULL;
}

bool outdated_note(struct outdated *self, const struct map *map, const char *key, size_t size,
                   struct withdrawn_range range)
{
    range = (struct withdrawn_range){MAX(MIN(range.from, REPLACE_NO_END), 1), MIN(range.to, REPLACE_NO_END)};
    for (size_t i = 0; map != NULL && map->level >= REPLACE_LEVEL && i < map->lambda_count; i++) {
        const struct map_lambda *each = &map->lambdas[i];
        const bool is_event = watches(each, key, size), is_joined = joins(each, key, size);
        if (!is_event && !is_joined)
            continue;
        if (find_reader(self, each->name) == NULL) {
            struct reader added = {0};
            memcpy(added.name, each->name, strlen(each->name));
            if (bytes_append(&self->readers, &added, sizeof(added)) != SLUICE_OK)
                return false;
        }
        const struct map_pool *pool = map_pool_of(map, key, size);
        const uint64_t lateness = pool != NULL ? map_key_timing(pool, key, size).lateness_ns : 0;
        struct reader *reader = find_reader(self, each->name);
        self->lateness_ns = MAX(self->lateness_ns, lateness != 0 ? lateness : UINT64_MAX);
        extend(&reader->events, is_event ? range : (struct withdrawn_range){0});
        extend(&reader->joined, is_joined ? range : (struct withdrawn_range){0});
    }
    return true;
}

/* --- Through the pipeline --- */

struct stage {
    const struct map_lambda *lambda;
    size_t depth;
    struct withdrawn_range imported, followed, own;
};

struct walk {
    const struct map *map;
    bool is_late;
    bool names_unknown;
    uint64_t lateness_ns; /* as in struct outdated */
    size_t count;
    struct stage stages[STAGES_LAMBDAS_MAX];
};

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
static uint64_t retained_from(const struct map *map, const struct map_lambda *lambda)
{
    uint64_t age = UINT64_MAX;
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        age = MIN(age, age_limit(map, prefix, wait_for_size(prefix)));
    for (const struct map_watch *each = lambda->watches; each < lambda->watches + lambda->watch_count; each++)
        if (stages_watch_start(each) != SIZE_MAX)
            age = MIN(age, age_limit(map, each->pattern, stages_watch_start(each)));
    const uint64_t now = clock_realtime_ns();
    return now - MIN(now, age - MIN(age / 2, ADVICE_NS));
}

/* A join may read any time back, and as far ahead as its readings can have arrived. That margin must not reach into
 * what retention removes. An earlier change is of imported readings, whose inputs may all be there. */
static struct withdrawn_range joined_range(const struct map *map, const struct map_lambda *lambda,
                                           struct withdrawn_range changed)
{
    struct latenesses found = {0};
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        map_timings_each(map, prefix, wait_for_size(prefix), note_lateness, &found);
    const uint64_t retained = retained_from(map, lambda);
    const uint64_t margin = found.most + lambda->options.wait_ahead_ms * NS_PER_MS;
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

static bool makes_late_results(const struct walk *self, const struct stage *stage, const json_t *outputs)
{
    struct latenesses found = {0};
    for (size_t i = 0; i < json_array_size(outputs); i++) {
        const json_t *entry = json_array_get(outputs, i);
        map_timings_each(self->map, json_string_value(entry), json_string_length(entry), note_lateness, &found);
    }
    return found.least != 0 && (!self->is_late || found.least < self->lateness_ns) &&
           stage->imported.from + found.least < clock_realtime_ns();
}

static void pass_on(struct walk *self, struct stage *stage)
{
    const struct map_lambda *lambda = stage->lambda;
    const bool has_windows = replace_has_windows(lambda);
    if (stage->imported.to != 0 && (has_windows ? self->is_late : makes_late_results(self, stage, lambda->outputs)))
        extend(&stage->own, stage->imported);
    struct withdrawn_range replaced = stage->followed;
    extend(&replaced, stage->own);
    if (replaced.to != 0)
        replaced = replace_ranges_of(self->map, lambda, replaced).events;
    for (struct stage *next = stage + 1; next < self->stages + self->count; next++) {
        if (stages_triggers(lambda, next->lambda)) {
            extend(&next->imported, has_windows ? (struct withdrawn_range){0} : stage->imported);
            const bool follows = has_results(lambda) && replace_follows(self->map, lambda, next->lambda);
            extend(follows ? &next->followed : &next->own, replaced);
        }
        if (stages_joins(lambda, next->lambda)) {
            struct withdrawn_range changed = replaced;
            extend(&changed, self->is_late ? stage->imported : (struct withdrawn_range){0});
            extend(&next->own, joined_range(self->map, next->lambda, changed));
        }
    }
}

static int by_depth(const void *left, const void *right)
{
    const struct stage *a = left, *b = right;
    return a->depth != b->depth ? (a->depth > b->depth) - (a->depth < b->depth)
                                : strcmp(a->lambda->name, b->lambda->name);
}

/* NULL: no memory. */
static struct walk *walk_create(const struct map *map)
{
    struct walk *self = calloc(1, sizeof(*self));
    for (size_t i = 0; self != NULL && i < MIN(map->lambda_count, STAGES_LAMBDAS_MAX); i++)
        if (map->lambdas[i].outputs != NULL || map->lambdas[i].watch_count > 0)
            self->stages[self->count++] =
                (struct stage){.lambda = &map->lambdas[i], .depth = replace_depth(map, &map->lambdas[i])};
    if (self != NULL) {
        self->map = map;
        qsort(self->stages, self->count, sizeof(*self->stages), by_depth);
    }
    return self;
}

static bool needs_backfill(const struct stage *stage)
{
    const bool is_covered = stage->followed.from <= stage->own.from && stage->followed.to >= stage->own.to;
    return stage->own.to != 0 && !is_covered && has_results(stage->lambda);
}

/* Could the first results of this stage outdate a lambda that the walk has not reached? */
static bool may_hide_readers(const struct walk *self, const struct stage *stage)
{
    if (stage->lambda->outputs != NULL || (stage->own.to == 0 && stage->imported.to == 0))
        return false;
    json_auto_t *anywhere = json_pack("[s]", "");
    struct map_lambda assumed = *stage->lambda;
    assumed.outputs = assumed.permissions != NULL ? json_object_get(assumed.permissions, "write") : anywhere;
    for (const struct stage *each = self->stages; each < self->stages + self->count; each++)
        if ((self->is_late || stage->own.to != 0) && each != stage && stages_waits(each->lambda) && each->own.to == 0 &&
            each->followed.to == 0 && stages_reaches(self->map, &assumed, each->lambda))
            return true;
    return stage->imported.to != 0 && !replace_has_windows(stage->lambda) &&
           makes_late_results(self, stage, assumed.outputs);
}

/* --- The list --- */

/* The times of a relative clock would be taken for a wrong unit, so such a range has no bounds. */
static json_t *bound_json(uint64_t time, bool is_end)
{
    char text[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(time, text);
    if (time < BACKDATED_ABSOLUTE_NS || time >= REPLACE_NO_END)
        return json_string(is_end ? "now" : "0");
    return json_string(text);
}

static json_t *followers_json(const struct map *map, const struct map_lambda *lambda, const json_t *grants)
{
    bool follows[STAGES_LAMBDAS_MAX] = {false};
    json_t *list = json_array();
    replace_followers(map, lambda, follows);
    for (size_t i = 0; i < MIN(map->lambda_count, STAGES_LAMBDAS_MAX); i++)
        if (follows[i] && grants_own_lambda(grants, &map->lambdas[i]))
            (void)json_array_append_new(list, json_string(map->lambdas[i].name));
    return list;
}

static json_t *entry_json(const struct stage *stage, struct withdrawn_range range, json_t *followers, json_t *obstacle)
{
    json_auto_t *entry = json_pack("{s:s, s:o, s:o, s:I, s:o, s:o*}", "lambda", stage->lambda->name, "from",
                                   bound_json(range.from, false), "to", bound_json(range.to, true), "stage",
                                   (json_int_t)stage->depth, "later_stages", followers, "obstacle", obstacle);
    return entry != NULL && replace_set_command(entry) ? json_incref(entry) : NULL;
}

static json_t *backfill_json(const struct map *map, const struct stage *stage, const json_t *grants)
{
    const char *obstacle = replace_obstacle(map, stage->lambda);
    return entry_json(stage, stage->own, followers_json(map, stage->lambda, grants),
                      obstacle != NULL ? json_sprintf("it %s", obstacle) : NULL);
}

static json_t *unknown_json(const struct stage *stage)
{
    struct withdrawn_range range = stage->own;
    extend(&range, stage->imported);
    json_t *entry = entry_json(stage, range, json_array(),
                               json_string("it has written no result yet; once it has, `sluice doctor` names any "
                                           "further lambdas to recompute"));
    (void)json_object_set_new(entry, OUTDATED_UNKNOWN, json_true());
    return entry;
}

/* Frees the walk. `started`, which may be NULL, has its backfill already. */
static json_t *walk_finish(struct walk *self, const struct map_lambda *started, const json_t *grants)
{
    json_auto_t *list = json_array();
    for (struct stage *each = self->stages; each < self->stages + self->count; each++)
        pass_on(self, each);
    for (const struct stage *each = self->stages; each < self->stages + self->count; each++) {
        if (!grants_own_lambda(grants, each->lambda))
            continue;
        if (needs_backfill(each) && each->lambda != started)
            (void)json_array_append_new(list, backfill_json(self->map, each, grants));
        if (self->names_unknown && may_hide_readers(self, each))
            (void)json_array_append_new(list, unknown_json(each));
    }
    free(self);
    return json_array_size(list) > 0 ? json_incref(list) : NULL;
}

static json_t *list_for(const struct outdated *self, const struct map *map, enum outdated_cause cause,
                        const json_t *grants, bool names_unknown)
{
    struct walk *walk = self->readers.size > 0 && map != NULL ? walk_create(map) : NULL;
    if (walk == NULL)
        return NULL;
    walk->lateness_ns = self->lateness_ns;
    walk->names_unknown = names_unknown;
    walk->is_late = cause == OUTDATED_BY_LATE_IMPORT;
    for (struct stage *each = walk->stages; each < walk->stages + walk->count; each++) {
        const struct reader *reader = find_reader(self, each->lambda->name);
        if (reader != NULL)
            extend(cause == OUTDATED_BY_CORRECTION ? &each->own : &each->imported, reader->events);
        if (reader != NULL && cause != OUTDATED_BY_IMPORT)
            extend(&each->own, joined_range(map, each->lambda, reader->joined));
    }
    return walk_finish(walk, NULL, grants);
}

json_t *outdated_list(const struct outdated *self, const struct map *map, enum outdated_cause cause,
                      const json_t *grants)
{
    return list_for(self, map, cause, grants, true);
}

json_t *outdated_known(const struct outdated *self, const struct map *map, enum outdated_cause cause)
{
    return list_for(self, map, cause, NULL, false);
}

json_t *outdated_by_replace(const struct map *map, const struct map_lambda *lambda, struct withdrawn_range range,
                            const json_t *grants)
{
    struct walk *walk = walk_create(map);
    if (walk == NULL)
        return NULL;
    walk->names_unknown = true;
    for (size_t i = 0; i < walk->count; i++)
        if (walk->stages[i].lambda == lambda)
            walk->stages[i].own = range;
    return walk_finish(walk, lambda, grants);
}

json_t *outdated_by_lag(const struct map *map, const struct map_lambda *stage, uint64_t from, const json_t *grants)
{
    struct walk *walk = walk_create(map);
    for (size_t i = 0; walk != NULL && i < walk->count; i++) {
        const struct map_lambda *each = walk->stages[i].lambda;
        const uint64_t missed = stage == NULL ? each->missed_ns : stages_awaits(map, each, stage) ? from : 0;
        if (missed != 0)
            walk->stages[i].own = joined_range(map, each, (struct withdrawn_range){missed, REPLACE_NO_END});
    }
    return walk != NULL ? walk_finish(walk, NULL, grants) : NULL;
}

/* --- Outputs that the list could not know --- */

static bool add_outdated(json_t *names, const struct map *map, const struct map_lambda *stage, bool is_late,
                         uint64_t from)
{
    struct walk *walk = walk_create(map);
    bool good = walk != NULL;
    if (good)
        walk->is_late = is_late;
    for (size_t i = 0; good && i < walk->count; i++) {
        struct stage *each = &walk->stages[i];
        if (each->lambda == stage) /* the results of a window have no other way to later stages */
            *(is_late && replace_has_windows(stage) ? &each->own : &each->imported) =
                (struct withdrawn_range){from, REPLACE_NO_END};
        pass_on(walk, each);
        good = !needs_backfill(each) || json_object_set_new(names, each->lambda->name, json_true()) == 0;
    }
    free(walk);
    return good;
}

/* `stage` is in the map, which is the caller's own copy. */
static json_t *outdated_with(const struct map *map, struct map_lambda *stage, json_t *outputs,
                             struct outdated_results results)
{
    const uint64_t now = clock_realtime_ns();
    json_auto_t *names = json_object();
    stage->outputs = json_array_size(outputs) > 0 ? outputs : NULL;
    return (!results.amends || add_outdated(names, map, stage, true, 1)) &&
                   (results.age_ns == 0 || add_outdated(names, map, stage, false, now - MIN(results.age_ns, now - 1)))
               ? json_incref(names)
               : NULL;
}

json_t *outdated_by_outputs(const struct map *map, const char *stage, json_t *before, json_t *after,
                            struct outdated_results results)
{
    struct map view = *map;
    view.lambdas = calloc(map->lambda_count + 1, sizeof(*map->lambdas));
    if (view.lambdas == NULL)
        return NULL;
    memcpy(view.lambdas, map->lambdas, map->lambda_count * sizeof(*map->lambdas));
    struct map_lambda *changed = map_lambda_find(&view, stage);
    json_auto_t *named = changed != NULL ? outdated_with(&view, changed, before, results) : json_object();
    json_auto_t *all = changed != NULL ? outdated_with(&view, changed, after, results) : json_object();
    free(view.lambdas);
    for (void *at = json_object_iter(named); at != NULL; at = json_object_iter_next(named, at))
        (void)json_object_del(all, json_object_iter_key(at));
    return named != NULL ? json_incref(all) : NULL;
}
