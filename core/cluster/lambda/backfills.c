#include "core/cluster/lambda/backfills__.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/backfill/lambda_pins.h"

void change__backfill_range(struct edit *edit, struct map_lambda *lambda)
{
    const uint64_t now = edit->change->time;
    uint64_t to = 0;
    if (edit->next->level < MAP_LEVEL_BACKGROUND || edit->change->outcome != SLUICE_OK ||
        !change__number(json_object_get(edit->document, "to"), &to))
        return;
    if (lambda->from_ns == 0 || to < lambda->from_ns)
        change__refuse(edit, SLUICE_INVALID, "\"to\" needs a \"from\" that is not after it");
    if (json_is_true(json_object_get(edit->document, "replace"))) {
        change__replace_begin(edit, lambda, (struct withdrawn_range){lambda->from_ns, to});
        return;
    }
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (lambda->watches[i].kind == MAP_WATCH_TIMED)
            change__refuse(edit, SLUICE_UNPROCESSABLE,
                           "timers, windows and fan-in need their events in order, so their backfill allows no \"to\"");
    lambda->background = (struct map_background){
        .from_ns = lambda->from_ns, .to_ns = to < now ? to : now, .started_ns = now, .pins = lambda->pins};
    lambda->from_ns = 0;
    lambda->pins = NULL;
}

/* Do its options suggest that it keeps values in its process, or needs all events in order? */
static bool needs_order(const struct map_lambda *lambda)
{
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (lambda->watches[i].kind == MAP_WATCH_TIMED)
            return true;
    return strcmp(lambda->placement, "leader") == 0 || strcmp(map_lambda_order(lambda), "shard") == 0 ||
           lambda->options.limits.processes == 1;
}

/* Only the shards know which events wait, so the map says where to look for them. */
static void keep_backlog(struct map_lambda *fresh, const struct map_lambda *former)
{
    fresh->former.after_ns = MAX(MIN(map_lambda_after(former), fresh->from_ns - 1), 1);
    if (former->former.after_ns != 0 && !former->from_cancelled) {
        fresh->former.earlier_from_ns = former->former.from_ns;
        fresh->former.earlier_registered_ns = former->former.registered_ns;
    }
}

void change__backfill_split(const struct edit *edit, struct map_lambda *fresh, const struct map_lambda *former)
{
    if (edit->next->level >= BACKFILL_FORMER_LEVEL && fresh->from_ns != 0 && former->watch_count > 0 &&
        strcmp(former->placement, "all") != 0)
        fresh->former = (struct map_former){.from_ns = former->from_ns, .registered_ns = former->registered_ns};
    if (edit->next->level >= BACKFILL_KEEPS_LEVEL && fresh->former.registered_ns != 0 &&
        !json_is_true(json_object_get(edit->document, BACKFILL_SKIPS)))
        keep_backlog(fresh, former);
    if (edit->next->level < MAP_LEVEL_BACKGROUND || !json_is_true(json_object_get(edit->document, "may_split")) ||
        fresh->from_ns == 0 || fresh->from_ns > fresh->registered_ns || !former->enabled || needs_order(fresh))
        return;
    fresh->background = backfill_split(fresh->from_ns, fresh->registered_ns);
    fresh->background.pins = fresh->pins;
    fresh->pins = NULL;
    fresh->from_cancelled = true;
}

/* They still apply to the results of old events that earlier stages have yet to write. */
static void restore_pins(struct edit *edit, struct map_lambda *lambda, const json_t *record)
{
    json_t *pins = json_object_get(record, LAMBDA_PINS), *range_pins = json_object_get(record, "range_pins");
    if ((pins != NULL && (!lambda_pins_resolved(pins) ||
                          !change__number(json_object_get(record, "pins_until"), &lambda->pins_until_ns))) ||
        (range_pins != NULL && (!lambda_pins_resolved(range_pins) || lambda->background.started_ns == 0))) {
        change__refuse(edit, SLUICE_INVALID, "\"backfilled\" has malformed pins");
        return;
    }
    lambda->pins = json_incref(pins);
    lambda->background.pins = json_incref(range_pins);
}

void change__backfill_restore(struct edit *edit, struct map_lambda *lambda)
{
    const json_t *record = json_object_get(edit->document, "backfilled");
    const struct map_lambda *former = map_lambda_find(edit->next, lambda->name);
    struct map_background range = {.cancelled = true};
    uint64_t from = 0;
    if (record == NULL || edit->next->level < MAP_LEVEL_BACKGROUND || edit->change->outcome != SLUICE_OK)
        return;
    if (json_object_get(edit->document, "from") != NULL || !change__number(json_object_get(record, "from"), &from) ||
        !change__number(json_object_get(record, "range_from"), &range.from_ns) ||
        !change__number(json_object_get(record, "range_to"), &range.to_ns) ||
        !change__number(json_object_get(record, "range_started"), &range.started_ns) || range.from_ns > range.to_ns ||
        range.to_ns > range.started_ns) {
        change__refuse(edit, SLUICE_INVALID, "\"backfilled\" must be as a backup has it, and excludes \"from\"");
    } else if ((former == NULL || former->watch_count == 0) && strcmp(lambda->placement, "all") != 0) {
        lambda->from_ns = from;
        lambda->from_cancelled = from != 0;
        if (range.from_ns != 0)
            lambda->background = range;
        if (edit->next->level >= BACKFILL_FORMER_LEVEL)
            restore_pins(edit, lambda, record);
    }
}

/* Would starting `added` in its place lose any of its events? */
static bool outlasts(const struct map_background *self, const struct map_background *added)
{
    if (self->replace.phase != REPLACE_NONE)
        return replace_is_pending(self);
    return self->started_ns != 0 && !self->cancelled &&
           (added->replace.phase != REPLACE_NONE || self->from_ns < added->from_ns || self->to_ns > added->to_ns);
}

/* Puts the former version's backfills ahead of the new one in `list`. */
static enum sluice_status queue_behind(struct edit *edit, struct map_background *list, const struct map_lambda *former)
{
    struct map_background added = *list;
    unsigned count = 1;
    bool good = true;
    *list = (struct map_background){0};
    for (const struct map_background *each = &former->background; each != NULL && good; each = each->next)
        if (outlasts(each, &added)) {
            good = map_background_append(list, each);
            count++;
        }
    good = good && map_background_append(list, &added);
    map_background_clear(&added);
    if (count > MAP_BACKFILLS_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "%s has %u unfinished backfills, which is the limit; wait or cancel them",
                       former->name, MAP_BACKFILLS_MAX);
    return good ? SLUICE_OK : SLUICE_MEMORY;
}

/* Keeps those that the new version's own range does not run again. Such times compare as texts. */
static bool inherit_incomplete(struct map_lambda *fresh, const struct map_lambda *former)
{
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    const struct withdrawn_range range = backfill_shown_range(&fresh->background);
    clock_format_rfc3339(range.from, from);
    clock_format_rfc3339(range.to, to);
    json_decref(fresh->incomplete);
    fresh->incomplete = json_array();
    bool good = true;
    for (size_t i = 0; good && i < json_array_size(former->incomplete); i++) {
        json_t *each = json_array_get(former->incomplete, i);
        if (strcmp(json_string_value(json_object_get(each, "from")), from) < 0 ||
            strcmp(json_string_value(json_object_get(each, "to")), to) > 0)
            good = json_array_append(fresh->incomplete, each) == 0;
    }
    return good;
}

enum sluice_status change__backfill_inherit(struct edit *edit, struct map_lambda *fresh,
                                            const struct map_lambda *former)
{
    fresh->from_ns = former->from_ns;
    fresh->from_cancelled = former->from_cancelled;
    fresh->former = former->former;
    json_decref(fresh->pins);
    fresh->pins = json_incref(former->pins);
    fresh->pins_until_ns = former->pins_until_ns;
    if (!inherit_incomplete(fresh, former))
        return SLUICE_MEMORY;
    if (fresh->background.started_ns == 0)
        return map_background_copy(&fresh->background, &former->background) ? SLUICE_OK : SLUICE_MEMORY;
    return edit->next->level >= MAP_LEVEL_BACKFILL_QUEUE ? queue_behind(edit, &fresh->background, former) : SLUICE_OK;
}

/* The last one stays, because the status and site files refer to it. */
void change__drop_ended(struct map_background *list, uint64_t finished)
{
    while (list->next != NULL && (list->cancelled || list->replace.phase == REPLACE_DONE ||
                                  (list->started_ns == finished && list->replace.phase == REPLACE_NONE)))
        map_background_pop(list);
}

/* Shards report only on the backfill that they run, so the map keeps the gap of one that makes way for the next. */
bool change__record_gap(struct map_lambda *lambda, const char *gap)
{
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    const struct withdrawn_range range = backfill_shown_range(&lambda->background);
    clock_format_rfc3339(range.from, from);
    clock_format_rfc3339(range.to, to);
    if (lambda->incomplete == NULL)
        lambda->incomplete = json_array();
    if (json_array_size(lambda->incomplete) == MAP_BACKFILLS_MAX)
        (void)json_array_remove(lambda->incomplete, 0);
    json_t *entry = json_pack("{s:s, s:s, s:s}", "from", from, "to", to, "gap", gap);
    return json_array_append_new(lambda->incomplete, entry) == 0;
}

enum sluice_status change__backfill_next(struct edit *edit)
{
    const json_t *finished = json_object_get(edit->document, "finished");
    for (size_t i = 0; i < edit->next->lambda_count; i++) {
        struct map_lambda *lambda = &edit->next->lambdas[i];
        uint64_t started_ns = 0;
        (void)change__number(json_object_get(finished, lambda->name), &started_ns);
        const char *gap = json_string_value(json_object_get(json_object_get(edit->document, "gaps"), lambda->name));
        for (; lambda != NULL; lambda = lambda->canary) {
            const bool leaves = lambda->background.next != NULL && lambda->background.started_ns == started_ns;
            if (leaves && gap != NULL && !change__record_gap(lambda, gap))
                return SLUICE_MEMORY;
            change__drop_ended(&lambda->background, started_ns);
        }
    }
    return SLUICE_OK;
}

enum sluice_status change__backfill_cancel(struct edit *edit)
{
    const char *name = text_of(edit, "name");
    struct map_lambda *lambda = name == NULL ? NULL : map_lambda_find(edit->next, name);
    if (lambda == NULL) {
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no lambda %s", name == NULL ? "without a name" : name);
    } else if (lambda->from_ns == 0 && lambda->background.started_ns == 0) {
        change__refuse(edit, SLUICE_CONFLICT, "%s has no backfill", name);
    } else {
        for (struct map_lambda *each = lambda; each != NULL; each = each->canary) {
            each->former.narrowed = each->former.registered_ns != 0;
            struct map_replace *replace = &each->background.replace;
            if (replace_is_pending(&each->background))
                (void)snprintf(replace->refusal, sizeof(replace->refusal), "%s",
                               edit->next->level >= RUN_REVISIONS_LEVEL
                                   ? "it was cancelled, so its range may keep earlier results; run it again"
                                   : "it was cancelled, so its range may lack results; run it again to complete them");
            each->background.cancelled = each->background.started_ns != 0 && !backfill_is_narrowed(each, true);
            each->from_cancelled = each->from_ns != 0 && !backfill_is_narrowed(each, false);
            for (struct map_background *next = each->background.next; next != NULL; next = next->next)
                next->cancelled = true;
            change__drop_ended(&each->background, 0);
        }
    }
    return SLUICE_OK;
}
