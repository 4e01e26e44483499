/* Keeps the results of a background backfill from displacing those of newer events; see docs/design/lambdas.md.
 * Frozen from cluster level 6 on, little-endian.
 *
 * Before a write whose origin has RUN_ORIGIN_BACKGROUND, the sender asks the key's shard for a verdict. The write then
 * carries the verdict's guard as its `request_digest`, or 0 for none. If the key has a version at or after that
 * revision, the shard returns CONFLICT and records nothing. */
#ifndef PROTOCOL_PRECEDENCE_H
#define PROTOCOL_PRECEDENCE_H

#include "protocol/lambda/author.h"

/* The `operation` of a query with WIRE_QUERY_AUTHOR and a key whose reply is a wire_precedence. `time_from` is the time
 * of the write's origin, `time_to` the end of the backfill's range, and `to` the key's count limit or 0. */
#define PRECEDENCE_QUERY 1U

/* In the run header of a live event's delete: it leaves a tombstone even if the key has no value, so that a backfill
 * finds a newer result there. */
#define WIRE_RUN_TOMBSTONE 64U

enum precedence {
    PRECEDENCE_CURRENT,   /* the write may change the current value */
    PRECEDENCE_BACKDATED, /* it may only add to the history */
    PRECEDENCE_NONE,      /* even that would undo a newer delete, or push out a newer result */
};

struct wire_precedence {
    uint64_t guard;
    uint32_t verdict; /* enum precedence */
    uint32_t reserved;
};
_Static_assert(sizeof(struct wire_precedence) == 16, "frozen layout");

static inline bool wire_command_in_background(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION && command->kind == WIRE_COMMAND_WRITE &&
           run_origin_in_background(&wire_run_of(command)->origin);
}

#endif
