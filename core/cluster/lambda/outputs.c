/* Keeps what joins must know about other lambdas; see protocol/lambda/graph/stages.h. */
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"

constexpr uint32_t OUTDATED_LEVEL = 8;

/* --- Below OUTDATED_LEVEL, where the nodes of 0.7.0 send suspects and must get the same map --- */

static void add_suspects(struct edit *edit)
{
    const json_t *suspects = json_object_get(edit->document, STAGES_SUSPECTS);
    for (size_t i = 0; i < edit->next->lambda_count; i++) {
        struct map_lambda *each = &edit->next->lambdas[i];
        uint64_t from = 0;
        if (change__number(json_object_get(suspects, each->name), &from) &&
            stages_earlier(each->missed_ns, from) != each->missed_ns)
            each->suspect_ns = stages_earlier(each->suspect_ns, from);
    }
}

/* Any later change may have added to the suspicion, or ended it. */
static void end_suspicion(struct edit *edit, struct map_lambda *lambda, bool has_missed)
{
    uint64_t epoch = 0;
    if (!change__number(json_object_get(edit->document, "epoch"), &epoch) || epoch != edit->change->map->epoch) {
        change__refuse(edit, SLUICE_CONFLICT, "the cluster map has changed");
        return;
    }
    if (has_missed)
        lambda->missed_ns = stages_earlier(lambda->missed_ns, lambda->suspect_ns);
    lambda->suspect_ns = 0;
}

/* Has a backfill that replaces the results from that event time on begun in this change, or said why it cannot? */
static bool begins_to_replace(const struct map_lambda *before, const struct map_lambda *after, uint64_t from)
{
    const struct map_background *was = &before->background, *is = &after->background;
    return was->replace.phase == REPLACE_WAITING && !was->cancelled && is->started_ns == was->started_ns &&
           (is->replace.phase == REPLACE_CLEARED || is->replace.refusal[0] != '\0') && is->replace.from_ns <= from &&
           is->replace.to_ns == REPLACE_NO_END;
}

static void inherit_marks(const struct edit *edit, const struct map_lambda *before, struct map_lambda *after)
{
    after->missed_ns = stages_earlier(after->missed_ns, before->missed_ns);
    if (json_object_get(edit->document, STAGES_HAS_MISSED) == NULL)
        after->suspect_ns = stages_earlier(after->suspect_ns, before->suspect_ns);
    if (begins_to_replace(before, after, after->missed_ns))
        after->missed_ns = 0;
    if (begins_to_replace(before, after, after->suspect_ns))
        after->suspect_ns = 0;
}

/* --- What the nodes note --- */

static enum sluice_status add_all(struct map_lambda *lambda, const json_t *outputs)
{
    for (size_t i = 0; i < json_array_size(outputs); i++) {
        const json_t *entry = json_array_get(outputs, i);
        if (!outputs_add(&lambda->outputs, json_string_value(entry), json_string_length(entry)))
            return SLUICE_MEMORY;
    }
    return SLUICE_OK;
}

enum sluice_status change__take_outputs(struct edit *edit, struct map_lambda *lambda)
{
    const json_t *outputs = json_object_get(edit->document, STAGES_OUTPUTS);
    const json_t *times = json_object_get(edit->document, STAGES_TIMES);
    uint64_t missed = 0;
    if (edit->next->level < STAGES_LEVEL)
        return SLUICE_OK;
    if (change__number(json_object_get(edit->document, STAGES_MISSED), &missed))
        lambda->missed_ns = stages_earlier(lambda->missed_ns, missed);
    if (outputs != NULL && !outputs_valid(outputs)) {
        change__refuse(edit, SLUICE_INVALID, "a lambda's outputs must be a list of at most %u prefixes",
                       STAGES_OUTPUTS_MAX);
        return SLUICE_OK;
    }
    if (times != NULL && !output_times_valid(times)) {
        change__refuse(edit, SLUICE_INVALID, "a lambda's %s must be a list of at most %zu pairs of a prefix and a time",
                       STAGES_TIMES, STAGES_TIMES_MAX);
        return SLUICE_OK;
    }
    if (times != NULL && lambda->output_times == NULL && (lambda->output_times = json_deep_copy(times)) == NULL)
        return SLUICE_MEMORY;
    return add_all(lambda, outputs);
}

/* False: no memory. */
static bool add_joins(const struct edit *edit, struct map_lambda *lambda)
{
    struct joins more;
    if (!joins_read(json_object_get(edit->document, JOINS_MEMBER), &more) || joins_cover(lambda->joins, &more))
        return true;
    more.noted_ns = edit->change->time;
    return joins_add(&lambda->joins, &more);
}

enum sluice_status change__lambda_outputs(struct edit *edit)
{
    const char *name = text_of(edit, "name");
    const json_t *has_missed = json_object_get(edit->document, STAGES_HAS_MISSED);
    struct map_lambda *lambda = name != NULL ? map_lambda_find(edit->next, name) : NULL;
    uint64_t identity = 0;
    if (lambda == NULL || !change__number(json_object_get(edit->document, "identity"), &identity) ||
        identity != lambda->identity) {
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no such lambda");
        return SLUICE_OK;
    }
    if (has_missed != NULL) {
        end_suspicion(edit, lambda, json_is_true(has_missed));
        return SLUICE_OK;
    }
    add_suspects(edit);
    if (!add_joins(edit, lambda))
        return SLUICE_MEMORY;
    const enum sluice_status status =
        output_times_stamp(lambda, 0) ? change__take_outputs(edit, lambda) : SLUICE_MEMORY;
    return status != SLUICE_OK || output_times_stamp(lambda, edit->change->time) ? status : SLUICE_MEMORY;
}

static void stamp_disabled(struct edit *edit)
{
    for (size_t i = 0; edit->next->level >= STAGES_LEVEL && i < edit->next->lambda_count; i++) {
        struct map_lambda *after = &edit->next->lambdas[i];
        if (after->enabled || after->outputs == NULL)
            after->disabled_ns = 0;
        else if (after->disabled_ns == 0)
            after->disabled_ns = edit->change->time;
    }
}

static bool have_same_watches(const struct map_lambda *left, const struct map_lambda *right)
{
    bool same = left->watch_count == right->watch_count;
    for (size_t i = 0; same && i < left->watch_count; i++)
        same = left->watches[i].kind == right->watches[i].kind &&
               strcmp(left->watches[i].pattern, right->watches[i].pattern) == 0;
    return same;
}

/* One that only follows an earlier stage's backfill does not count. */
static bool starts_backfill(const struct edit *edit, const struct map_lambda *lambda)
{
    const char *name = text_of(edit, "name");
    return name != NULL && strcmp(name, lambda->name) == 0 && json_object_get(edit->document, "from") != NULL;
}

/* A new version of a lambda starts without all this. */
static enum sluice_status inherit(const struct edit *edit, const struct map_lambda *before, struct map_lambda *after)
{
    if (edit->next->level < OUTDATED_LEVEL) {
        inherit_marks(edit, before, after);
    } else {
        const uint64_t missed = stages_earlier(after->missed_ns, stages_earlier(before->missed_ns, before->suspect_ns));
        after->missed_ns = starts_backfill(edit, after) ? 0 : missed;
        after->suspect_ns = 0;
    }
    if (after->output_times == NULL && before->output_times != NULL &&
        (after->output_times = json_deep_copy(before->output_times)) == NULL)
        return SLUICE_MEMORY;
    /* With other watches, the follower would request events that have never run. */
    if (after->joins == NULL && before->joins != NULL && have_same_watches(before, after) &&
        (after->joins = json_deep_copy(before->joins)) == NULL)
        return SLUICE_MEMORY;
    return add_all(after, before->outputs);
}

enum sluice_status change__follow_stages(struct edit *edit)
{
    const struct map *map = edit->change->map;
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; map != NULL && status == SLUICE_OK && i < map->lambda_count; i++) {
        const struct map_lambda *before = &map->lambdas[i];
        const bool is_known =
            before->outputs != NULL || before->joins != NULL || before->missed_ns != 0 || before->suspect_ns != 0;
        for (size_t k = 0; is_known && status == SLUICE_OK && k < edit->next->lambda_count; k++) {
            struct map_lambda *after = &edit->next->lambdas[k];
            if (after->identity == before->identity &&
                strcmp(map_lambda_first_name(after), map_lambda_first_name(before)) == 0)
                status = inherit(edit, before, after);
        }
    }
    stamp_disabled(edit);
    return status;
}
