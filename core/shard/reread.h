/* Lets a feed read single events again that it has already passed. */
#ifndef SHARD_REREAD_H
#define SHARD_REREAD_H

#include "core/shard/host.h"

/* Offers the events with these numbers (run_event), which ascend, until the feed refuses one. It reports those that
 * retention has removed as missed, and counts them in `*taken` too. Returns false if it must be repeated in a later
 * round. */
bool host_feed_reread(struct host_feed *feed, const uint64_t *events, size_t count, size_t *taken) SLUICE_MUST_CHECK;
/* Calls the feed's `behind` if retention has passed this revision, which the feed still needs. */
void host_feed_check_behind(struct host_feed *feed, uint64_t revision);

#endif
