/* Finds the current value behind a run of backdated versions, among the versions that this replica stores. Retention
 * asks that for every version that it checks, so the results of long walks are cached. */
#include "core/versions/backdated.h"
#include "core/versions/hash.h"
#include "core/versions/memory.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

#define SLOTS       2048U
#define WAYS        8U
#define CACHED_FROM 64U /* versions in a walk */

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
};

static bool step_back(void *arg, const struct version *version)
{
    struct walk *self = arg;
    self->place.after_gap |= version->version + 1 != self->number;
    self->number = version->version;
    self->time = version->time;
    self->steps++;
    self->ended = !version_is_backdated(version);
    if (self->ended && (version->flags & VERSION_TOMBSTONE) == 0)
        self->place.number = version->version;
    return !self->ended;
}

static enum sluice_status walk_back(struct versions *self, struct slice key, struct walk *walk)
{
    const struct versions_span span = {.version_to = walk->number - 1, .time_to = UINT64_MAX, .descending = true};
    enum sluice_status status = versions__history(self, key, &span, step_back, walk);
    /* A history in memory lacks the versions that only holds keep. */
    while (status == SLUICE_OK && !walk->ended && self->cold == NULL) {
        struct version earlier;
        status = versions__by_time(self, key, walk->time - 1, false, &earlier);
        if (status != SLUICE_OK)
            return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
        walk->place.after_gap = true;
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

enum sluice_status current__find(struct versions *self, struct slice key, uint64_t number, uint64_t time,
                                 struct current_place *out)
{
    const uint64_t hash = hash_key(number, key);
    for (uint32_t i = 0; self->currents != NULL && i < WAYS; i++) {
        const struct current_slot *slot = &self->currents[(hash + i) % SLOTS];
        if (slot->hash == hash && slot->number == number && slot->time == time) {
            *out = slot->place;
            return SLUICE_OK;
        }
    }
    struct walk walk = {.number = number, .time = time};
    const enum sluice_status status = number > 1 ? walk_back(self, key, &walk) : SLUICE_OK;
    if (status == SLUICE_OK && walk.steps >= CACHED_FROM && !versions_deferred(self))
        remember(self, &(struct current_slot){hash, number, time, self->applied, walk.place});
    *out = walk.place;
    return status;
}
