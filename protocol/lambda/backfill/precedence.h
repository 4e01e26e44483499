/* Keeps the results of old events from displacing those of newer ones; see docs/design/results.md. Frozen,
 * little-endian.
 *
 * Before a write for which run_origin_asks, the sender asks the key's shard for a verdict. A write whose origin has
 * RUN_ORIGIN_BACKGROUND or RUN_ORIGIN_DATED then carries the verdict's guard as its `request_digest`, or 0 for none. If
 * the key has a version at or after that revision, the shard returns CONFLICT and records nothing. */
#ifndef PROTOCOL_PRECEDENCE_H
#define PROTOCOL_PRECEDENCE_H

#include "protocol/lambda/author.h"

/* Flags in the `marks` of a query_precedence, whose reply is a wire_precedence. */
#define PRECEDENCE_WHOLE      1U  /* an unconditional put or delete */
#define PRECEDENCE_OPEN_ENDED 2U  /* the range of that backfill has no end */
#define PRECEDENCE_TIMED      4U  /* the write has an event time */
#define PRECEDENCE_BATCH      8U  /* the origin is only that of the first of several events */
#define PRECEDENCE_BUILDS     16U /* the results that the write's builds_since names are not newer */
#define PRECEDENCE_MATCHED    32U /* the run has looked for its earlier results, so the shard does not */
#define PRECEDENCE_REVISES                                                                                             \
    64U /* with that: the write is a revision, which must not be backdated at the current value's time */
#define PRECEDENCE_RETRACTS 128U /* with both: it is a retraction */

/* In the run header of a live event's delete: it leaves a tombstone even if the key has no value, so that a backfill
 * finds a newer result there. */
#define WIRE_RUN_TOMBSTONE 64U
/* With WIRE_RUN_CHAINED: the guard is no revision, but the sequence number of an earlier write
 * of the same client. That write must have made the key's latest version, as its current value. */
#define WIRE_RUN_SUCCEEDS 512U

enum precedence {
    PRECEDENCE_CURRENT,   /* the write may change the current value */
    PRECEDENCE_BACKDATED, /* it may only add to the history */
    PRECEDENCE_NONE,      /* even that would undo a newer delete, or push out a newer result */
};

struct wire_precedence {
    uint64_t guard;
    uint32_t verdict;  /* enum precedence */
    uint32_t replaces; /* 1: a put must supersede the versions with its event time */
};
_Static_assert(sizeof(struct wire_precedence) == 16, "frozen layout");

/* May the write be backdated, and have a guard? */
static inline bool wire_command_yields(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION && command->kind == WIRE_COMMAND_WRITE &&
           (wire_run_of(command)->origin.cycle_hops & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED)) != 0;
}

static inline uint32_t wire_command_marks(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION ? run_origin_marks(&wire_run_of(command)->origin) : 0;
}

static inline bool evidence_is_of_batch(const uint8_t *evidence)
{
    return evidence != NULL && (evidence[1] & EVIDENCE_BATCH) != 0;
}

#endif
