/* The leases of a shard's pins (protocol/retained.h). The log has the pins, and the leader times their renewals with
 * its own monotonic clock, so neither a clock step nor a restart ends a pin early. Private to core/shard. */
#ifndef SHARD_PINS_H
#define SHARD_PINS_H

#include "core/shard/host__.h"

/* Zero at first. */
struct pins {
    struct pin_lease {
        uint64_t time, renewed_ns;
    } leases[VERSIONS_HOLDS_MAX];
    uint32_t count;
};

/* Notes a renewal, if the entry is one. */
void pins__applied(struct pins *self, const struct entry *entry, const struct replica *replica);
/* The leader removes the pins whose leases have ended. */
void pins__expire(struct pins *self, struct replica *replica, uint64_t now);
/* The latest cutoff that the pins allow, if readers may hold retention back as far as `limit`. */
uint64_t pins__cutoff(const struct replica *replica, uint64_t limit);
/* Responds to WIRE_PINS. */
void pins__serve(struct replica *replica, void *link, const struct wire_header *header);

#endif
