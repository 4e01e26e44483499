#include "core/versions/cold/fetch.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/memory.h"

#define THREADS_MAX            4u
#define RECENT_BLOCKS_MAX      128u
#define RECENT_BLOCK_BYTES_MAX (16u << 10)

enum fetch_kind {
    FETCH_ENTRY,
    FETCH_PART,  /* of a version's value */
    FETCH_BYTES, /* of a file of RocksDB, which never changes */
    FETCH_TABLE, /* has RocksDB open it */
};

/* What is read. */
struct target {
    enum fetch_kind kind;
    struct slice name; /* the version's key, or the file's path with its terminator */
    uint64_t offset, size;
    uint32_t group;
    uint64_t number;
    struct cold_record record;
    const char *type;
};

struct fetch {
    /* The reactor's. */
    struct fetch *next, **at; /* of the shard; `at` NULL: it is not to be found any more */
    uint32_t holders;
    /* Under the mutex. */
    struct fetch *behind;   /* in the thread's queue */
    bool queued, abandoned; /* nobody waits for it: who has it last frees it */
    atomic_bool done;       /* then the results stand */
    enum sluice_status status;
    int error;              /* FETCH_BYTES: the errno of the read */
    struct version version; /* FETCH_PART */
    struct entry entry;     /* FETCH_ENTRY; FETCH_BYTES uses only the body */
    size_t size;            /* FETCH_BYTES: how many there were */
    /* What is read, as the store was when it was asked for: retention may be dropping it. */
    struct fetcher *fetcher;
    struct cold cold;
    const rocksdb_snapshot_t *snapshot;
    rocksdb_readoptions_t *point;
    struct target target;
    char words[]; /* its name and content type */
};

struct fetcher {
    pthread_mutex_t mutex;
    pthread_cond_t wanted;
    struct fetch *queue, **last;
    bool stop;
    uint32_t started, unfinished; /* threads; fetches */
    pthread_t threads[THREADS_MAX];
    void (*done)(void *arg);
    void *arg;
};

static _Thread_local struct fetches *stepping;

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

/* As nowait_read. Unless it waits, every failure is EAGAIN: a read that waits finds the cause. */
static int read_file(int fd, uint64_t offset, void *out, size_t *size, bool waits)
{
    for (size_t done = 0; done < *size;) {
        const struct iovec rest = {(uint8_t *)out + done, *size - done};
        const ssize_t got = waits ? pread(fd, rest.iov_base, rest.iov_len, (off_t)(offset + done))
                                  : preadv2(fd, &rest, 1, (off_t)(offset + done), RWF_NOWAIT);
        if (got > 0)
            done += (size_t)got;
        else if (!waits && got < 0 && errno == EOPNOTSUPP) /* the file system cannot tell */
            waits = true;
        else if (!waits)
            return EAGAIN;
        else if (got == 0)
            *size = done;
        else if (errno != EINTR)
            return errno;
    }
    return 0;
}

/* By its path, because RocksDB may have closed the file since. Not OK: the read could not be tried. */
static enum sluice_status read_bytes(struct fetch *self)
{
    const int fd = open(self->words, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return SLUICE_IO;
    self->size = self->target.size;
    self->entry.body = self->size > INT32_MAX ? NULL : buf_create((uint32_t)self->size);
    if (self->entry.body != NULL)
        self->error = read_file(fd, self->target.offset, self->entry.body->data, &self->size, true);
    (void)close(fd);
    return self->entry.body == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* RocksDB opens a table when a read needs it, so this looks for the table's first key. */
static enum sluice_status open_table(const struct fetch *self)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(self->cold.db);
    struct cold_range range = {0};
    for (int i = 0; range.iterator == NULL && i < rocksdb_livefiles_count(files); i++) {
        const char *key = rocksdb_livefiles_smallestkey(files, i, &range.from_size);
        if (strstr(self->words, rocksdb_livefiles_name(files, i)) == NULL || range.from_size >= sizeof(range.end))
            continue;
        memcpy(range.from, key, range.from_size);
        memcpy(range.end, key, range.from_size);
        range.end_size = range.from_size + 1;
        cold__range_open(&range, &self->cold, false);
        rocksdb_iter_seek_to_first(range.iterator);
    }
    rocksdb_livefiles_destroy(files);
    return cold__range_close(&range, &self->cold);
}

static enum sluice_status carry_out(struct fetch *self)
{
    const struct target *target = &self->target;
    if (target->kind == FETCH_ENTRY)
        return cold_entry(&self->cold, target->group, target->record.revision, &self->entry);
    if (target->kind == FETCH_PART)
        return cold__version(&self->cold, target->group, target->name, target->number, &target->record, target->type,
                             true, &self->version);
    return target->kind == FETCH_BYTES ? read_bytes(self) : open_table(self);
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
        fetch->status = carry_out(fetch);
        release_snapshot(fetch);
        pthread_mutex_lock(&self->mutex);
        atomic_store(&fetch->done, true);
        self->unfinished--;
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
    pthread_cond_broadcast(&self->wanted);
    pthread_mutex_unlock(&self->mutex);
    while (self->started > 0)
        pthread_join(self->threads[--self->started], NULL);
    pthread_cond_destroy(&self->wanted);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

/* False: there is no thread to be had. */
static bool push(struct fetcher *self, struct fetch *fetch)
{
    pthread_mutex_lock(&self->mutex);
    if (self->started <= self->unfinished && self->started < THREADS_MAX) {
        /* Signals are the process's business, not this thread's. */
        sigset_t all, before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        if (pthread_create(&self->threads[self->started], NULL, run, self) == 0)
            self->started++;
        pthread_sigmask(SIG_SETMASK, &before, NULL);
    }
    bool runs = self->started > 0;
    if (runs) {
        self->unfinished++;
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
        fetcher->unfinished--;
        if (fetcher->last == &self->behind)
            fetcher->last = at;
    }
    self->abandoned = true;
    pthread_mutex_unlock(&fetcher->mutex);
    if (done)
        fetch_free(self);
}

/* What a step waits for, and what it must not lose meanwhile. */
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

static struct fetch *find(const struct fetches *self, const struct target *wanted)
{
    for (struct fetch *fetch = self->first; fetch != NULL; fetch = fetch->next) {
        const struct target *its = &fetch->target;
        if (its->offset == wanted->offset && its->record.revision == wanted->record.revision &&
            its->kind == wanted->kind && its->size == wanted->size && its->name.size == wanted->name.size &&
            (its->name.size == 0 || memcmp(its->name.data, wanted->name.data, its->name.size) == 0))
            return fetch;
    }
    return NULL;
}

static struct fetch *begin(struct fetches *self, const struct cold *cold, const struct target *target)
{
    const size_t name_size = target->name.size, type_size = target->record.type_size;
    struct fetch *fetch = memory__allocate_zeroed(1, sizeof(*fetch) + name_size + type_size);
    if (fetch == NULL)
        return NULL;
    fetch->fetcher = self->fetcher;
    fetch->cold = *cold;
    fetch->cold.fetches = NULL;
    if (target->kind == FETCH_ENTRY || target->kind == FETCH_PART) {
        fetch->cold.frozen = true;
        fetch->snapshot = rocksdb_create_snapshot(cold->db);
        fetch->point = fetch->cold.point = rocksdb_readoptions_create();
        rocksdb_readoptions_set_snapshot(fetch->point, fetch->snapshot);
    }
    fetch->target = *target;
    fetch->target.name.data = fetch->words;
    fetch->target.type = fetch->words + name_size;
    if (name_size > 0)
        memcpy(fetch->words, target->name.data, name_size);
    if (type_size > 0)
        memcpy(fetch->words + name_size, target->type, type_size);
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

/* Adds the fetch to the step, and returns its status; AGAIN if it is not done. */
static enum sluice_status look(struct fetches *self, const struct cold *cold, const struct target *target,
                               const struct fetch **out)
{
    struct versions_fetch *wait = memory__allocate(sizeof(*wait));
    if (wait == NULL)
        return SLUICE_MEMORY;
    struct fetch *fetch = find(self, target);
    /* A new fetch is awaited even if the thread finishes it at once, so the result does not depend on timing. */
    const bool done = fetch != NULL && atomic_load(&fetch->done);
    if (fetch == NULL)
        fetch = begin(self, cold, target);
    if (fetch == NULL) {
        free(wait);
        return SLUICE_MEMORY;
    }
    *wait = (struct versions_fetch){.next = self->awaited, .fetch = fetch};
    fetch->holders++;
    self->awaited = wait;
    self->deferred = self->deferred || !done;
    *out = fetch;
    return done ? fetch->status : SLUICE_AGAIN;
}

enum sluice_status fetches__version(struct fetches *self, const struct cold *cold, uint32_t group, struct slice key,
                                    uint64_t number, const struct cold_record *record, const char *type,
                                    struct version *out)
{
    const struct target target = {FETCH_PART, key, cold->part_offset, cold->part_size, group, number, *record, type};
    const struct fetch *fetch = NULL;
    const enum sluice_status status = look(self, cold, &target, &fetch);
    if (status != SLUICE_OK)
        return status;
    *out = fetch->version;
    buf_ref(out->owner);
    return SLUICE_OK;
}

enum sluice_status fetches__entry(struct fetches *self, const struct cold *cold, uint32_t group, uint64_t revision,
                                  struct entry *out)
{
    const struct target target = {.kind = FETCH_ENTRY, .group = group, .record.revision = revision};
    const struct fetch *fetch = NULL;
    const enum sluice_status status = look(self, cold, &target, &fetch);
    if (status != SLUICE_OK)
        return status;
    *out = fetch->entry;
    if (out->body != NULL)
        buf_ref(out->body);
    return SLUICE_OK;
}

/* ---- RocksDB's files ---- */

bool nowait_active(void)
{
    return stepping != NULL;
}

bool nowait_missed(void)
{
    return stepping != NULL && stepping->missed;
}

int nowait_read(const char *path, int fd, uint64_t offset, void *out, size_t *size)
{
    const bool waits = stepping == NULL || stepping->waits;
    const int error = read_file(fd, offset, out, size, waits);
    if (waits || error != EAGAIN)
        return error;
    const struct target target = {
        .kind = FETCH_BYTES, .name = {path, strlen(path) + 1}, .offset = offset, .size = *size};
    const struct fetch *fetch = NULL;
    const enum sluice_status status = look(stepping, stepping->cold, &target, &fetch);
    if (status == SLUICE_AGAIN) {
        stepping->missed = true;
        return EAGAIN;
    }
    if (status != SLUICE_OK) /* a lack of memory or descriptors must not pass for an unreadable file */
        return read_file(fd, offset, out, size, true);
    *size = fetch->error == 0 ? fetch->size : 0;
    memcpy(out, fetch->entry.body->data, *size);
    return fetch->error;
}

/* RocksDB tolerates some failed reads while it opens a table, and would then keep the table without those parts. */
bool nowait_may_open(const char *path)
{
    const char *suffix = strrchr(path, '.');
    if (stepping == NULL || suffix == NULL || strcmp(suffix, ".sst") != 0)
        return true;
    const struct target target = {.kind = FETCH_TABLE, .name = {path, strlen(path) + 1}};
    const struct fetch *fetch = NULL;
    if (look(stepping, stepping->cold, &target, &fetch) == SLUICE_AGAIN) {
        stepping->missed = true;
        return false;
    }
    stepping->waits = true;
    return true;
}

/* ---- Steps ---- */

/* An attempt skips the blocks that RocksDB's cache has, and the next one may need them again. Unless it holds on to
 * those of earlier attempts, a step can fetch the same few blocks in turn for ever. */
static void hold_recent_blocks(struct fetches *self)
{
    struct versions_fetch **end = &self->awaited;
    while (*end != NULL)
        end = &(*end)->next;
    uint32_t left = RECENT_BLOCKS_MAX;
    for (struct fetch *fetch = self->first; fetch != NULL && left > 0; fetch = fetch->next, left--) {
        if (fetch->target.kind != FETCH_BYTES || fetch->target.size > RECENT_BLOCK_BYTES_MAX ||
            !atomic_load(&fetch->done) || fetch->status != SLUICE_OK || fetch->error != 0)
            continue;
        *end = memory__allocate(sizeof(**end));
        if (*end == NULL)
            return;
        **end = (struct versions_fetch){.fetch = fetch};
        fetch->holders++;
        end = &(*end)->next;
    }
}

struct versions_fetch *fetches__take(struct fetches *self)
{
    if (self->deferred)
        hold_recent_blocks(self);
    struct versions_fetch *awaited = self->awaited;
    self->awaited = NULL;
    self->deferred = self->missed = false;
    return awaited;
}

void fetches__step(struct fetches *self, const struct cold *cold)
{
    stepping = cold == NULL ? NULL : self;
    self->cold = cold;
    self->waits = false;
    if (self->awaited == NULL || (cold == NULL && self->deferred))
        return;
    /* A failure is not remembered beyond its step: the next one may come after a repair. */
    for (const struct versions_fetch *wait = self->awaited; wait != NULL; wait = wait->next)
        if (atomic_load(&wait->fetch->done) && (wait->fetch->status != SLUICE_OK || wait->fetch->error != 0))
            unlink_from_shard(wait->fetch);
    versions_fetch_release(fetches__take(self));
}

void fetches__forget(struct fetches *self)
{
    if (stepping == self)
        stepping = NULL;
    versions_fetch_release(fetches__take(self));
    while (self->first != NULL)
        unlink_from_shard(self->first);
}
