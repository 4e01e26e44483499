/* Records when a lambda's selection of events last changed. From that, a retried call knows whether the map's filter is
 * the one that its event met. See docs/design/calls.md. */
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/lambda/call.h"

/* `other` may be NULL. */
static bool selects_alike(const struct map_lambda *lambda, const struct map_lambda *other)
{
    if (other == NULL)
        return true;
    bool alike = lambda->watch_count == other->watch_count && lambda->options.deletes == other->options.deletes &&
                 strcmp(lambda->options.label, other->options.label) == 0 &&
                 strcmp(map_lambda_order(lambda), map_lambda_order(other)) == 0;
    for (size_t i = 0; alike && i < lambda->watch_count; i++)
        alike = lambda->watches[i].kind == other->watches[i].kind &&
                strcmp(lambda->watches[i].pattern, other->watches[i].pattern) == 0;
    return alike;
}

static bool keeps_selection(const struct map_lambda *before, const struct map_lambda *after)
{
    if (!selects_alike(after, before))
        return false;
    if (before->canary != NULL && after->canary != NULL && before->canary->share == after->canary->share)
        return selects_alike(after->canary, before->canary);
    return selects_alike(after, before->canary) && selects_alike(after, after->canary);
}

void change__stamp_selections(struct edit *edit)
{
    const struct map *map = edit->change->map;
    for (size_t i = 0; map != NULL && map->level >= CALL_LEVEL && i < edit->next->lambda_count; i++) {
        struct map_lambda *after = &edit->next->lambdas[i];
        const struct map_lambda *before = map_lambda_find(map, after->name);
        if (before != NULL)
            after->selection_ns = keeps_selection(before, after) ? before->selection_ns : edit->change->time;
    }
}
