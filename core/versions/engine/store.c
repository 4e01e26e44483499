#include "core/versions/versions.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"

/* Entries wait for room before they are queued, so the rest is for several reactors' last entries and for control
 * items. */
#define QUEUE_CAPACITY (STORE_BEHIND_ENTRIES_MAX * 2)

static enum sluice_status start_threads(struct store *self)
{
    /* Signals are the process's business, not these threads'. */
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool reclaim = store__reclaim_start(self);
    bool index = reclaim && pthread_create(&self->index_thread, NULL, store__index_run, self) == 0;
    bool flush = index && pthread_create(&self->flush_thread, NULL, store__flush_run, self) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (index && !flush) {
        bool pushed = store__queue_now(self, &self->stop_item);
        ASSERT(pushed);
        pthread_join(self->index_thread, NULL);
    }
    if (reclaim && !flush)
        store__reclaim_stop(self);
    return index && flush ? SLUICE_OK : SLUICE_MEMORY;
}

/* Opens RocksDB, or an empty one in place of a damaged one. */
static enum sluice_status open_cold(struct store *self, const struct store_options *options, char *error,
                                    size_t error_size)
{
    bool may_set_aside = options->set_aside != NULL && !options->memory;
    bool before = may_set_aside && store__was_set_aside(options->path);
    bool condemned = !options->memory && store_verdict(options->path) != STORE_SOUND;
    enum sluice_status status = SLUICE_CORRUPT;
    self->compactions_paused = !options->memory && !store__tables_fit(self);
    self->began_resting = !options->memory && !condemned && store__take_rest_mark(options->path);
    if (condemned)
        snprintf(error, error_size, "the database in %s was found corrupt while in use; move it away", options->path);
    else
        status = cold_open(&self->cold, options, self->compactions_paused || self->began_resting, error, error_size);
    if (status == SLUICE_CORRUPT && may_set_aside) {
        LOG_ERROR("store", "%s", error);
        status = store__set_aside(options->path, error, error_size);
        if (status == SLUICE_OK)
            status = cold_open(&self->cold, options, self->compactions_paused, error, error_size);
        before = true;
        self->began_resting = false;
    }
    atomic_store(&self->damaged, self->began_resting);
    atomic_store(&self->rests, self->began_resting);
    self->cold.damaged = &self->damaged;
    if (may_set_aside)
        *options->set_aside = before;
    return status;
}

enum sluice_status store_use_format(struct store *self, uint32_t format)
{
    return cold_use_format(&self->cold, format);
}

static void value_read(void *arg)
{
    store__ring_news(arg);
}

enum sluice_status store_open(const struct store_options *options, struct store **out, char *error, size_t error_size)
{
    enum sluice_status status = SLUICE_MEMORY;
    if (error_size > 0)
        snprintf(error, error_size, "no memory for the storage engine");
    struct store *self = memory__allocate_zeroed(1, sizeof(*self));
    if (self == NULL)
        return status;
    pthread_mutex_init(&self->mutex, NULL);
    pthread_mutex_init(&self->space_mutex, NULL);
    pthread_mutex_init(&self->rewrite_mutex, NULL);
    pthread_cond_init(&self->reclaim_wanted, NULL);
    pthread_cond_init(&self->progress, NULL);
    pthread_cond_init(&self->flush_wanted, NULL);
    sem_init(&self->hurry, 0, 0);
    self->stop_item.type = ITEM_STOP;
    self->flush_item.type = ITEM_FLUSH;
    self->news_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (self->news_fd < 0)
        goto fail;
    self->free_bytes = options->free_bytes == NULL ? store_free_bytes : options->free_bytes;
    self->path = strdup(options->path);
    if (self->path == NULL)
        goto fail_after_fd;
    status = queue_create(QUEUE_CAPACITY, &self->queue);
    if (status != SLUICE_OK)
        goto fail_after_path;
    status = open_cold(self, options, error, error_size);
    if (status != SLUICE_OK)
        goto fail_after_queue;
    self->replaying = options->logged;
    self->batch = rocksdb_writebatch_create();
    self->write_options = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(self->write_options, 1);
    self->fetcher = fetcher_create(value_read, self);
    self->packer = memory__allocate_zeroed(1, sizeof(*self->packer));
    self->name_seed = random_os();
    status = self->fetcher == NULL || self->packer == NULL ? SLUICE_MEMORY : values_open(self, options);
    if (status == SLUICE_IO)
        snprintf(error, error_size, "the value files in %s cannot be listed", self->path);
    if (status == SLUICE_OK && (status = convert_index_late(self)) != SLUICE_OK)
        snprintf(error, error_size, "the late versions in %s cannot be indexed", self->path);
    if (status == SLUICE_OK)
        status = start_threads(self);
    if (status != SLUICE_OK)
        goto fail_after_cold;
    *out = self;
    return SLUICE_OK;

fail_after_cold:
    free(self->packer);
    values_close(self);
    fetcher_destroy(self->fetcher);
    rocksdb_writeoptions_destroy(self->write_options);
    rocksdb_writebatch_destroy(self->batch);
    cold_close(&self->cold);
fail_after_queue:
    queue_destroy(self->queue);
fail_after_path:
    free(self->path);
fail_after_fd:
    close(self->news_fd);
fail:
    free(self);
    return status;
}

void store_close(struct store *self)
{
    if (self == NULL)
        return;
    ASSERT(self->groups == NULL);
    fetcher_destroy(self->fetcher);
    bool pushed = store__queue_now(self, &self->stop_item);
    ASSERT(pushed);
    pthread_join(self->index_thread, NULL);
    pthread_mutex_lock(&self->mutex);
    self->stop = true;
    pthread_cond_signal(&self->flush_wanted);
    pthread_mutex_unlock(&self->mutex);
    pthread_join(self->flush_thread, NULL);
    store__reclaim_stop(self);
    if (!store_full(self) && store__flush_fits(self))
        store__flush_now(self);
    rocksdb_writeoptions_destroy(self->write_options);
    rocksdb_writebatch_destroy(self->batch);
    values_close(self);
    cold_close(&self->cold);
    queue_destroy(self->queue);
    free(self->path);
    close(self->news_fd);
    sem_destroy(&self->hurry);
    pthread_cond_destroy(&self->flush_wanted);
    pthread_cond_destroy(&self->progress);
    pthread_cond_destroy(&self->reclaim_wanted);
    pthread_mutex_destroy(&self->rewrite_mutex);
    pthread_mutex_destroy(&self->space_mutex);
    pthread_mutex_destroy(&self->mutex);
    blocks_deinit(self->packer);
    convert_forget(self->packer);
    merge_deinit(self->packer);
    tidy_deinit(self->packer);
    free(self->packer);
    store__forget_sweep_marks(self);
    free(self);
}

bool store_empty(const struct store *self)
{
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->cold.db, self->cold.walk);
    size_t size;
    rocksdb_iter_seek(iterator, "S", 1);
    bool holds = rocksdb_iter_valid(iterator) && rocksdb_iter_key(iterator, &size)[0] == 'S';
    rocksdb_iter_destroy(iterator);
    return !holds;
}

int store_fd(const struct store *self)
{
    return self->news_fd;
}

enum sluice_status store_poll(struct store *self, store_news news, void *arg)
{
    uint64_t count;
    ssize_t got;
    if (atomic_load(&self->rung) == self->heard)
        return (enum sluice_status)atomic_load(&self->error);
    do
        got = read(self->news_fd, &count, sizeof(count));
    while (got < 0 && errno == EINTR);
    ASSERT(got == (ssize_t)sizeof(count) || errno == EAGAIN);
    if (got < 0)
        return (enum sluice_status)atomic_load(&self->error); /* whoever has news rings after noting them */
    self->heard += count;
    /* A group joins and leaves on this same thread, so the list stands while the callback runs without the lock. */
    pthread_mutex_lock(&self->mutex);
    struct store_group *group = self->groups;
    while (group != NULL) {
        struct store_group *next = group->next;
        if (group->news) {
            uint64_t indexed = atomic_load(&group->indexed), durable = group->durable;
            group->news = false;
            pthread_mutex_unlock(&self->mutex);
            news(arg, group->group, indexed, durable);
            pthread_mutex_lock(&self->mutex);
        }
        group = next;
    }
    pthread_mutex_unlock(&self->mutex);
    return (enum sluice_status)atomic_load(&self->error);
}

void store_flush(struct store *self)
{
    if (atomic_exchange(&self->flush_queued, true))
        return;
    bool pushed = store__queue_now(self, &self->flush_item);
    ASSERT(pushed);
}

struct store_figures store_figures(const struct store *self)
{
    return records_figures(self->cold.records);
}

/* Queues a control item and waits until the index thread has come to it. */
static enum sluice_status reach_item(struct store *self, struct store_item *item)
{
    bool reached = false;
    item->reached = &reached;
    bool pushed = store__queue_now(self, item);
    ASSERT(pushed);
    pthread_mutex_lock(&self->mutex);
    while (!reached)
        pthread_cond_wait(&self->progress, &self->mutex);
    pthread_mutex_unlock(&self->mutex);
    return (enum sluice_status)atomic_load(&self->error);
}

static enum sluice_status reach(struct store *self, struct store_group *group, enum item_type type)
{
    struct store_item item = {.type = type, .group = group};
    return reach_item(self, &item);
}

enum sluice_status store__finish(struct store_group *group, uint64_t upto, uint64_t time, uint64_t held,
                                 const struct versions_fact *facts, uint32_t fact_count, struct slice stale,
                                 bool defers_flush)
{
    struct store_item item = {.type = ITEM_FINISH,
                              .stale = stale,
                              .defers_flush = defers_flush,
                              .group = group,
                              .upto = upto,
                              .held = held,
                              .time = time,
                              .facts = facts,
                              .fact_count = fact_count};
    return reach_item(group->store, &item);
}

enum sluice_status store__repair(struct store_group *group, const struct entry *entry)
{
    struct store_item item = {.type = ITEM_REPAIR, .group = group, .entry = *entry};
    return reach_item(group->store, &item);
}

enum sluice_status store__compact(struct store_group *group, uint64_t upto, uint64_t gaps)
{
    struct store_item *item = memory__allocate_zeroed(1, sizeof(*item));
    if (item == NULL)
        return SLUICE_MEMORY;
    item->type = ITEM_COMPACT;
    item->group = group;
    item->upto = upto;
    item->gaps = gaps;
    bool pushed = store__queue_now(group->store, item);
    if (!pushed)
        store__item_destroy(item);
    return pushed ? SLUICE_OK : SLUICE_BUSY;
}

enum sluice_status store__push_ingested(struct store_group *group, struct store_item *item, uint64_t held)
{
    item->type = ITEM_INGEST;
    item->held = held;
    return store__push(group, item);
}

enum sluice_status store__drain(struct store_group *group)
{
    return reach(group->store, group, ITEM_BARRIER);
}

enum sluice_status store__tidy(struct store_group *group)
{
    return reach(group->store, group, ITEM_TIDY);
}

enum sluice_status store__discard(struct store_group *group)
{
    return reach(group->store, group, ITEM_DISCARD);
}

enum sluice_status store__erase(struct store_group *group)
{
    return reach(group->store, group, ITEM_ERASE);
}

enum sluice_status store_erase(struct store *self, uint32_t group)
{
    struct store_group scratch = {.store = self, .group = group};
    return reach(self, &scratch, ITEM_ERASE);
}

uint64_t store_restores(const struct store *self)
{
    return self->cold.restores;
}

enum sluice_status store_set_restores(struct store *self, uint64_t restores)
{
    enum sluice_status status = reach(self, NULL, ITEM_BARRIER);
    if (status == SLUICE_OK)
        status = cold_set_restores(&self->cold, restores);
    if (status != SLUICE_OK)
        return status;
    store__flush_now(self);
    return (enum sluice_status)atomic_load(&self->error);
}

void store__unlink_group(struct store_group **list, const struct store_group *group)
{
    while (*list != group)
        list = &(*list)->next;
    *list = group->next;
}

/* Hands a group that is on no list to the index thread, which frees it after its last item. Without memory or room in
 * the queue, this waits for the thread instead. */
static void close_later(struct store_group *group)
{
    struct store *self = group->store;
    struct store_item *item = memory__allocate_zeroed(1, sizeof(*item));
    if (item != NULL) {
        item->type = ITEM_CLOSE;
        item->group = group;
        pthread_mutex_lock(&self->mutex);
        bool pushed = store__queue_now(self, item);
        if (pushed) {
            group->next = self->closing;
            self->closing = group;
        }
        pthread_mutex_unlock(&self->mutex);
        if (pushed)
            return;
        free(item);
    }
    (void)reach(self, group, group->erases ? ITEM_ERASE : ITEM_BARRIER); /* store_poll reports an error */
    store__forget_schedule(group);
    free(group);
}

enum sluice_status store_erase_later(struct store *self, uint32_t group)
{
    struct store_group *scratch = memory__allocate(sizeof(*scratch));
    if (scratch == NULL)
        return store_erase(self, group);
    *scratch = (struct store_group){.store = self, .group = group, .erases = true};
    close_later(scratch);
    return SLUICE_OK;
}

bool store_erasing(struct store *self)
{
    bool erasing = false;
    pthread_mutex_lock(&self->mutex);
    for (const struct store_group *group = self->closing; group != NULL; group = group->next)
        erasing = erasing || group->erases;
    pthread_mutex_unlock(&self->mutex);
    return erasing;
}

/* Waits until the index thread has finished with an earlier opening of the group. */
static enum sluice_status await_closed(struct store *self, uint32_t number)
{
    bool closing = false;
    pthread_mutex_lock(&self->mutex);
    for (const struct store_group *group = self->closing; group != NULL; group = group->next)
        closing = closing || group->group == number;
    pthread_mutex_unlock(&self->mutex);
    return closing ? reach(self, NULL, ITEM_BARRIER) : SLUICE_OK;
}

static enum sluice_status check_epoch(struct store_group *group, struct cold_state *state)
{
    if (state->epoch == group->epoch)
        return SLUICE_OK;
    if (state->epoch > group->epoch) {
        LOG_ERROR("store",
                  "group=%u holds epoch %llu, but epoch %llu was asked for: the cluster map is older than the data",
                  group->group, (unsigned long long)state->epoch, (unsigned long long)group->epoch);
        return SLUICE_CONFLICT;
    }
    LOG_WARN("store", "group=%u epoch %llu has ended; its data is dropped for epoch %llu", group->group,
             (unsigned long long)state->epoch, (unsigned long long)group->epoch);
    *state = (struct cold_state){0};
    return store__erase(group);
}

static enum sluice_status find_progress(struct store_group *group, struct store_found *found)
{
    const struct cold *cold = &group->store->cold;
    found->held = found->gaps = 0;
    enum sluice_status status = cold_progress(cold, 'P', group->group, group->epoch, &found->held);
    /* An ended epoch has left nothing but the beginning of a snapshot, which must not be taken for this epoch's. */
    if (status == SLUICE_NOT_FOUND && found->held != 0 && found->state.applied == 0) {
        found->held = 0;
        status = store__erase(group);
    }
    if (status == SLUICE_OK || status == SLUICE_NOT_FOUND) {
        found->held = status == SLUICE_OK ? found->held : 0;
        status = cold_progress(cold, 'R', group->group, group->epoch, &found->gaps);
    }
    if (status == SLUICE_NOT_FOUND) {
        found->gaps = 0;
        status = SLUICE_OK;
    }
    return status;
}

enum sluice_status store__group_open(struct store *self, uint32_t group_number, uint64_t epoch,
                                     struct store_group **out, struct store_found *found)
{
    struct cold_state *state = &found->state;
    struct store_group *group = memory__allocate_zeroed(1, sizeof(*group));
    if (group == NULL)
        return SLUICE_MEMORY;
    group->store = self;
    group->group = group_number;
    group->epoch = epoch;
    enum sluice_status status = await_closed(self, group_number);
    if (status == SLUICE_OK)
        status = cold_state(&self->cold, group_number, state);
    if (status == SLUICE_NOT_FOUND)
        *state = (struct cold_state){0};
    else if (status == SLUICE_OK)
        status = check_epoch(group, state);
    if (status == SLUICE_OK || status == SLUICE_NOT_FOUND)
        status = find_progress(group, found);
    if (status != SLUICE_OK) {
        free(group);
        return status;
    }
    atomic_store(&group->indexed, state->applied);
    group->written = state->applied;
    group->written_time = state->time;
    group->highest = found->held > state->applied ? found->held : state->applied;
    trim_reset(group);
    pthread_mutex_lock(&self->mutex);
    group->next = self->groups;
    self->groups = group;
    /* When nothing waits for a flush, what can be read is durable: that is so after a start. */
    if (self->since_flush == 0 && !self->flush_runs && state->applied > 0) {
        group->durable = state->applied;
        group->news = true;
        store__ring_news(self);
    }
    pthread_mutex_unlock(&self->mutex);
    trim_wake(self);
    *out = group;
    return SLUICE_OK;
}

void store__group_close(struct store_group *group)
{
    struct store *self = group->store;
    pthread_mutex_lock(&self->mutex);
    store__unlink_group(&self->groups, group);
    pthread_mutex_unlock(&self->mutex);
    close_later(group);
}

bool store_behind(const struct store *self)
{
    return atomic_load(&self->behind_bytes) >= STORE_BEHIND_BYTES_MAX / 4 * 3 ||
           atomic_load(&self->behind_entries) >= STORE_BEHIND_ENTRIES_MAX / 4 * 3;
}

bool store__crowded(const struct store_group *group)
{
    return atomic_load(&group->store->behind_bytes) >= STORE_BEHIND_BYTES_MAX / 4 ||
           atomic_load(&group->store->behind_entries) >= STORE_BEHIND_ENTRIES_MAX / 4;
}
