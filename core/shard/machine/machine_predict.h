/* What the state machine can tell about an entry before it is applied. */
#ifndef SHARD_MACHINE_PREDICT_H
#define SHARD_MACHINE_PREDICT_H

#include "core/shard/machine/machine.h"

/* Will the entry's operations be evaluated, so that it is neither a replay nor refused as a whole? The caller vouches
 * for the at most `before` entries that precede it: none has its identity or confirms its sequence number. */
bool machine_will_evaluate(const struct machine *self, const struct entry *entry, const struct wire_command *command,
                           uint32_t before);
/* The number that the key's next version follows, and whether the object exists. False: it cannot be read. */
bool machine_latest_number(const struct machine *self, struct slice key, uint64_t *number, bool *live);
/* VERSION_LATE if the operation's object time is late in that entry, or 0. */
uint32_t machine_late_flag(const struct machine *self, const struct entry *entry,
                           const struct wire_operation *operation);

#endif
