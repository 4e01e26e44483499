/* Reads by object time. A key's versions stand on its object clock in two runs: those before the first that came with
 * an object time are in order by themselves, and from that one on an index holds them. A walk merges the first run, and
 * of the second what is in memory and what the store has; a read at a time is a walk of one step. The late versions of
 * earlier releases have indexes of their own, which a walk merges too if they count. */
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/versions/cold/clock_run.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/readings/order.h"
#include "core/versions/readings/ties.h"
#include "core/versions/retention.h"
#include "core/versions/versions__.h"

#define ORDER_STEPS_MAX 32u                   /* kept versions among which a read looks for one that is in order */
#define NEAREST_STEPS   1024u                 /* removed versions among which a read looks for an imported one */
#define REACH_STEPS     16384u                /* later versions among which a backup looks for a reading */
#define REIMPORT_NS     UINT64_C(60000000000) /* a live writer's object times are not this far before a removal */

/* One of the runs that are merged, and where it stands. */
struct run {
    struct hot_instant at;
    bool here;
};

struct index_runs {
    struct cold_clock *store; /* NULL: nothing to look for there */
    struct run hot, cold;
};

struct walk {
    struct versions *versions;
    struct slice key;
    const struct hot_object *object; /* NULL: none in memory */
    uint64_t first, last;            /* others are not there */
    uint64_t gone_until;             /* retention may have dropped versions with object times up to this one; 0: none */
    uint64_t indexed_from;           /* the first version that the index may hold */
    uint64_t stored_before;          /* the store has all versions before this object time, and is asked for them */
    uint64_t floor;                  /* the caller has no use for versions before this object time */
    bool reimported;                 /* the versions before `first` do not count */
    bool forward;
    bool ignores_gone;           /* the caller has no use for gone_until */
    enum clock_index last_index; /* of those that it merges */
    /* Of a read at one time: its runs may stop at a version that is not there. `search` NULL: steps are not limited. */
    bool point;
    struct versions_search *search;
    bool skips_withdrawn; /* only for a walk backward */
    struct corrections *corrections;
    struct versions_member *member;
    struct run plain;
    struct index_runs indexes[CLOCK_LATE + 1];
    struct hot_instant passed; /* with CLOCK_LATE, backward: the nearest on-time version behind the walk */
};

static enum clock_index last_index_at(const struct versions *self, uint64_t known, bool delayed)
{
    return versions__counts_late(self, known) ? CLOCK_LATE : delayed ? CLOCK_DELAYED : CLOCK_ON_TIME;
}

/* Is the version there, and was it, or one before it, given an object time? */
static enum sluice_status is_indexed(struct walk *self, uint64_t number, bool *out)
{
    struct version version;
    *out = false;
    enum sluice_status status = versions_by_version(self->versions, self->key, number, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    *out = (version.flags & VERSION_OBJECT_TIME) != 0;
    version_release(&version);
    return SLUICE_OK;
}

/* Most keys have object times from their first version on, or never: those are told apart at once. */
static enum sluice_status find_index(struct walk *self, const struct version *last)
{
    uint64_t low = self->first - 1, high = last->version; /* low: not indexed, or not there; high: indexed */
    self->indexed_from = last->version + 1;
    if ((last->flags & VERSION_OBJECT_TIME) == 0)
        return SLUICE_OK;
    for (uint64_t probe = self->first; high - low > 1; probe = low + (high - low) / 2) {
        bool indexed;
        enum sluice_status status = is_indexed(self, probe, &indexed);
        if (status != SLUICE_OK)
            return status;
        if (indexed)
            high = probe;
        else
            low = probe;
    }
    self->indexed_from = high;
    return SLUICE_OK;
}

/* ---- The versions before the index: their object time is their platform time ---- */

static enum sluice_status plain_stand(struct walk *self, uint64_t number)
{
    struct version version;
    self->plain.here = false;
    if (number < self->first || number >= self->indexed_from)
        return SLUICE_OK;
    enum sluice_status status = versions_by_version(self->versions, self->key, number, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    self->plain = (struct run){{version.time, number}, true};
    version_release(&version);
    return SLUICE_OK;
}

static enum sluice_status plain_next(struct walk *self)
{
    return plain_stand(self, self->forward ? self->plain.at.number + 1 : self->plain.at.number - 1);
}

static bool is_behind(const struct hot_instant *a, const struct hot_instant *b)
{
    return a->time != b->time ? a->time > b->time : a->number > b->number;
}

static enum sluice_status plain_open(struct walk *self, const struct hot_instant *from)
{
    struct version version;
    if (self->indexed_from == self->first)
        return SLUICE_OK;
    enum sluice_status status = versions_by_time(self->versions, self->key, from->time, false, &version);
    uint64_t number = 0;
    if (status == SLUICE_OK) {
        number = version.version < self->indexed_from ? version.version : self->indexed_from - 1;
        version_release(&version);
    } else if (status != SLUICE_NOT_FOUND && status != SLUICE_GONE) {
        return status;
    }
    if (number < self->first && !self->forward)
        return SLUICE_OK;
    status = plain_stand(self, number < self->first ? self->first : number);
    /* It stands at the time itself or before it; the walk's beginning may lie on either side. */
    while (status == SLUICE_OK && self->plain.here &&
           (self->forward ? is_behind(from, &self->plain.at) : is_behind(&self->plain.at, from)))
        status = plain_next(self);
    return status;
}

static const struct withdrawn_range *withdrawal_of(const struct walk *self, const struct hot_instant *at)
{
    return self->corrections == NULL ? NULL : corrections__withdrawal(self->corrections, at->time, at->number);
}

/* Every withdrawal is later than these versions, so it has left none of them in its range. */
static enum sluice_status plain_skip_withdrawn(struct walk *self)
{
    enum sluice_status status = SLUICE_OK;
    for (const struct withdrawn_range *range;
         status == SLUICE_OK && self->plain.here && (range = withdrawal_of(self, &self->plain.at)) != NULL;) {
        self->plain.here = false;
        if (range->from > 0)
            status = plain_open(self, &(struct hot_instant){range->from - 1, UINT64_MAX});
    }
    return status;
}

/* ---- The index: in memory, and in the store ---- */

static bool is_there(const struct walk *self, const struct hot_instant *at)
{
    return at->number >= self->first && at->number <= self->last && withdrawal_of(self, at) == NULL;
}

/* Does a run go on past this version? `skipped`: by that run so far. Each skips one at least, so that a read advances.
 */
static bool skips(struct walk *self, const struct hot_instant *at, uint64_t skipped)
{
    if (is_there(self, at) || at->time < self->floor || (self->point && at->time < self->gone_until))
        return false;
    if (self->search == NULL || skipped == 0)
        return true;
    if (self->search->steps == 0)
        return false;
    self->search->steps--;
    return true;
}

static void hot_stand(struct walk *self, enum clock_index index, const struct hot_instant *from)
{
    struct run *hot = &self->indexes[index].hot;
    struct hot_instant at = *from;
    for (uint64_t skipped = 0;; skipped++) {
        hot->here = self->object != NULL && hot_clock_seek(self->object, index, &at, self->forward, &hot->at);
        if (!hot->here || !skips(self, &hot->at, skipped))
            break;
        at = (struct hot_instant){hot->at.time, self->forward ? hot->at.number + 1 : hot->at.number - 1};
    }
}

static void cold_stand(struct walk *self, enum clock_index index)
{
    struct index_runs *runs = &self->indexes[index];
    struct hot_instant *at = &runs->cold.at;
    for (uint64_t skipped = 0;; skipped++) {
        runs->cold.here = cold_clock_current(runs->store, &at->time, &at->number);
        if (!runs->cold.here || !skips(self, at, skipped))
            break;
        cold_clock_next(runs->store);
    }
}

static const struct run *first_of(const struct walk *self, const struct run *one, const struct run *other)
{
    return other->here && (one == NULL || is_behind(&one->at, &other->at) == self->forward) ? other : one;
}

/* Which run is next, among the indexes up to this one; NULL at the end. Memory and the store have the same. */
static const struct run *current_up_to(const struct walk *self, enum clock_index last)
{
    const struct run *next = first_of(self, NULL, &self->plain);
    for (const struct index_runs *runs = self->indexes; runs <= &self->indexes[last]; runs++)
        next = first_of(self, first_of(self, next, &runs->hot), &runs->cold);
    return next;
}

static const struct run *walk_current(const struct walk *self)
{
    return current_up_to(self, self->last_index);
}

static bool has_searched(const struct walk *self)
{
    const struct versions_search *search = self->search;
    return search != NULL && search->key_size == self->key.size &&
           memcmp(search->key, self->key.data, self->key.size) == 0;
}

static bool resumes(const struct walk *self)
{
    return has_searched(self) && self->search->last == self->last;
}

/* A long withdrawn range takes several rounds. The read keeps its first view of the key, so that writes do not make it
 * start again. */
static enum sluice_status open_corrections(struct walk *self, uint64_t known)
{
    struct version last;
    if (self->search == NULL)
        self->search = self->versions->search;
    if (known == UINT64_MAX && has_searched(self) &&
        versions_by_version(self->versions, self->key, self->search->last, false, &last) == SLUICE_OK) {
        self->last = last.version;
        known = last.time;
        version_release(&last);
    }
    return corrections_create(self->versions, self->key, known, &self->corrections);
}

static enum sluice_status index_open(struct walk *self, enum clock_index index, const struct hot_instant *from)
{
    struct versions *versions = self->versions;
    if (self->indexed_from > self->last)
        return SLUICE_OK;
    self->object = hot_find(&versions->hot, self->key);
    /* The two runs share the steps: a search gets only as far as the slower one. */
    uint32_t spared = self->search == NULL ? 0 : self->search->steps / 2;
    if (self->search != NULL)
        self->search->steps -= spared;
    hot_stand(self, index, from->time < self->stored_before ? &(struct hot_instant){self->stored_before, 0} : from);
    if (self->search != NULL)
        self->search->steps += spared;
    if (versions->cold == NULL ||
        (self->object != NULL && self->object->first <= self->indexed_from && self->stored_before == 0))
        return SLUICE_OK;
    enum sluice_status status = cold_clock_open(versions->cold, versions->group, self->key, index, from->time,
                                                from->number, self->forward, &self->indexes[index].store);
    if (status == SLUICE_OK)
        cold_stand(self, index);
    return status;
}

static enum sluice_status step_past(struct walk *self, struct hot_instant at)
{
    if (self->plain.here && self->plain.at.number == at.number)
        return plain_next(self);
    for (enum clock_index index = CLOCK_ON_TIME; index <= self->last_index; index++) {
        const struct index_runs *runs = &self->indexes[index];
        const bool in_store = runs->cold.here && runs->cold.at.number == at.number;
        const bool in_memory = runs->hot.here && runs->hot.at.number == at.number;
        if (index == CLOCK_ON_TIME && (in_store || in_memory))
            self->passed = at;
        if (in_store) {
            cold_clock_next(runs->store);
            cold_stand(self, index);
        }
        if (in_memory)
            hot_stand(self, index, &(struct hot_instant){at.time, self->forward ? at.number + 1 : at.number - 1});
    }
    return SLUICE_OK;
}

static enum sluice_status walk_version(const struct walk *self, const struct hot_instant *at, bool with_value,
                                       struct version *out)
{
    enum sluice_status status = SLUICE_NOT_FOUND;
    for (enum clock_index index = CLOCK_ON_TIME; status == SLUICE_NOT_FOUND && index <= self->last_index; index++)
        if (self->indexes[index].store != NULL)
            status = cold_clock_version(self->indexes[index].store, at->number, with_value,
                                        with_value ? self->member : NULL, out);
    if (status == SLUICE_NOT_FOUND)
        status = versions_by_version(self->versions, self->key, at->number, with_value, out);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_CORRUPT : status;
    out->flags |= version_is_late_delete(out) ? VERSION_TOMBSTONE : 0;
    if (out->object_time == at->time)
        return SLUICE_OK;
    version_release(out);
    return SLUICE_CORRUPT;
}

/* ---- Late versions ---- */

/* For the on-time version that follows a late one at its time. Only an import could store it at a final time. */
static bool takes_place_of_late(const struct versions *self, const struct version *late, const struct version *next)
{
    const uint64_t since = version_late_since(late);
    return !version_is_restated(next) &&
           (since != 0 ? next->time < since : next->time < self->late.since || (next->flags & VERSION_RESTORED) != 0);
}

/* `*out`: this late version does not count. It was imported again, or it only ends a withdrawal. */
static enum sluice_status check_late(const struct walk *self, const struct hot_instant *late, bool *out)
{
    const struct run *on_time = current_up_to(self, CLOCK_ON_TIME);
    const struct hot_instant next = !self->forward ? self->passed : on_time != NULL ? on_time->at : *late;
    const bool is_followed = next.time == late->time && next.number > late->number;
    struct version version, follower;
    *out = false;
    if (late->time != WITHDRAWAL_TIME && !is_followed)
        return SLUICE_OK;
    enum sluice_status status = walk_version(self, late, false, &version);
    if (status != SLUICE_OK)
        return status;
    if (late->time == WITHDRAWAL_TIME) {
        *out = (version.flags & VERSION_TOMBSTONE) != 0;
    } else if ((status = walk_version(self, &next, false, &follower)) == SLUICE_OK) {
        *out = takes_place_of_late(self->versions, &version, &follower);
        version_release(&follower);
    }
    version_release(&version);
    return status;
}

static enum sluice_status skip_late(struct walk *self)
{
    enum sluice_status status = SLUICE_OK;
    for (bool skipped = self->last_index == CLOCK_LATE; status == SLUICE_OK && skipped && !nowait_missed();) {
        const struct run *run = walk_current(self);
        if (run == current_up_to(self, CLOCK_ON_TIME) || !is_there(self, &run->at))
            break;
        status = check_late(self, &run->at, &skipped);
        if (status == SLUICE_OK && skipped)
            status = step_past(self, run->at);
    }
    return status;
}

/* For a walk backward that begins among the versions of one time. */
static enum sluice_status find_passed(struct walk *self, const struct hot_instant *from)
{
    struct walk ahead = {.versions = self->versions,
                         .key = self->key,
                         .first = self->first,
                         .last = self->last,
                         .indexed_from = self->indexed_from,
                         .forward = true};
    const enum sluice_status status =
        index_open(&ahead, CLOCK_ON_TIME, &(struct hot_instant){from->time, from->number + 1});
    const struct run *next = walk_current(&ahead);
    if (next != NULL)
        self->passed = next->at;
    const enum sluice_status closed = cold_clock_close(ahead.indexes[CLOCK_ON_TIME].store);
    return status != SLUICE_OK ? status : closed;
}

/* Most reads concern the time after the late versions, and do not look for them. */
static bool ends_after_late(const struct walk *self, const struct hot_instant *from)
{
    const uint64_t until = self->versions->late.until;
    const struct run *found = current_up_to(self, CLOCK_ON_TIME);
    if (self->point && self->corrections == NULL && found != NULL && is_there(self, &found->at))
        return found->at.time >= until;
    return (self->forward ? from->time : self->floor) >= until;
}

static enum sluice_status open_indexes(struct walk *self, const struct hot_instant *from)
{
    enum sluice_status status = index_open(self, CLOCK_ON_TIME, from);
    if (self->last_index == CLOCK_LATE && ends_after_late(self, from))
        self->last_index = CLOCK_ON_TIME;
    for (enum clock_index index = CLOCK_DELAYED; status == SLUICE_OK && index <= self->last_index; index++)
        status = index_open(self, index, from);
    if (status == SLUICE_OK && self->last_index == CLOCK_LATE && !self->forward && from->number != UINT64_MAX)
        status = find_passed(self, from);
    return status == SLUICE_OK ? skip_late(self) : status;
}

/* ---- Walks ---- */

/* No rule has reached this oldest version, so nothing before it was removed, unless the key was removed altogether. */
static bool is_new_key(const struct walk *self, const struct version *oldest)
{
    const struct versions_retention *retention = versions__rules(self->versions, self->key);
    return retention->purged_time != 0 && oldest->time > retention__time(retention) &&
           (oldest->flags & (VERSION_RESTORED | VERSION_AHEAD | VERSION_TOMBSTONE)) == 0;
}

/* The oldest kept version that is in order bounds all removed ones, usually far better than their commit times do. */
static enum sluice_status narrow_gone(struct walk *self)
{
    for (uint64_t number = self->first; number <= self->last && number - self->first < ORDER_STEPS_MAX; number++) {
        struct version version;
        enum sluice_status status = versions__by_version(self->versions, self->key, number, false, &version);
        if (status != SLUICE_OK)
            return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
        const uint64_t time = version.object_time;
        const uint32_t flags = version.flags;
        if (number == self->first && is_new_key(self, &version))
            self->gone_until = versions__purged_until(versions__rules(self->versions, self->key));
        version_release(&version);
        self->reimported = version_is_reimported(flags);
        if (self->reimported)
            self->gone_until = 0;
        if (time > self->gone_until)
            break;
        /* Versions before the index are in order by themselves. */
        bool plain = (flags & (VERSION_OBJECT_TIME | VERSION_RESTORED)) == 0 && self->versions->retention.ahead == 0;
        if (plain || version_is_in_order(flags)) {
            self->gone_until = (flags & VERSION_TIED) != 0 ? time : time - 1;
            if (number > self->first || (flags & VERSION_TOMBSTONE) == 0) /* a reimport follows a purge's tombstone */
                break;
        }
    }
    return SLUICE_OK;
}

/* `self` has its versions, key and manner of walking, and is zero otherwise. */
static enum sluice_status walk_open(struct walk *self, struct hot_instant start, uint64_t until, uint64_t known)
{
    struct versions *versions = self->versions;
    const struct slice key = self->key;
    const struct hot_instant *from = &start;
    struct version last;
    self->first = 1;
    enum sluice_status status = known == UINT64_MAX ? versions_latest(versions, key, false, &last)
                                                    : versions_by_time(versions, key, known, false, &last);
    if (status != SLUICE_OK)
        return status;
    self->last = last.version;
    status = versions__kept_from(versions, key, until, &self->first, &self->gone_until);
    if (status == SLUICE_OK && self->first > 1 && !self->ignores_gone)
        status = narrow_gone(self);
    if (status == SLUICE_OK && self->skips_withdrawn && (last.flags & VERSION_CORRECTED) != 0)
        status = open_corrections(self, known);
    if (resumes(self))
        start = (struct hot_instant){self->search->object_time, self->search->number};
    if (status == SLUICE_OK && (self->last < self->first || (self->point && start.time < self->gone_until)))
        status = SLUICE_GONE;
    if (status == SLUICE_OK)
        status = find_index(self, &last);
    version_release(&last);
    if (status == SLUICE_OK)
        status = plain_open(self, from);
    if (status == SLUICE_OK)
        status = plain_skip_withdrawn(self);
    return status == SLUICE_OK ? open_indexes(self, from) : status;
}

static enum sluice_status walk_next(struct walk *self, struct hot_instant from)
{
    const enum sluice_status status = step_past(self, from);
    return status == SLUICE_OK ? skip_late(self) : status;
}

static enum sluice_status walk_close(const struct walk *self, enum sluice_status status)
{
    enum sluice_status closed = SLUICE_OK;
    for (enum clock_index index = CLOCK_ON_TIME; index <= self->last_index; index++) {
        const enum sluice_status own = cold_clock_close(self->indexes[index].store);
        closed = closed != SLUICE_OK ? closed : own;
    }
    corrections_destroy(self->corrections);
    if (nowait_missed()) /* the store's run may only seem to have ended */
        return SLUICE_AGAIN;
    bool rests_on_it = status == SLUICE_OK || status == SLUICE_NOT_FOUND ||
                       (status == SLUICE_AGAIN && self->search != NULL && self->search->stopped);
    return rests_on_it && closed != SLUICE_OK ? closed : status;
}

void versions_set_late(struct versions *self, struct versions_late late)
{
    self->late = late;
    ties__forget(self);
}

void versions_search_with(struct versions *self, struct versions_search *search)
{
    self->search = search;
}

/* No version that is there lies behind `at`, up to the time that was asked for. */
static void note_progress(const struct walk *self, const struct hot_instant *at)
{
    struct versions_search *search = self->search;
    search->stopped = !is_there(self, at);
    search->last = self->last;
    search->object_time = at->time;
    search->number = at->number;
    search->key_size = (uint16_t)self->key.size;
    memcpy(search->key, self->key.data, self->key.size);
}

/* The last version of an event time counts, unless it is a retraction. From one of those on, each is checked. `*out`
 * is the walk's current version, and is released unless the result is OK. */
static enum sluice_status pass_retracted(struct walk *self, bool with_value, struct version *out)
{
    if (self->corrections == NULL || (!version_is_retraction(out) && !resumes(self)))
        return SLUICE_OK;
    for (;;) {
        bool hidden = false;
        enum sluice_status status = corrections_hide(self->corrections, out, &hidden);
        if (status == SLUICE_OK && !hidden)
            return SLUICE_OK;
        version_release(out);
        if (status == SLUICE_OK)
            status = walk_next(self, walk_current(self)->at);
        if (status == SLUICE_OK)
            status = plain_skip_withdrawn(self);
        if (status == SLUICE_OK)
            status = skip_late(self);
        if (status != SLUICE_OK || nowait_missed())
            return status != SLUICE_OK ? status : SLUICE_AGAIN;
        const struct run *next = walk_current(self);
        if (self->first > 1 && !self->reimported && (next == NULL || next->at.time < self->gone_until))
            return SLUICE_GONE;
        if (next == NULL)
            return SLUICE_NOT_FOUND;
        if (self->search != NULL && (self->search->steps == 0 || !is_there(self, &next->at))) {
            note_progress(self, &next->at);
            self->search->stopped = true;
            return SLUICE_AGAIN;
        }
        if (self->search != NULL)
            self->search->steps--;
        status = walk_version(self, &next->at, with_value, out);
        if (status != SLUICE_OK)
            return status;
    }
}

static enum sluice_status read_point(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                     bool delayed, bool with_value, struct version *out)
{
    const struct hot_instant from = {time, UINT64_MAX};
    struct walk walk = {.versions = self,
                        .key = key,
                        .last_index = last_index_at(self, known, delayed),
                        .point = true,
                        .skips_withdrawn = true,
                        .search = known == UINT64_MAX ? NULL : self->search};
    enum sluice_status status = walk_open(&walk, from, time, known);
    const struct run *current = walk_current(&walk);
    struct version version;
    if (status == SLUICE_NOT_FOUND && time < versions__purged_until(versions__rules(self, key)))
        status = SLUICE_GONE;
    /* One that has gone may have stood between this one and the time. */
    if (status == SLUICE_OK && walk.first > 1 && !walk.reimported &&
        (current == NULL || current->at.time < walk.gone_until))
        status = SLUICE_GONE;
    if (status == SLUICE_OK && current == NULL)
        status = SLUICE_NOT_FOUND;
    if (nowait_missed())
        return walk_close(&walk, SLUICE_AGAIN);
    if (status == SLUICE_OK)
        status = is_there(&walk, &current->at) ? walk_version(&walk, &current->at, with_value, &version) : SLUICE_AGAIN;
    if (status == SLUICE_AGAIN && current != NULL && walk.search != NULL)
        note_progress(&walk, &current->at);
    if (status == SLUICE_OK)
        status = pass_retracted(&walk, with_value, &version);
    bool found = status == SLUICE_OK;
    status = walk_close(&walk, status);
    if (status == SLUICE_OK)
        *out = version;
    else if (found)
        version_release(&version);
    return status;
}

enum sluice_status versions_by_object_time(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                           bool with_value, struct version *out)
{
    const enum sluice_status status = read_point(self, key, time, known, false, with_value, out);
    return status == SLUICE_GONE ? coverage__read(self, key, time, known, false, with_value, out) : status;
}

enum sluice_status versions_joined_at(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                      bool with_value, struct version *out)
{
    const enum sluice_status status = read_point(self, key, time, known, true, with_value, out);
    return status == SLUICE_GONE ? coverage__read(self, key, time, known, true, with_value, out) : status;
}

enum sluice_status coverage__nearest(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                     bool delayed, uint64_t *number, uint64_t *found)
{
    struct versions_search search = {.steps = NEAREST_STEPS};
    struct walk walk = {.versions = self,
                        .key = key,
                        .last_index = last_index_at(self, known, delayed),
                        .skips_withdrawn = true,
                        .search = &search};
    const enum sluice_status status = walk_open(&walk, (struct hot_instant){time, UINT64_MAX}, time, known);
    const struct run *nearest = walk_current(&walk);
    if (status != SLUICE_OK || nearest == NULL || !is_there(&walk, &nearest->at))
        return walk_close(&walk, status == SLUICE_OK || status == SLUICE_NOT_FOUND ? SLUICE_GONE : status);
    *number = nearest->at.number;
    *found = nearest->at.time;
    return walk_close(&walk, SLUICE_OK);
}

enum sluice_status order__reach(struct versions *self, struct slice key, uint64_t until, uint64_t known, bool late,
                                struct order_reach *out)
{
    struct versions_search search = {.steps = REACH_STEPS};
    struct walk walk = {.versions = self, .key = key, .skips_withdrawn = true, .search = &search};
    walk.last_index = late ? last_index_at(self, UINT64_MAX, false) : CLOCK_ON_TIME;
    const enum sluice_status status = walk_open(&walk, (struct hot_instant){until, UINT64_MAX}, until, known);
    const struct run *last = walk_current(&walk);
    *out = (struct order_reach){.number = last != NULL && is_there(&walk, &last->at) ? last->at.number : 0,
                                .time = last != NULL ? last->at.time : 0,
                                .gone = walk.gone_until};
    return walk_close(&walk, status);
}

/* No version of the key that came on time, kept or removed, is on the object clock after `*out`. */
static enum sluice_status highest_time(struct versions *self, struct slice key, uint64_t *out)
{
    struct walk walk = {.versions = self, .key = key, .point = true};
    enum sluice_status status = walk_open(&walk, (struct hot_instant){UINT64_MAX, UINT64_MAX}, UINT64_MAX, UINT64_MAX);
    const struct run *current = walk_current(&walk);
    *out = current != NULL && current->at.time > walk.gone_until ? current->at.time : walk.gone_until;
    if (status == SLUICE_GONE || status == SLUICE_NOT_FOUND) {
        *out = UINT64_MAX;
        status = SLUICE_OK;
    }
    return walk_close(&walk, status);
}

/* A shard cannot tell a new key from one that retention has removed altogether, so this also holds for a first import.
 */
static bool is_reimport(const struct versions *self, const struct version *latest, const struct version *next)
{
    uint64_t removed =
        latest->version == 0 ? versions__rules(self, (struct slice){next->key, next->key_size})->purged_time : 0;
    if ((latest->flags & VERSION_TOMBSTONE) != 0) {
        const struct floor *floor = floors_find(self, (struct slice){next->key, next->key_size});
        removed = floor != NULL && floor->mark.number == latest->version ? latest->time : 0;
    }
    return removed > REIMPORT_NS && next->object_time < removed - REIMPORT_NS &&
           (next->flags & (VERSION_OBJECT_TIME | VERSION_LATE | VERSION_RESTORED | VERSION_TOMBSTONE)) ==
               VERSION_OBJECT_TIME;
}

enum sluice_status versions_mark_order(struct versions *self, const struct version *latest, struct version *next)
{
    uint64_t highest = latest->object_time;
    enum sluice_status status = SLUICE_OK;
    if (is_reimport(self, latest, next)) {
        next->flags |= VERSION_REIMPORTED;
        return SLUICE_OK;
    }
    if ((next->flags & (VERSION_OBJECT_TIME | VERSION_LATE)) != VERSION_OBJECT_TIME || next->object_time < highest)
        return SLUICE_OK;
    if (latest->version == 0 && next->version > 1 && (next->flags & VERSION_RESTORED) != 0)
        return SLUICE_OK; /* the backup does not say what came before */
    if (!version_is_in_order(latest->flags) &&
        ties__has_later(self, (struct slice){next->key, next->key_size}, latest->version, next->object_time))
        return SLUICE_OK;
    if (latest->version == 0)
        highest = versions__purged_until(versions__rules(self, (struct slice){next->key, next->key_size}));
    else if (!version_is_in_order(latest->flags))
        status = highest_time(self, (struct slice){next->key, next->key_size}, &highest);
    if (status == SLUICE_OK && next->object_time >= highest)
        next->flags |= VERSION_IN_ORDER | (next->object_time == highest ? VERSION_TIED : 0);
    return status;
}

enum sluice_status ties__times_from(struct versions *self, struct slice key, uint64_t from, bool on_time,
                                    uint32_t limit, uint64_t *times, uint32_t *count)
{
    struct walk walk = {.versions = self,
                        .key = key,
                        .forward = true,
                        .last_index = on_time ? CLOCK_ON_TIME : last_index_at(self, UINT64_MAX, false)};
    enum sluice_status status = walk_open(&walk, (struct hot_instant){from, 0}, UINT64_MAX, UINT64_MAX);
    *count = 0;
    for (const struct run *run; status == SLUICE_OK && *count < limit && (run = walk_current(&walk)) != NULL;) {
        times[(*count)++] = run->at.time;
        status = walk_next(&walk, run->at);
    }
    return walk_close(&walk, status);
}

enum sluice_status ties__walk(struct versions *self, struct slice key, uint64_t time, uint32_t limit, uint32_t *out)
{
    *out = 0;
    struct walk walk = {
        .versions = self, .key = key, .floor = time, .last_index = last_index_at(self, UINT64_MAX, false)};
    enum sluice_status status = walk_open(&walk, (struct hot_instant){time, UINT64_MAX}, time, UINT64_MAX);
    for (const struct run *run;
         status == SLUICE_OK && *out < limit && (run = walk_current(&walk)) != NULL && run->at.time == time; ++*out)
        status = walk_next(&walk, run->at);
    return walk_close(&walk, status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status);
}

static uint64_t before_run(const struct run *run, uint64_t time)
{
    return run->here && run->at.time < time ? run->at.time : time;
}

/* Visits the store's versions up to the next one of any other run, which spares them the merge and a copy. */
static bool visit_run(struct walk *self, const struct versions_timeline *span, versions_visit visit, void *arg)
{
    const struct index_runs *on_time = &self->indexes[CLOCK_ON_TIME];
    const struct versions_span kept = {
        .version_from = self->first, .version_to = self->last, .values = span->values, .member = span->member};
    uint64_t before = before_run(&self->plain, before_run(&on_time->hot, span->to));
    for (const struct index_runs *runs = on_time + 1; runs <= &self->indexes[self->last_index]; runs++)
        before = before_run(&runs->hot, before_run(&runs->cold, before));
    const bool more = cold_clock_visit_run(on_time->store, &kept, before, visit, arg);
    cold_stand(self, CLOCK_ON_TIME);
    return more;
}

/* See versions__scan_stored. 0: the walk reads all that is in memory from there. */
static uint64_t find_stored_before(struct versions *self, struct slice key, const struct versions_timeline *span)
{
    const struct hot_object *object = span->member != NULL && !span->descending ? hot_find(&self->hot, key) : NULL;
    struct hot_instant first, last;
    if (object == NULL || !hot_clock_seek(object, CLOCK_ON_TIME, &(struct hot_instant){span->from, 0}, true, &first) ||
        !hot_clock_seek(object, CLOCK_ON_TIME, &(struct hot_instant){span->to, UINT64_MAX}, false, &last))
        return 0;
    const uint64_t stored = versions__scan_stored(self, object, first.number, last.number);
    uint64_t time = stored != 0 ? UINT64_MAX : 0;
    for (uint64_t number = stored + 1; time != 0 && number <= hot_last(object); number++)
        time = MIN(time, hot_at(object, number)->object_time);
    return time;
}

enum sluice_status versions_object_history(struct versions *self, struct slice key,
                                           const struct versions_timeline *span, versions_visit visit, void *arg)
{
    bool forward = !span->descending, more = span->from <= span->to;
    const uint64_t known = span->known != 0 ? span->known : UINT64_MAX;
    struct walk walk = {.versions = self, .key = key, .forward = forward, .member = span->member};
    walk.last_index = span->on_time ? CLOCK_ON_TIME : last_index_at(self, known, span->delayed);
    walk.stored_before = find_stored_before(self, key, span);
    walk.ignores_gone = span->retained || span->from == 0;
    struct hot_instant from = {forward ? span->from : span->to, forward ? 0 : UINT64_MAX};
    if (span->behind != 0)
        from.number = forward ? span->behind + 1 : span->behind - 1;
    enum sluice_status status = walk_open(&walk, from, span->to, UINT64_MAX);
    const struct run *next;
    /* Whoever names where to begin, or goes on behind a version, hears it where something from there on has gone. */
    bool begins = !span->retained && span->from > 0 && (span->behind == 0 || span->descending);
    if (status == SLUICE_OK && !span->retained && span->behind != 0 && span->behind < walk.first)
        status = SLUICE_GONE;
    if (status == SLUICE_OK && walk.first > 1 && begins && span->from <= walk.gone_until)
        status = coverage__check(self, key, span->from, span->to < walk.gone_until ? span->to : walk.gone_until, known);
    while (status == SLUICE_OK && more && !nowait_missed() && (next = walk_current(&walk)) != NULL) {
        const struct hot_instant at = next->at;
        struct version version;
        if (at.time < span->from || at.time > span->to)
            break;
        status = walk_version(&walk, &at, span->values, &version);
        if (status != SLUICE_OK)
            break;
        more = visit(arg, &version);
        version_release(&version);
        status = step_past(&walk, at);
        if (status == SLUICE_OK && more && forward && walk.indexes[CLOCK_ON_TIME].cold.here && !nowait_missed())
            more = visit_run(&walk, span, visit, arg);
        if (status == SLUICE_OK && more)
            status = skip_late(&walk);
    }
    status = walk_close(&walk, status);
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

struct import_search {
    const struct versions *versions;
    const struct version *late;
    bool found;
};

static bool note_import(void *arg, const struct version *next)
{
    struct import_search *self = arg;
    self->found = takes_place_of_late(self->versions, self->late, next);
    return false;
}

enum sluice_status versions_imported_again(struct versions *self, const struct version *late, uint64_t known, bool *out)
{
    const struct versions_timeline span = {
        .from = late->object_time, .to = late->object_time, .behind = late->version, .on_time = true, .retained = true};
    struct import_search search = {.versions = self, .late = late};
    const enum sluice_status status =
        versions__counts_late(self, known)
            ? versions_object_history(self, (struct slice){late->key, late->key_size}, &span, note_import, &search)
            : SLUICE_OK;
    *out = search.found;
    return status == SLUICE_GONE ? SLUICE_OK : status;
}
