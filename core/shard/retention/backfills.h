/* Keeps the versions that unfinished backfills have pinned (protocol/lambda/backfill/lambda_pins.h), beyond the limits
 * within which retention waits for other reads of lambdas. Private to core/shard. */
#ifndef SHARD_BACKFILLS_H
#define SHARD_BACKFILLS_H

#include "core/shard/host__.h"

#define BACKFILLS_KEEP_NS (NS_PER_S * 86400 * 7) /* from the upload */

/* Zero at first. */
struct backfills {
    struct versions_fetch *fetch;
    struct disk__hold hold;
};

/* At the leader: the latest cutoff that leaves those versions; UINT64_MAX: any. */
uint64_t backfills__cutoff(struct backfills *self, const struct replica *replica);
void backfills__deinit(struct backfills *self);

#endif
