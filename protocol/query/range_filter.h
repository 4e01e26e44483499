/* Narrows a range's query. Frozen layout. */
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
#define RANGE_FILTER_EXACT 1u
/* The reader is no backup, even if it asks for the values of all keys. */
#define RANGE_FILTER_READINGS 2u

static inline bool range_filter_is_empty(const struct range_filter *self)
{
    return self->object_from == 0 && self->object_to == 0 && self->flags == 0;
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
