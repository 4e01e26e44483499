/* Applies a limit in bytes exactly. The samples tell that a shard exceeds it, but their cutoff removes up to a step of
 * history that fits, and all restored history, which they have at the time of the restore. The leader then measures the
 * history from the index once, and follows the writes from there. */
#ifndef SHARD_MEASURED_BYTES_H
#define SHARD_MEASURED_BYTES_H

#include "core/shard/host__.h"
#include "core/shard/machine/machine_scopes.h"
#include "core/shard/retention/samples.h"

/* Zeroed at first. */
struct measured_bytes {
    struct machine_usage *usage;
    uint64_t restored, limit; /* the restored time and the limit that it is measured for; limit 0: none */
    bool counting;
    uint64_t count_ns; /* monotonic: the next step of counting */
    struct versions_fetch *fetch;
};

/* The cutoff that leaves `most` bytes of history, which never exceed `limit`. `promised`: the pool has asked for that
 * much; otherwise it may get less. */
uint64_t measured_bytes__cutoff(struct measured_bytes *self, const struct replica *replica,
                                const struct samples *samples, uint64_t limit, uint64_t most, bool promised);
/* NULL: there is no complete measurement. */
const struct machine_usage *measured_bytes__usage(const struct measured_bytes *self);
void measured_bytes__applied(struct measured_bytes *self, const struct replica *replica, uint64_t time);
void measured_bytes__turn(struct measured_bytes *self, struct replica *replica, uint64_t now);
/* Leaves it zeroed. */
void measured_bytes__forget(struct measured_bytes *self);

#endif
