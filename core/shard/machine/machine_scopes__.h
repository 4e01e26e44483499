/* What the state machine's files share of scopes. */
#ifndef SHARD_MACHINE_SCOPES_INTERNAL_H
#define SHARD_MACHINE_SCOPES_INTERNAL_H

#include <stddef.h>

#include "core/shard/machine/machine_scopes.h"

struct facts;

/* Stored up to the end of the prefix. Scope 0 uses only `restored_cut`, and has the rest in the shard's older facts. */
struct scope_fact {
    struct versions_retention state; /* its holds and `ahead` are not used */
    uint64_t closing_time, closing_version, tombstone;
    uint64_t restored_cut;
    char prefix[KEY_BYTES_MAX];
};
_Static_assert(offsetof(struct scope_fact, prefix) == 704, "frozen layout");

struct machine_scope {
    struct scope_fact fact;
    size_t prefix_size;
    uint64_t tombstone_time, superseded_time;
    struct machine_usage *usage; /* the first scope of its set owns it */
    uint64_t superseded;         /* by the entry that is being applied, if it succeeds */
    int64_t live_change;         /* likewise */
    uint64_t made_time;          /* the latest of its versions, which is earlier than the entry in a restore */
};

struct machine_scopes {
    struct machine_scope *items;
    uint32_t count; /* 0: the shard has only scope 0 */
    /* The scopes in which the current entry writes, changes the fact, and changes the rules. */
    uint64_t written, unsaved, unpublished;
};

/* Where a scope keeps the state of its retention. */
struct scope_state {
    struct versions_retention *rules;
    uint64_t *closing_time, *closing_version, *tombstone, *tombstone_time;
};
struct scope_state scopes__state(struct machine *self, uint32_t scope);
/* Finds the scope with this prefix, or adds it unless the outcome says why not. */
enum sluice_status scopes__ensure(struct machine *self, struct slice prefix, uint64_t time, uint32_t *scope,
                                  struct machine_outcome *outcome) SLUICE_MUST_CHECK;
/* `made` is about to follow `latest` (number 0: there is none). */
void scopes__note(struct machine *self, const struct version *latest, const struct version *made);
void scopes__note_cut(struct machine *self, uint64_t scopes, uint64_t cut);
/* These two end an entry, before and after versions_apply. */
void scopes__save(struct machine *self, uint64_t time, bool wrote, struct facts *facts);
void scopes__publish(struct machine *self);
/* False: the fact is another one. */
bool scopes__load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status);
enum sluice_status scopes__loaded(struct machine *self) SLUICE_MUST_CHECK;
void scopes__deinit(struct machine *self);

/* machine_usage.c */
void usage__note(struct machine_scope *scope, const struct version *latest, const struct version *made);
void usage__commit(struct machine_scope *scope, uint64_t time);

#endif
