/* A shard's deterministic state machine: applies stable entries in log order. Every replica that applies the same log
 * holds the same state.
 *
 * Holds what decides an outcome beside the versions: answers of writes that may be retried, closed prefixes, lambda
 * cursors. Expiry goes by the entries' own times, never by a clock. */
#ifndef SHARD_MACHINE_H
#define SHARD_MACHINE_H

#include "core/versions/versions.h"
#include "protocol/map/map.h"
#include "protocol/wire.h"

#define MACHINE_ANSWER_KEPT_NS  (900 * UINT64_C(1000000000)) /* how long an Idempotency-Key is remembered */
#define MACHINE_IDEMPOTENCY_MAX 131072u /* in memory; beyond, new keys are BUSY: see idempotency.h */
#define MACHINE_ANSWERS_MAX     262144u /* answers kept for clients that have not confirmed them */
#define MACHINE_ANSWERS_CROWD   4096u   /* of one client: who has more gives way to others when room gets scarce */
#define MACHINE_SESSIONS_MAX    65536u  /* clients remembered for as long */

#define MACHINE_LAMBDA_BYTES_MAX MAP_LAMBDA_NAME_BYTES_MAX /* the name is part of a fact's name */

struct machine;

enum sluice_status machine_create(struct versions *versions, struct machine **out) SLUICE_MUST_CHECK;
void machine_destroy(struct machine *self);
/* The same through the trash. */
void machine_discard(struct machine *self, struct trash *trash);

/* For a shard without a store: from now on the machine alone holds its answers and sessions, which saves each write
 * three changes of facts. A snapshot must then add those that machine_each_answer lists to the versions' facts. */
void machine_hold_answers(struct machine *self);
void machine_each_answer(const struct machine *self, void (*each)(void *arg, struct slice name, struct slice value),
                         void *arg);
uint64_t machine_answer_bytes(const struct machine *self);

/* What came of one entry. With AGAIN nothing did: another write came between a patch and the version that the leader
 * had settled it on, which is the leader's business and nobody's answer. */
struct machine_outcome {
    enum sluice_status status;
    bool replayed;
    uint32_t operation; /* with CONDITION_FAILED, NOT_FOUND, DELETED: the one that failed */
    uint64_t version;   /* with those: the latest version of its key (0 none); CLOSE_PREFIX: versions under it; OK: what
                           a single operation made */
    uint64_t revision;  /* where it was applied first */
    uint64_t time;
    const char *detail; /* static */
    /* The version that a single put or delete made just now, valid until the next entry is applied; else NULL. */
    const struct version *made;
    uint32_t late; /* how many of the versions that the entry wrote came late; see machine_came_late */
    /* The first of them, or NULL. Its key is borrowed from the entry. */
    const char *late_key;
    uint32_t late_key_size;
    /* The same for a key whose readings are backdated one after another, and do not catch up. */
    const char *behind_key;
    uint32_t behind_key_size;
    uint64_t behind_by_ns;
    uint64_t late_by_ns; /* from its event time to its commit */
    bool created;        /* with `made`: the key had no object before */
};
/* Applies the entry (index = versions_applied + 1). A failure return means that this replica can't go on (memory, disk,
 * corruption); what the entry's author did wrong is in `outcome`. */
enum sluice_status machine_apply(struct machine *self, const struct entry *entry,
                                 struct machine_outcome *outcome) SLUICE_MUST_CHECK;

/* The version that an operation of the entry makes when it gets this number. Borrowed from the entry's body. */
struct version machine_version(const struct wire_operation_view *view, const struct entry *entry, uint32_t operation,
                               uint64_t version);
/* The same of a RESTORE's, which carries its number and times itself. */
struct version machine_version_restored(const struct wire_operation_view *view, const struct entry *entry,
                                        uint32_t operation);

/* Does this kind of command make versions? */
static inline bool machine_makes_versions(const struct wire_command *command)
{
    return command->kind == WIRE_COMMAND_WRITE || command->kind == WIRE_COMMAND_RESTORE;
}
/* The version that operation number `operation` of an applied entry made, as it is kept; NOT_FOUND: none, for a
 * condition failed or it was there before. */
enum sluice_status machine_made(struct versions *versions, const struct entry *entry,
                                const struct wire_command *command, const struct wire_operation_view *view,
                                uint32_t operation, bool with_value, struct version *out) SLUICE_MUST_CHECK;

/* What a shard holds from backups, beside what was written in it. */
struct machine_restored {
    uint64_t first, last; /* revisions of entries that brought versions in the order of their times; 0: none did */
    uint64_t time;        /* of the last such version */
    uint64_t cut;         /* the history before it is not whole; 0: nothing is missing */
};
_Static_assert(sizeof(struct machine_restored) == 32, "frozen layout: a fact's value");
const struct machine_restored *machine_restored(const struct machine *self);
/* May a restore still bring versions of this platform time or earlier? So it is with the times before the shard began,
 * or took the latest part of a restore, that no backup has covered yet; until the shard's users write to it. */
bool machine_restorable(const struct machine *self, uint64_t time);
/* Has a restore placed a hold from `from` on and before `until`? */
bool machine_restored_hold(const struct machine *self, uint64_t from, uint64_t until);
/* Is all that the command (RESTORE, checked) would bring there already? Then it need not enter the log again. */
enum sluice_status machine_restored_all(struct machine *self, const struct wire_command *command,
                                        bool *out) SLUICE_MUST_CHECK;

/* The platform time at which the shard began anew, its memory lost (a volatile pool's later epochs): what there was
 * before is not known. 0: it never did. */
uint64_t machine_began(const struct machine *self);

/* Is the answer to this very request known, so that it would be given again? */
bool machine_answered(const struct machine *self, const struct wire_command *command);
/* Is there little room left for answers, and much of it taken by this writer, who confirms none of them? */
bool machine_crowded(const struct machine *self, const struct wire_command *command);
/* Up to which revision a lambda has handled this shard's events; 0 none. */
uint64_t machine_cursor(const struct machine *self, const char *lambda, size_t size);
/* What retention has decided, and the latest map whose holds it knows. */
struct versions_retention machine_retention(const struct machine *self, uint64_t *map_epoch);
uint64_t machine_retention_epoch(const struct machine *self);
/* The holds that are pins (protocol/retained.h). Returns their number. */
struct machine_pin {
    uint64_t time;
    bool history;
};
uint32_t machine_pins(const struct machine *self, struct machine_pin out[VERSIONS_HOLDS_MAX]);
/* Bytes of versions that others took the place of, and how it came to so many: samples, the oldest first, few enough to
 * be kept with the shard. */
uint64_t machine_superseded(const struct machine *self);
/* The highest event time among users' versions that were superseded since this process has had the shard. */
uint64_t machine_newest_superseded(const struct machine *self);
struct machine_sample {
    uint64_t time, bytes;
};
#define MACHINE_SAMPLES_MAX 32u
uint32_t machine_samples(const struct machine *self, const struct machine_sample **out);
#define MACHINE_VERSION_COST 128u /* what a version takes beside its value, roughly */
/* What a latest version adds to the size of the shard's objects: nothing if it is a tombstone, or the store's own. */
uint64_t machine_live_cost(const struct version *version);
/* Counts that size, at most `keys_max` keys with each call. True: call again soon. */
bool machine_count_live(struct machine *self, uint32_t keys_max);
/* False: the count is not complete. */
bool machine_live_bytes(const struct machine *self, uint64_t *out);
bool machine_prefix_closed(const struct machine *self, const char *key, size_t size);
/* Counts what prevents a WIRE_COMMAND_CLOSE_PREFIX with this operation, up to `limit`. */
enum sluice_status machine_count_blockers(struct versions *versions, const struct wire_operation_view *view,
                                          uint64_t limit, uint64_t *out);

/* The time of the latest WIRE_COMMAND_CLOCK that reported a step; 0: none. */
uint64_t machine_steps_noted(const struct machine *self);

#endif
