/* Lets a feed read one key's events again that it has already passed. */
#ifndef SHARD_REREAD_H
#define SHARD_REREAD_H

#include "core/shard/host.h"
#include "core/shard/key_backlog.h"

/* Offers the backlog's events and advances it, for at most `*steps` versions or until the feed refuses one. Subtracts
 * the steps that it took, and reports what retention has removed as missed. Returns false if it must be repeated in a
 * later round. */
bool host_feed_reread(struct host_feed *feed, struct key_backlog *backlog, size_t *steps) SLUICE_MUST_CHECK;
/* A feed's stored checkpoint (protocol/lambda/checkpoint.h), until the shard applies another entry. */
struct slice host_checkpoint(const struct host *self, uint32_t group, uint64_t feed);
/* Calls the feed's `behind` if retention has passed this revision, which the feed still needs. */
void host_feed_check_behind(struct host_feed *feed, uint64_t revision);

#endif
