/* The earliest time at which a lambda may still read, so that volatile pools keep it readable. Private to core/shard.
 */
#ifndef SHARD_UNFINISHED_H
#define SHARD_UNFINISHED_H

#include "core/shard/host__.h"

/* NULL: out of memory. Released with free. */
struct unfinished *unfinished__create(uint64_t now);
/* Monotonic: when the feed started. */
uint64_t unfinished__since_ns(const struct host__reader *feed);
/* The earliest origin of its unfinished events, as of the last look; 0: it has none. */
uint64_t unfinished__origin(const struct host__reader *feed);
/* The feed has reached this event, whether or not its lambda had room for it. */
void unfinished__note(struct host__reader *feed, const struct version *event, uint64_t origin);
/* Forgets finished events. Returns the origin to report to the other nodes; 0: none. */
uint64_t unfinished__look(struct host *self, uint64_t now);
/* When unfinished__look is next due; UINT64_MAX: no event is unfinished. */
uint64_t unfinished__next_ns(const struct host *self);

#endif
