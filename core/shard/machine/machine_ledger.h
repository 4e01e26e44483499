/* The deduplication records of lambdas' effects. Each client ID of a feed has a ledger: a
 * watermark, below which all of its effects are finished, and one record for each effect above it. Nothing in a ledger
 * expires, and ledgers do not count toward the limits of other clients' records. */
#ifndef SHARD_MACHINE_LEDGER_H
#define SHARD_MACHINE_LEDGER_H

#include "core/shard/machine/answer_table.h"
#include "core/shard/machine/machine_runs.h"

/* A ledger may always hold its share. Beyond that it gets no more of the common room than it leaves free, except for
 * commands with WIRE_RUN_OLDEST. */
#define LEDGER_SHARE       2048u
#define LEDGER_RECORDS_MAX 262144u
/* The watermark of a feed that no longer exists is kept this long, for nodes that do not know that yet. */
#define LEDGER_CLOSED_KEPT_NS (UINT64_C(30) * 86400 * 1000000000)

/* Zero-initialize it. */
struct ledgers {
    struct ledger *by_client;
    struct answer_table records;
    uint64_t opened; /* how often a ledger was opened; not replicated */
};

/* The first response to an effect; NULL: it has not been applied. A node whose map is still below RUN_LEVEL repeats
 * effects without a run header. */
const struct answer_fact *ledger__find(const struct ledgers *self, const struct wire_command *command);
/* Has a later generation of the feed written here? It may have passed this write's event, if retention dropped that. */
bool ledger__superseded(const struct ledgers *self, const struct wire_command *command);
/* Has the predecessor that the link names been applied? True if there is none, or `link` is NULL. */
bool ledger__follows(const struct ledgers *self, const struct run_link *link);
/* The revision at which the write was applied; 0: it was not, or is forgotten. */
uint64_t ledger__applied_at(const struct ledgers *self, uint64_t client, uint64_t sequence);
/* The next three take a command with WIRE_RUN_LEDGER. */
bool ledger__fits(const struct ledgers *self, const struct wire_command *command);
enum sluice_status ledger__keep(struct machine *self, const struct wire_command *command,
                                const struct machine_outcome *outcome, struct runs_facts *facts) SLUICE_MUST_CHECK;
/* Takes in its watermark and map stamp, whatever its outcome. */
enum sluice_status ledger__advance(struct machine *self, const struct wire_command *command, uint64_t time,
                                   struct runs_facts *facts) SLUICE_MUST_CHECK;
/* Applies a command with WIRE_RUN_PRUNES: the checkpoint takes the place of the records that it covers. */
struct run_checkpoint;
enum sluice_status ledger__prune(struct machine *self, const struct wire_run *run,
                                 const struct run_checkpoint *checkpoint, struct runs_facts *facts) SLUICE_MUST_CHECK;
/* Applies a WIRE_COMMAND_FORGET. */
enum sluice_status ledger__forget(struct machine *self, const struct entry *entry, const struct wire_command *command,
                                  struct runs_facts *facts) SLUICE_MUST_CHECK;
/* The client's first record; `next_of_client` leads to the others. */
const struct answer *ledger__records(const struct ledgers *self, uint64_t client);

/* As machine_each_answer. */
void ledger__each_record(const struct ledgers *self, void (*each)(void *arg, struct slice name, struct slice value),
                         void *arg);
/* False: the fact is another one. Call ledger__loaded after the last. */
bool ledger__load(struct ledgers *self, struct slice name, struct slice value, enum sluice_status *status);
void ledger__loaded(struct ledgers *self);
/* Frees at most `*steps` records. True: nothing is left. */
bool ledger__release(struct ledgers *self, int64_t *steps);

/* Visits each ID for which a WIRE_COMMAND_FORGET with this map stamp and time would change something. */
void machine_each_forgettable(const struct machine *self, uint64_t map_stamp, uint64_t now,
                              void (*each)(void *arg, uint64_t id), void *arg);
/* Changes whenever the shard begins to hold something of another feed. */
uint64_t machine_ledgers_opened(const struct machine *self);

#endif
