/* Turns the impact of a change into the list for a response. */
#include "client/lambda/backfill/outdated.h"

#include <jansson.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/backfill/impact.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/map/timing.h"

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
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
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
        struct reader *reader = find_reader(self, each->name);
        impact_extend(&reader->events, is_event ? range : (struct withdrawn_range){0});
        impact_extend(&reader->joined, is_joined ? range : (struct withdrawn_range){0});
    }
    return true;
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

static json_t *entry_json(const struct impact_stage *stage, struct withdrawn_range range, json_t *followers,
                          json_t *obstacle)
{
    json_auto_t *entry = json_pack("{s:s, s:o, s:o, s:I, s:o, s:o*}", "lambda", stage->lambda->name, "from",
                                   bound_json(range.from, false), "to", bound_json(range.to, true), "stage",
                                   (json_int_t)stage->depth, "later_stages", followers, "obstacle", obstacle);
    return entry != NULL && replace_set_command(entry) ? json_incref(entry) : NULL;
}

static json_t *backfill_json(const struct map *map, const struct impact_stage *stage, const json_t *grants)
{
    const char *obstacle = replace_obstacle(map, stage->lambda);
    return entry_json(stage, stage->own, followers_json(map, stage->lambda, grants),
                      obstacle != NULL ? json_sprintf("it %s", obstacle) : NULL);
}

static json_t *unknown_json(const struct impact_stage *stage)
{
    struct withdrawn_range range = stage->own;
    impact_extend(&range, stage->imported);
    json_t *entry = entry_json(stage, range, json_array(),
                               json_string("it has written no result yet; once it has handled these rows, "
                                           "`sluice doctor` names the lambdas to recompute"));
    (void)json_object_set_new(entry, OUTDATED_UNKNOWN, json_true());
    return entry;
}

/* Frees the walk. `started`, which may be NULL, has its backfill already. */
static json_t *walk_finish(struct impact *self, const struct map_lambda *started, const json_t *grants,
                           bool names_unknown)
{
    json_auto_t *list = json_array();
    for (struct impact_stage *each = self->stages; each < self->stages + self->count; each++)
        impact_pass_on(self, each);
    for (const struct impact_stage *each = self->stages; each < self->stages + self->count; each++) {
        if (!grants_own_lambda(grants, each->lambda))
            continue;
        if (impact_needs_backfill(each) && each->lambda != started)
            (void)json_array_append_new(list, backfill_json(self->map, each, grants));
        if (names_unknown && impact_may_hide_readers(self, each))
            (void)json_array_append_new(list, unknown_json(each));
    }
    free(self);
    return json_array_size(list) > 0 ? json_incref(list) : NULL;
}

static json_t *list_for(const struct outdated *self, const struct map *map, enum outdated_cause cause,
                        const json_t *grants, bool names_unknown)
{
    struct impact *walk = self->readers.size > 0 && map != NULL ? impact_create(map, clock_realtime_ns()) : NULL;
    if (walk == NULL)
        return NULL;
    walk->is_late = cause == OUTDATED_BY_LATE_IMPORT;
    for (struct impact_stage *each = walk->stages; each < walk->stages + walk->count; each++) {
        const struct reader *reader = find_reader(self, each->lambda->name);
        if (reader != NULL)
            impact_extend(cause >= OUTDATED_BY_CORRECTION ? &each->own : &each->imported, reader->events);
        if (reader != NULL && cause == OUTDATED_BY_WITHDRAWAL && reader->events.to != 0)
            each->follows = false;
        if (reader != NULL && cause != OUTDATED_BY_IMPORT)
            impact_extend(&each->own, impact_joined_range(walk, each->lambda, reader->joined));
    }
    return walk_finish(walk, NULL, grants, names_unknown);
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
    struct impact *walk = impact_create(map, clock_realtime_ns());
    if (walk == NULL)
        return NULL;
    for (size_t i = 0; i < walk->count; i++)
        if (walk->stages[i].lambda == lambda)
            walk->stages[i].own = range;
    return walk_finish(walk, lambda, grants, true);
}

json_t *outdated_by_lag(const struct map *map, const struct map_lambda *stage, uint64_t from, const json_t *grants)
{
    struct impact *walk = impact_create(map, clock_realtime_ns());
    for (size_t i = 0; walk != NULL && i < walk->count; i++) {
        const struct map_lambda *each = walk->stages[i].lambda;
        const uint64_t missed = stage == NULL ? each->missed_ns : stages_awaits(map, each, stage) ? from : 0;
        if (missed != 0)
            walk->stages[i].own = impact_joined_range(walk, each, (struct withdrawn_range){missed, REPLACE_NO_END});
    }
    return walk != NULL ? walk_finish(walk, NULL, grants, false) : NULL;
}
