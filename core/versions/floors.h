/* The floors that purges have left in one shard: of each such key, the versions below a number are gone.
 *
 * Like the rules of retention, a floor is replicated state that reads follow at once, while each replica removes the
 * versions in its own time. All calls are the reactor's. */
#ifndef VERSIONS_FLOORS_H
#define VERSIONS_FLOORS_H

#include "core/versions/versions.h"

#define FLOORS_MAX 32768U /* of one shard */

/* Stored in a fact, followed by the key. */
struct floor_mark {
    uint64_t number, revision, time;   /* of the tombstone that the purge wrote, which is the first version kept */
    uint64_t from_time;                /* the key had no version before this time; 0: not known */
    uint64_t last_revision, last_time; /* of the newest version that was removed */
    uint32_t last_operation;
    /* Not 0: a restore made it, and held versions below it stay readable. Only retention then deletes any. */
    uint32_t spares_held;
};
_Static_assert(sizeof(struct floor_mark) == 56, "frozen layout");

struct floor {
    struct floor *older, *newer; /* by revision */
    struct slice key;
    struct floor_mark mark;
};

/* Replaces the key's floor, and makes it the newest. To load many in any order, call floors_sort afterwards. */
enum sluice_status floors_put(struct versions *self, struct slice key, const struct floor_mark *mark) SLUICE_MUST_CHECK;
void floors_sort(struct versions *self);
void floors_remove(struct versions *self, const struct floor *floor);
void floors_clear(struct versions *self);

/* Borrowed until the next change; NULL: there is none. */
const struct floor *floors_find(const struct versions *self, struct slice key);
const struct floor *floors_newest(const struct versions *self);
const struct floor *floors_oldest(const struct versions *self);
uint32_t floors_count(const struct versions *self);

/* A restore has made it from a backup that did not say since when the key had existed. It covers no single time. */
static inline bool floor_lacks_start(const struct floor *self)
{
    return self->mark.from_time == self->mark.time;
}

/* May one of the removed versions have been the key's latest at some time from `from` to `to`, inclusive? */
static inline bool floor_covers(const struct floor *self, uint64_t from, uint64_t to)
{
    return from < self->mark.time && to >= self->mark.from_time;
}

/* For versions_sweep: removes a bounded number of versions below a floor. Sets `*more` if there may be others. */
enum sluice_status floors__sweep(struct versions *self, bool *more) SLUICE_MUST_CHECK;

#endif
