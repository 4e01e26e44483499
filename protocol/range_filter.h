/* Narrows a WIRE_QUERY_RANGE, in its `after`. A node that does not know of it sends more, which libsluice leaves out.
 */
#ifndef SLUICE_RANGE_FILTER_H
#define SLUICE_RANGE_FILTER_H

#include "protocol/wire.h"

/* All zero: no filter. */
struct range_filter {
    uint64_t object_from, object_to; /* event times, inclusive; 0: open */
    uint64_t flags;
};
_Static_assert(sizeof(struct range_filter) == 24, "frozen layout");

/* The prefix is a whole key, and the range has the versions of that key's history. */
#define RANGE_FILTER_EXACT       1u
#define RANGE_FILTER_EXACT_LEVEL 6u
/* The reader is no backup, even if it asks for the values of all keys. */
#define RANGE_FILTER_READINGS 2u

static inline struct range_filter range_filter_of(const struct wire_query *query)
{
    struct range_filter filter = {0};
    if (query->after_size >= sizeof(filter))
        memcpy(&filter, wire_query_after(query), sizeof(filter));
    return filter;
}

static inline bool range_filter_is_exact(const struct range_filter *self)
{
    return (self->flags & RANGE_FILTER_EXACT) != 0;
}

static inline bool range_filter_is_bounded(const struct range_filter *self)
{
    return self->object_from != 0 || self->object_to != 0;
}

static inline bool range_filter_has_time(const struct range_filter *self, uint64_t object_time)
{
    return object_time >= self->object_from && (self->object_to == 0 || object_time <= self->object_to);
}

#endif
