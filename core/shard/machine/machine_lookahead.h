/* Applying an entry cannot be deferred, so its reads are made once before the entry enters the log. */
#ifndef SHARD_MACHINE_LOOKAHEAD_H
#define SHARD_MACHINE_LOOKAHEAD_H

#include "core/shard/machine/machine.h"

/* In a step (step.h): reads what applying this command will read. It changes only caches, and ignores errors, which
 * applying meets again. */
void machine_look_ahead(const struct machine *self, const struct buf *body);

#endif
