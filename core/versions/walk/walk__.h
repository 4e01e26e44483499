#ifndef VERSIONS_WALK_WALK___H
#define VERSIONS_WALK_WALK___H

#include <sys/queue.h>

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
    uint16_t key_size;
    char key[];
};

enum walk_state { WALK_LISTING, WALK_MERGING, WALK_FAILED };

struct index_walk {
    struct versions *versions;
    struct walk_options options;
    enum walk_state state;
    uint64_t end, bytes;
    struct walk_budget own_budget;

    struct bytes prefixes; /* those that are not listed yet, each with a zero byte */
    struct bytes listed;   /* the last key of the first one */
    uint64_t credit;       /* keys */
    uint32_t keys_left;    /* of this call */

    struct walk_stream **streams; /* a min-heap by place, then those that have ended */
    size_t live, count, capacity;

    struct walk_rows merged;
    struct walk_row *current; /* NULL: behind the last one */
    uint32_t merged_count;
    struct walk_place forgotten; /* the highest place and time of the rows that have left `merged` */
};

static inline bool walk__is_bounded(const struct index_walk *self)
{
    return self->options.object_to != 0;
}

static inline struct walk_place walk__place_of(const struct version *version)
{
    return (struct walk_place){version->revision, version->operation, version->time};
}

/* ---- stream.c ---- */

/* Zeroed, and counted until the walk's end or walk__free_row. */
void *walk__allocate(struct index_walk *self, size_t bytes);
void walk__free_row(struct index_walk *self, struct walk_row *row);
/* Bounded work for a stream without rows. It may find none. What it has found also counts after an error. */
enum sluice_status walk__read_ahead(struct index_walk *self, struct walk_stream *stream) SLUICE_MUST_CHECK;
/* GONE: retention or a purge has removed the version. */
enum sluice_status walk__check_kept(struct index_walk *self, const struct walk_row *row) SLUICE_MUST_CHECK;

#endif
