/* The reclaim thread: frees the disk space of erased groups and dropped history, and watches the free space meanwhile.
 *
 * One compaction rewrites the tables without the deleted keys, which also tells RocksDB which values are dead. Blob
 * files hold entries of many groups, so a file's live values must move before the file can go: that is done once a
 * third is dead, which bounds the cost, or sooner on a nearly full disk. A request stays pending, across restarts too,
 * until it has been carried out. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/cold/blobs.h"
#include "core/versions/cold/store__.h"

#define FORCE_BOTTOMMOST 2 /* RocksDB's kForce: what lies deepest is rewritten too */
#define PENDING_FILE     "RECLAIM"
#define LOOK_EVERY_S     1
#define RETRY_MIN_NS     (5 * NS_PER_S)
#define RETRY_MAX_NS     (300 * NS_PER_S)
#define MARGIN_BYTES     (4u << 20)
#define OLDEST_BYTES_MIN (32u << 20) /* fewer live values are cheap to move */
#define EARLY_BYTES_MIN  (1u << 20)
#define EARLY_PAUSE      3u /* times the duration of the last attempt */

enum attempt { ATTEMPT_DONE, ATTEMPT_NO_ROOM, ATTEMPT_FAILED, ATTEMPT_SKIPPED };

static void pending_path(const struct store *self, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/" PENDING_FILE, self->path);
}

/* The lowest and the highest number of a table; 0 if there is none. */
static void table_numbers(const struct store *self, uint64_t *lowest, uint64_t *highest)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(self->cold.db);
    *lowest = *highest = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        uint64_t number = strtoull(rocksdb_livefiles_name(files, i) + 1, NULL, 10); /* "/000123.sst" */
        *lowest = *lowest == 0 || number < *lowest ? number : *lowest;
        *highest = number > *highest ? number : *highest;
    }
    rocksdb_livefiles_destroy(files);
}

/* Rewrites all tables; with blob collection on, values too. RocksDB's C interface returns no status for this: it has
 * succeeded if no earlier table is left. */
static bool rewrite_tables(struct store *self)
{
    uint64_t lowest = 0, before = 0, after = 0;
    table_numbers(self, &lowest, &before);
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
    rocksdb_compactoptions_set_bottommost_level_compaction(options, FORCE_BOTTOMMOST);
    rocksdb_compact_range_opt(self->cold.db, options, NULL, 0, NULL, 0);
    rocksdb_compactoptions_destroy(options);
    table_numbers(self, &lowest, &after);
    return lowest == 0 || lowest > before;
}

/* Compactions move the values of this oldest fraction of the blob files; 0: of none. On a tight disk they write small
 * files, so that the next collection can go in small steps too. */
static void set_collection(struct store *self, double fraction, bool tight)
{
    char cutoff[32], file_bytes[32];
    (void)snprintf(cutoff, sizeof(cutoff), "%lluE-9", (unsigned long long)(fraction * 1e9));
    (void)snprintf(file_bytes, sizeof(file_bytes), "%u", tight ? STORE_FLUSH_BYTES : COLD_BLOB_FILE_BYTES);
    const char *const keys[] = {"enable_blob_garbage_collection", "blob_garbage_collection_age_cutoff",
                                "blob_file_size"};
    const char *const values[] = {fraction > 0 ? "true" : "false", cutoff, file_bytes};
    char *failure = NULL;
    rocksdb_set_options(self->cold.db, 3, keys, values, &failure);
    if (failure != NULL)
        (void)cold__error(&self->cold, "switching blob collection", failure);
}

/* What a compaction may write beside its tables, and beside the flush that it begins with. */
static uint64_t room_beside(const struct store *self, uint64_t table_bytes)
{
    uint64_t total = 0, room = store__room(self, &total);
    uint64_t needed = table_bytes + store__property(self, "rocksdb.cur-size-all-mem-tables") + MARGIN_BYTES;
    needed -= MIN(2 * self->borrowed_bytes, MARGIN_BYTES); /* they are in the tables, and no longer free */
    return room > needed ? room - needed : 0;
}

/* The oldest fraction of the blob files that fits in `room`, of those up to number `*last` (0: set to the newest one).
 * Negative: none of those is left. */
static double fraction_that_fits(const struct store *self, uint64_t room, uint64_t *last)
{
    struct store_files files;
    store__files(self->path, ".blob", &files);
    if (*last == 0 && files.count > 0)
        *last = files.items[files.count - 1].number;
    size_t count = 0;
    while (count < files.count && files.items[count].number <= *last && files.items[count].bytes <= room)
        room -= files.items[count++].bytes;
    bool none = files.count == 0 || files.items[0].number > *last;
    free(files.items);
    if (none)
        return -1;
    return count == 0 ? 0 : count == files.count ? 1 : ((double)count + 0.5) / (double)files.count;
}

static bool move_values(struct store *self, double fraction, bool tight)
{
    set_collection(self, fraction, tight);
    const bool moved = rewrite_tables(self);
    set_collection(self, 0, false);
    store__measure_space(self);
    return moved;
}

/* Retention empties the oldest files, except for a few values that are kept longer. Moving only those saves a copy of
 * all others. False: much is still dead. */
static bool collect_oldest(struct store *self, uint64_t bytes, uint64_t dead)
{
    uint64_t last = 0;
    const double fraction = bytes - dead > OLDEST_BYTES_MIN ? fraction_that_fits(self, dead, &last) : 0;
    return fraction > 0 && move_values(self, fraction, false) &&
           store__property(self, "rocksdb.live-blob-file-garbage-size") < dead / 4;
}

/* Moves all live values at once if there is room; else the oldest files first, each step making room for the next. */
static enum attempt collect_blobs(struct store *self, bool tight)
{
    uint64_t last = 0;
    for (bool first = true;; first = false) {
        uint64_t bytes = store__property(self, "rocksdb.live-blob-file-size");
        uint64_t dead = store__property(self, "rocksdb.live-blob-file-garbage-size");
        uint64_t room = room_beside(self, store__property(self, "rocksdb.live-sst-files-size"));
        double fraction = dead == 0 ? -1 : bytes - dead <= room ? 1 : fraction_that_fits(self, room, &last);
        if (fraction <= 0)
            return fraction < 0 ? ATTEMPT_DONE : ATTEMPT_NO_ROOM;
        if (first && blobs_discard_corrupt(self) != SLUICE_OK)
            return ATTEMPT_FAILED;
        if (first && !tight && fraction >= 1 && collect_oldest(self, bytes, dead))
            return ATTEMPT_DONE;
        bool moved = move_values(self, fraction, tight);
        if (!moved || fraction >= 1)
            return moved ? ATTEMPT_DONE : ATTEMPT_FAILED;
    }
}

static uint64_t file_bytes(const struct store *self)
{
    return store__property(self, "rocksdb.live-sst-files-size") + store__property(self, "rocksdb.live-blob-file-size");
}

static enum attempt collect_values(struct store *self)
{
    uint64_t freed = 0;
    enum sluice_status status = values_collect(self, &freed);
    if (freed >= 1u << 20)
        LOG_INFO("store", "deleting values freed %llu MiB", (unsigned long long)(freed >> 20));
    if (status != SLUICE_OK && status != SLUICE_STORAGE_FULL && status != SLUICE_CLOSED)
        LOG_ERROR("store", "deleted values stay in the value files: %s", sluice_status_text(status));
    return status == SLUICE_OK ? ATTEMPT_DONE : status == SLUICE_STORAGE_FULL ? ATTEMPT_NO_ROOM : ATTEMPT_FAILED;
}

/* `*compacted`: the tables have been rewritten since the last request. */
static enum attempt compact(struct store *self, bool *compacted)
{
    uint64_t before = file_bytes(self);
    if (atomic_load(&self->damaged)) /* RocksDB would refuse all writes after it has met the corrupt table */
        return ATTEMPT_SKIPPED;
    if (!*compacted) {
        if (room_beside(self, store__property(self, "rocksdb.live-sst-files-size")) == 0 &&
            room_beside(self, store__live_table_bytes(self) / 8 * 9) == 0)
            return ATTEMPT_NO_ROOM;
        *compacted = rewrite_tables(self);
        if (!*compacted)
            return ATTEMPT_FAILED;
        store__measure_space(self);
    }
    uint64_t total = 0, room = store__room(self, &total);
    uint64_t bytes = store__property(self, "rocksdb.live-blob-file-size");
    uint64_t dead = store__property(self, "rocksdb.live-blob-file-garbage-size");
    bool tight = room < total / 4 || room / 2 < atomic_load(&self->reserve_bytes);
    enum attempt result = dead >= bytes / (tight ? 64 : 3) ? collect_blobs(self, tight) : ATTEMPT_DONE;
    uint64_t after = file_bytes(self);
    if (after + (1u << 20) <= before)
        LOG_INFO("store", "compaction freed %llu MiB", (unsigned long long)((before - after) >> 20));
    return result;
}

/* A store of an earlier release has no file that says so, but tables that are mostly erased groups. */
static bool left_pending(const struct store *self)
{
    char path[PATH_MAX];
    pending_path(self, path);
    uint64_t tables = store__property(self, "rocksdb.live-sst-files-size");
    return self->cold.env == NULL &&
           (access(path, F_OK) == 0 || (tables > STORE_FLUSH_BYTES && store__live_table_bytes(self) < tables / 2));
}

/* The reclaim thread's own state. */
struct job {
    bool pending, collected, compacted;
    enum attempt last;
    uint64_t retry_at_ns, backoff_ns, early_at_ns;
    uint64_t repays_bytes; /* the store's borrowed_bytes at the request */
};

static void work(struct store *self, struct job *job)
{
    const uint64_t began_ns = clock_monotonic_ns();
    /* The value files come first, since freeing their blocks takes next to no room. */
    const enum attempt values = job->collected ? ATTEMPT_DONE : collect_values(self);
    job->collected = values == ATTEMPT_DONE;
    const enum attempt tables = compact(self, &job->compacted);
    const bool values_decide = tables == ATTEMPT_DONE || (tables == ATTEMPT_SKIPPED && values != ATTEMPT_DONE);
    const enum attempt result = values_decide ? values : tables;
    job->pending = result != ATTEMPT_DONE;
    if (job->collected && job->compacted) {
        self->borrowed_bytes -= job->repays_bytes;
        job->repays_bytes = 0;
    }
    job->backoff_ns = result != ATTEMPT_FAILED || job->last != ATTEMPT_FAILED ? RETRY_MIN_NS
                      : job->backoff_ns < RETRY_MAX_NS / 2                    ? 2 * job->backoff_ns
                                                                              : RETRY_MAX_NS;
    const uint64_t ended_ns = clock_monotonic_ns();
    job->retry_at_ns = ended_ns + job->backoff_ns;
    job->early_at_ns = ended_ns + EARLY_PAUSE * (ended_ns - began_ns);
    char path[PATH_MAX];
    pending_path(self, path);
    pthread_mutex_lock(&self->space_mutex);
    pthread_mutex_lock(&self->mutex);
    bool stop = self->stop, done = !job->pending && !self->reclaim_asked;
    pthread_mutex_unlock(&self->mutex);
    if (done && self->cold.env == NULL)
        (void)unlink(path);
    pthread_mutex_unlock(&self->space_mutex);
    uint64_t total = 0;
    if (tables == ATTEMPT_FAILED && !stop)
        LOG_ERROR("store", "the compaction that frees deleted data failed; retrying in %llu s; %s/LOG has the cause",
                  (unsigned long long)(job->backoff_ns / NS_PER_S), self->path);
    if (result == ATTEMPT_NO_ROOM && job->last != ATTEMPT_NO_ROOM)
        LOG_WARN("store",
                 "deleted data stays on the disk until there is space to compact it: %llu MiB are free, and %llu MiB "
                 "would be enough",
                 (unsigned long long)(store__room(self, &total) >> 20),
                 (unsigned long long)(atomic_load(&self->reserve_bytes) >> 20));
    job->last = result;
}

/* A node that refuses writes may never drop enough history to reach the sweep's threshold. */
static void request_early(struct store *self, const struct job *job)
{
    const bool rewrites_wait = self->borrowed_bytes - job->repays_bytes >= STORE_BORROWED_BYTES;
    if (!atomic_load(&self->space_wanted) || (atomic_load(&self->dropped_bytes) < EARLY_BYTES_MIN && !rewrites_wait) ||
        clock_monotonic_ns() < job->early_at_ns)
        return;
    atomic_store(&self->dropped_bytes, 0);
    store__reclaim(self);
}

/* RocksDB 9 has dropped the argument `force`, and its C header has no version number. The function's type selects. */
typedef void enable_before_9(rocksdb_t *db, unsigned char force, char **failure);
typedef void enable_since_9(rocksdb_t *db, char **failure);

static void call_before_9(enable_before_9 *enable, rocksdb_t *db, char **failure)
{
    enable(db, 0, failure);
}

static void call_since_9(enable_since_9 *enable, rocksdb_t *db, char **failure)
{
    enable(db, failure);
}

#define ENABLE(function, ...)                                                                                          \
    _Generic(&(function), enable_before_9 * : call_before_9, enable_since_9 * : call_since_9)(function, __VA_ARGS__)

/* If a get was the last user of the compacted files, RocksDB deletes them only after its next flush, which an idle or
 * read-only node may never make. Enabling deletions makes it look for them. False: a read still uses them. */
static bool delete_compacted_files(struct store *self)
{
    char *failure = NULL;
    if (store__property(self, "rocksdb.num-live-versions") > 1)
        return false;
    rocksdb_disable_file_deletions(self->cold.db, &failure);
    if (failure == NULL)
        ENABLE(rocksdb_enable_file_deletions, self->cold.db, &failure);
    if (failure != NULL)
        (void)cold__error(&self->cold, "deleting compacted files", failure);
    return true;
}

/* False: the store closes first. */
static bool await_replay(struct store *self)
{
    pthread_mutex_lock(&self->mutex);
    while (self->replaying && !self->stop)
        pthread_cond_wait(&self->reclaim_wanted, &self->mutex);
    const bool replayed = !self->replaying;
    pthread_mutex_unlock(&self->mutex);
    return replayed;
}

/* Value files need no compaction, so they do not wait for a request. */
static void collect_unasked(struct store *self, struct job *job)
{
    if (collect_values(self) == ATTEMPT_DONE)
        return;
    if (!job->pending)
        *job = (struct job){.pending = true, .compacted = true, .retry_at_ns = clock_monotonic_ns() + RETRY_MIN_NS};
    job->collected = false;
}

static void *reclaim_run(void *arg)
{
    struct store *self = arg;
    pthread_setname_np(pthread_self(), "reclaim");
    struct job job = {.pending = left_pending(self)};
    store__measure_space(self);
    if (!await_replay(self))
        return NULL;
    /* Each start frees what a crash left in the value files, and what was dropped since the last request. */
    if (!job.pending)
        collect_unasked(self, &job);
    for (bool has_compacted = false;;) {
        has_compacted = has_compacted && !delete_compacted_files(self);
        store__measure_space(self);
        if (job.pending && clock_monotonic_ns() >= job.retry_at_ns) {
            work(self, &job);
            has_compacted = true;
        } else if (values_collection_due(self)) {
            collect_unasked(self, &job);
        }
        request_early(self, &job);
        struct timespec until;
        (void)clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += LOOK_EVERY_S;
        pthread_mutex_lock(&self->mutex);
        if (!self->stop && !self->reclaim_asked)
            (void)pthread_cond_clockwait(&self->reclaim_wanted, &self->mutex, CLOCK_MONOTONIC, &until);
        if (self->reclaim_asked)
            job = (struct job){.pending = true, .last = job.last, .repays_bytes = self->borrowed_bytes};
        self->reclaim_asked = false;
        bool stop = self->stop;
        pthread_mutex_unlock(&self->mutex);
        if (stop)
            return NULL;
    }
}

bool store__reclaim_start(struct store *self)
{
    return pthread_create(&self->reclaim_thread, NULL, reclaim_run, self) == 0;
}

void store__reclaim(struct store *self)
{
    char path[PATH_MAX];
    pending_path(self, path);
    pthread_mutex_lock(&self->space_mutex);
    int fd = self->cold.env != NULL ? -1 : open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        (void)close(fd); /* without the file, only a restart loses the request */
    pthread_mutex_lock(&self->mutex);
    self->reclaim_asked = true;
    pthread_cond_signal(&self->reclaim_wanted);
    pthread_mutex_unlock(&self->mutex);
    pthread_mutex_unlock(&self->space_mutex);
}

void store__reclaim_stop(struct store *self)
{
    pthread_mutex_lock(&self->mutex);
    self->stop = true;
    pthread_cond_signal(&self->reclaim_wanted);
    pthread_mutex_unlock(&self->mutex);
    rocksdb_disable_manual_compaction(self->cold.db);
    pthread_join(self->reclaim_thread, NULL);
}
