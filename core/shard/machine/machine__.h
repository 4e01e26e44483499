/* What the files of the state machine share. */
#ifndef SHARD_MACHINE_INTERNAL_H
#define SHARD_MACHINE_INTERNAL_H

#include <string.h>

#include "core/base/panic.h"
#include "core/shard/machine/answer_table.h"
#include "core/shard/machine/idempotency.h"
#include "core/shard/machine/machine.h"
#include "core/shard/machine/machine_ledger.h"
#include "core/shard/machine/machine_runs.h"
#include "core/shard/machine/machine_scopes__.h"
#include "protocol/map/shared_pools.h"

#include <uthash.h>

/* What is known of a client: its answers that it has not confirmed, and up to where it has. A request below the
 * watermark was answered before: it is a late double, and must not be applied again now that its answer is forgotten.
 */
struct session {
    uint64_t client;
    uint64_t watermark;
    uint64_t time;    /* of its latest entry */
    uint64_t highest; /* none of its answers has a higher sequence number */
    struct answer *first, *last;
    uint32_t count;                /* of them */
    struct session *older, *newer; /* all sessions, by time */
    UT_hash_handle hh;
};

/* The frozen value of a session's fact. */
struct session_fact {
    uint64_t watermark;
    uint64_t time;
};
_Static_assert(sizeof(struct session_fact) == 16, "frozen layout");

/* By what object times are judged: the frozen value of a fact. */
struct machine_lateness {
    uint64_t lateness; /* 0: none, and nothing is late but by `floor` */
    uint64_t floor;    /* whatever the lateness: object times below this are late */
    uint64_t since;    /* platform time of the entry that said so */
};
_Static_assert(sizeof(struct machine_lateness) == 24, "frozen layout");

#define TIMING_STEPS 32
struct machine_timing {
    /* The frozen value of a fact, which ends with the prefix. The host's lateness has a fact of its own. */
    struct timing_fact {
        struct machine_lateness lateness;
        struct timing_step {
            uint64_t floor, time; /* as in struct wire_passed */
        } passed;
        char prefix[SHARED_PREFIX_BYTES_MAX];
    } fact;
    size_t prefix_size; /* 0: the host's */
    /* The latest values of `passed`, for reads at earlier cuts. Not replicated. */
    struct timing_step steps[TIMING_STEPS];
    uint64_t step_count;
};
_Static_assert(offsetof(struct timing_fact, prefix) == 40, "frozen layout");

/* The frozen value of the fact that keeps what retention has decided. */
struct retention_fact {
    struct versions_retention state;
    uint64_t since[VERSIONS_HOLDS_MAX]; /* of each hold: the map that named it, if any, and the SINCE_PIN flags */
    uint64_t map_epoch;                 /* of the latest map whose holds were taken */
    uint64_t closing_time, closing_version;
};
_Static_assert(sizeof(struct versions_retention) == 8 * 16 + 8 + 64 * 8 + 24 &&
                   sizeof(struct retention_fact) == sizeof(struct versions_retention) + 64 * 8 + 24,
               "frozen layout");
#define SINCE_PIN         (UINT64_C(1) << 63)
#define SINCE_PIN_HISTORY (UINT64_C(1) << 62)
#define SINCE_RESTORED    (UINT64_C(1) << 61) /* see WIRE_HOLD_RESTORED */
#define SINCE_MAP         (SINCE_RESTORED - 1)

/* The frozen value of the fact that keeps how many bytes were superseded by when. */
struct samples_fact {
    uint64_t step; /* nanoseconds between two, at least */
    uint64_t count;
    struct machine_sample samples[MACHINE_SAMPLES_MAX];
};
_Static_assert(sizeof(struct samples_fact) == 16 + 32 * 16, "frozen layout");

#define IDEMPOTENCY_FACT "I"
#define KEYED_CUT_FACT   "k"

/* The frozen value of the fact that a WIRE_COMMAND_CLOCK leaves. */
struct clock_fact {
    uint64_t time;    /* of the latest entry that reported a step; 0: none */
    uint64_t skipped; /* nanoseconds before that time which do not count as age */
};
_Static_assert(sizeof(struct clock_fact) == 16, "frozen layout");

struct machine {
    struct clock_fact clock;
    bool tracks_ahead; /* the shard has that fact */
    uint8_t order;     /* enum machine_order */
    uint8_t imports;   /* enum machine_imports */
    struct versions_ahead ahead;
    struct versions_late late;
    struct idempotency_clock dedup;
    struct machine_timing timing, *shared_timings;
    size_t shared_timing_count;
    uint64_t written; /* see machine_written */
    struct versions *versions;
    struct retention_fact retention;
    bool retention_changed;
    struct machine_scopes scopes;
    uint64_t tombstone;      /* the highest number that one has had */
    uint64_t tombstone_time; /* none is later. Not replicated: after a start it is only a bound */
    uint64_t superseded;     /* bytes */
    uint64_t newest_superseded;
    struct samples_fact samples;
    struct machine_live *live; /* NULL: nobody has asked for the size of the objects */
    struct answer_table answers;
    struct session *sessions;
    bool answers_apart;  /* answers and sessions are not among the versions' facts: see machine_each_answer */
    struct version made; /* by the last entry, if it made one version */
    struct cursor *cursors;
    struct runs runs;
    struct ledgers ledgers;
    struct session *idlest, *busiest;
    uint32_t keyed_count, answer_count, session_count;
    char **closed;
    size_t closed_count;
    struct machine_restored restored;
    uint64_t keyed_cut;        /* a restored cut up to this time has every key that its source had stored */
    uint64_t restorable_until; /* see machine_restorable; 0: the shard is in use */
    uint64_t began;            /* see machine_began */
};

/* Facts that one entry changes, gathered before they go to the store with it. */
#define FACTS_MAX 40
struct facts {
    struct versions_fact items[FACTS_MAX + SCOPES_MAX];
    uint32_t count;
    uint8_t names[FACTS_MAX + SCOPES_MAX][24];
    struct answer_fact answers[2]; /* to the client, and for the idempotency key */
    struct session_fact session;
    struct machine_restored restored;
    uint64_t revision;
    struct bytes text;
    struct runs_facts runs;
};

/* One more fact that the entry changes. The name is copied, the value is not; none: the fact is forgotten. */
static inline void facts__add(struct facts *facts, const void *name, size_t name_size, const void *value,
                              size_t value_size)
{
    ASSERT(facts->count < FACTS_MAX + SCOPES_MAX && name_size <= sizeof(facts->names[0]));
    uint8_t *copy = facts->names[facts->count];
    memcpy(copy, name, name_size);
    facts->items[facts->count++] = (struct versions_fact){.name = {copy, name_size}, .value = {value, value_size}};
}

static inline uint32_t machine__scope_of(const struct machine *self, const struct version *version)
{
    return self->scopes.count == 0 ? 0
                                   : versions_scope_of(self->versions, (struct slice){version->key, version->key_size});
}

/* The rules and the tombstones' horizon of the key's scope. */
static inline const struct versions_retention *machine__rules(const struct machine *self, struct slice key)
{
    const uint32_t scope = self->scopes.count == 0 ? 0 : versions_scope_of(self->versions, key);
    return scope == 0 ? &self->retention.state : &self->scopes.items[scope].fact.state;
}

/* answers.c */
struct session *answers__session(struct machine *self, uint64_t client); /* made if need be; NULL: no memory */
void answers__session_append(struct machine *self, struct session *session);
enum sluice_status answers__add(struct machine *self, uint8_t kind, const uint64_t id[2],
                                const struct answer_fact *fact);
/* Was this very request answered before? Fills the outcome then. */
bool answers__replay(const struct machine *self, const struct wire_command *command, struct machine_outcome *outcome);
/* Does the command carry an idempotency key? */
static inline bool answers__keyed(const struct wire_command *command)
{
    uint64_t id[2];
    memcpy(id, command->idempotency, sizeof(id));
    return (id[0] | id[1]) != 0;
}
/* The response to a command whose idempotency key got `answer` before. */
void answers__keyed_outcome(const struct answer_fact *answer, const struct wire_command *command,
                            struct machine_outcome *outcome);
bool answers__full(const struct machine *self, const struct wire_command *command);
enum sluice_status answers__keep(struct machine *self, const struct wire_command *command, struct facts *facts,
                                 const struct machine_outcome *outcome);
/* Forgets what the client has confirmed; a bounded number at a time, so that no entry pays for many. */
enum sluice_status answers__advance(struct machine *self, struct facts *facts, const struct wire_command *command,
                                    uint64_t now);
/* Forgets what is too old for anybody to ask for. */
void answers__expire(struct machine *self, struct facts *facts, uint64_t now);

/* machine_patch.c */
/* Puts what the leader settled into the version that a patch makes. */
void machine__patched(const struct wire_operation_view *view, struct version *version);
/* Does the patch make a version on top of the latest one? Else the outcome says why; AGAIN: it was settled on another.
 */
bool machine__patch_holds(const struct wire_operation_view *view, const struct version *latest, uint32_t number,
                          struct machine_outcome *outcome);

/* machine_object_time.c */
/* Does its writer say that it may be older than the lateness, as in an import of history? */
bool machine__announces(const struct wire_operation *operation);
/* The flags that an operation's version has for its object time, or for those of its key before. */
uint32_t machine__object_time_flags(const struct machine *self, const struct version *latest, const struct entry *entry,
                                    const struct wire_operation *operation);
bool machine__timing_load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status);
enum sluice_status machine__lateness_apply(struct machine *self, const struct entry *entry,
                                           const struct wire_command *command, struct facts *facts);

/* machine_retention.c */
enum sluice_status machine__apply_retain(struct machine *self, const struct entry *entry,
                                         const struct wire_command *command, struct facts *facts,
                                         struct machine_outcome *outcome);
/* Tells the versions what was decided. */
void machine__retain(struct machine *self);
/* The number of the first version of an object of which nothing is there. */
uint64_t machine__first_number(const struct machine *self, struct slice key);
void machine__superseded(struct machine *self, const struct version *latest, const struct version *made);
/* More was superseded by an entry of that time. */
void machine__grown(struct machine *self, uint64_t time, struct facts *facts);
void machine__note_made(struct machine *self, const struct version *made, uint32_t count, struct facts *facts);
/* Whatever was deleted by that time has gone, as where a backup comes from. Holds may keep it. */
void machine__purge(struct machine *self, uint32_t scope, uint64_t time, struct facts *facts);
/* Drops the history before that time, except what holds keep, and lets version numbers skip. Deleted keys stay.
 * `spares`: see VERSIONS_SPARES_READINGS. */
void machine__drop_history(struct machine *self, uint32_t scope, uint64_t time, bool spares, struct facts *facts);
/* Is it one of retention's facts? */
bool machine__load_retention(struct machine *self, struct slice name, struct slice value, enum sluice_status *status);

/* machine_live.c */
/* By how much the counted size changes if `made` follows `latest` (number 0: there is none). */
int64_t machine__live_change(const struct machine *self, const struct version *latest, const struct version *made);
void machine__live_add(struct machine *self, int64_t change);

/* machine_purge.c */
/* Removes all versions before the tombstone that is about to follow `latest`, unless the outcome says why not. */
enum sluice_status machine__purge_key(struct machine *self, const struct version *latest,
                                      const struct version *tombstone, struct facts *facts,
                                      struct machine_outcome *outcome);
/* Makes the floor of a purge whose tombstone is being restored as the first version of its key. */
enum sluice_status machine__restore_purge(struct machine *self, const struct version *tombstone, uint64_t from_time,
                                          struct facts *facts);
/* May a purge have removed a version that was its key's latest at that time? For a pin, only the floors
 * that spare held versions count. */
bool machine__purged_at(const struct machine *self, uint64_t time, bool pin);
/* False: the fact is another one. */
bool machine__purge_load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status);

/* machine.c */
enum sluice_status machine__closed_add(struct machine *self, const char *prefix, size_t size);

/* machine_restore.c */
/* Follows what machine_restorable says through an entry, which made these versions. */
void restore__follow(struct machine *self, const struct entry *entry, const struct version *made, uint32_t made_count,
                     struct facts *facts);
/* Before this time, the scope may have had keys of which the backup has no version. */
void restore__note_gap(struct machine *self, uint32_t scope, uint64_t time, struct facts *facts);
/* Fills `made` with what is not there yet. */
enum sluice_status restore__apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                                  struct version *made, uint32_t *made_count, struct facts *facts,
                                  struct machine_outcome *outcome);

/* machine_clock.c */
void machine__clock_apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                          struct facts *facts);
/* False: the fact is another one. */
bool machine__clock_load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status);
/* An entry's time as idempotency records age by it: without the recent clock steps. */
uint64_t machine__expiry_time(const struct machine *self, uint64_t time);
/* The entry has restored these versions, of which some may be late. */
void machine__late_restore(struct machine *self, const struct entry *entry, const struct version *made, uint32_t count,
                           struct facts *facts);
/* Notes the leads of the versions that a restore has left out. */
void machine__ahead_restore(struct machine *self, const struct wire_command *command, struct facts *facts);
/* The VERSION_AHEAD bits of a version that follows `latest`. */
uint32_t machine__ahead_flags(const struct machine *self, const struct version *latest, const struct version *version);
void machine__ahead_note(struct machine *self, const struct version *made, uint32_t count, struct facts *facts);

#endif
