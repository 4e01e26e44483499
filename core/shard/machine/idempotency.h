/* Idempotency keys in the deduplication table (core/versions/dedup/dedup.h).
 *
 * A shard first keeps its keys in memory (answers.c). Once it has some hundreds, its leader proposes
 * WIRE_COMMAND_DEDUP; from that entry on, every replica puts new keys in the table.
 *
 * The table's clock follows commit timestamps, but one entry advances it by IDEMPOTENCY_STEP_NS at most, and the window
 * is longer than MACHINE_ANSWER_KEPT_NS by as much. So a step of the wall clock expires no key early. */
#ifndef SHARD_IDEMPOTENCY_H
#define SHARD_IDEMPOTENCY_H

#include "core/shard/machine/machine.h"

#define IDEMPOTENCY_STEP_NS (59 * UINT64_C(1000000000))

/* The frozen value of the fact that says that the table is in use. */
struct idempotency_clock {
    uint64_t time;       /* commit timestamp of an entry; 0: the table is not in use */
    uint64_t elapsed_ns; /* the table's clock at that entry */
};
_Static_assert(sizeof(struct idempotency_clock) == 16, "frozen layout");

struct facts;
struct replica;

/* The state machine's part. */
/* Moves the table's clock to the entry that is about to be applied. */
enum sluice_status idempotency__advance(struct machine *self, const struct entry *entry,
                                        struct facts *facts) SLUICE_MUST_CHECK;
/* Applies WIRE_COMMAND_DEDUP. */
enum sluice_status idempotency__start(struct machine *self, const struct entry *entry,
                                      struct facts *facts) SLUICE_MUST_CHECK;
/* After the facts were loaded. */
enum sluice_status idempotency__resume(struct machine *self) SLUICE_MUST_CHECK;
/* OK: the command's key is in the table, and `outcome` is the response. NOT_FOUND: it has no key, or a new one. */
enum sluice_status idempotency__replay(const struct machine *self, const struct wire_command *command,
                                       struct machine_outcome *outcome) SLUICE_MUST_CHECK;
/* Would that fail for corruption? */
bool idempotency__unreadable(const struct machine *self, const struct wire_command *command);
enum sluice_status idempotency__keep(struct machine *self, const struct wire_command *command,
                                     const struct machine_outcome *outcome) SLUICE_MUST_CHECK;
/* Are at least `keys` kept in memory, with the table not in use? */
bool idempotency__outgrown(const struct machine *self, uint32_t keys);

/* The leader's part: proposes WIRE_COMMAND_DEDUP to start the table, or so that an idle volatile shard's keys expire.
 */
void idempotency__lead(struct replica *self);

#endif
