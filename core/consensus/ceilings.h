/* Ceilings on their way to a disk. A slow disk holds several of one author at a time, and each counts as soon as it is
 * durable. The time that they take also tells a node how slow its peers' disks are, whatever release those run. */
#ifndef CONSENSUS_CEILINGS_H
#define CONSENSUS_CEILINGS_H

#include <stdint.h>

#define CEILINGS_UNSYNCED_MAX 24U /* three seconds of renewals */

/* Of one author. Ceilings and sequences both rise. All zero is empty. */
struct ceilings_unsynced {
    uint32_t count;
    struct {
        uint64_t ceiling, sequence;
    } items[CEILINGS_UNSYNCED_MAX];
};

/* In a full queue it replaces the newest item, which then only counts later. */
void ceilings_add(struct ceilings_unsynced *self, uint64_t ceiling, uint64_t sequence);
/* Removes the items up to `sequence`, and returns their highest ceiling; 0 if there is none. */
uint64_t ceilings_synced(struct ceilings_unsynced *self, uint64_t sequence);

/* Times one of this node's ceilings after another, at one disk. All zero: nothing is known. */
struct ceilings_timer {
    uint64_t awaited; /* 0: none */
    uint64_t since_ns;
    uint64_t took_ns; /* of the last one, or of the awaited one once that has taken longer */
};

void ceilings_time(struct ceilings_timer *self, uint64_t wanted, uint64_t durable, uint64_t now_ns);

#endif
