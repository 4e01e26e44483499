/* How long it takes from the first put of a pipeline to one of its vertices: a histogram, as nodes count it, documents
 * carry it and Prometheus reads it. */
#ifndef SLUICE_GRAPH_TIME_H
#define SLUICE_GRAPH_TIME_H

#include <stdint.h>

struct json_t;

/* 0.1, 0.2, 0.5, 1, 2, 5 ms … 1,000 s. */
#define GRAPH_TIME_BOUNDS 22u
extern const uint64_t graph_time_bounds_ns[GRAPH_TIME_BOUNDS];

struct graph_time {
    uint64_t buckets[GRAPH_TIME_BOUNDS + 1]; /* not cumulative: up to each bound, the last one beyond all */
    uint64_t sum_ns;
};

void graph_time_note(struct graph_time *self, uint64_t ns);
uint64_t graph_time_count(const struct graph_time *self);
/* So many of a hundred took no longer; within a bucket they are taken to lie evenly, as Prometheus does it. 0 where
 * nothing was counted. */
uint64_t graph_time_percentile(const struct graph_time *self, unsigned percent);

/* {"sum_ns": …, "buckets": […]}, up to the last bucket that is not empty; NULL when memory is out. */
struct json_t *graph_time_json(const struct graph_time *self);
/* Adds what such a document says; nothing where it is none. */
void graph_time_add(struct graph_time *self, const struct json_t *document);

#endif
