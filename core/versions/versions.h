/* The version log: latest, history and time, per shard. Hot (memory) over cold (RocksDB).
 *
 * `struct versions` is one shard's history. Its hot part holds, in memory, every entry that the cold part does not have
 * yet, and as a cache what was recently written or read. Volatile pools have the hot part alone. `struct store` is the
 * cold part: one RocksDB a node for all shards, filled by an index thread behind the log's own segments (wal.h), its
 * own log off. All calls on `versions` are the reactor's; outside a step (step.h), a read may wait for the disk. */
#ifndef VERSIONS_VERSIONS_H
#define VERSIONS_VERSIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/memory/trash.h"
#include "core/base/text.h"
#include "core/versions/entry.h"
#include "protocol/wire.h"

struct versions;
struct store;

/* Flags of a version. hot.h has its own use for the bits 64 and 128. */
#define VERSION_TOMBSTONE 1u
#define VERSION_DELTA     2u /* it builds on the version before it, which must stay as long as this one does */
#define VERSION_LATE      8u /* below cluster level 8: its object time was final already; see struct versions_late */
/* This version, or one before it of the same key, came with an object time: from there on a key's versions are found by
 * object time through an index of their own. Those before are in order by themselves, and cost nothing. */
#define VERSION_OBJECT_TIME 16u
#define VERSION_RESTORED    32u /* from a backup: `time` is its own, earlier than that of the entry that brought it */
/* From cluster level 4: the highest class (see struct versions_ahead) of this version and the key's earlier ones. */
#define VERSION_AHEAD_SHIFT 9
#define VERSION_AHEAD       (63u << VERSION_AHEAD_SHIFT)
/* From cluster level 5, without VERSION_LATE: no earlier version of the key has a later object time. With VERSION_TIED,
 * one may have the same. This still bounds those versions after retention has removed them. */
#define VERSION_IN_ORDER 4u
#define VERSION_TIED     32768u
/* From cluster level 5, VERSION_TIED without VERSION_IN_ORDER: the key was purged or removed altogether, and this
 * version begins to write its past again. Reads by object time no longer take the removed versions into account. */
#define VERSION_REIMPORTED VERSION_TIED
/* From cluster level 5, both bits: a lambda's result that is late only because its pipeline lagged. Lambdas see it
 * before the other late versions count. */
#define VERSION_DELAYED (VERSION_LATE | VERSION_IN_ORDER)
/* From cluster level 6: this version, or an earlier one of the key, is a correction (corrections.h). */
#define VERSION_CORRECTED 64u
/* From cluster level 6: this version, or an earlier one of the key, is backdated or a correction (counted.h). */
#define VERSION_IMPORTED 128u
/* From cluster level 8: a plain put that was older than its key's current value (readings/backdated.h). */
#define VERSION_BACKDATED 256u
#define VERSION_FLAGS                                                                                                  \
    (VERSION_TOMBSTONE | VERSION_DELTA | VERSION_LATE | VERSION_OBJECT_TIME | VERSION_RESTORED | VERSION_AHEAD |       \
     VERSION_IN_ORDER | VERSION_TIED | VERSION_CORRECTED | VERSION_IMPORTED | VERSION_BACKDATED)

#define VERSION_PART 0x20000u /* what was read is a part of the value: see versions_read_as */
/* Never stored. The value is corrupt and no replica could repair it: `value` is NULL, and the rest is right. */
#define VERSION_LOST 0x10000u

static inline uint32_t version_ahead_class(uint32_t flags)
{
    return (flags & VERSION_AHEAD) >> VERSION_AHEAD_SHIFT;
}

static inline bool version_is_in_order(uint32_t flags)
{
    return (flags & VERSION_DELAYED) == VERSION_IN_ORDER;
}

static inline bool version_is_reimported(uint32_t flags)
{
    return (flags & (VERSION_TIED | VERSION_IN_ORDER)) == VERSION_REIMPORTED;
}

static inline bool version_is_delayed(uint32_t flags)
{
    return (flags & VERSION_DELAYED) == VERSION_DELAYED;
}

/* Is a version with these flags in an index by object time? */
static inline bool version_is_clocked(uint32_t flags)
{
    return (flags & (VERSION_OBJECT_TIME | VERSION_LATE)) != 0;
}

/* Those indexes. A read takes the first one, the first two, or all. */
enum clock_index : uint8_t { CLOCK_ON_TIME, CLOCK_DELAYED, CLOCK_LATE };

static inline enum clock_index version_clock_index(uint32_t flags)
{
    return (flags & VERSION_LATE) == 0 ? CLOCK_ON_TIME : version_is_delayed(flags) ? CLOCK_DELAYED : CLOCK_LATE;
}

/* One version of one object. Borrowed views into `owner` (one reference held by whoever holds the struct; NULL when all
 * is borrowed from the caller). */
struct version {
    const char *key;
    const char *content_type;
    const void *value; /* NULL when it was not asked for */
    uint32_t key_size;
    uint32_t content_type_size;
    uint32_t value_size; /* the object's size also when value is NULL */
    uint32_t flags;      /* VERSION_… */
    uint64_t version;
    uint64_t revision;
    uint64_t time; /* platform time (HLC) */
    uint64_t object_time;
    uint32_t operation;  /* index within the entry's batch */
    uint32_t value_from; /* of VERSION_PART: the place in the whole at which `value` begins */
    struct buf *owner;
};
void version_release(struct version *version);
/* Is this the time of a version that an entry of that time made? */
static inline bool version_time_fits(uint32_t flags, uint64_t time, uint64_t entry_time)
{
    return (flags & VERSION_RESTORED) != 0 ? time < entry_time : time == entry_time;
}

/* A durable fact of the shard's state machine beside the versions (idempotency records, closed prefixes, cursors).
 * Empty value: forget it. */
struct versions_fact {
    struct slice name;  /* at most 64 bytes */
    struct slice value; /* at most 64 KiB */
    bool fresh;         /* the shard has no fact of this name: if it is forgotten soon, it need not be written */
};

/* The cache that the shards of one thread share: one may have all of it while the others need little, and each keeps
 * its part once it is short. Zeroed but for `bytes_max` at first. */
struct versions_cache {
    uint64_t bytes_max, bytes;
    uint32_t shards;
    uint64_t hits, misses; /* looks at one version that memory answered, and that went to the store */
};

struct versions_options {
    uint32_t group;
    uint64_t epoch;
    struct store *store;    /* NULL: memory alone (volatile pools, the simulator) */
    uint64_t hot_bytes_max; /* cache beyond what the store lacks; an eighth more is for values rebuilt from deltas */
    struct versions_cache *cache; /* with a store: takes the place of hot_bytes_max, and outlives this; NULL: none */
    struct trash *trash;          /* takes what is dropped as a whole, and outlives this; NULL: that is freed at once */
};

/* CONFLICT: the store holds a later epoch of the group (the map is older than the data). What it holds of an earlier
 * one is erased. */
enum sluice_status versions_create(const struct versions_options *options, struct versions **out) SLUICE_MUST_CHECK;
void versions_destroy(struct versions *self);
/* Forgets everything of the group, in the store too (a dropped pool or epoch). */
enum sluice_status versions_erase(struct versions *self) SLUICE_MUST_CHECK;

/* Highest revision applied; after create: what the store had durably. `*time` is that entry's HLC. */
uint64_t versions_applied(const struct versions *self, uint64_t *time);
/* Applies one stable entry (revision = applied + 1) with the versions that it made and the facts that it changed. The
 * entry's body is referenced, not copied: keys, content types and values of `made` lie within it, and each key occurs
 * once. Of a version with VERSION_DELTA `value` is a struct wire_delta that is settled, with its patch behind it, and
 * value_size the whole value's. Times never fall. All or nothing. MEMORY; INVALID (a key that no check let pass, a
 * number that is not the next); INTERNAL (a time before the last one's); the store's error when it cannot go on. Waits
 * only while the store is more than 64 MiB or 65,536 entries behind. */
enum sluice_status versions_apply(struct versions *self, const struct entry *entry, const struct version *made,
                                  uint32_t made_count, const struct versions_fact *facts,
                                  uint32_t fact_count) SLUICE_MUST_CHECK;
/* The store says that it has everything up to `revision`: the hot part may let go. */
void versions_indexed(struct versions *self, uint64_t revision);
/* Calls back for each fact as of `applied`: at start, and for a snapshot. Waits for the store to have what was applied;
 * one fact at a time is in memory. */
enum sluice_status versions_facts(struct versions *self, void (*each)(void *arg, struct slice name, struct slice value),
                                  void *arg) SLUICE_MUST_CHECK;
/* Without a store: drops a fact that its owner holds by itself from now on. */
void versions_forget_fact(struct versions *self, struct slice name);

/* Reads. Values are whole: what was kept as deltas is rebuilt. OK fills `out` (release it); NOT_FOUND: no such key or
 * version, ever; a tombstone is OK with its flag set. GONE: retention dropped it. CORRUPT: found damaged. */
enum sluice_status versions_latest(struct versions *self, struct slice key, bool with_value,
                                   struct version *out) SLUICE_MUST_CHECK;
/* The same without the value. It may borrow instead of taking a reference: use it before any other call on `self`, and
 * release it all the same. */
enum sluice_status versions_peek(struct versions *self, struct slice key, struct version *out) SLUICE_MUST_CHECK;
enum sluice_status versions_by_version(struct versions *self, struct slice key, uint64_t version, bool with_value,
                                       struct version *out) SLUICE_MUST_CHECK;
/* Puts of these keys are about to be applied, as after a start: what they follow is looked up for many at once, by
 * threads that this waits for, which puts the keys in order. Without it, or where it fails, each looks for itself. */
void versions_learn(struct versions *self, struct slice *keys, uint32_t count);
/* How the reads of a step take a value that only the store has and that is long (a MiB or more). */
struct versions_manner {
    uint64_t offset, size; /* so much of it is enough: VERSION_PART says that no more has come. Size 0: the whole */
};
extern const struct versions_manner versions_patient; /* whole values */
/* Begins a step (step.h), in which any read may answer AGAIN, or (NULL) ends it. versions_awaited gives what to wait
 * for, to be released once the step has been repeated. */
void versions_read_as(struct versions *self, const struct versions_manner *manner);
struct versions_fetch;
struct versions_fetch *versions_awaited(struct versions *self);
/* Puts what is awaited, or (`done`: the read has got what it wanted) nothing, in the place of what was. */
void versions_await(struct versions *self, struct versions_fetch **at, bool done);
/* NULL is fine for both: done, and nothing. Before the versions are destroyed. */
bool versions_fetch_done(const struct versions_fetch *self);
void versions_fetch_release(struct versions_fetch *self);
/* After a read that gave CORRUPT: the revision whose entry can't be read, where that is another than the version's own
 * (one that it builds on); else 0. Told once. */
uint64_t versions_damaged(struct versions *self);
/* What a patch of the key would build on: its newest version, and what that is if it is a delta itself; else *delta is
 * all zero but for the size. The value comes with it where it was asked for, or is no delta. */
enum sluice_status versions_tip(struct versions *self, struct slice key, bool with_value, struct version *out,
                                struct wire_delta *delta) SLUICE_MUST_CHECK;
/* The newest version with platform time <= time. */
enum sluice_status versions_by_time(struct versions *self, struct slice key, uint64_t time, bool with_value,
                                    struct version *out) SLUICE_MUST_CHECK;

/* Retention: what the shard's log decided, as every replica applied it. Reads follow it at once and alike, whatever of
 * it has been carried out here: what has gone is GONE, and never another value. */
#define VERSIONS_RULES_MAX 8u
#define VERSIONS_HOLDS_MAX 64u
struct versions_rule {
    uint64_t time; /* of each object's versions up to this time the newest `keep` stay, and all later ones */
    uint64_t keep; /* 1 … */
};
struct versions_retention {
    struct versions_rule rules[VERSIONS_RULES_MAX]; /* by rising time and rising keep */
    uint32_t rule_count;                            /* 0: everything stays */
    uint32_t hold_count;
    uint64_t holds[VERSIONS_HOLDS_MAX]; /* rising times: what was each object's newest version then stays, too */
    /* A tombstone up to this time has gone where nothing follows it; none of those had a number above that one. */
    uint64_t purged_time, purged_version;
    uint64_t ahead; /* no version without a class had an object time later than its platform time by more */
};
/* A purged_time that no tombstone has. It says that the first rule only closes the gaps of a restored cut, and so
 * spares the readings that the cut has carried (protocol/backup/restored_order.h). It ends when a policy's rule
 * replaces that one. */
#define VERSIONS_SPARES_READINGS 2u
/* A read by object time is GONE where a dropped version of the key may have been the answer, so it needs a bound on the
 * object times that were dropped. A version whose object time leads its platform time by less than 2^(c + 1) ns, and
 * by at least 2^c, is of class c >= 1. A key's flags give its highest class, and this table gives the range of object
 * times that each class has had in the shard. Stored as a fact: the layout is frozen. */
#define VERSIONS_AHEAD_CLASSES 64u
struct versions_ahead {
    struct {
        uint64_t first, last; /* last 0: the class has had no version */
    } classes[VERSIONS_AHEAD_CLASSES];
};
void versions_set_ahead(struct versions *self, const struct versions_ahead *ahead);
/* Late versions are on the object clock as known from `since` on, unless they were imported again before that. Stored
 * in a fact: the layout is frozen. */
struct versions_late {
    uint64_t since; /* 0: they do not count yet, or the shard has none */
    uint64_t until; /* their object times are below this */
};
void versions_set_late(struct versions *self, struct versions_late late);
/* Adds a rule; those that it makes needless go. */
void versions_retention_rule(struct versions_retention *self, uint64_t time, uint64_t keep);
/* What once was dropped stays so: a rule goes only where another one drops all that it did, and holds are of times at
 * which nothing had gone yet. */
void versions_retain(struct versions *self, const struct versions_retention *retention);
/* Rises with each versions_retain: what could be read before may have gone since. */
uint64_t versions_retained(const struct versions *self);
/* Carries it out: memory and disk are given back, a bounded piece with each call, of entries up to versions_gaps alone.
 * `*more`: call again soon. */
enum sluice_status versions_sweep(struct versions *self, bool *more) SLUICE_MUST_CHECK;
/* What is here, whatever the rules say: version `number`, or (0) the newest with platform time <= time. Whoever copies
 * a replica needs all that others build on, and what says until when a held version was there. */
enum sluice_status versions_here(struct versions *self, struct slice key, uint64_t number, uint64_t time,
                                 struct version *out) SLUICE_MUST_CHECK;
/* From this revision on nothing has gone, and nothing that came after this time (0: nothing at all). */
uint64_t versions_whole_from(const struct versions *self);
uint64_t versions_whole_after(const struct versions *self);

/* Borrowed, but whoever wants to keep it may take a reference on its owner. False stops. It must not change the
 * versions. */
typedef bool (*versions_visit)(void *arg, const struct version *version);
struct versions_range {
    struct slice prefix; /* plain bytes; empty: all */
    struct slice except; /* keys that begin so are passed over, unread; empty: none */
    struct slice after;  /* keys strictly greater; empty: from the start */
    uint64_t at;         /* the newest version with time <= at of each key; UINT64_MAX: latest */
    bool tombstones;     /* visit them too */
    bool values;
    bool by_object_time; /* `at` is an object time; see versions_by_object_time, for `known` too */
    uint64_t known;
    bool delayed; /* by object time: as versions_joined_at */
    bool
        provisional; /* by object time, and not final: a key that is GONE and has had future object times is left out */
    bool skip_purged; /* a key whose version at that time was purged is left out, instead of GONE */
    /* Called with the visitor's argument for each key that is not visited (deleted, not there yet, excepted). False
     * stops. NULL: none. */
    bool (*skipped)(void *arg, struct slice key);
};
/* In key order (bytewise). */
enum sluice_status versions_list(struct versions *self, const struct versions_range *range, versions_visit visit,
                                 void *arg) SLUICE_MUST_CHECK;
/* Lets a walk with values leave one out, if it can read the scalar at this path alone. The version's `value` is then
 * NULL, and `text` is valid during its visit. */
struct versions_member {
    const struct reading_path *path;
    struct slice text;
};
struct versions_span {
    uint64_t version_from, version_to; /* inclusive; 0 and UINT64_MAX for all */
    uint64_t time_from, time_to;       /* platform time, inclusive */
    bool descending;
    bool values;
    struct versions_member *member; /* may be NULL */
};
enum sluice_status versions_history(struct versions *self, struct slice key, const struct versions_span *span,
                                    versions_visit visit, void *arg) SLUICE_MUST_CHECK;
/* The object clock shows a key as its sensor saw it: at a time it stands at the version with the highest object time up
 * to then, of several at the highest number. Tombstones are on it too; a version without an object time has its
 * platform time. `known`: as it was known at that platform time (UINT64_MAX: now); that costs a step for each version
 * that came since and belongs before `time`. */
enum sluice_status versions_by_object_time(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                           bool with_value, struct version *out) SLUICE_MUST_CHECK;
/* The same, with the versions that have VERSION_DELAYED even if late versions do not count. */
enum sluice_status versions_joined_at(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                      bool with_value, struct version *out) SLUICE_MUST_CHECK;
/* Adds VERSION_IN_ORDER, VERSION_TIED or VERSION_REIMPORTED to a version that is about to follow `latest` (number 0:
 * there is none). */
enum sluice_status versions_mark_order(struct versions *self, const struct version *latest,
                                       struct version *next) SLUICE_MUST_CHECK;
/* Lets the reads by object time with a `known` that follow stop and go on later. Such a read answers AGAIN once it has
 * used up `steps`, and when it is asked again with the same search, it continues where it was. */
struct versions_search {
    uint32_t steps;    /* versions that may still be skipped */
    bool stopped;      /* AGAIN was for want of steps */
    uint16_t key_size; /* 0: no read is under way */
    uint64_t last, object_time, number;
    char key[KEY_BYTES_MAX];
};
void versions_search_with(struct versions *self, struct versions_search *search);
struct versions_timeline {
    uint64_t from, to; /* object times, inclusive */
    /* Goes on behind this version: the walk's first object time is its own (`from`, or descending `to`). 0: begins. */
    uint64_t behind;
    uint64_t known; /* not 0: says whether late versions count, and later commits do not make up for removed ones */
    bool delayed;   /* as versions_joined_at */
    bool on_time;   /* without any late version */
    bool retained;  /* visits what is left of the span, instead of GONE */
    bool descending;
    bool values;
    struct versions_member *member; /* may be NULL */
};
/* In the order of the object clock. */
enum sluice_status versions_object_history(struct versions *self, struct slice key,
                                           const struct versions_timeline *span, versions_visit visit,
                                           void *arg) SLUICE_MUST_CHECK;
/* How many versions, tombstones included, lie under a pool prefix (text_prefix_holds); stops counting at `limit`. Where
 * retention has dropped any: how many objects. */
enum sluice_status versions_count(struct versions *self, struct slice prefix, uint64_t limit,
                                  uint64_t *out) SLUICE_MUST_CHECK;

/* The stable entry at `revision`, with one reference on its body. NOT_FOUND beyond applied; GONE: compaction or a
 * snapshot left it out; CORRUPT: damaged, see versions_repair. */
enum sluice_status versions_entry(struct versions *self, uint64_t revision, struct entry *out) SLUICE_MUST_CHECK;
/* The same without the body, which may be corrupt. */
enum sluice_status versions_header(struct versions *self, uint64_t revision, struct entry *out) SLUICE_MUST_CHECK;
/* Would these two have to read from the disk? */
bool versions_on_disk_only(const struct versions *self, uint64_t revision);
/* The lowest revision whose entry has time > `time` (applied + 1 when there is none): where a watch resumes. */
enum sluice_status versions_revision_after(struct versions *self, uint64_t time, uint64_t *out) SLUICE_MUST_CHECK;
uint64_t versions_hot_bytes(const struct versions *self);
/* How many of the latest entries, `most` at most, take no more than so many bytes: of those that lie in a row in
 * memory; where they all do, `most`. */
uint64_t versions_tail(const struct versions *self, uint64_t bytes, uint64_t most);

/* The first revision at or after `revision` whose entry is retained. NOT_FOUND: none up to applied. */
enum sluice_status versions_next(struct versions *self, uint64_t revision, uint64_t *next) SLUICE_MUST_CHECK;
/* Drops entries up to `upto` that made no version (ballots' first ones, cursors, members, changes of the map,
 * conditions that failed), by and by. Everything else stays what it was. BUSY, MEMORY: ask again some time. */
enum sluice_status versions_compact(struct versions *self, uint64_t upto) SLUICE_MUST_CHECK;

/* Revisions up to here may be left out; all beyond are kept. */
uint64_t versions_gaps(const struct versions *self);

/* Taking in a snapshot: retained entries beyond what was applied, in order and perhaps with gaps, then the facts.
 * Nothing of it can be read before the end: until then all answers, versions_applied too, are those of before; and
 * versions_apply may go on meanwhile, which the snapshot then does not disturb.
 *
 * begin: `*position` tells up to where everything retained is held already: applied, or what an attempt that was broken
 * off, by a crash too, had brought (durably, before a crash). It may be called again at any time. `anew`: what attempts
 * have brought does not count, and is to come again. */
enum sluice_status versions_ingest_begin(struct versions *self, bool anew, uint64_t *position) SLUICE_MUST_CHECK;
/* Before begin: names the cluster's generation. What attempts have brought in another one is discarded, since a forced
 * recovery can lose committed entries. */
enum sluice_status versions_ingest_generation(struct versions *self, uint32_t generation) SLUICE_MUST_CHECK;
/* Without a store, begin first copies the index of what is here. This does that copying, about `steps` versions at a
 * time; AGAIN: there is more. Sweeps pause until it is done, or until an entry is applied, which undoes it. */
enum sluice_status versions_ingest_prepare(struct versions *self, bool anew, uint64_t steps) SLUICE_MUST_CHECK;
/* One entry beyond the position, with those of its versions that are retained (as in versions_apply, but a key's first
 * one may have any number). Waits while the store is more than its bound behind: memory is bounded. INVALID: it does
 * not follow; CONFLICT: no begin (memory alone). */
enum sluice_status versions_ingest_entry(struct versions *self, const struct entry *entry, const struct version *made,
                                         uint32_t made_count) SLUICE_MUST_CHECK;
/* Should the sender pause, before versions_ingest_entry comes to wait? store_fd rings as the store catches up. */
bool versions_ingest_crowded(const struct versions *self);
/* While this is set, the end becomes durable only with the store's next flush, and a crash can undo it. */
void versions_ingest_defer_flush(struct versions *self, bool defers);
/* The end: `applied` becomes `upto`, its time `time`, and the facts these, instead of all others, in one atomic step
 * that is durable on return (the caller waits for one flush). INVALID: something held lies beyond `upto`, or `upto` was
 * applied already; nothing has changed then. */
enum sluice_status versions_ingest_finish(struct versions *self, uint64_t upto, uint64_t time,
                                          const struct versions_fact *facts, uint64_t fact_count) SLUICE_MUST_CHECK;

/* Writes an entry back that was found damaged (CORRUPT); durable on return. INVALID: it is none of this group and
 * epoch, not applied, or its body does not fit its checksum. CONFLICT: it contradicts what can still be read of the
 * damaged one or of its neighbours. */
enum sluice_status versions_repair(struct versions *self, const struct entry *entry) SLUICE_MUST_CHECK;

/* The store: one a node. `index thread` inside: versions_apply hands batches to it and never waits, unless it is more
 * than a stated bound behind. */
struct store_options {
    const char *path;        /* a directory; created */
    uint64_t cache_bytes;    /* for RocksDB, and as many again for the index in memory; 0: 128 MiB */
    uint32_t blob_bytes_min; /* values of at least this many bytes go to blob files; 0: 512 */
    bool memory;             /* RocksDB on its in-memory environment, for tests */
    /* Not NULL: a store that is damaged beyond single entries is renamed `path`.damaged-TIME and an empty one opened;
     * then, and at each start until store_settle, this becomes true: every group may have lost what it held. NULL: that
     * is an error (CORRUPT). */
    bool *set_aside;
    /* What may still be written to the file system of `path`, and what it holds in all; NULL: store_free_bytes. */
    uint64_t (*free_bytes)(const char *path, uint64_t *total);
    const struct value_device *value_device; /* NULL: files in `path`, or none with `memory` */
    bool logged; /* a WAL uses the value files too, so nothing is freed before store_settle */
};
enum sluice_status store_open(const struct store_options *options, struct store **out, char *error,
                              size_t error_size) SLUICE_MUST_CHECK;
/* For wal_options: the value files, if any, and up to which revision the store has the group in this epoch. */
struct value_files *store_value_files(struct store *self);
uint64_t store_applied(const struct store *self, uint32_t group, uint64_t epoch);
/* The WAL is open. It is durable there (wal_options.lost) if the store before this one was set aside. */
enum sluice_status store_settle(struct store *self) SLUICE_MUST_CHECK;
/* Has anything met a table that can't be read in places? Entries can be mended, what finds them can't, and the store
 * will end once it has to merge that table. Any thread. */
bool store_damaged(const struct store *self);
/* Tables are merged no more, so that what is damaged of them does no further harm before the next start. */
void store_rest(struct store *self);
/* The next store_open sets the store aside. Whoever calls for that may look before whether it is the time for it. */
enum store_verdict {
    STORE_SOUND,
    STORE_CONDEMNED, /* it can also be used as it is, once store_pardon has been called */
    STORE_UNUSABLE,  /* the process that used it could not go on */
};
void store_condemn(struct store *self, enum store_verdict verdict);
enum store_verdict store_verdict(const char *path);
enum sluice_status store_pardon(const char *path) SLUICE_MUST_CHECK;
/* Is there none yet that was set aside, and room for another one as large? False: `why` not. */
bool store_has_room_aside(const char *path, char *why, size_t why_size);
/* From now on what is written may be of this format: a release that does not read it refuses the store. Reactor. */
enum sluice_status store_use_format(struct store *self, uint32_t format) SLUICE_MUST_CHECK;
/* The cluster map's count of restores that the shards in this store belong to; 0 in a new store. */
uint64_t store_restores(const struct store *self);
/* Durable on return, like all erasures before it. */
enum sluice_status store_set_restores(struct store *self, uint64_t restores) SLUICE_MUST_CHECK;
/* Does it hold nothing of any group? */
bool store_empty(const struct store *self);
/* The first group from `from` on that it holds anything of; false: none. */
bool store_next_group(const struct store *self, uint32_t from, uint32_t *group);
/* Erases, durably, what it holds of a group that nobody has opened. */
enum sluice_status store_erase(struct store *self, uint32_t group) SLUICE_MUST_CHECK;
/* The same without waiting: the index thread does it. Opening the group meanwhile waits for that. */
enum sluice_status store_erase_later(struct store *self, uint32_t group) SLUICE_MUST_CHECK;
/* Is such an erasure still under way? */
bool store_erasing(struct store *self);
/* Waits for the index thread, flushes, closes. All versions must be destroyed before. */
void store_close(struct store *self);
/* Readable when store_poll has news. */
int store_fd(const struct store *self);
/* News for the reactor: `group` has all revisions up to `indexed` in the store (readable there), and all up to
 * `durable` on disk: log segments below that may be recycled. `error` is not OK when the store can't go on (it says so
 * in the log; the node must stop). */
typedef void (*store_news)(void *arg, uint32_t group, uint64_t indexed, uint64_t durable);
enum sluice_status store_poll(struct store *self, store_news news, void *arg) SLUICE_MUST_CHECK;
/* Asks the index thread to flush what it has, so that segments can be recycled; news follow. */
void store_flush(struct store *self);
/* Is the index thread so far behind that versions_apply may soon wait? store_fd rings as it catches up. */
bool store_behind(const struct store *self);
/* Of the part of the index that is kept in memory. Any thread. */
struct store_figures {
    uint64_t index_hits, index_misses; /* looks for one version that it answered, and that went to RocksDB */
    uint64_t index_bytes;
};
struct store_figures store_figures(const struct store *self);
/* Is there too little room on the disk to flush? What was written stays in memory and in the log until there is: a
 * flush that fails for want of room would end the store. Any thread. */
bool store_full(const struct store *self);
/* Bytes that may still be written to the file system of `path`; 0 when it cannot be asked. For the node's check before
 * it takes writes. */
uint64_t store_free_bytes(const char *path, uint64_t *total);

#endif
