/* Backfills, as the engine sees them: a feed that starts in the past under a name of its own. */
#include <jansson.h>

#include "core/lambda/commit/commit__.h"
#include "protocol/lambda/backfill/backfill.h"

static const struct lambda *newest_version(const struct lambda_feed *feed)
{
    return feed->slot->upcoming != NULL ? feed->slot->upcoming : feed->slot->current;
}

/* The feed that runs the lambda's backfill in the shard of this live feed, or NULL. */
static struct lambda_feed *backfilling(struct lambda_feed *live)
{
    const struct lambda *lambda = newest_version(live);
    if (lambda == NULL)
        return live;
    struct lambda_feed *feed = live->slot->feeds;
    while (feed != NULL && (feed->shard != live->shard || lambda__feed_stopping(feed) ||
                            (!feed->replaces && map_background_find(&lambda->background, feed->background) == NULL)))
        feed = feed->next;
    return feed == NULL && lambda->background.started_ns == 0 ? live : feed;
}

static bool starts_a_run(const struct delivery *delivery, const struct lambda__effect *effect)
{
    for (const struct lambda__slot *slot = delivery->slots; slot != NULL; slot = slot->next)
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
             starts_a_run(lambda__delivery(event), effect)))
            return true;
    return event->outbox.states != NULL;
}

static bool deletes(const struct lambda__event *event)
{
    const struct lambda__effect *effect = event->outbox.first;
    while (effect != NULL && !effect->remove)
        effect = effect->next;
    return effect != NULL;
}

bool lambda__backfill_holds(struct lambda__event *event)
{
    struct lambda_feed *live = event->item.feed;
    if (!live->beside_split && (event->lambda->background.started_ns == 0 || live->background != 0 || !deletes(event)))
        return false;
    struct lambda_feed *old = backfilling(live);
    const bool runs = old != NULL && old != live && lambda__feed_cursor(old) < BACKFILL_FINISHED;
    if (runs && event->origin.time > old->backfill_to && !run_origin_in_background(&event->origin))
        event->outbox.since = old->backfill_to; /* for its deletes */
    live->beside_split = runs && old->background == backfill_split(0, live->registered_ns).started_ns;
    const bool holds = live->beside_split && depends_on_order(event);
    if (holds && event->state != LAMBDA__HELD && event == live->oldest)
        lambda__say(live->slot,
                    "%s waits for the backfill, because its result depends on the order; with --to now, it would not",
                    lambda__event_label(event).text);
    return holds;
}

void lambda__backfill_release(struct lambda__slot *slot, uint32_t shard)
{
    for (const struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next)
        for (struct lambda__event *event = shard == 0 || feed->shard == shard ? feed->oldest : NULL; event != NULL;
             event = event->newer)
            if (event->state == LAMBDA__HELD)
                lambda__result_take(event);
}

static void show(struct lambda_feed *feed, json_t *entry, const char *member)
{
    if (feed == NULL || feed->backfill.first == 0)
        return;
    const struct lambda_backfill *backfill = &feed->backfill;
    uint64_t next = lambda__feed_cursor(feed) + 1, behind = atomic_load(&feed->behind_from);
    next = next < backfill->first ? backfill->first : next > backfill->end ? backfill->end : next;
    /* The end was found before the last writes of the range had committed. The next backfill must wait for those. */
    const bool grown = next == backfill->end && feed->background != 0 &&
                       newest_version(feed)->background.next != NULL &&
                       (atomic_load(&feed->reading) || atomic_load(&feed->queued_events) > 0);
    const char *gap = backfill->gap;
    if (gap == NULL && behind != 0 && behind < backfill->end)
        gap = "retention dropped versions before the backfill reached them";
    json_object_set_new(
        entry, member,
        json_pack("{s:I, s:I, s:s*, s:o*}", "done", (json_int_t)(next - backfill->first), "total",
                  (json_int_t)(backfill->end - backfill->first + grown), "gap", gap, "started_ns",
                  feed->background != 0 ? json_sprintf("%llu", (unsigned long long)feed->background) : NULL));
}

void lambda__backfill_show(struct lambda_feed *feed, json_t *entry)
{
    struct lambda_feed *running = backfilling(feed);
    show(running, entry, "backfill");
    if (running != feed)
        show(feed, entry, BACKFILL_BESIDE);
}
