/* The index thread, which fills RocksDB, and the flush thread, which makes it durable. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/system/yield.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"
#include "core/versions/retention.h"

static void tidy_all(struct store *self, struct store_group *group)
{
    store__drop_deferred(self);
    trim_all(group);
    for (int lap = 0; lap < 2; lap++) /* one may be under way */
        while (tidy_step(self, true))
            continue;
    for (int lap = 0; lap < 2; lap++)
        while (renew_step(self))
            continue;
    while (convert_step(self))
        continue;
    while (merge_due_ns(self->packer) != UINT64_MAX)
        merge_step(self);
}

/* Drops all keys of the group: marked as gone here, and by and by from the disk. That is durable on return, unless the
 * disk has no room for a flush: then a crash leaves the group as a crash just before this call would. */
static void erase_group(struct store *self, uint32_t group)
{
    records_forget_group(self->cold.records, group);
    store__forget_sweep_marks(self);
    convert_forget(self->packer);
    for (size_t i = 0; i < COLD_KINDS; i++)
        store__delete_kind(self, cold_kinds[i], group);
    if (!store__write_now(self, "erasing a group"))
        return;
    if (self->cold.values != NULL)
        value_files_drop_group(self->cold.values, group);
    if (store__flush_fits(self))
        store__flush_now(self);
    store__reclaim(self);
}

static void control(struct store *self, struct store_item *item)
{
    if (item->type == ITEM_ERASE && !store__failed(self))
        erase_group(self, item->group->group);
    else if (item->type == ITEM_FINISH && !store__failed(self))
        store__run_finish(self, item);
    else if (item->type == ITEM_DISCARD && !store__failed(self))
        store__run_discard(self, item->group);
    else if (item->type == ITEM_REPAIR && !store__failed(self))
        store__run_repair(self, item);
    else if (item->type == ITEM_TIDY && !store__failed(self))
        tidy_all(self, item->group);
    if (item->group != NULL) /* the caller wants the group brought up to date */
        atomic_store(&item->group->sweep_at_ns, 0);
    if (item->type == ITEM_ERASE || item->type == ITEM_FINISH)
        store__forget_schedule(item->group);
    pthread_mutex_lock(&self->mutex);
    if (item->type == ITEM_ERASE) {
        struct store_group *group = item->group;
        atomic_store(&group->indexed, 0);
        group->durable = group->flushing = 0;
        group->written = group->written_time = group->marked = group->highest = group->compacted = 0;
        group->news = false;
        trim_reset(group);
    }
    if (item->type == ITEM_FINISH && !store__failed(self)) {
        struct store_group *group = item->group;
        atomic_store(&group->indexed, item->upto);
        group->durable = group->flushing = item->upto;
        group->news = true;
    }
    if (item->type == ITEM_FLUSH) {
        atomic_store(&self->flush_queued, false);
        store__flush_begin(self);
    } else {
        *item->reached = true;
        pthread_cond_broadcast(&self->progress);
    }
    pthread_mutex_unlock(&self->mutex);
}

static void close_group(struct store *self, struct store_group *group)
{
    if (group->erases && !store__failed(self))
        erase_group(self, group->group);
    pthread_mutex_lock(&self->mutex);
    store__unlink_group(&self->closing, group);
    pthread_mutex_unlock(&self->mutex);
    store__forget_schedule(group);
    free(group);
}

/* Retention does not need the window's versions while they are younger than all its cutoffs. But the entry that changed
 * the rules must be stored before anything is dropped by them: a replay of earlier entries needs those versions. */
static void sweep(struct store *self, const struct store_item *item)
{
    const struct item_sweep *asked = (const struct item_sweep *)(const void *)item->made;
    const struct scope_rules rules = store__sweep_rules(asked);
    if (asked->floor != 0 || !schedule_knows(&item->group->schedule, &rules) ||
        item->group->oldest_time <= MAX(retention__time(&asked->retention), asked->retention.purged_time))
        store__window_write(self, item->group);
    if (!store__failed(self))
        store__run_sweep(self, item);
}

/* Anything but an entry. It ends no other group's window. */
static void obey(struct store *self, struct store_item *item)
{
    const enum item_type type = item->type;
    if (type == ITEM_TRIM) /* it only wakes the thread */
        return;
    if (type != ITEM_COMPACT && type != ITEM_SWEEP)
        store__window_write(self, item->group);
    if (type == ITEM_COMPACT) {
        item->group->compact_upto = item->upto;
        item->group->compact_gaps = item->gaps;
        if (!store__failed(self))
            store__run_compact(self, item->group);
    } else if (type == ITEM_SWEEP) {
        sweep(self, item);
    } else if (type == ITEM_CALL) {
        store__run_call(item);
    } else if (type == ITEM_CLOSE) {
        close_group(self, item->group);
    } else {
        if (type != ITEM_STOP)
            control(self, item);
        return;
    }
    store__item_destroy(item);
}

/* So much has left the queue. */
static void make_room(struct store *self, uint64_t entries, uint64_t bytes)
{
    if (entries == 0)
        return;
    pthread_mutex_lock(&self->mutex);
    entries = atomic_fetch_sub(&self->behind_entries, entries);
    bytes = atomic_fetch_sub(&self->behind_bytes, bytes);
    if (self->waiters > 0)
        pthread_cond_broadcast(&self->progress);
    pthread_mutex_unlock(&self->mutex);
    if (store__gathered(entries, bytes)) /* with less, the reactor waits for nothing */
        store__ring_news(self);
}

/* When work is due that no item asks for. */
static uint64_t due_ns(struct store *self)
{
    const uint64_t window_ns = self->touched != NULL ? self->window_ends_ns : UINT64_MAX;
    if (store__failed(self))
        return window_ns;
    const uint64_t merge_ns = atomic_load(&self->damaged)
                                  ? UINT64_MAX
                                  : MIN(MIN(merge_due_ns(self->packer), convert_due_ns(self)), renew_due_ns(self));
    return MIN(MIN(window_ns, self->deferred_ns), MIN(MIN(self->packer->tidy_ns, merge_ns), trim_due_ns(self)));
}

static void do_due_work(struct store *self)
{
    const uint64_t now = clock_monotonic_ns();
    if (now >= self->window_ends_ns)
        store__window_write(self, NULL);
    if (now < due_ns(self))
        return;
    if (now >= self->deferred_ns)
        store__drop_deferred(self);
    else if (now >= self->packer->tidy_ns)
        (void)tidy_step(self, false);
    else if (now >= trim_due_ns(self))
        trim_step(self);
    else if (now >= renew_due_ns(self))
        (void)renew_step(self);
    else if (now >= convert_due_ns(self))
        (void)convert_step(self);
    else
        merge_step(self);
    yield_if_due();
}

/* Takes what is queued. False once it is told to stop. */
static bool drain(struct store *self)
{
    for (;;) {
        uint64_t entries = 0, bytes = 0;
        bool full = false;
        struct store_group *last = NULL;
        struct store_item *item = NULL;
        while (!full && entries < STORE_BATCH_ENTRIES && (item = queue_pop(self->queue)) != NULL &&
               (item->type == ITEM_ENTRY || item->type == ITEM_INGEST || item->type == ITEM_DEDUP)) {
            entries++;
            bytes += item->cost;
            last = item->group;
            full = store__window_add(self, item);
            item = NULL;
        }
        if (full)
            store__window_relieve(self, last);
        if (self->window_ends_ns == 0)
            store__window_write(self, NULL);
        make_room(self, entries, bytes);
        if (item != NULL)
            obey(self, item);
        if (item == &self->stop_item)
            return false;
        do_due_work(self);
        if (item == NULL && !full && entries < STORE_BATCH_ENTRIES)
            return true;
    }
}

/* Fills the record cache while nothing else is to do. False once it is told to stop. */
static bool load_records(struct store *self)
{
    struct store_load *load = store__load_create(&self->cold);
    bool goes_on = true;
    while (goes_on && load != NULL && !store__failed(self) && store__load_piece(load))
        goes_on = drain(self);
    store__load_destroy(load);
    atomic_store(&self->loaded, true);
    return goes_on;
}

/* The wait ends early once a batch is there, or somebody waits. */
static void gather(struct store *self)
{
    struct timespec until;
    if (store__gathered(atomic_load(&self->behind_entries), atomic_load(&self->behind_bytes)))
        return;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    const uint64_t wait_ns = STORE_GATHER_NS + (uint64_t)until.tv_nsec;
    until.tv_sec += (time_t)(wait_ns / NS_PER_S);
    until.tv_nsec = (long)(wait_ns % NS_PER_S);
    if (sem_clockwait(&self->hurry, CLOCK_MONOTONIC, &until) == 0)
        atomic_store(&self->hurried, false);
}

void *store__index_run(void *arg)
{
    struct store *self = arg;
    pthread_setname_np(pthread_self(), "index");
    if (!load_records(self))
        return NULL;
    while (drain(self)) {
        const uint64_t until_ns = due_ns(self), now = clock_monotonic_ns();
        int rung = until_ns > now;
        if (rung && queue_prepare_sleep(self->queue)) {
            struct pollfd bell = {.fd = queue_fd(self->queue), .events = POLLIN};
            while ((rung = poll(&bell, 1, until_ns == UINT64_MAX ? -1 : (int)((until_ns - now) / NS_PER_MS + 1))) < 0)
                ASSERT(errno == EINTR);
            queue_awake(self->queue);
        }
        if (rung)
            gather(self);
    }
    return NULL;
}

/* Beside what is in memory: the index thread goes on meanwhile. RocksDB takes a flush that found no room for the end.
 */
#define FLUSH_ROOM_BYTES (2 * (uint64_t)STORE_BATCH_BYTES_MAX)
#define ROOM_AGAIN_NS    (200 * NS_PER_MS)

/* False: the store closes before there is room. */
static bool await_room(struct store *self)
{
    for (;;) {
        uint64_t total, free_bytes = self->free_bytes(self->path, &total);
        uint64_t needed = store__property(self, "rocksdb.cur-size-all-mem-tables") + FLUSH_ROOM_BYTES;
        bool stop = store__stopping(self);
        bool full = total != 0 && free_bytes < needed && !store__failed(self);
        if (full && stop)
            return false;
        if (full != atomic_exchange(&self->full, full))
            LOG_WARN("store",
                     full ? "%s has %llu MiB left and %llu are needed: writes stay in the WAL until there is free space"
                          : "%s has free space again: %llu MiB, and %llu are needed",
                     self->path, (unsigned long long)(free_bytes >> 20), (unsigned long long)(needed >> 20));
        if (!full)
            return true;
        const struct timespec again = {.tv_nsec = ROOM_AGAIN_NS};
        nanosleep(&again, NULL);
    }
}

void *store__flush_run(void *arg)
{
    struct store *self = arg;
    pthread_setname_np(pthread_self(), "flush");
    pthread_mutex_lock(&self->mutex);
    for (;;) {
        while (!self->flush_runs && !self->stop)
            pthread_cond_wait(&self->flush_wanted, &self->mutex);
        if (!self->flush_runs)
            break;
        pthread_mutex_unlock(&self->mutex);
        bool room = await_room(self);
        if (room)
            store__flush_now(self);
        store__measure_space(self);
        pthread_mutex_lock(&self->mutex);
        self->flush_runs = false;
        if (!room)
            break;
        for (struct store_group *group = self->groups; group != NULL && !store__failed(self); group = group->next)
            if (group->flushing > group->durable) {
                group->durable = group->flushing;
                group->news = true;
            }
        if (self->flush_asked && !self->stop)
            store__flush_begin(self);
        pthread_cond_broadcast(&self->progress);
        store__ring_news(self);
    }
    pthread_mutex_unlock(&self->mutex);
    return NULL;
}
