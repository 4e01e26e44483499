/* Backfills, as the lambda host sees them: a feed that starts in the past under a name of its own. */
#include <jansson.h>

#include "core/lambda/delivery/delivery__.h"

const char *lambda_cursor_name(const struct lambda *self)
{
    return self->cursor;
}

void lambda_feed_backfill(struct lambda_feed *feed, const struct lambda_backfill *backfill)
{
    feed->backfill = *backfill;
}

void lambda__backfill_show(const struct lambda_feed *feed, json_t *entry)
{
    const struct lambda_backfill *backfill = &feed->backfill;
    if (backfill->first == 0)
        return;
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
