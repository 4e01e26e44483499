/* How a change of members delays writes. */
#ifndef CORE_SHARD_MEMBERS_H
#define CORE_SHARD_MEMBERS_H

#include <stdbool.h>

struct replica;

/* True while queued writes must wait, so that the next voters can reach the end of the log. */
bool replica__pauses_for_members(struct replica *self);

#endif
