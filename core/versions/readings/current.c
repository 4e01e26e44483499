/* Finds the current value behind a run of backdated versions, among the versions that this replica stores. Retention
 * asks that for every version that it checks, so the results of long walks are cached. */
#include "core/versions/hash.h"
#include "core/versions/memory.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

#define SLOTS          2048U
#define WAYS           8U
#define CACHED_FROM    64U /* versions in a walk */
#define WAYPOINT_EVERY 16U /* versions */

struct current_slot {
    uint64_t hash, number, time; /* of the backdated version */
    uint64_t stored_at;          /* a revision */
    struct current_place place;
};

struct walk {
    struct current_place place;
    uint64_t number, time; /* of the last version seen */
    uint64_t steps;
    bool ended;
    bool was_flagged; /* that version has VERSION_BACKDATED */
};

/* For the first version that is not backdated. */
static void place_at(struct current_place *self, const struct version *version, bool is_followed_by_flag)
{
    const bool is_tombstone = (version->flags & VERSION_TOMBSTONE) != 0;
    self->number = is_tombstone ? 0 : version->version;
    self->tombstone = is_tombstone && is_followed_by_flag ? version->version : 0;
}

static bool step_back(void *arg, const struct version *version)
{
    struct walk *self = arg;
    self->place.after_gap |= version->version + 1 != self->number;
    self->number = version->version;
    self->time = version->time;
    self->steps++;
    self->ended = !version_is_backdated(version);
    if (self->ended)
        place_at(&self->place, version, self->was_flagged);
    self->was_flagged = (version->flags & VERSION_BACKDATED) != 0;
    return !self->ended;
}

static enum sluice_status walk_back(struct versions *self, struct slice key, struct walk *walk)
{
    /* A history lacks the versions that only holds keep in memory, and those before a gap that are not stored yet. */
    const struct hot_object *object = hot_find(&self->hot, key);
    const bool has_asides = object != NULL && hot_aside_at(object, UINT64_MAX) != NULL;
    const struct versions_span span = {.version_from = has_asides ? object->first : 0,
                                       .version_to = walk->number - 1,
                                       .time_to = UINT64_MAX,
                                       .descending = true};
    enum sluice_status status = versions__history(self, key, &span, step_back, walk);
    while (status == SLUICE_OK && !walk->ended && (self->cold == NULL || has_asides)) {
        struct version earlier;
        status = versions__by_time(self, key, walk->time - 1, false, &earlier);
        if (status != SLUICE_OK)
            return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
        walk->place.after_gap |= self->cold == NULL;
        (void)step_back(walk, &earlier);
        version_release(&earlier);
    }
    return status;
}

static void remember(struct versions *self, const struct current_slot *result)
{
    if (self->currents == NULL)
        self->currents = memory__allocate_zeroed(SLOTS, sizeof(*self->currents));
    if (self->currents == NULL)
        return;
    struct current_slot *oldest = &self->currents[result->hash % SLOTS];
    for (uint32_t i = 1; i < WAYS; i++)
        if (self->currents[(result->hash + i) % SLOTS].stored_at < oldest->stored_at)
            oldest = &self->currents[(result->hash + i) % SLOTS];
    *oldest = *result;
}

static bool recall(const struct versions *self, uint64_t hash, uint64_t number, uint64_t time,
                   struct current_place *out)
{
    for (uint32_t i = 0; self->currents != NULL && i < WAYS; i++) {
        const struct current_slot *slot = &self->currents[(hash + i) % SLOTS];
        if (slot->hash == hash && slot->number == number && slot->time == time) {
            *out = slot->place;
            return true;
        }
    }
    return false;
}

enum sluice_status current__find(struct versions *self, struct slice key, uint64_t number, uint64_t time,
                                 struct current_place *out)
{
    const uint64_t hash = hash_key(number, key);
    if (recall(self, hash, number, time, out))
        return SLUICE_OK;
    struct walk walk = {.number = number, .time = time};
    const enum sluice_status status = number > 1 ? walk_back(self, key, &walk) : SLUICE_OK;
    if (status == SLUICE_OK && walk.steps >= CACHED_FROM && !versions_deferred(self))
        remember(self, &(struct current_slot){hash, number, time, self->applied, walk.place});
    *out = walk.place;
    return status;
}

/* A run that grows is searched only as far as its last cached waypoint. */
struct growing {
    const struct versions *versions;
    struct current_slot waypoint; /* the newest one that is not cached, if it has a number; the result in any case */
    bool in_history;              /* the walk has met a version */
    bool was_flagged;             /* the last of them has VERSION_BACKDATED */
};

static bool step_to_waypoint(void *arg, const struct version *version)
{
    struct growing *self = arg;
    self->in_history = true;
    if (!version_is_backdated(version)) {
        place_at(&self->waypoint.place, version, self->was_flagged);
        return false;
    }
    self->was_flagged = (version->flags & VERSION_BACKDATED) != 0;
    if (version->version % WAYPOINT_EVERY != 0)
        return true;
    const uint64_t hash = hash_key(version->version, (struct slice){version->key, version->key_size});
    if (recall(self->versions, hash, version->version, version->time, &self->waypoint.place))
        return false;
    if (self->waypoint.number == 0)
        self->waypoint = (struct current_slot){hash, version->version, version->time, self->versions->applied, {0}};
    return true;
}

enum sluice_status current__in_history(struct versions *self, struct slice key, uint64_t number, uint64_t *out)
{
    const struct versions_span span = {.version_to = number, .time_to = UINT64_MAX, .descending = true};
    struct growing walk = {.versions = self};
    const enum sluice_status status = versions_history(self, key, &span, step_to_waypoint, &walk);
    *out = walk.waypoint.place.after_gap ? 0 : walk.waypoint.place.number ?: walk.waypoint.place.tombstone;
    if (status != SLUICE_OK || !walk.in_history)
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    if (*out != 0 && walk.waypoint.number != 0 && !versions_deferred(self))
        remember(self, &walk.waypoint);
    return SLUICE_OK;
}

enum sluice_status versions_current_is_at(struct versions *self, struct slice key, uint64_t time, bool *out)
{
    struct version current;
    uint64_t number = 0;
    *out = false;
    enum sluice_status status = current__in_history(self, key, UINT64_MAX, &number);
    if (status == SLUICE_OK)
        status = number != 0 ? versions_by_version(self, key, number, false, &current) : SLUICE_NOT_FOUND;
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    *out = current.object_time == time && (current.flags & VERSION_TOMBSTONE) == 0;
    version_release(&current);
    return SLUICE_OK;
}
