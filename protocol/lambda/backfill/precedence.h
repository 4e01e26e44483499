/* Keeps the results of old events from displacing newer ones; see docs/design/results.md. Frozen. */
#ifndef PROTOCOL_PRECEDENCE_H
#define PROTOCOL_PRECEDENCE_H

#include "protocol/lambda/run.h"

/* Flags of a run header, from RUN_REVISIONS_LEVEL on. With the first, the state machine compares the write with the
 * key's current value. The command's `request_digest` is then the write's `since`, and the low 32 bits of its
 * `if_version`, unless that is a condition, are the key's count limit, or 0. */
#define WIRE_RUN_BY_TIME 2048U
/* With that: it yields only to a value that was committed after its origin. */
#define WIRE_RUN_RACES 4096U
/* With that: it revises a result that counts, and so is current only if that one is. */
#define WIRE_RUN_REVISES 8192U

/* For a live event's delete: it leaves a tombstone even if the key has no value, so that a backfill finds a newer
 * result there. It does not if its `if_version` is not 0, and the key has a tombstone with a later event time. */
#define WIRE_RUN_TOMBSTONE 64U

/* In the `if_version` of a live event's put without a condition: it asks for the first flag, or for the first two. */
#define RUN_PUT_BY_TIME UINT64_C(2)
#define RUN_PUT_RACES   UINT64_C(3)

/* Only in logs from before that level: the *guard* in `request_digest` is no revision, but the sequence number of an
 * earlier write of the same client. That write must have made the key's latest version, as its current value. */
#define WIRE_RUN_SUCCEEDS 512U

/* May its event be older than that of a key's current result? */
static inline bool run_origin_yields(const struct run_origin *origin)
{
    return (origin->cycle_hops & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED)) != 0;
}

static inline bool wire_command_by_time(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION && (wire_run_of(command)->flags & WIRE_RUN_BY_TIME) != 0;
}

/* Such a write fails with CONFLICT if the key has a version at or after the revision in `request_digest`. */
static inline bool wire_command_has_guard(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION && command->kind == WIRE_COMMAND_WRITE &&
           command->request_digest != 0 && run_origin_yields(&wire_run_of(command)->origin) &&
           !wire_command_by_time(command);
}

static inline uint32_t wire_command_marks(const struct wire_command *command)
{
    return command->version == RUN_COMMAND_VERSION ? run_origin_marks(&wire_run_of(command)->origin) : 0;
}

#endif
