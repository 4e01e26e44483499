/* Reads a replica from the disk, as a pass does, before a shrink drops the other copies (shrink.h). */
#ifndef SHARD_SCRUB_SURVIVOR_H
#define SHARD_SCRUB_SURVIVOR_H

#include "core/shard/host.h"

struct replica;

/* The other calls need this. */
bool survivor__has_disk(const struct replica *replica);
void survivor__begin(struct replica *replica);
/* Call it regularly; it advances `shrink.next`. An error is that of the entry there, which the next call reads again.
 */
enum sluice_status survivor__verify(struct replica *replica) SLUICE_MUST_CHECK;
bool survivor__awaits_tables(const struct replica *replica);
/* Rises while any of the node's checks advances, since they wait for each other. */
uint64_t survivor__position(const struct replica *replica);

#endif
