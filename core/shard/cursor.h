/* Lets a shard's leader move a cursor by itself. Reactor only. */
#ifndef SHARD_CURSOR_H
#define SHARD_CURSOR_H

#include "core/shard/host.h"

/* The command precedes every request that the shard receives later. Nothing happens on a follower, or if the cursor is
 * there already. */
void host_cursor_propose(struct host *self, uint32_t group, const char *name, uint64_t revision);

#endif
