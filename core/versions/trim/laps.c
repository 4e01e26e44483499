/* Schedules trimming on the index thread (docs/design/storage.md):
 *
 * 1. Survey the older entries once, to count their dead bytes.
 * 2. Have the log compacted beyond the entries with dead bytes, because a trimmed entry cannot be applied.
 * 3. In laps, trim the compacted ones (rewrite.c). Leave the others to a lap after the next compaction.
 *
 * Invariants: no range that is left to the next lap is empty. A lap that neither ends nor waits for space moves
 * forward, also after a failure. */
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/base/clock.h"
#include "core/versions/cold/store__.h"

#define DELAY_NS     (4 * NS_PER_S) /* retention often goes on to remove the whole entry */
#define RETRY_NS     (30 * NS_PER_S)
#define NO_ROOM_NS   NS_PER_S
#define STEP_NS      (10 * NS_PER_MS)
#define SURVEY_PAUSE 4u /* times the duration of a step */
#define PERIOD_NS    (30 * NS_PER_S)
#define PERIOD_BYTES (16u << 20)
#define NEVER        UINT64_MAX

static const struct trim_range everything = {0, INT64_MAX};

static void wake_at(struct store_group *group, uint64_t *timer, uint64_t due_ns)
{
    *timer = MIN(*timer, due_ns);
    group->store->trim_ns = MIN(group->store->trim_ns, due_ns);
}

static void extend(struct trim_range *self, struct trim_range more)
{
    AUDIT(more.first <= more.last);
    self->first = self->last == 0 ? more.first : MIN(self->first, more.first);
    self->last = MAX(self->last, more.last);
}

void trim_reset(struct store_group *group)
{
    group->trim = (struct trim_group){.next_lap = everything, .has_entries = group->highest > 0, .period_ns = NEVER};
}

void trim_wake(struct store *store)
{
    static struct store_item wake = {.type = ITEM_TRIM};
    if (!atomic_exchange(&store->trim_woken, true))
        (void)store__queue_now(store, &wake); /* full: the thread is awake */
}

uint64_t trim_due_ns(const struct store *store)
{
    return atomic_load(&store->trim_woken) ? 0 : store->trim_ns;
}

void trim_request(struct store_group *group, struct trim_range range)
{
    extend(&group->trim.next_lap, range);
    wake_at(group, &group->trim.next_lap_ns, clock_monotonic_ns() + DELAY_NS);
}

void trim_purged(struct store_group *group)
{
    group->trim.next_lap = everything;
    group->trim.next_purges = true;
    wake_at(group, &group->trim.next_lap_ns, clock_monotonic_ns() + DELAY_NS / 4);
}

void trim_compacted(struct store_group *group)
{
    if (group->trim.next_lap.last != 0)
        trim_request(group, group->trim.next_lap);
}

/* ---- The log's tail ---- */

static void end_period(struct store_group *group)
{
    struct trim_group *self = &group->trim;
    trim_ask_compaction(group, self->previous_last);
    self->period_ns = NEVER;
    if (self->period_last > self->previous_last)
        wake_at(group, &self->period_ns, clock_monotonic_ns() + PERIOD_NS);
    self->previous_last = self->period_last;
    self->period_bytes = 0;
}

void trim_spent(struct store_group *group, uint64_t revision, uint64_t bytes)
{
    struct trim_group *self = &group->trim;
    self->period_last = MAX(self->period_last, revision);
    self->period_bytes += bytes;
    if (self->period_ns == NEVER || self->period_bytes >= PERIOD_BYTES)
        end_period(group);
}

/* ---- Laps ---- */

/* Moves the lap to the next span that has a tally. NOT_FOUND: there is none. */
static enum sluice_status seek(struct store_group *group)
{
    struct trim_range *lap = &group->trim.lap;
    struct cold_range range;
    struct slice name, stored;
    if (lap->first > lap->last)
        return SLUICE_NOT_FOUND;
    range.from_size = span_key(range.from, 'W', group->group, lap->first);
    range.end_size = cold__revision_key(range.end, 'W', group->group, lap->last + 1);
    cold__range_open(&range, &group->store->cold, false);
    rocksdb_iter_seek_to_first(range.iterator);
    const bool found = cold__range_at(&range, &name, &stored);
    if (found)
        lap->first = MAX(lap->first, cold__key_revision(name));
    const enum sluice_status status = cold__range_close(&range, &group->store->cold);
    return status == SLUICE_OK && !found ? SLUICE_NOT_FOUND : status;
}

static void retry(struct store_group *group, struct trim_range range)
{
    extend(&group->trim.next_lap, range);
    wake_at(group, &group->trim.next_lap_ns, clock_monotonic_ns() + RETRY_NS);
}

/* The lap has passed the gaps. It leaves the entries of this span to a lap after the next compaction. */
static void postpone(struct store_group *group)
{
    struct trim_group *self = &group->trim;
    struct tally tally;
    tally_read(&group->store->cold, group->group, self->lap.first, &tally);
    for (; self->lap.first < tally.first + SPAN_SLOTS; self->lap.first++) {
        const uint64_t revision = self->lap.first;
        const uint32_t dead_bytes = tally.slots[revision - tally.first].dead_bytes;
        if (dead_bytes > 0)
            extend(&self->next_lap, (struct trim_range){revision, revision});
        if (dead_bytes > 0 && revision > self->period_last && revision <= store__indexed(group))
            trim_spent(group, revision, dead_bytes); /* it is from before this start */
    }
}

/* False: the lap is over, or waits for space. */
static bool advance(struct store_group *group, uint64_t until_ns)
{
    struct store *store = group->store;
    struct trim_group *self = &group->trim;
    uint64_t gaps = 0;
    const enum sluice_status status = seek(group);
    if (status != SLUICE_OK) {
        if (status != SLUICE_NOT_FOUND)
            retry(group, self->lap);
        self->lap.last = 0;
        return false;
    }
    if (cold_progress(&store->cold, 'R', group->group, group->epoch, &gaps) != SLUICE_OK)
        gaps = 0;
    const uint64_t first = self->lap.first, last = MIN(gaps, store__indexed(group));
    if (first > last) {
        postpone(group);
    } else if (!store__has_upkeep_room(store) &&
               (store->borrowed_bytes >= STORE_BORROWED_BYTES || !store__flush_fits(store))) {
        self->lap_ns = clock_monotonic_ns() + NO_ROOM_NS;
        return false;
    } else if (!trim_span(group, last, until_ns)) {
        retry(group, (struct trim_range){first, self->lap.first});
    }
    AUDIT(self->lap.first > first);
    return !store__failed(store);
}

static void run_lap(struct store_group *group, uint64_t until_ns)
{
    struct trim_group *self = &group->trim;
    if (self->lap.last == 0) {
        self->lap = self->next_lap;
        self->purges = self->next_purges;
        self->next_lap.last = 0;
        self->next_purges = false;
        self->next_lap_ns = NEVER;
    }
    self->lap_ns = clock_monotonic_ns();
    while (self->lap.last != 0 && advance(group, until_ns) && clock_monotonic_ns() < until_ns)
        continue;
}

static void run_survey(struct store_group *group, uint64_t until_ns)
{
    const uint64_t began_ns = clock_monotonic_ns();
    enum sluice_status status = SLUICE_OK;
    do
        status = tally_survey(group, until_ns);
    while (status == SLUICE_OK && clock_monotonic_ns() < until_ns);
    const uint64_t now = clock_monotonic_ns();
    group->trim.survey_ns = status == SLUICE_NOT_FOUND ? NEVER : now + (status == SLUICE_OK ? 0 : RETRY_NS);
    if (status == SLUICE_OK)
        group->store->survey_ns = now + SURVEY_PAUSE * (now - began_ns);
}

static uint64_t lap_due_ns(const struct trim_group *self)
{
    return self->lap.last != 0 ? self->lap_ns : self->next_lap_ns;
}

static uint64_t group_due_ns(const struct store_group *group)
{
    const struct trim_group *self = &group->trim;
    return MIN(MIN(lap_due_ns(self), self->period_ns), MAX(self->survey_ns, group->store->survey_ns));
}

void trim_step(struct store *store)
{
    struct store_group *first = NULL;
    atomic_store(&store->trim_woken, false);
    store->trim_ns = NEVER;
    /* A group that is closed meanwhile is freed only after this thread has taken an item of it. */
    pthread_mutex_lock(&store->mutex);
    for (struct store_group *group = store->groups; group != NULL; group = group->next)
        if (group_due_ns(group) < store->trim_ns) {
            store->trim_ns = group_due_ns(group);
            first = group;
        }
    pthread_mutex_unlock(&store->mutex);
    const uint64_t now = clock_monotonic_ns();
    if (first == NULL || store->trim_ns > now)
        return;
    if (first->trim.period_ns <= now)
        end_period(first);
    else if (lap_due_ns(&first->trim) == store->trim_ns)
        run_lap(first, now + STEP_NS);
    else
        run_survey(first, now + STEP_NS);
}

void trim_all(struct store_group *group)
{
    run_survey(group, NEVER);
    for (int lap = 0; lap < 2; lap++) /* one may be under way */
        run_lap(group, NEVER);
}

void trim_ask_compaction(struct store_group *group, uint64_t upto)
{
    struct store *store = group->store;
    pthread_mutex_lock(&store->mutex);
    const bool rises = upto > atomic_load(&group->trim.compact_upto);
    if (rises) {
        atomic_store(&group->trim.compact_upto, upto);
        group->news = true;
    }
    pthread_mutex_unlock(&store->mutex);
    if (rises)
        store__ring_news(store);
}
