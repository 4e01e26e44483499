#include "core/versions/cold/fetch.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/memory.h"

/* One value or entry that is read. */
struct fetch {
    /* The reactor's. */
    struct fetch *next, **at; /* of the shard; `at` NULL: it is not to be found any more */
    uint32_t holders;
    /* Under the mutex. */
    struct fetch *behind;   /* in the thread's queue */
    bool queued, abandoned; /* nobody waits for it: who has it last frees it */
    atomic_bool done;       /* then these two stand */
    enum sluice_status status;
    struct version version; /* the part that is wanted; else … */
    struct entry entry;     /* … the whole entry: `key_size` is 0 */
    /* What is read, as the store was when it was asked for: retention may be dropping it. */
    struct fetcher *fetcher;
    struct cold cold;
    const rocksdb_snapshot_t *snapshot;
    rocksdb_readoptions_t *point;
    uint32_t group;
    uint64_t number;
    struct cold_record record;
    uint32_t key_size;
    uint8_t words[]; /* key, content type */
};

struct fetcher {
    pthread_mutex_t mutex;
    pthread_cond_t wanted;
    struct fetch *queue, **last;
    bool started, stop;
    pthread_t thread;
    void (*done)(void *arg);
    void *arg;
};

/* As soon as the read has ended: no deleted value is freed while an earlier snapshot exists. */
static void release_snapshot(struct fetch *self)
{
    if (self->snapshot != NULL)
        rocksdb_release_snapshot(self->cold.db, self->snapshot);
    self->snapshot = NULL;
}

static void fetch_free(struct fetch *self)
{
    if (atomic_load(&self->done) && self->status == SLUICE_OK) {
        version_release(&self->version);
        buf_unref(self->entry.body);
    }
    rocksdb_readoptions_destroy(self->point);
    release_snapshot(self);
    free(self);
}

static void *run(void *arg)
{
    struct fetcher *self = arg;
    pthread_setname_np(pthread_self(), "fetch");
    pthread_mutex_lock(&self->mutex);
    for (;;) {
        while (self->queue == NULL && !self->stop)
            pthread_cond_wait(&self->wanted, &self->mutex);
        struct fetch *fetch = self->queue;
        if (fetch == NULL)
            break;
        self->queue = fetch->behind;
        if (self->queue == NULL)
            self->last = &self->queue;
        fetch->queued = false;
        pthread_mutex_unlock(&self->mutex);
        const struct slice key = {fetch->words, fetch->key_size};
        if (key.size == 0)
            fetch->status = cold_entry(&fetch->cold, fetch->group, fetch->record.revision, &fetch->entry);
        else
            fetch->status = cold__version(&fetch->cold, fetch->group, key, fetch->number, &fetch->record,
                                          (const char *)fetch->words + fetch->key_size, true, &fetch->version);
        release_snapshot(fetch);
        pthread_mutex_lock(&self->mutex);
        atomic_store(&fetch->done, true);
        if (fetch->abandoned)
            fetch_free(fetch);
        else
            self->done(self->arg);
    }
    pthread_mutex_unlock(&self->mutex);
    return NULL;
}

struct fetcher *fetcher_create(void (*done)(void *arg), void *arg)
{
    struct fetcher *self = memory__allocate_zeroed(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    pthread_mutex_init(&self->mutex, NULL);
    pthread_cond_init(&self->wanted, NULL);
    self->last = &self->queue;
    self->done = done;
    self->arg = arg;
    return self;
}

void fetcher_destroy(struct fetcher *self)
{
    if (self == NULL)
        return;
    ASSERT(self->queue == NULL);
    pthread_mutex_lock(&self->mutex);
    self->stop = true;
    pthread_cond_signal(&self->wanted);
    pthread_mutex_unlock(&self->mutex);
    if (self->started)
        pthread_join(self->thread, NULL);
    pthread_cond_destroy(&self->wanted);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

/* False: there is no thread to be had. */
static bool push(struct fetcher *self, struct fetch *fetch)
{
    pthread_mutex_lock(&self->mutex);
    if (!self->started) {
        /* Signals are the process's business, not this thread's. */
        sigset_t all, before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        self->started = pthread_create(&self->thread, NULL, run, self) == 0;
        pthread_sigmask(SIG_SETMASK, &before, NULL);
    }
    bool runs = self->started;
    if (runs) {
        fetch->queued = true;
        *self->last = fetch;
        self->last = &fetch->behind;
        pthread_cond_signal(&self->wanted);
    }
    pthread_mutex_unlock(&self->mutex);
    return runs;
}

static void unlink_from_shard(struct fetch *self)
{
    if (self->at == NULL)
        return;
    *self->at = self->next;
    if (self->next != NULL)
        self->next->at = self->at;
    self->at = NULL;
}

static void let_go(struct fetch *self)
{
    if (--self->holders > 0)
        return;
    unlink_from_shard(self);
    struct fetcher *fetcher = self->fetcher;
    pthread_mutex_lock(&fetcher->mutex);
    bool done = atomic_load(&self->done) || self->queued;
    if (self->queued) {
        struct fetch **at = &fetcher->queue;
        while (*at != self)
            at = &(*at)->behind;
        *at = self->behind;
        if (fetcher->last == &self->behind)
            fetcher->last = at;
    }
    self->abandoned = true;
    pthread_mutex_unlock(&fetcher->mutex);
    if (done)
        fetch_free(self);
}

/* What a read waits for: one, or all that a value is to be built of. */
struct versions_fetch {
    struct versions_fetch *next;
    struct fetch *fetch;
};

bool versions_fetch_done(const struct versions_fetch *self)
{
    while (self != NULL && atomic_load(&self->fetch->done))
        self = self->next;
    return self == NULL;
}

void versions_fetch_release(struct versions_fetch *self)
{
    while (self != NULL) {
        struct versions_fetch *next = self->next;
        let_go(self->fetch);
        free(self);
        self = next;
    }
}

/* The read can't go on without; where it gathers, neither without what it was given before. */
static bool await(struct fetches *self, struct fetch *fetch)
{
    struct versions_fetch *wait = memory__allocate(sizeof(*wait));
    if (wait == NULL)
        return false;
    if (!self->gathers) {
        versions_fetch_release(self->awaited);
        self->awaited = NULL;
    }
    *wait = (struct versions_fetch){.next = self->awaited, .fetch = fetch};
    fetch->holders++;
    self->awaited = wait;
    return true;
}

static struct fetch *find(const struct fetches *self, const struct cold *cold, struct slice key,
                          const struct cold_record *record)
{
    struct fetch *fetch = self->first;
    while (fetch != NULL && ((fetch->key_size == 0) != (key.size == 0) || fetch->record.revision != record->revision ||
                             fetch->record.operation != record->operation ||
                             fetch->cold.part_offset != cold->part_offset || fetch->cold.part_size != cold->part_size))
        fetch = fetch->next;
    return fetch;
}

static struct fetch *begin(struct fetches *self, const struct cold *cold, uint32_t group, struct slice key,
                           uint64_t number, const struct cold_record *record, const char *type)
{
    struct fetch *fetch = memory__allocate_zeroed(1, sizeof(*fetch) + key.size + record->type_size);
    if (fetch == NULL)
        return NULL;
    fetch->fetcher = self->fetcher;
    fetch->cold = *cold;
    fetch->cold.fetches = NULL;
    fetch->cold.frozen = true;
    fetch->snapshot = rocksdb_create_snapshot(cold->db);
    fetch->point = fetch->cold.point = rocksdb_readoptions_create();
    rocksdb_readoptions_set_snapshot(fetch->point, fetch->snapshot);
    fetch->group = group;
    fetch->number = number;
    fetch->record = *record;
    fetch->key_size = (uint32_t)key.size;
    if (key.size > 0) {
        memcpy(fetch->words, key.data, key.size);
        memcpy(fetch->words + key.size, type, record->type_size);
    }
    if (!push(self->fetcher, fetch)) {
        fetch_free(fetch);
        return NULL;
    }
    fetch->next = self->first;
    fetch->at = &self->first;
    if (fetch->next != NULL)
        fetch->next->at = &fetch->next;
    self->first = fetch;
    return fetch;
}

/* What is asked for, once it is there; the caller holds it for a moment. NULL: `status` says why not. */
static struct fetch *look(struct fetches *self, const struct cold *cold, uint32_t group, struct slice key,
                          uint64_t number, const struct cold_record *record, const char *type,
                          enum sluice_status *status)
{
    struct fetch *fetch = find(self, cold, key, record);
    /* A new fetch is awaited even if the thread finishes it at once, so the result does not depend on timing. */
    const bool done = fetch != NULL && atomic_load(&fetch->done);
    if (fetch == NULL)
        fetch = begin(self, cold, group, key, number, record, type);
    *status = SLUICE_MEMORY;
    if (fetch == NULL)
        return NULL;
    fetch->holders++;
    *status = done ? fetch->status : SLUICE_AGAIN;
    bool good = *status == SLUICE_OK || *status == SLUICE_AGAIN;
    if (!good)
        unlink_from_shard(fetch); /* it may be mended by the time that it is asked for again */
    if (good && (*status == SLUICE_AGAIN || self->gathers) && !await(self, fetch))
        *status = SLUICE_MEMORY;
    if (*status == SLUICE_OK)
        return fetch;
    let_go(fetch);
    return NULL;
}

enum sluice_status fetches__version(struct fetches *self, const struct cold *cold, uint32_t group, struct slice key,
                                    uint64_t number, const struct cold_record *record, const char *type,
                                    struct version *out)
{
    enum sluice_status status;
    struct fetch *fetch = look(self, cold, group, key, number, record, type, &status);
    if (fetch == NULL)
        return status;
    *out = fetch->version;
    buf_ref(out->owner);
    let_go(fetch);
    return SLUICE_OK;
}

enum sluice_status fetches__entry(struct fetches *self, const struct cold *cold, uint32_t group, uint64_t revision,
                                  struct entry *out)
{
    const struct cold_record record = {.revision = revision};
    struct cold whole = *cold;
    enum sluice_status status;
    whole.part_offset = whole.part_size = 0;
    struct fetch *fetch = look(self, &whole, group, (struct slice){0}, 0, &record, "", &status);
    if (fetch == NULL)
        return status;
    *out = fetch->entry;
    if (out->body != NULL)
        buf_ref(out->body);
    let_go(fetch);
    return SLUICE_OK;
}

void fetches__forget(struct fetches *self)
{
    versions_fetch_release(self->awaited);
    self->awaited = NULL;
    while (self->first != NULL)
        unlink_from_shard(self->first);
}
