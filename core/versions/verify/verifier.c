/* The verifier's thread and its pace. */
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/versions/verify/verify__.h"
#include "core/versions/versions__.h"

#define SLICE_NS          (200 * NS_PER_US) /* of processor time */
#define SLICE_BYTES       (96u << 10)
#define PAUSE_NS_MAX      (10 * NS_PER_S)
#define WAIT_PAUSE_NS_MAX (30 * NS_PER_MS) /* a saturated machine makes every slice long, and passes must still end */
/* After a long pause, a slice is longer too. */
#define GROWTH_NS  (6 * NS_PER_MS)
#define GROWTH_MAX 10u

static uint64_t cpu_ns(void)
{
    struct timespec used = {0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (uint64_t)used.tv_sec * NS_PER_S + (uint64_t)used.tv_nsec;
}

static void end_slice(struct verifier *self)
{
    const uint64_t now = clock_monotonic_ns(), cpu = cpu_ns();
    pthread_mutex_lock(&self->mutex);
    while (!atomic_load(&self->cancelled)) {
        const struct verify_pace pace = self->pace;
        const uint64_t by_wall = MIN((now - self->slice.began_ns) * pace.wall_factor, WAIT_PAUSE_NS_MAX);
        const uint64_t by_cpu = MIN((cpu - self->slice.began_cpu_ns) * pace.cpu_factor, PAUSE_NS_MAX);
        const uint64_t by_rate = pace.bytes_per_second == 0 ? 0 : self->slice.bytes * NS_PER_S / pace.bytes_per_second;
        const uint64_t until = MAX(now + MAX(by_wall, by_cpu), self->slice.began_ns + by_rate);
        const struct timespec deadline = {(time_t)(until / NS_PER_S), (long)(until % NS_PER_S)};
        if (until == now || pthread_cond_timedwait(&self->wake, &self->mutex, &deadline) != 0)
            break;
    }
    pthread_mutex_unlock(&self->mutex);
    self->slice.began_ns = clock_monotonic_ns();
    self->slice.began_cpu_ns = cpu;
    self->slice.bytes = 0;
    self->slice.growth = MIN((self->slice.began_ns - now) / GROWTH_NS, GROWTH_MAX);
}

bool verify__pause(struct verifier *self, uint64_t bytes)
{
    self->bytes += bytes;
    self->slice.bytes += bytes;
    const uint64_t growth = MAX(self->slice.growth, 1);
    if (self->slice.bytes >= SLICE_BYTES * growth || cpu_ns() - self->slice.began_cpu_ns >= SLICE_NS * growth)
        end_slice(self);
    return !atomic_load(&self->cancelled);
}

static void run_job(struct verifier *self)
{
    static enum sluice_status (*const kinds[])(struct verifier *) = {[VERIFY_EVICT] = verify__evict,
                                                                     [VERIFY_TABLE] = verify__table,
                                                                     [VERIFY_STATE] = verify__state,
                                                                     [VERIFY_ENTRIES] = verify__entries,
                                                                     [VERIFY_INDEX] = verify__index};
    self->slice.began_ns = clock_monotonic_ns();
    self->job.status = kinds[self->job.kind](self);
    if (self->job.status == SLUICE_CORRUPT && self->job.kind != VERIFY_ENTRIES)
        atomic_store(&self->store->damaged, true);
    end_slice(self);
}

static void *run(void *arg)
{
    struct verifier *self = arg;
    pthread_setname_np(pthread_self(), "scrub");
    /* It preempts no thread when it wakes. A lower priority could starve it while it holds a lock of RocksDB. */
    (void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(const struct sched_param){0});
    pthread_mutex_lock(&self->mutex);
    while (!self->stops) {
        if (!atomic_load(&self->running)) {
            pthread_cond_wait(&self->wake, &self->mutex);
            continue;
        }
        pthread_mutex_unlock(&self->mutex);
        run_job(self);
        atomic_store(&self->running, false);
        store__ring_news(self->store);
        pthread_mutex_lock(&self->mutex);
    }
    pthread_mutex_unlock(&self->mutex);
    return NULL;
}

static rocksdb_readoptions_t *uncached_options(void)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_fill_cache(options, 0);
    return options;
}

struct verifier *verifier_create(struct store *store)
{
    pthread_condattr_t monotonic;
    struct verifier *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    pthread_mutex_init(&self->mutex, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&self->wake, &monotonic);
    pthread_condattr_destroy(&monotonic);
    if (store == NULL)
        return self;
    self->store = store;
    self->cold = store->cold;
    self->cold.frozen = true;
    self->cold.gaps = UINT64_MAX;
    self->cold.point = uncached_options();
    self->cold.walk = uncached_options();
    rocksdb_readoptions_set_total_order_seek(self->cold.walk, 1);
    self->cold.values = verify__direct_create(store->path);
    if (self->cold.values != NULL)
        return self;
    verifier_destroy(self);
    return NULL;
}

void verifier_destroy(struct verifier *self)
{
    if (self == NULL)
        return;
    pthread_mutex_lock(&self->mutex);
    self->stops = true;
    pthread_mutex_unlock(&self->mutex);
    verifier_cancel(self);
    if (self->has_thread)
        pthread_join(self->thread, NULL);
    if (self->store != NULL) {
        verify__direct_destroy(self->cold.values);
        rocksdb_readoptions_destroy(self->cold.point);
        rocksdb_readoptions_destroy(self->cold.walk);
    }
    bytes_free(&self->job.rows);
    bytes_free(&self->job.keys);
    pthread_cond_destroy(&self->wake);
    pthread_mutex_destroy(&self->mutex);
    free(self);
}

struct verify_job *verifier_job(struct verifier *self)
{
    return atomic_load(&self->running) ? NULL : &self->job;
}

static bool start_thread(struct verifier *self)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    self->has_thread = pthread_create(&self->thread, NULL, run, self) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return self->has_thread;
}

void verifier_start(struct verifier *self, struct versions *versions)
{
    struct verify_job *job = &self->job;
    ASSERT(!atomic_load(&self->running));
    job->rows.size = job->keys.size = job->sum = 0;
    if (versions != NULL && versions->stored == NULL) {
        job->status = job->kind == VERIFY_INDEX     ? verify__index_in_memory(job, &versions->hot)
                      : job->kind == VERIFY_ENTRIES ? verify__entries_in_memory(job, versions)
                                                    : SLUICE_OK;
        return;
    }
    ASSERT(self->store != NULL);
    job->status = SLUICE_MEMORY;
    if (!self->has_thread && !start_thread(self))
        return;
    if (versions != NULL) {
        self->group = versions->group;
        self->epoch = versions->epoch;
        self->gaps = versions->gaps;
    }
    pthread_mutex_lock(&self->mutex);
    atomic_store(&self->cancelled, false);
    atomic_store(&self->running, true);
    pthread_mutex_unlock(&self->mutex);
    pthread_cond_signal(&self->wake);
}

void verifier_cancel(struct verifier *self)
{
    pthread_mutex_lock(&self->mutex);
    atomic_store(&self->cancelled, true);
    pthread_mutex_unlock(&self->mutex);
    pthread_cond_signal(&self->wake);
}

void verifier_set_pace(struct verifier *self, struct verify_pace pace)
{
    if (memcmp(&pace, &self->pace, sizeof(pace)) == 0)
        return;
    pthread_mutex_lock(&self->mutex);
    self->pace = pace;
    pthread_mutex_unlock(&self->mutex);
    pthread_cond_signal(&self->wake);
}

uint64_t verifier_take_bytes(struct verifier *self)
{
    return atomic_exchange(&self->bytes, 0);
}

uint64_t verify_reach(const struct versions *versions)
{
    return versions->stored == NULL ? versions->applied : MAX(versions->indexed, store__indexed(versions->stored));
}

bool verify_may_be_deleted(const struct versions *versions, struct slice key, const struct verify_row *row)
{
    return row->time <= versions__rules(versions, key)->purged_time;
}
