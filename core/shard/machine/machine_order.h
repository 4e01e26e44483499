/* The flags VERSION_IN_ORDER, VERSION_TIED and VERSION_DELAYED. A shard sets them once its log has a WIRE_COMMAND_CLOCK
 * with MACHINE_ORDER_KEY, so earlier entries give the same state as in earlier releases. Private to core/shard. */
#ifndef SHARD_MACHINE_ORDER_H
#define SHARD_MACHINE_ORDER_H

#include "core/shard/machine/machine.h"
#include "protocol/lambda/run.h"

#define MACHINE_ORDER_KEY "ordering"

bool machine_tracks_order(const struct machine *self);
/* Adds the flags to a version that follows `latest` (number 0: there is none). `run` is NULL unless a lambda wrote it.
 * Views that `latest` has borrowed become invalid. */
enum sluice_status machine__mark_order(struct machine *self, const struct wire_run *run, const struct version *latest,
                                       struct version *next) SLUICE_MUST_CHECK;

#endif
