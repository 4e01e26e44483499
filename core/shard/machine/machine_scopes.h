/* The replicated state of a shard's scopes (core/versions/rules/scopes.h), and the sizes that their limits need. */
#ifndef SHARD_MACHINE_SCOPES_H
#define SHARD_MACHINE_SCOPES_H

#include "core/shard/machine/machine.h"
#include "core/versions/rules/scopes.h"

/* What a later cutoff could remove from a scope. Replicas can differ in this. */
struct machine_pending {
    uint64_t superseded_time; /* no version was superseded later; 0 in a shard that has only scope 0 */
    bool tombstones;          /* some can go eventually */
    bool new_tombstones;      /* there may be some that retention has not counted in yet */
};
struct machine_pending machine_scope_pending(struct machine *self, uint32_t scope);
/* Up to this time, a restore has left out versions of these scopes; 0: it has left out none. */
uint64_t machine_restored_cut(const struct machine *self, uint64_t scopes);
/* Is the restore of that cut known to have left out no key altogether? */
bool machine_restored_all_keys(const struct machine *self, uint64_t cut);

/* The size of a set of scopes that share their limits. It decides no outcome, so it is not replicated. The sets of a
 * shard are disjoint, and neither they nor their limits change until machine_usage_forget. */
struct machine_usage_wanted {
    uint64_t scopes;
    uint32_t outermost;
    uint64_t history_bytes; /* the most that machine_usage_cutoff will be asked for; 0: history is not measured */
};
/* Looks at up to `steps` versions. AGAIN: there are more, or they are being read. */
enum sluice_status machine_usage_count(struct machine *self, const struct machine_usage_wanted *wanted,
                                       uint32_t steps) SLUICE_MUST_CHECK;
void machine_usage_forget(struct machine *self);

struct machine_objects {
    uint64_t bytes;    /* see machine_live_cost */
    uint64_t revision; /* no object is from an earlier one */
};
/* NULL: the count is not complete. */
const struct machine_objects *machine_usage_objects(const struct machine *self, uint64_t scopes);
/* The bytes that are known to have been superseded after that time, and when the first were. */
struct machine_sample machine_usage_history(const struct machine *self, uint64_t scopes, uint64_t after);
/* The latest time from which on more than `bytes` are known to have been superseded; 0: there is none. */
uint64_t machine_usage_cutoff(const struct machine *self, uint64_t scopes, uint64_t bytes);

/* The same for a whole shard. The caller owns this measurement: it calls machine_usage_whole_follow after each entry,
 * and frees it at the latest when the machine is loaded again. `*usage` is NULL at first. */
struct machine_usage;
enum sluice_status machine_usage_count_whole(struct machine *self, struct machine_usage **usage, uint64_t history_bytes,
                                             uint32_t steps) SLUICE_MUST_CHECK;
void machine_usage_whole_follow(const struct machine *self, struct machine_usage *usage, uint64_t time);
struct machine_sample machine_usage_whole_history(const struct machine_usage *usage, uint64_t after);
uint64_t machine_usage_whole_cutoff(const struct machine_usage *usage, uint64_t bytes);

#endif
