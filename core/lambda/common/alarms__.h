/* Things that are due at some time, in a pairing heap (Fredman et al., 1986) that allocates nothing. A zeroed heap is
 * empty, and a zeroed alarm is not set. */
#ifndef LAMBDA_ALARMS_INTERNAL_H
#define LAMBDA_ALARMS_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct alarm {
    uint64_t due_ns;
    struct alarm *child, *next;
    struct alarm *previous; /* its parent, if it is the first child; itself, if it is the first of all */
};

struct alarms {
    struct alarm *first;
};

static inline bool alarm_is_set(const struct alarm *self)
{
    return self->previous != NULL;
}
/* UINT64_MAX: none is set. */
static inline uint64_t alarms_next_ns(const struct alarms *self)
{
    return self->first == NULL ? UINT64_MAX : self->first->due_ns;
}
/* Moves the alarm if it is set already. */
void alarms_set(struct alarms *self, struct alarm *alarm, uint64_t due_ns);
/* Does nothing if it is not set. */
void alarms_cancel(struct alarms *self, struct alarm *alarm);
/* Removes the earliest alarm if it is due; otherwise NULL. */
struct alarm *alarms_take(struct alarms *self, uint64_t now);

#endif
