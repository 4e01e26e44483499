/* Finds the episodes in one key's readings, which it gets in the order of time. Pure functions.
 *
 * A value lasts until the next reading. A *stretch* is a span in which the rule's condition holds, and it *qualifies*
 * once it has lasted `for`. An episode is a series of such stretches with less than `cooldown` between them. */
#ifndef PROTOCOL_ALERTS_EPISODES_H
#define PROTOCOL_ALERTS_EPISODES_H

#include <stdint.h>

struct episode_reading {
    uint64_t time, commit, version;
    double number;
    bool holds;
};

struct episode {
    struct episode_reading first, last; /* of those that hold; it starts with the first */
    uint64_t end;                       /* 0: its last stretch goes on */
};

/* Set the first two members, and zero the rest. */
struct episodes {
    uint64_t for_ns, cooldown_ns;
    struct episode_reading last, stretch; /* the newest reading; the first of its stretch */
    bool qualifies, is_open;
    struct episode open;
};

/* Both return true if an episode has closed, which `closed` then is. */
bool episodes_add(struct episodes *self, struct episode_reading reading, struct episode *closed);
/* The last value has lasted until then. */
bool episodes_advance(struct episodes *self, uint64_t time, struct episode *closed);
/* When an episode opens or closes unless a reading comes; 0: never. */
uint64_t episodes_due(const struct episodes *self);
/* Later readings change no episode that starts before this time. */
uint64_t episodes_settled(const struct episodes *self);

#endif
