/* Keeps the reads of applying an entry off the reactor. A leader proposes a write, and a follower accepts it, only once
 * those reads need no disk. To consensus, that is a delay of the network. */
#ifndef SHARD_REPLICATION_LOOKAHEAD_H
#define SHARD_REPLICATION_LOOKAHEAD_H

#include "core/shard/host__.h"

/* How many of the queued writes from `first` on may be proposed now; `most` if none of so many has to wait. Sets
 * `*corrupt` if the shard's only voter could never apply the first one. */
uint32_t lookahead__queued(struct replica *self, uint32_t first, uint32_t most, bool *corrupt);
/* Refuses and frees such a write. In the log, it would stop the node at every start. */
void lookahead__refuse(struct replica *self, const struct host__queued *write);
/* May these entries be accepted now? If not, ask again when self->lookahead is done. */
bool lookahead__received(struct replica *self, const struct entry *entries, uint32_t count);

#endif
