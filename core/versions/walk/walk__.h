#ifndef VERSIONS_WALK_WALK___H
#define VERSIONS_WALK_WALK___H

#include <sys/param.h>
#include <sys/queue.h>

#include "core/versions/cold/late.h"
#include "core/versions/walk/walk.h"

struct walk_row {
    STAILQ_ENTRY(walk_row) link;
    struct walk_stream *stream;
    size_t bytes;
    struct version version;
    char text[]; /* the value and the content type */
};
STAILQ_HEAD(walk_rows, walk_row);

/* One key's versions, of which a few are read ahead. */
struct walk_stream {
    struct walk_rows rows;
    struct walk_place place; /* of the first row; without one, no version is left before it */
    uint64_t next, last;     /* the numbers that have not been read */
    uint64_t kept, kept_as_of;
    /* The search of the event-time index: the numbers that it has found, and the last version that it has seen. */
    uint64_t low, high, seen_time, seen_number;
    bool opened, low_is_final, searched;
    bool placed; /* before merging: `place` is that of version `next` */
    uint16_t key_size;
    char key[];
};

enum walk_state { WALK_LISTING, WALK_PRUNING, WALK_MERGING, WALK_FAILED };

struct index_walk {
    struct versions *versions;
    struct walk_options options;
    enum walk_state state;
    uint64_t end, bytes;
    struct walk_budget own_budget;

    struct bytes prefixes; /* each with a zero byte */
    size_t prefix;         /* the offset of the first one that is not listed yet */
    struct bytes listed;   /* its last key so far */
    int64_t credit, lap_keys;
    uint32_t keys_left; /* of this call */

    struct walk_stream **streams; /* a min-heap by place, then those that have ended */
    size_t live, count, capacity;
    size_t pruned; /* while pruning, the streams from `live` up to here are NULL */

    struct walk_place reader;  /* `*at` of this call */
    struct walk_place horizon; /* where this lap ends; revision UINT64_MAX: it is the last one */
    uint64_t resume_time;      /* no version that is left for the next lap is older */

    struct late_search late; /* for the one stream that is being opened */

    struct walk_rows merged;
    struct walk_row *current; /* NULL: behind the last one */
    uint32_t merged_count;
    struct walk_place forgotten; /* the highest place and time of the versions that it has let go */
};

static inline bool walk__is_bounded(const struct index_walk *self)
{
    return self->options.object_to != 0;
}

static inline struct walk_place walk__place_of(const struct version *version)
{
    return (struct walk_place){version->revision, version->operation, version->time};
}

static inline bool walk__precedes(struct walk_place a, struct walk_place b)
{
    return a.revision != b.revision ? a.revision < b.revision : a.operation < b.operation;
}

static inline bool walk__excludes(struct walk_place from, struct walk_place place)
{
    return place.time < from.time || walk__precedes(place, from);
}

static inline void walk__move_up(struct walk_place *at, struct walk_place to)
{
    if (walk__precedes(*at, to))
        *at = (struct walk_place){to.revision, to.operation, at->time};
}

static inline void walk__forget(struct index_walk *self, struct walk_place place)
{
    walk__move_up(&self->forgotten, place);
    self->forgotten.time = MAX(self->forgotten.time, place.time);
}

/* ---- heap.c ---- */

void walk__push(struct index_walk *self, struct walk_stream *stream);
/* After the first stream has moved on. It stays the first if its place is the same. */
void walk__reorder(struct index_walk *self);
/* The walk fails instead if it has memory for only a few streams. */
void walk__begin_pruning(struct index_walk *self);
/* Bounded work. BUSY, or an error. */
enum sluice_status walk__prune_some(struct index_walk *self) SLUICE_MUST_CHECK;

/* ---- stream.c ---- */

/* Zeroed, and counted until the lap's end or walk__free. */
void *walk__allocate(struct index_walk *self, size_t bytes);
void walk__free(struct index_walk *self, void *memory, size_t bytes);
/* Bounded work for a stream without rows. It may find none. What it has found also counts after an error.
 * While the walk is pruning, it only places the stream. */
enum sluice_status walk__read_ahead(struct index_walk *self, struct walk_stream *stream) SLUICE_MUST_CHECK;
/* GONE: retention or a purge has removed the version. */
enum sluice_status walk__check_kept(struct index_walk *self, const struct walk_row *row) SLUICE_MUST_CHECK;

#endif
