/* Applies a limit in bytes to restored history. The samples have all of it at the time of the restore, so their cutoff
 * would remove it at once. While a shard over its limit has such history, its leader measures it from the index. */
#ifndef SHARD_RESTORED_BYTES_H
#define SHARD_RESTORED_BYTES_H

#include "core/shard/host__.h"
#include "core/shard/machine/machine_scopes.h"

/* Zeroed at first. */
struct restored_bytes {
    struct machine_usage *usage;
    uint64_t restored, limit; /* the restored time and the limit that it was measured for */
    bool counting;
    uint64_t count_ns; /* monotonic: the next step of counting */
    struct versions_fetch *fetch;
};

/* Corrects `sampled`, the samples' cutoff for `most` bytes, which never exceed `limit`. 0 while it is counting. */
uint64_t restored_bytes__cutoff(struct restored_bytes *self, const struct replica *replica, uint64_t limit,
                                uint64_t most, uint64_t sampled);
void restored_bytes__turn(struct restored_bytes *self, struct replica *replica, uint64_t now);
/* Leaves it zeroed. */
void restored_bytes__forget(struct restored_bytes *self);

#endif
