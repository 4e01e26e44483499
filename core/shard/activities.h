/* Samples of the replicas' background work; see core/base/metrics/activity.h. */
#ifndef SHARD_ACTIVITIES_H
#define SHARD_ACTIVITIES_H

#include "core/base/metrics/activity.h"
#include "core/shard/host.h"

/* Retention, expiry, catch-up and repair. */
void host_sample_activities(struct host *self, struct activities *out);
/* The applied revision that the feed has yet to read although its sink has room; 0: none. */
uint64_t host_feed_unread(const struct host_feed *feed);

/* Within core/shard. */
struct replica;
void retain__sample(const struct replica *self, struct activities *out);
void repair__sample(const struct replica *self, struct activities *out);
/* Grows while the snapshot for this node advances; 0: none is being sent. */
uint64_t snapshot__position(const struct replica *self, uint16_t node);

#endif
