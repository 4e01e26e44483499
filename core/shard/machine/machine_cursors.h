/* The cursors of lambdas and mirrors. A cursor only moves forward, and that of a checkpoint also has a value. */
#ifndef SHARD_MACHINE_CURSORS_H
#define SHARD_MACHINE_CURSORS_H

#include "core/shard/machine/machine.h"
#include "protocol/lambda/checkpoint.h"

struct facts;

/* The stored form of the feed's checkpoint, or nothing. */
struct slice machine_checkpoint(const struct machine *self, uint64_t feed);
/* Appends the stored form of a checkpoint that covers whatever either does. `newer` must not have a lower revision. */
enum sluice_status cursors__merge(struct run_checkpoint older, struct run_checkpoint newer,
                                  struct bytes *out) SLUICE_MUST_CHECK;
enum sluice_status cursors__apply(struct machine *self, const struct wire_command *command, struct facts *facts,
                                  struct machine_outcome *outcome) SLUICE_MUST_CHECK;
/* Takes in a cursor's fact, which has at least 8 bytes. */
enum sluice_status cursors__load(struct machine *self, struct slice name, struct slice fact) SLUICE_MUST_CHECK;
void cursors__deinit(struct machine *self);

#endif
