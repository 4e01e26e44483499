#include <jansson.h>
#include <stdio.h>
#include <sys/param.h>

#include "core/lambda/patience.h"
#include "core/lambda/watermarks/missed__.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/map/timing.h"

#define CALL_NS (1 * NS_PER_S)

static struct lambda_call call_of(const struct survey *survey, uint64_t at)
{
    return (struct lambda_call){
        .lambda = "", .at = at, .deadline_ns = clock_monotonic_ns() + CALL_NS + patience_ns(survey->host)};
}

static bool note_key(void *arg, const struct lambda_object *object)
{
    (void)object;
    *(bool *)arg = true;
    return false;
}

/* Such a join waits for every lambda that has not written yet. */
static bool had_empty_prefix(const struct survey *survey, const struct map_lambda *join, uint64_t at)
{
    const struct lambda_env *env = &survey->host->options.env;
    for (const char *prefix = join->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix)) {
        char text[WIRE_KEY_BYTES_MAX + 1];
        (void)snprintf(text, sizeof(text), "%.*s", (int)wait_for_size(prefix), prefix);
        const struct lambda_call call = call_of(survey, at);
        const struct lambda_query query = {.kind = LAMBDA_QUERY_AT, .prefix = true, .key = text, .limit = 1};
        struct lambda_position position = {0};
        bool has_key = false;
        if (env->query(env->arg, &call, &query, &position, note_key, &has_key) == SLUICE_OK && !has_key &&
            position.cursor[0] == '\0')
            return true;
    }
    return false;
}

static void suspect(json_t *suspects, const char *name, uint64_t event_time)
{
    const json_t *known = json_object_get(suspects, name);
    const json_int_t from = (json_int_t)MIN(event_time, REPLACE_NO_END);
    if (known == NULL || from < json_integer_value(known))
        (void)json_object_set_new(suspects, name, json_integer(from));
}

struct finality {
    const struct survey *survey;
    uint64_t event_time;
    bool is_open;
};

static void ask_pool(void *arg, const struct map_timing *timing)
{
    struct finality *self = arg;
    const struct lambda_env *env = &self->survey->host->options.env;
    const struct lambda_call call = call_of(self->survey, 0);
    struct lambda_watermark found;
    self->is_open = self->is_open || (timing->lateness_ns != 0 &&
                                      env->watermark(env->arg, &call, timing->prefix, 0, &found) == SLUICE_OK &&
                                      found.event_time < self->event_time);
}

/* A join has run no event whose time is still open in one of its pools. */
static bool may_have_passed(const struct survey *survey, const struct map_lambda *reader, uint64_t event_time)
{
    struct finality finality = {.survey = survey, .event_time = event_time};
    if (replace_has_windows(reader))
        return true;
    for (const char *prefix = reader->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        map_timings_each(survey->map, prefix, wait_for_size(prefix), ask_pool, &finality);
    return !finality.is_open;
}

/* `known` is `listed` with the outputs that this node knows. */
static void suspect_readers(const struct survey *survey, const struct map_lambda *listed,
                            const struct map_lambda *known, const struct lambda__findings *findings, json_t *suspects)
{
    const struct map *map = survey->map;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++) {
        if (each == listed || !stages_awaits(map, each, known) || stages_follows(each))
            continue;
        if (findings->passed_from != 0)
            suspect(suspects, each->name, findings->passed_from);
        if (findings->new_from != 0 && !replace_has_windows(each) && !stages_awaits(map, each, listed) &&
            !(listed->outputs == NULL && !findings->new_is_overdue && had_empty_prefix(survey, each, findings->new_at)))
            suspect(suspects, each->name, findings->new_from);
    }
}

json_t *missed_suspects(const struct survey *survey, const char *stage, json_t *outputs, bool are_listed,
                        const struct lambda__findings *findings)
{
    const struct map *map = survey->map;
    const struct map_lambda *listed = map != NULL ? map_lambda_find(map, stage) : NULL;
    json_auto_t *suspects = json_object();
    if (listed == NULL || suspects == NULL)
        return json_incref(suspects);
    struct map_lambda known = *listed;
    known.outputs = outputs;
    if (findings->passed_from != 0 || findings->new_from != 0)
        suspect_readers(survey, listed, &known, findings, suspects);
    /* Until the map has the outputs, a join may still pass the time without the stage. */
    for (const struct map_lambda *each = map->lambdas; are_listed && each < map->lambdas + map->lambda_count; each++) {
        const uint64_t from = (uint64_t)json_integer_value(json_object_get(suspects, each->name));
        if (from != 0 &&
            (stages_earlier(each->missed_ns, from) == each->missed_ns || !may_have_passed(survey, each, from)))
            (void)json_object_del(suspects, each->name);
    }
    return json_incref(suspects);
}

bool missed_check_suspect(const struct survey *survey)
{
    const struct lambda_env *env = &survey->host->options.env;
    for (size_t i = 0; survey->map != NULL && i < survey->map->lambda_count; i++) {
        const struct map_lambda *each = &survey->map->lambdas[i];
        if (each->suspect_ns == 0)
            continue;
        json_auto_t *facts = json_pack("{s:b, s:I}", STAGES_HAS_MISSED, may_have_passed(survey, each, each->suspect_ns),
                                       "epoch", (json_int_t)survey->map->epoch);
        const struct lambda_call call = call_of(survey, 0);
        if (facts != NULL)
            (void)env->note_stage(env->arg, &call, each->name, each->identity, facts);
        return true;
    }
    return false;
}
