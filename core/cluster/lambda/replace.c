/* The changes of a backfill that replaces results; see protocol/lambda/backfill/replace.h. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/cluster/lambda/backfills__.h"

static struct map_background waiting(uint64_t now, struct withdrawn_range range)
{
    return (struct map_background){
        .from_ns = 1,
        .to_ns = now,
        .started_ns = now,
        .replace = {.phase = REPLACE_WAITING, .from_ns = range.from, .to_ns = MIN(range.to, REPLACE_NO_END)}};
}

static bool admit(struct edit *edit, const struct map_lambda *lambda)
{
    const char *obstacle = replace_obstacle(edit->next, lambda);
    if (obstacle != NULL)
        change__refuse(edit, SLUICE_UNPROCESSABLE, "no backfill can replace the results of %s, because it %s",
                       lambda->name, obstacle);
    return obstacle == NULL;
}

void change__replace_begin(struct edit *edit, struct map_lambda *fresh, struct withdrawn_range range)
{
    if (edit->next->level < REPLACE_LEVEL || edit->change->outcome != SLUICE_OK ||
        (fresh->watch_count > 0 && !admit(edit, fresh))) /* a preview may not know the watches */
        return;
    fresh->background = waiting(edit->change->time, range);
    fresh->background.pins = fresh->pins;
    fresh->from_ns = 0;
    fresh->pins = NULL;
}

static size_t length_of(const struct map_background *list)
{
    size_t length = 0;
    for (; list != NULL; list = list->next)
        length++;
    return length;
}

/* Without a new version, old events keep the models that the previous backfill has given them. */
static enum sluice_status append(struct map_lambda *lambda, struct map_background added)
{
    const struct map_background *last = map_background_last(&lambda->background);
    added.started_ns = added.to_ns = MAX(added.started_ns, last->started_ns + 1);
    added.pins = last->pins;
    if (last->pins != NULL)
        added.replace.pins_until_ns = last->replace.pins_until_ns != 0 ? last->replace.pins_until_ns : last->to_ns;
    for (; lambda != NULL; lambda = lambda->canary) {
        if (!map_background_append(&lambda->background, &added))
            return SLUICE_MEMORY;
        change__drop_ended(&lambda->background, 0);
    }
    return SLUICE_OK;
}

static bool is_queued(const struct map_lambda *lambda, struct withdrawn_range range, uint64_t since)
{
    const struct map_background *last = map_background_last(&lambda->background);
    const bool is_open = last->replace.phase == REPLACE_WAITING && !last->cancelled;
    const bool is_refused = last->replace.phase != REPLACE_NONE && last->cancelled && last->started_ns >= since;
    return (is_open || is_refused) && last->replace.from_ns <= range.from && last->replace.to_ns >= range.to;
}

/* A stage that cannot follow gets a cancelled one, which says why. */
static enum sluice_status spread(struct edit *edit, const struct map_lambda *writer, struct withdrawn_range range,
                                 uint64_t since)
{
    struct map *map = edit->next;
    const struct withdrawn_range events = replace_ranges_of(map, writer, range).events;
    enum sluice_status status = SLUICE_OK;
    for (struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count && status == SLUICE_OK;
         each++) {
        if (!replace_follows(map, writer, each) || is_queued(each, events, since) ||
            length_of(&each->background) == MAP_BACKFILLS_MAX)
            continue;
        struct map_background added = waiting(edit->change->time, events);
        const char *obstacle = replace_obstacle(map, each);
        added.cancelled = obstacle != NULL;
        if (obstacle != NULL)
            (void)snprintf(added.replace.refusal, sizeof(added.replace.refusal), "it %s", obstacle);
        status = append(each, added);
        if (status == SLUICE_OK && obstacle == NULL)
            status = spread(edit, each, events, since);
    }
    return status;
}

enum sluice_status change__replace_spread(struct edit *edit, const struct map_lambda *lambda)
{
    const struct map_background *last = map_background_last(&lambda->background);
    if (last->replace.phase != REPLACE_WAITING || last->started_ns < edit->change->time)
        return SLUICE_OK;
    const enum sluice_status status = change__follow_stages(edit); /* a new version does not have them yet */
    return status != SLUICE_OK ? status : spread(edit, lambda, replace_range(last), last->started_ns);
}

static struct map_lambda *find(struct edit *edit)
{
    const char *name = text_of(edit, "name");
    struct map_lambda *lambda = name != NULL ? map_lambda_find(edit->next, name) : NULL;
    if (lambda == NULL)
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no such lambda");
    return lambda;
}

enum sluice_status change__replace(struct edit *edit)
{
    struct map_lambda *lambda = find(edit);
    struct withdrawn_range range = {0};
    if (lambda == NULL || !admit(edit, lambda))
        return SLUICE_OK;
    if (!change__number(json_object_get(edit->document, "from"), &range.from) ||
        !change__number(json_object_get(edit->document, "to"), &range.to) || range.from == 0 || range.from > range.to ||
        range.from > REPLACE_NO_END)
        change__refuse(edit, SLUICE_INVALID, "\"to\" needs a \"from\" that is not after it");
    else if (length_of(&lambda->background) == MAP_BACKFILLS_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "%s has %u unfinished backfills, which is the limit; wait or cancel them",
                       lambda->name, MAP_BACKFILLS_MAX);
    if (edit->change->outcome != SLUICE_OK)
        return SLUICE_OK;
    const enum sluice_status status = append(lambda, waiting(edit->change->time, range));
    return status != SLUICE_OK ? status : change__replace_spread(edit, lambda);
}

static enum sluice_status step(struct edit *edit, struct map_lambda *lambda, const char *refusal)
{
    struct map_background *self = &lambda->background;
    if (refusal != NULL)
        memcpy(self->replace.refusal, refusal, strlen(refusal) + 1);
    if (self->replace.phase == REPLACE_WAITING && refusal != NULL &&
        !json_is_true(json_object_get(edit->document, "goes_on")))
        self->cancelled = true;
    else if (self->replace.phase++ == REPLACE_WAITING)
        self->to_ns = MAX(self->to_ns, edit->change->time);
    if (!replace_is_pending(self) && self->next != NULL && self->replace.refusal[0] != '\0' &&
        !change__record_gap(lambda, self->replace.refusal))
        return SLUICE_MEMORY;
    change__drop_ended(self, 0);
    return SLUICE_OK;
}

enum sluice_status change__replace_step(struct edit *edit)
{
    struct map_lambda *lambda = find(edit);
    const char *refusal = text_of(edit, "refusal");
    uint64_t started_ns = 0, phase = 0;
    (void)change__number(json_object_get(edit->document, "started_ns"), &started_ns);
    (void)change__number(json_object_get(edit->document, "phase"), &phase);
    if (lambda == NULL)
        return SLUICE_OK;
    const struct map_background first = lambda->background;
    if (first.started_ns != started_ns || first.replace.phase != phase || !replace_is_pending(&first) ||
        (refusal != NULL && strlen(refusal) >= sizeof(first.replace.refusal))) {
        change__refuse(edit, SLUICE_CONFLICT, "%s has no backfill in that phase", lambda->name);
        return SLUICE_OK;
    }
    if (json_is_true(json_object_get(edit->document, "confirms"))) /* the phase goes on */
        return SLUICE_OK;
    enum sluice_status status = SLUICE_OK;
    for (struct map_lambda *each = lambda; each != NULL && status == SLUICE_OK; each = each->canary)
        if (each->background.started_ns == started_ns)
            status = step(edit, each, refusal);
    /* Its run may have shown further outputs, or a later stage may have begun meanwhile. */
    return status == SLUICE_OK && phase == REPLACE_RUNNING ? spread(edit, lambda, replace_range(&first), started_ns)
                                                           : status;
}
