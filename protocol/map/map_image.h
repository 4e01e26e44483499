/* The restore of an image, as the cluster map records it. See docs/design/images.md. */
#ifndef SLUICE_MAP_IMAGE_H
#define SLUICE_MAP_IMAGE_H

#include <stdint.h>

struct json_t;
struct map;

#define MAP_IMAGE_LEVEL        8U
#define MAP_IMAGE_SPANS_MAX    128U
#define MAP_IMAGE_SHARD_MAX    (1U << 24) /* the highest number of a shard that a restore takes */
#define MAP_IMAGE_RESTORES_MAX 250000U

enum map_image_phase {
    MAP_IMAGE_NONE,    /* no restore is running */
    MAP_IMAGE_CLOSED,  /* the store refuses its clients, but still has its own shards */
    MAP_IMAGE_LOADING, /* the map has the image's shards, which no node opens; each one's founder gets its data */
    MAP_IMAGE_COPYING, /* the founders fill the other replicas */
    MAP_IMAGE_PAUSED,  /* the store serves reads and admins, but no lambda runs and nothing ages */
};

/* What a restore can leave out of the image's map. */
enum map_image_part {
    MAP_IMAGE_LAMBDAS = 1, /* with graphs and signing keys */
    MAP_IMAGE_HOLDS = 2,
    MAP_IMAGE_MIRRORS = 4,
    MAP_IMAGE_SELECTORS = 8,
};

/* All zero: the store was never restored from an image. */
struct map_image {
    enum map_image_phase phase;
    uint32_t omitted;    /* enum map_image_part */
    bool interrupted;    /* a node has restarted, so the restore must begin again */
    uint64_t since;      /* the epoch of the map that closed the store, and then of the one that discarded its shards */
    uint64_t restores;   /* rises when a restore discards the shards, to above the image's own count too */
    uint64_t at_ns;      /* the image's time */
    uint64_t resumed_ns; /* when the restored store began to run; the time in between is downtime. 0: not yet */
    uint64_t recoveries; /* by how much the original's generation was ahead of this cluster's */
    uint64_t copied_ns;  /* map_image_copied_ns of the original */
    uint32_t span_count;
    struct {
        uint64_t from, to;
    } spans[MAP_IMAGE_SPANS_MAX]; /* the original's timeline up to `at_ns`; see core/clock/timeline.h */
};

/* Whether the store refuses its clients because of a restore. */
static inline bool map_image_closes(const struct map_image *self)
{
    return self->phase != MAP_IMAGE_NONE && self->phase != MAP_IMAGE_PAUSED;
}

/* NULL, or a static sentence on the restore that is running and on what to do. */
const char *map_image_explain(const struct map_image *self);
/* Up to when a restore last brought a copy of versions, into this store or into the original of its image. 0: never. */
uint64_t map_image_copied_ns(const struct map *self);
/* Reads pairs of times, which must ascend and end by `at_ns`. False: they do not. */
bool map_image_read_spans(struct map_image *self, const struct json_t *spans);

#endif
