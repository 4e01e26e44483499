/* The memory twin: one shard's history, or its recent part, in memory. Private to core/versions.
 *
 * Objects hang in a hash table (found by key) and in a skip list (found in key order; Pugh, 1990). Each holds its
 * versions in order: the numbers are contiguous and end with the newest one, so a version is found by subtraction and a
 * time by binary search. Entries stand in a deque by revision. Values are never copied: an object's versions and the
 * deque refer to the body of the entry that brought them.
 *
 * Over a store the hot part may let go of what the store has. It goes in the order of revisions: first entries leave
 * the deque, and with them the versions that have a successor; then newest versions that nobody asked for lately
 * (CLOCK; Corbató, 1968): their value first, the rest a round later, since knowing number, time and place of a newest
 * version saves the next put or read of the key a search in the store. */
#ifndef VERSIONS_HOT_H
#define VERSIONS_HOT_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/memory/buf.h"
#include "core/base/text.h"
#include "core/versions/entry.h"
#include "core/versions/rules/schedule.h"
#include "core/versions/versions.h"

#define HOT_HEIGHT_MAX 20u
#define HOT_RING_CHUNK 512u

/* Beside VERSION_… in a version's flags, and seen by nobody else: */
#define HOT_COPIED 64u  /* the body is its own copy, whose offsets are not those of the entry */
#define HOT_BARE   128u /* the value is in the store alone; the body is a struct hot_bare, key and content type */
#define HOT_FLAGS  (HOT_COPIED | HOT_BARE)

struct hot_bare {
    uint32_t key_offset, type_offset; /* in the entry's body, as the version's value_offset is; both 0: not known */
};

struct hot_version {
    uint64_t revision;
    uint64_t time;
    uint64_t object_time;
    struct buf *body; /* one reference */
    uint32_t value_offset, value_size;
    uint32_t key_offset : 27;
    uint32_t tied : 1;      /* VERSION_TIED */
    uint32_t corrected : 1; /* VERSION_CORRECTED */
    uint32_t imported : 1;  /* VERSION_IMPORTED */
    uint32_t backdated : 1; /* VERSION_BACKDATED */
    uint32_t type_offset : 27;
    uint32_t type_size_high : 5; /* see hot_type_size */
    uint16_t operation : 10;
    uint16_t ahead : 6; /* the VERSION_AHEAD bits, for which `flags` has no room */
    uint8_t type_size_low;
    uint8_t flags;
    uint32_t charge; /* bytes accounted for this version's part of the body */
    /* On the object clock: the subtrees, as distances to their roots' numbers; 0: none. */
    int32_t earlier, later;
};
_Static_assert(sizeof(struct hot_version) == 64, "a binary search by time touches one cache line a step");
#define HOT_OPERATION_MAX   1023u
#define HOT_TYPE_OFFSET_MAX ((1u << 27) - 1)
_Static_assert(ENTRY_BODY_BYTES_MAX <= HOT_TYPE_OFFSET_MAX, "a content type lies within an entry's body");

static inline uint32_t hot_type_size(const struct hot_version *version)
{
    return (uint32_t)version->type_size_high << 8 | version->type_size_low;
}

/* Its VERSION_… flags. */
static inline uint32_t hot_flags(const struct hot_version *version)
{
    return (version->flags & ~HOT_FLAGS) | (uint32_t)version->ahead << VERSION_AHEAD_SHIFT |
           (version->tied ? VERSION_TIED : 0) | (version->corrected ? VERSION_CORRECTED : 0) |
           (version->imported ? VERSION_IMPORTED : 0) | (version->backdated ? VERSION_BACKDATED : 0);
}

/* An old version that a hold keeps, apart from those that follow each other. */
struct hot_aside {
    uint64_t number;
    struct hot_version version;
};

struct hot_object {
    struct hot_object *next; /* of the bucket */
    uint64_t hash;
    struct hot_version *versions; /* [start, start + count), oldest first; number first + i */
    uint64_t first;
    uint64_t clocked;                /* the root of its object clock: a version's number; 0: none is on it */
    uint32_t start, count, capacity; /* capacity 1: versions points at `one` */
    uint16_t key_size;
    uint8_t height;
    bool referenced; /* since the clock's hand last passed */
    bool pending;    /* named by the entry that is being applied */
    bool scheduled;  /* see schedule_note */
    struct hot_version one;
    struct hot_aside *aside; /* by rising number; over a store until it has them */
    uint32_t aside_count, aside_capacity;
    struct hot_object *forward[]; /* `height` links, then the key */
};

struct hot_slot {
    uint64_t ballot, opened, time, epoch;
    struct buf *body; /* one reference, or NULL */
    uint32_t body_crc;
    uint32_t body_size; /* so that adding up sizes touches no body */
    uint16_t kind;
    uint16_t made_count;
    uint32_t dead_bytes; /* of the values in the body whose versions have gone */
    union {
        struct hot_object *one;
        struct hot_object **many; /* made_count > 1: heap */
    } made;
};

/* The kind of a slot whose revision is left out: compaction dropped it, or a snapshot did not have it. */
#define HOT_GAP UINT16_MAX

/* An entry that stays for long. */
struct hot_kept {
    uint64_t revision;
    struct hot_slot slot;
};

struct hot_table {
    struct hot_object **buckets;
    uint64_t mask;
};

struct hot_place {
    size_t size;
    char key[KEY_BYTES_MAX];
};

struct hot {
    struct hot_table table, old; /* old: while the table grows, its buckets move over a few at a time */
    struct hot_object *found;    /* by the last hot_find: a write looks its key up, then applies to it */
    uint64_t moved;              /* buckets of `old` below this have moved */
    uint64_t objects;
    struct hot_object *hand; /* of the clock, which goes round in key order; NULL: at the first */
    uint64_t fruitless;      /* objects that it passed since it last found one that may go */
    uint64_t hash_seed;
    uint64_t level_state;
    struct hot_object *head[HOT_HEIGHT_MAX];
    uint32_t levels;
    struct hot_slot **chunks; /* of HOT_RING_CHUNK slots; chunk 0 holds revision `base` */
    uint64_t chunk_count, chunk_capacity;
    uint64_t base;
    uint64_t first, last;  /* revisions in the deque; empty: first = last + 1 */
    struct hot_kept *kept; /* by revision, all before `first`; without a store alone */
    uint64_t kept_count, kept_capacity;
    uint64_t kept_gaps;    /* of them, those whose entry has gone */
    uint64_t bytes;        /* all that is accounted */
    uint64_t window_bytes; /* of it, what the deque keeps alive */
    bool all_keys;         /* every key that has a version is here */
    bool whole;            /* every version is */
    bool jumps;            /* an object's numbers may: what lay between, or before, has gone */
    /* For reads, and for sweeps without a store. */
    struct counted_cache *counted;
    /* Without a store. */
    struct schedule schedule;
    struct hot_place swept; /* the next object that a scan visits */
};

enum sluice_status hot_init(struct hot *self, uint64_t applied) SLUICE_MUST_CHECK;
/* hot_release.c. Frees it at once, or through the trash. */
void hot_deinit(struct hot *self);
void hot_discard(struct hot *self, struct trash *trash);

/* All or nothing: on failure (MEMORY, INVALID for a number that is not the next) nothing has changed. */
enum sluice_status hot_apply(struct hot *self, const struct entry *entry, const struct version *made,
                             uint32_t made_count) SLUICE_MUST_CHECK;
struct hot_object *hot_find(struct hot *self, struct slice key);
/* The slot of a revision in [first, last]. */
struct hot_slot *hot_slot(const struct hot *self, uint64_t revision);
/* The lowest revision in the deque whose time is above `time`; last + 1 when there is none. */
uint64_t hot_revision_after(const struct hot *self, uint64_t time);
/* Keeps a newest version that was read from the store. Failing to is no error: it is a cache. */
void hot_cache(struct hot *self, const struct version *version);
/* The same of a newest version of which all but the value is known; `type`: its content type. */
void hot_know(struct hot *self, struct slice key, uint64_t number, const struct hot_version *version,
              struct hot_bare places, const char *type);
/* Gives a bare version its value back, as it was read from the store. */
void hot_dress(struct hot *self, struct hot_object *object, const struct version *version);
/* Lets go of what the store has (revisions <= indexed) until `bytes_max` is met, in so many steps at most. */
void hot_evict(struct hot *self, uint64_t indexed, uint64_t bytes_max, uint32_t steps_max);

/* hot_ingest.c. Leaves the revisions up to `until` out. */
enum sluice_status hot_skip(struct hot *self, uint64_t until) SLUICE_MUST_CHECK;
/* Lets go of entries up to there that made no version, looking at so many at most. Returns how far it came. */
#define HOT_COMPACT_ENTRIES 32768u
uint64_t hot_compact(struct hot *self, uint64_t from, uint64_t upto);
/* As hot_apply, of any later revision. */
enum sluice_status hot_append(struct hot *self, const struct entry *entry, const struct version *made,
                              uint32_t made_count) SLUICE_MUST_CHECK;
/* Copies what `out` lacks of a twin without a store; the two share the bodies. AGAIN: it has stopped after the entry
 * that reached `steps` versions. No version may leave `from` until it is done. */
enum sluice_status hot_copy(const struct hot *from, uint32_t group, uint64_t steps, struct hot *out) SLUICE_MUST_CHECK;

/* hot_kept.c: entries of revisions before `first`. The first one from a revision on, or of a later time; NULL: none. */
struct hot_kept *hot_kept_from(const struct hot *self, uint64_t revision);
struct hot_kept *hot_kept_after(const struct hot *self, uint64_t time);
/* Moves what is left of the deque's oldest entries there, up to a revision and `most` at a time. */
enum sluice_status hot_settle(struct hot *self, uint64_t upto, uint32_t most) SLUICE_MUST_CHECK;

/* hot_retain.c: versions that are kept aside, by number, and the newest one of a time; NULL: none. */
const struct hot_aside *hot_aside_find(const struct hot_object *object, uint64_t number);
const struct hot_aside *hot_aside_at(const struct hot_object *object, uint64_t time);
/* Drops what retention does not keep, of revisions up to `upto`: a bounded piece of the keys that are due.
 * `*more`: the keys are not through yet. */
#define HOT_SWEEP_OBJECTS  512u
#define HOT_SWEEP_VERSIONS 2048u
enum sluice_status hot_sweep(struct hot *self, const struct scope_rules *rules, uint64_t upto,
                             bool *more) SLUICE_MUST_CHECK;

/* Drops a bounded number of the key's versions below `floor`. True: there are more. */
bool hot_sweep_floor(struct hot *self, struct slice key, uint64_t floor);

/* The first object whose key is >= `key` (or > with `strictly`); NULL at the end. */
struct hot_object *hot_seek(const struct hot *self, struct slice key, bool strictly);
static inline struct hot_object *hot_next(const struct hot_object *object)
{
    return object->forward[0];
}
static inline const char *hot_key(const struct hot_object *object)
{
    return (const char *)&object->forward[object->height];
}
static inline const struct hot_version *hot_at(const struct hot_object *object, uint64_t number)
{
    return &object->versions[object->start + (uint32_t)(number - object->first)];
}
static inline uint64_t hot_last(const struct hot_object *object)
{
    return object->first + object->count - 1;
}
/* How many of the object's versions have a time <= `time`: they are the first so many. */
uint32_t hot_count_until(const struct hot_object *object, uint64_t time);
/* The same, faster where they are few. */
uint32_t hot_count_oldest(const struct hot_object *object, uint64_t time);
/* Fills `out` with borrowed views: owner is the body, without a reference of its own. A bare version has no value. */
void hot_view(const struct hot_object *object, uint64_t number, bool with_value, struct version *out);
void hot_view_of(const struct hot_object *object, const struct hot_version *version, uint64_t number, bool with_value,
                 struct version *out);

static inline bool hot_is_bare(const struct hot_object *object, uint64_t number)
{
    return (hot_at(object, number)->flags & HOT_BARE) != 0;
}

/* hot_object_time.c: an object's versions in the order of object times, of equal ones in that of their numbers. */
struct hot_instant {
    uint64_t time; /* object time */
    uint64_t number;
};
/* The last version at or before `at` on the object's clock, or (`forward`) the first at or after it. False: none. */
bool hot_clock_seek(const struct hot_object *object, enum clock_index index, const struct hot_instant *at, bool forward,
                    struct hot_instant *out);
void hot__clock_add(struct hot_object *object, uint64_t number);
void hot__clock_remove(struct hot_object *object, uint64_t number);

int hot__compare(const char *a, size_t a_size, const char *b, size_t b_size);
/* hot_order.c: the skip list. */
uint8_t hot__level(struct hot *self);
void hot__order_insert(struct hot *self, struct hot_object *object);
void hot__order_remove(struct hot *self, struct hot_object *object);
/* hot_ring.c: the deque. Makes room for one more slot, so that hot__ring_push cannot fail. */
enum sluice_status hot__ring_reserve(struct hot *self) SLUICE_MUST_CHECK;
struct hot_slot *hot__ring_push(struct hot *self);
void hot__ring_pop(struct hot *self); /* the oldest; its contents are gone already */
/* hot_kept.c: the entry holds nothing any more. */
void hot__slot_clear(struct hot *self, struct hot_slot *slot, bool in_window);
/* The version that the entry made of this object has gone. */
void hot__slot_forget(struct hot *self, uint64_t revision, const struct hot_object *object);
/* hot_ingest.c: the version that the entry made of the object; NULL: it has gone. */
struct hot_version *hot__made_at(const struct hot_object *object, uint64_t revision, uint64_t *number);
/* hot_trim.c: frees the entry's dead bytes if that pays. The log is compacted beyond it. */
void hot__slot_trim(struct hot *self, struct hot_slot *slot, uint64_t revision);
/* hot_retain.c: room for so many more; then all that the object has goes there, since what comes does not follow it. */
enum sluice_status hot__aside_reserve(struct hot *self, struct hot_object *object, uint32_t extra) SLUICE_MUST_CHECK;
void hot__set_all_aside(struct hot_object *object);
void hot__aside_deinit(struct hot *self, struct hot_object *object);
/* hot_evict.c */
/* Gives the version a body of its own where it shares a larger one: what stays for long must not keep its neighbours.
 */
void hot__version_own(struct hot *self, struct hot_version *version, uint32_t key_size);
void hot__version_drop(struct hot *self, struct hot_version *version);
void hot__object_destroy(struct hot *self, struct hot_object *object);
/* Moves so many buckets of the old table over. */
void hot__table_move(struct hot *self, uint32_t buckets);
void hot__table_remove(struct hot *self, struct hot_object *object);

#endif
