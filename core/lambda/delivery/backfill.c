/* Backfills, as the lambda host sees them: a feed that starts in the past under a name of its own. */
#include <jansson.h>

#include "core/lambda/delivery/delivery__.h"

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
