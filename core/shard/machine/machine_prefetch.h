/* Loads what the next entries need into the processor's cache, so that their cache misses overlap. */
#ifndef SHARD_MACHINE_PREFETCH_H
#define SHARD_MACHINE_PREFETCH_H

#include "core/shard/machine/machine.h"
#include "core/versions/prefetch.h"

/* Takes the bodies of up to PREFETCH_KEYS_MAX entries, of any kind. Changes nothing. */
void machine_prefetch(const struct machine *self, const struct buf *const *bodies, uint32_t count);

#endif
