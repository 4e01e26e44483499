/* How far in time a shard's feeds are complete. Reactor only. */
#ifndef SHARD_FEED_TIME_H
#define SHARD_FEED_TIME_H

#include "core/shard/host.h"

/* A feed that is not reading has offered every event that will ever have a commit timestamp up to the result. This
 * starts to close the present without waiting, so a later call returns more, also on an idle shard. */
uint64_t host_close_feeds(struct host *self, uint32_t group);

#endif
