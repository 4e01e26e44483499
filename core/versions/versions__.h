/* One shard's versions. Private to core/versions. */
#ifndef VERSIONS_VERSIONS___H
#define VERSIONS_VERSIONS___H

#include "core/versions/cold/fetch.h"
#include "core/versions/cold/store.h"
#include "core/versions/dedup/dedup_table.h"
#include "core/versions/facts.h"
#include "core/versions/floors.h"
#include "core/versions/hot/hot.h"
#include "core/versions/replication/survivors.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/versions.h"

/* Whole values that were made of deltas lately: the next delta, and the next read, begin there. By a hash of the key.
 */
struct versions__built {
    struct buf *value; /* the value, then key and content type; NULL: none */
    uint64_t version;
    uint32_t value_size, key_size;
};
#define VERSIONS_BUILT_SLOTS   64u
#define VERSIONS_KNOWN_CUTOFFS 8U

struct versions__dedup {
    struct dedup_table recent;   /* with a store: the records that it lacks; else all */
    struct dedup_table ingested; /* without a store: those of a snapshot that is not complete */
    /* Without a store: what `recent` was when snapshots replaced it, the oldest first. None is empty. */
    struct dedup_table *older;
    uint32_t older_count;
    struct dedup_record dropped; /* the last one that left `recent` */
    uint32_t second;
    bool used;
};

struct versions__floors {
    struct floors__item *table;
    struct floor *oldest, *newest;
    struct floor *unswept; /* the oldest below which this process may still hold versions */
    bool sweeping;         /* that one is begun */
};

/* How far the receiver of a snapshot has compared its keys with the sender's survivors. */
struct versions__survivors {
    uint64_t token; /* 0: it has not begun */
    bool complete;
    struct survivors_key place; /* all keys up to this one */
    struct bytes stale;         /* with a store: see store__stale_add */
};

struct versions__scope {
    struct versions_retention retention;
    uint64_t whole_from;
    size_t offset, size; /* of its folder */
};

struct versions__scopes {
    struct versions__scope *items; /* from scope 1 on */
    uint32_t count;
    struct bytes folders; /* see scopes_find */
    uint64_t whole_from;  /* of scope 0 */
    uint64_t cutoff;      /* the latest of all rules; 0: there is none */
    uint32_t swept;       /* the scope of the latest pass */
    uint64_t unswept;     /* the scopes whose passes follow it */
};

struct versions {
    struct versions__survivors survivors;
    bool keeps_tombstones; /* see survivors_keep_tombstones */
    struct versions__floors floors;
    struct versions__dedup dedup;
    struct hot hot;
    struct facts facts;         /* without a store */
    struct store_group *stored; /* NULL: memory alone */
    const struct cold *cold;    /* the view; NULL: memory alone */
    struct cold view;           /* the store's, with what this shard's reads may see */
    struct fetches fetches;     /* with a store: long values on their way */
    uint64_t applied, time;
    uint64_t indexed;
    uint64_t hot_bytes_max;
    struct versions_cache *cache; /* NULL: hot_bytes_max holds */
    struct trash *trash;
    struct meter *meters;             /* see meter.h */
    struct ties_range *ties;          /* see ties.c; NULL: no bulk write has needed it */
    struct current_slot *currents;    /* see current.c; NULL: no long import has needed it */
    struct replaced_slot *replaced;   /* see replaced.c; NULL: no scan has needed it */
    struct withdrawals **withdrawals; /* see withdrawals.c; NULL: no key has had many */
    struct versions_search *search;   /* see versions_search_with; NULL: none */
    uint64_t cached;                  /* what of it this shard is known to have */
    uint64_t epoch;
    uint32_t group;
    /* A snapshot that is being taken in: everything up to `position` has come. Beyond `held` the store has nothing: an
     * attempt that did not count may have come further. 0: nothing. */
    uint64_t position, position_time, held;
    struct hot *next;                 /* without a store: what will take the place of `hot` */
    bool copying;                     /* `next` lacks a part of `hot` yet */
    uint64_t next_applied, next_time; /* when `next` was begun; the log's later entries reach only `hot` */
    bool defers_flush;                /* see versions_ingest_defer_flush */
    uint64_t gaps;                    /* revisions up to here may be left out */
    uint64_t compacted;               /* so far by this process */
    struct versions__built built[VERSIONS_BUILT_SLOTS];
    uint64_t built_bytes;
    uint64_t damaged;                    /* see versions_damaged */
    struct versions_retention retention; /* of scope 0; a key has versions__rules */
    struct versions__scopes scopes;
    struct versions_ahead ahead;
    struct versions_late late;
    uint64_t retained;   /* how often it was said */
    uint64_t whole_from; /* from this revision on nothing has gone */
    /* See versions_cutoff_revision. The next one replaces the entry `next`; time 0: unused. */
    struct {
        struct {
            uint64_t time, revision;
        } known[VERSIONS_KNOWN_CUTOFFS];
        uint32_t next;
    } cutoffs;
    bool sweep_wanted, sweeping;
};

/* rebuild.c. The same version with its whole value; `raw` stays the caller's. */
enum sluice_status versions__rebuild(struct versions *self, const struct version *raw,
                                     struct version *out) SLUICE_MUST_CHECK;
void versions__forget_built(struct versions *self);

/* current.c. The last ordinary version that is stored before the backdated one with this number and time. */
struct current_place {
    uint64_t number;    /* 0: there is none, or it is a tombstone */
    uint64_t tombstone; /* its number, if the state machine has backdated the next version; else 0 */
    bool after_gap;     /* versions between the two are missing */
};
enum sluice_status current__find(struct versions *self, struct slice key, uint64_t number, uint64_t time,
                                 struct current_place *out) SLUICE_MUST_CHECK;

/* dedup.c. Drops from memory the records that the store has, or that have expired. */
void dedup__trim(struct versions *self);
void dedup__clear(struct versions *self);
/* Without a store: the records of a snapshot join the others. */
enum sluice_status dedup__ingest_finish(struct versions *self) SLUICE_MUST_CHECK;

/* ingest.c. Brings the view up to date. */
void versions__see(struct versions *self);
/* Forgets about a snapshot; what the store has of it stays hidden only as long as `held` says so. */
void versions__ingest_drop(struct versions *self);
/* Before the entry is applied: discards an unfinished snapshot of another history. */
enum sluice_status versions__ingest_check(struct versions *self, const struct entry *entry) SLUICE_MUST_CHECK;
/* The log went on while a snapshot was being taken in. */
void versions__ingest_passed(struct versions *self);

/* read.c: what is there, whatever retention says of it, and as its entry has it: a delta's value is struct wire_delta
 * and what follows. retention.c lets see what is kept. */
enum sluice_status versions__latest(struct versions *self, struct slice key, bool with_value,
                                    struct version *out) SLUICE_MUST_CHECK;
enum sluice_status versions__by_version(struct versions *self, struct slice key, uint64_t version, bool with_value,
                                        struct version *out) SLUICE_MUST_CHECK;
enum sluice_status versions__by_time(struct versions *self, struct slice key, uint64_t time, bool with_value,
                                     struct version *out) SLUICE_MUST_CHECK;
/* Puts the whole value in the place of a delta that was read with its value. */
enum sluice_status versions__whole(struct versions *self, enum sluice_status status,
                                   struct version *out) SLUICE_MUST_CHECK;
/* A long scan of one member is quicker in the store's columns than in memory. For one of the object's versions from
 * `first` to `last`, this is the number up to which it may treat them as evicted, or 0. */
uint64_t versions__scan_stored(const struct versions *self, const struct hot_object *object, uint64_t first,
                               uint64_t last);
/* Values are whole. */
enum sluice_status versions__history(struct versions *self, struct slice key, const struct versions_span *span,
                                     versions_visit visit, void *arg) SLUICE_MUST_CHECK;
enum sluice_status versions__count(struct versions *self, struct slice prefix, uint64_t limit,
                                   uint64_t *out) SLUICE_MUST_CHECK;
/* retention.c. A list at this time: GONE: it can't be whole any more. */
enum sluice_status versions__list_check(const struct versions *self, const struct versions_range *range,
                                        struct scope_losses *losses) SLUICE_MUST_CHECK;
/* The lowest number that the rules keep of the key, and the latest object time that any before it can have had. 1 and
 * 0: nothing has gone. */
enum sluice_status versions__kept_from(struct versions *self, struct slice key, uint64_t until, uint64_t *first,
                                       uint64_t *gone_until) SLUICE_MUST_CHECK;
/* An object time up to which objects may have been there of which nothing is left. */
uint64_t versions__purged_until(const struct versions_retention *retention);
static inline const struct versions_retention *versions__rules(const struct versions *self, struct slice key)
{
    return self->scopes.count == 0 ? &self->retention : versions_scope_rules(self, versions_scope_of(self, key));
}
static inline bool versions__counts_late(const struct versions *self, uint64_t known)
{
    return self->late.since != 0 && known >= self->late.since;
}
/* May what was there at this time have gone, in any scope? */
static inline bool versions__old(const struct versions *self, uint64_t time)
{
    return time < self->scopes.cutoff;
}
/* The key's floor, if it was purged after this time; else NULL. */
static inline const struct floor *versions__floor_after(const struct versions *self, struct slice key, uint64_t time)
{
    if (self->floors.newest == NULL || time >= self->floors.newest->mark.time)
        return NULL;
    const struct floor *floor = floors_find(self, key);
    return floor != NULL && time < floor->mark.time ? floor : NULL;
}
/* What a read at a time before the purge gives: GONE, or NOT_FOUND where the key is known to have had no value. */
enum sluice_status versions__below_floor(const struct versions *self, const struct floor *floor,
                                         uint64_t time) SLUICE_MUST_CHECK;
/* A tombstone that has gone though it is an object's latest version. */
bool versions__purged(const struct versions *self, const struct version *version);

/* Lets the cache shrink to its bound. */
void versions__evict(struct versions *self, uint32_t steps_max);
#define VERSIONS_EVICT_STEPS      256u  /* with one entry or read */
#define VERSIONS_EVICT_STEPS_NEWS 4096u /* when the store has caught up with much at once */

#endif
