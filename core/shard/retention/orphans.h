/* A shard's leader drops the ledgers and outboxes of feeds whose lambda or source shard has left the cluster map. */
#ifndef SHARD_ORPHANS_H
#define SHARD_ORPHANS_H

#include <stdint.h>

struct host;

/* Zero-initialize it. */
struct orphans {
    uint64_t map_epoch, opened; /* at the last search */
    uint64_t due_ns;            /* of the next one; 0: nothing has changed */
};

/* Call it regularly. It searches only after the map or a shard's set of feeds has changed. */
void orphans_collect(struct host *host);

#endif
