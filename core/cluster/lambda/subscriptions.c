/* Records when a lambda's subscription last ended or changed its events. The map has only the present subscriptions, so
 * it cannot tell what waited at any earlier time. See "Waiting events in a restore of versions" in
 * docs/design/lambdas.md. */
#include <stdio.h>

#include "core/cluster/changes__.h"

static bool keeps_backfills(const struct map_lambda *before, const struct map_lambda *after)
{
    for (const struct map_background *each = &before->background; each != NULL; each = each->next) {
        const struct map_background *later = map_background_find(&after->background, each->started_ns);
        if (each->started_ns != 0 && !each->cancelled && (later == NULL || later->cancelled))
            return false;
    }
    return true;
}

/* `after` may be NULL. */
static bool keeps_subscriptions(const struct map_lambda *before, const struct map_lambda *after)
{
    return after != NULL && after->registered_ns == before->registered_ns &&
           map_lambda_after(after) == map_lambda_after(before) && after->former.narrowed == before->former.narrowed &&
           after->selection_ns == before->selection_ns && keeps_backfills(before, after);
}

void change__stamp_subscriptions(struct edit *edit)
{
    const struct map *map = edit->change->map;
    struct map_unsubscribed *last = &edit->next->unsubscribed;
    for (size_t i = 0; map != NULL && map->level >= MAP_IMAGE_LEVEL && i < map->lambda_count; i++) {
        const struct map_lambda *before = &map->lambdas[i];
        if (before->watch_count > 0 && !keeps_subscriptions(before, map_lambda_find(edit->next, before->name))) {
            last->time_ns = edit->change->time;
            (void)snprintf(last->lambda, sizeof(last->lambda), "%s", before->name);
        }
    }
}
