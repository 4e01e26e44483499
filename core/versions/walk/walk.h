/* An index walk gives the versions under some prefixes in the order of the log, without reading the log: it lists the
 * keys, and merges their histories.
 *
 * Listing can cost more than the log that it would spare. The caller therefore reads the log until the walk is ready,
 * and each entry that it reads pays for listing some more keys. If the keys outgrow its memory, it goes in laps:
 * it keeps those whose versions come first, and lists again when it has passed them. A walk that meets an error leaves
 * the rest to the log. It covers what was applied at its creation, and follows later removals. Reactor. */
#ifndef VERSIONS_WALK_WALK_H
#define VERSIONS_WALK_WALK_H

#include "core/versions/versions.h"

/* Memory that several walks share. */
struct walk_budget {
    uint64_t bytes, bytes_max;
};

struct walk_options {
    uint64_t time_from;              /* commit timestamp, inclusive */
    uint64_t object_from, object_to; /* event times, inclusive; 0 and 0: all */
    bool late;                       /* there may be late versions, which take a search of their own */
    bool exact;                      /* each prefix is a whole key */
    bool latest;                     /* only each key's latest version */
    bool values;                     /* with the values that the index has */
    bool behind_holds;               /* also what holds keep behind backdated versions */
    uint32_t rewind_max;             /* passed versions that it keeps for index_walk_rewind */
    struct walk_budget *budget;      /* outlives the walk; NULL: a small one of its own */
    /* Their results must not change. NULL: all. */
    bool (*wants_key)(void *arg, struct slice key);
    bool (*wants)(void *arg, const struct version *version);
    void *arg;
};

/* As a lower bound, it excludes the versions before the operation, and those before the time. */
struct walk_place {
    uint64_t revision;
    uint32_t operation;
    uint64_t time;
};

struct index_walk;
/* NULL: no memory. The other functions take that as a walk that leaves everything to the log. */
struct index_walk *index_walk_create(struct versions *versions, const struct walk_options *options);
void index_walk_destroy(struct index_walk *self);
/* Before the first index_walk_next. Prefixes may overlap. */
void index_walk_add_prefix(struct index_walk *self, struct slice prefix);
/* The caller has read so much of the log. */
void index_walk_pay(struct index_walk *self, uint32_t operations, uint64_t bytes);
bool index_walk_is_ready(const struct index_walk *self);
/* The last revision that it covers. */
uint64_t index_walk_end(const struct index_walk *self);

/* A bounded part of the search for the first version from `*at` on. It moves the revision and the operation of `*at`
 * past what it has ruled out. `*at` must not go back between calls.
 * - OK: `*out` is that version, borrowed until the next call. Its value may be NULL.
 * - BUSY: call again. No later log entry is older than `out->time`.
 * - AGAIN: see step.h.
 * - NOT_FOUND: read the log at `*at`. */
enum sluice_status index_walk_next(struct index_walk *self, struct walk_place *at,
                                   struct version *out) SLUICE_MUST_CHECK;
/* Can the reader go back there? If so, index_walk_rewind lets the next call start there. */
bool index_walk_has(const struct index_walk *self, struct walk_place from);
void index_walk_rewind(struct index_walk *self);

#endif
