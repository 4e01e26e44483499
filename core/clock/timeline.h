/* The spans of cluster time that a running node has seen pass on its monotonic clock. What lies between two spans is a
 * gap: a forward clock step, or downtime, which looks the same from the inside. Ages are measured without the gaps, so
 * neither expires anything. Time before the first span counts in full: it predates the record. */
#ifndef CLOCK_TIMELINE_H
#define CLOCK_TIMELINE_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/clock.h"

/* When a timeline is full, the shortest gap of its older half is closed and counts as age from then on. */
#define TIMELINE_SPANS_MAX 128U
/* A gap of this length or less counts as age: clocks that agree may differ by as much. */
#define TIMELINE_GAP_IGNORED_NS HLC_AHEAD_MAX_NS

/* Sent to peers and stored, little-endian. */
struct timeline_span {
    uint64_t from, to;
};
_Static_assert(sizeof(struct timeline_span) == 16, "frozen layout");

struct timeline {
    uint32_t count;
    struct timeline_span spans[TIMELINE_SPANS_MAX + 1]; /* ascending and disjoint; the extra one is scratch space */
};

/* Adds a span, from <= to. Adding the spans of a peer's timeline closes the gaps that the peer saw pass. */
void timeline_add(struct timeline *self, uint64_t from, uint64_t to);
/* The time that lies `age_ns` of observed time before `now`; 0 if there is none. */
uint64_t timeline_before(const struct timeline *self, uint64_t now, uint64_t age_ns);
/* Adds the parts of another timeline's spans from `time` on. */
void timeline_add_from(struct timeline *self, const struct timeline *other, uint64_t time);
/* Where the latest gap ends; 0 if there is no gap. */
uint64_t timeline_gap_end(const struct timeline *self);
/* Checks spans that come from a peer or a file. */
bool timeline_spans_valid(const struct timeline_span *spans, uint32_t count);

#endif
