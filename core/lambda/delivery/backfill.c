/* Backfills, as the lambda host sees them: a feed that starts in the past under a name of its own. */
#include <jansson.h>

#include "core/lambda/delivery/delivery__.h"
#include "protocol/lambda/backfill.h"

const char *lambda_cursor_name(const struct lambda *self)
{
    return self->cursor;
}

const struct map_background *lambda_background(const struct lambda *self)
{
    return &self->background;
}

void lambda_feed_backfill(struct lambda_feed *feed, const struct lambda_backfill *backfill)
{
    feed->backfill = *backfill;
}

/* The feed that runs the lambda's newest backfill in the shard of this live feed, or NULL. */
static const struct lambda_feed *backfilling(const struct lambda_feed *live)
{
    const struct lambda *lambda = live->slot->upcoming != NULL ? live->slot->upcoming : live->slot->current;
    if (lambda == NULL || lambda->background.started_ns == 0)
        return live;
    const struct lambda_feed *feed = live->host->feeds;
    while (feed != NULL && (feed->slot != live->slot || feed->shard != live->shard || feed->stop_seen ||
                            feed->background != lambda->background.started_ns))
        feed = feed->next;
    return feed;
}

static bool starts_a_run(const struct lambda_host *host, const struct lambda__effect *effect)
{
    for (const struct lambda__slot *slot = host->slots; slot != NULL; slot = slot->next)
        if (slot->current != NULL && lambda__watched(slot->current, effect->key, effect->key_size))
            return true;
    return false;
}

/* A plain put ends as the current value whether the old events' writes come before or after it. */
static bool depends_on_order(const struct lambda__event *event)
{
    for (const struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next)
        if (effect->purpose == LAMBDA__EFFECT &&
            (effect->remove || effect->codec != 0 || effect->was_read || (effect->flags & ~WIRE_OBJECT_TIME) != 0 ||
             starts_a_run(event->lambda->host, effect)))
            return true;
    return event->outbox.states != NULL;
}

bool lambda__backfill_concerns(const struct lambda__event *event)
{
    if (event->awaits_backfill || atomic_load(&event->item.feed->beside_split))
        return true;
    if (event->lambda->background.started_ns == 0 || event->item.feed->background != 0)
        return false;
    const struct lambda__effect *effect = event->outbox.first;
    while (effect != NULL && !effect->remove)
        effect = effect->next;
    return effect != NULL;
}

bool lambda__backfill_holds(struct lambda__event *event)
{
    struct lambda_feed *live = event->item.feed;
    const struct lambda_feed *old = backfilling(live);
    const bool runs = old != NULL && old != live && lambda__feed_cursor(old, old->passed_seen) < BACKFILL_FINISHED;
    const bool waited = event->awaits_backfill;
    if (runs && event->origin.time > old->backfill_to && !run_origin_in_background(&event->origin))
        event->outbox.backfill_to = old->backfill_to; /* for its deletes */
    live->beside_split = runs && old->background == backfill_split(0, live->registered_ns).started_ns;
    event->awaits_backfill = live->beside_split && !event->outbox.committed && depends_on_order(event);
    if (waited && !event->awaits_backfill)
        event->stalled_ns = 0;
    else if (!waited && event->awaits_backfill && event == live->oldest)
        lambda__print(live->slot,
                      "%s waits for the backfill, because its result depends on the order; with --to now, it would not",
                      lambda__event_label(event).text);
    return event->awaits_backfill;
}

void lambda__backfill_show(const struct lambda_feed *feed, json_t *entry)
{
    feed = backfilling(feed);
    if (feed == NULL || feed->backfill.first == 0)
        return;
    const struct lambda_backfill *backfill = &feed->backfill;
    uint64_t passed = atomic_load(&feed->passed);
    if (atomic_load(&feed->host->intake) != NULL)
        passed = feed->passed_seen; /* events before it may not have been taken yet */
    uint64_t next = lambda__feed_cursor(feed, passed) + 1, behind = atomic_load(&feed->behind_from);
    next = next < backfill->first ? backfill->first : next > backfill->end ? backfill->end : next;
    const char *gap = backfill->gap;
    if (gap == NULL && behind != 0 && behind < backfill->end)
        gap = "retention dropped versions before the backfill reached them";
    json_object_set_new(entry, "backfill",
                        json_pack("{s:I, s:I, s:s*}", "done", (json_int_t)(next - backfill->first), "total",
                                  (json_int_t)(backfill->end - backfill->first), "gap", gap));
}
