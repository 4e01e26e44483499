/* The persist thread's work: gathers what was submitted into one batch, writes it, says so. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/system/thread.h"
#include "core/versions/wal/wal__.h"

#define BUFFER_BYTES_KEPT (2 * (size_t)WAL_GATHER_BYTES) /* one that grew for a large batch is given back */
#define SLICE_PAUSE_NS    500000
#define PAUSED_SLICES     2u
/* For the commit delay. A larger write takes long on any disk. */
#define BURST_RECORDS_MIN 8u
#define BURST_BYTES_MAX   (256u << 10)
#define SLOW_SYNC_NS      (10 * NS_PER_MS)
#define DELAY_NS_MAX      (10 * NS_PER_MS)

struct wal__submission wal__stop, wal__nudge;

/* A burst of writes reaches an idle log in several submissions, and all but the first would wait for two syncs. After
 * a burst on a slow disk, the next one therefore gets a quarter of a sync's time to arrive. */
static void note_sync(struct wal *self, uint32_t size, uint64_t sync_ns)
{
    const uint64_t usual_ns = MIN(sync_ns, self->last_sync_ns);
    const bool burst = self->held.records >= BURST_RECORDS_MIN && size <= BURST_BYTES_MAX;
    self->commit_delay_ns = burst && usual_ns >= SLOW_SYNC_NS ? MIN(usual_ns / 4, DELAY_NS_MAX) : 0;
    self->last_sync_ns = sync_ns;
    latency_add(&self->syncs, sync_ns);
}

/* The simulator runs the log without a thread, and must not read a clock. */
static enum sluice_status write_timed(struct wal *self, const struct wal__segment *segment, const void *data,
                                      uint32_t size)
{
    const uint64_t began_ns = self->thread ? clock_monotonic_ns() : 0;
    atomic_store_explicit(&self->sync_began_ns, began_ns, memory_order_relaxed);
    enum sluice_status status = self->device.write(self->device.context, segment->number, segment->end, data, size);
    atomic_store_explicit(&self->sync_began_ns, 0, memory_order_relaxed);
    if (self->thread)
        note_sync(self, size, clock_monotonic_ns() - began_ns);
    return status;
}

static bool failed(struct wal *self)
{
    return atomic_load(&self->error) != SLUICE_OK;
}

void wal__ring(struct wal *self)
{
    uint64_t one = 1;
    if (self->completed_fd < 0 || atomic_exchange(&self->rung, true))
        return;
    ssize_t written;
    do
        written = write(self->completed_fd, &one, sizeof(one));
    while (written < 0 && errno == EINTR);
    ASSERT(written == (ssize_t)sizeof(one) || errno == EAGAIN);
}

void wal__fail(struct wal *self, enum sluice_status status, const char *what)
{
    int none = SLUICE_OK;
    if (atomic_compare_exchange_strong(&self->error, &none, (int)status))
        LOG_ERROR("wal", "%s: %s; the WAL accepts no more writes", what, sluice_status_text(status));
    wal__ring(self);
}

/* Does the batch fit where the last one ended? A block stays for the note that another segment follows. One that fits
 * no segment has one of its own. */
static bool fits(const struct wal__segment *current, uint64_t size)
{
    return current != NULL && !current->retired &&
           (current->end == 0 || current->end + size + WAL_BLOCK_BYTES <= current->bytes);
}

/* Says in the segment that is left where the log goes on. */
static enum sluice_status note_next(struct wal *self, uint64_t number)
{
    struct wal__segment *segment = self->current;
    struct wal_buffer block = {0};
    if (segment == NULL || segment->end + WAL_BLOCK_BYTES > segment->bytes)
        return SLUICE_OK; /* a large batch had it alone */
    const struct wal_batch_header header = {
        .log = self->log,
        .sequence = self->sequence + 1,
        .segment = segment->number,
        .offset = segment->end,
        .record_count = (uint32_t)number,
        .flags = WAL_BATCH_NEXT | atomic_load(&self->format) << 24,
    };
    enum sluice_status status = wal_batch_begin(&block);
    if (status == SLUICE_OK)
        status = wal_batch_end(&block, &header);
    if (status == SLUICE_OK)
        status = write_timed(self, segment, block.data, WAL_BLOCK_BYTES);
    wal_buffer_free(&block);
    if (status != SLUICE_OK)
        return status;
    pthread_mutex_lock(&self->mutex);
    segment->last_sequence = ++self->sequence;
    segment->end += WAL_BLOCK_BYTES;
    pthread_mutex_unlock(&self->mutex);
    atomic_fetch_add(&self->bytes_written, WAL_BLOCK_BYTES);
    return SLUICE_OK;
}

/* Makes a segment current that takes a batch of `size`. */
static enum sluice_status place(struct wal *self, uint64_t size)
{
    uint64_t number = self->unnoted - 1;
    pthread_mutex_lock(&self->mutex);
    bool stays = fits(self->current, size);
    enum sluice_status status = stays || self->unnoted != 0 ? SLUICE_OK : wal__next_segment(self, &number);
    pthread_mutex_unlock(&self->mutex);
    if (stays || status != SLUICE_OK)
        return status;
    status = note_next(self, number);
    self->unnoted = status == SLUICE_STORAGE_FULL ? number + 1 : 0;
    if (status != SLUICE_OK)
        return status;
    pthread_mutex_lock(&self->mutex);
    struct wal__segment *segment = wal__segment_add(self, number);
    if (segment != NULL) {
        self->current = segment;
        if (wal__mark_dying(self))
            self->checkpoint_due = true;
    }
    pthread_mutex_unlock(&self->mutex);
    return segment == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* Under the mutex: the batch is on stable storage. */
static void written(struct wal *self, uint64_t size, bool checkpoint)
{
    struct wal__segment *segment = self->current;
    if (segment->first_sequence == 0)
        segment->first_sequence = self->sequence;
    segment->last_sequence = self->sequence;
    segment->end += size;
    if (segment->end > segment->bytes)
        segment->bytes = segment->end;
    if (checkpoint)
        wal__bury(self);
    if (self->held.value_bytes > 0)
        wal__values_written(self, self->held.value_bytes);
    if (segment->end > segment->bytes / 2 && self->ready_count == 0)
        self->keeper_wanted = true;
    if (self->spare != NULL || self->keeper_wanted) {
        if (self->thread)
            pthread_cond_signal(&self->keeper_work);
        else
            wal__keep(self);
    }
}

static enum sluice_status write_out(struct wal *self, const struct wal__gathered *gathered, size_t body, uint32_t flags)
{
    uint64_t size = wal_block_round(body);
    enum sluice_status status = place(self, size);
    if (status != SLUICE_OK)
        return status;
    pthread_mutex_lock(&self->mutex);
    struct wal__segment *segment = self->current;
    status = wal__merge_fresh(self, segment);
    pthread_mutex_unlock(&self->mutex);
    if (status != SLUICE_OK)
        return status;
    self->buffer.size = body; /* also after an attempt that found no room */
    const struct wal_batch_header header = {
        .log = self->log,
        .sequence = self->sequence + 1,
        .segment = segment->number,
        .offset = segment->end,
        .record_count = gathered->records + gathered->checkpoints,
        .flags = flags | atomic_load(&self->format) << 24,
    };
    status = wal_batch_end(&self->buffer, &header);
    if (status == SLUICE_OK)
        status = write_timed(self, segment, self->buffer.data, (uint32_t)size);
    if (status != SLUICE_OK)
        return status;
    self->sequence++;
    pthread_mutex_lock(&self->mutex);
    written(self, size, gathered->checkpoints > 0);
    pthread_mutex_unlock(&self->mutex);
    atomic_fetch_add(&self->bytes_written, size);
    atomic_fetch_add(&self->bytes_payload, gathered->payload - gathered->value_bytes);
    atomic_fetch_add(&self->records, gathered->records);
    atomic_fetch_add(&self->batches, 1);
    return SLUICE_OK;
}

/* Tells the reactor what is durable now. A batch with nothing but a slice does not wake it. */
static void publish(struct wal *self)
{
    const struct wal_progress *now = &self->gathered, *before = &self->progress;
    if (now->all == before->all && now->others == before->others && now->behind_count == before->behind_count)
        return;
    if (self->values != NULL)
        value_files_note_commit(self->values);
    if (self->values != NULL && now->all != before->all)
        value_files_forgotten(self->values, now->all);
    pthread_mutex_lock(&self->mutex);
    self->progress = *now;
    pthread_mutex_unlock(&self->mutex);
    atomic_store(&self->completed, now->all);
    atomic_store(&self->progressed, true);
    wal__ring(self);
}

/* Writes the batch in the buffer; keeps it where there is no room for it. False: nothing was done. */
static bool finish_batch(struct wal *self, uint32_t flags)
{
    struct wal__gathered *gathered = &self->held;
    if (!atomic_load(&self->holds))
        self->held_body = self->buffer.size;
    enum sluice_status status = write_out(self, gathered, self->held_body, flags);
    bool full = status == SLUICE_STORAGE_FULL;
    if (atomic_exchange(&self->holds, full) != full)
        LOG_WARN("wal", full ? "the disk is full; WAL writes wait until there is free space"
                             : "the disk has free space again; WAL writes continue");
    if (full) {
        self->held_flags = flags;
        return false;
    }
    if (self->buffer.capacity > BUFFER_BYTES_KEPT)
        wal_buffer_free(&self->buffer);
    if (status != SLUICE_OK) {
        wal__fail(self, status, "writing to the log");
        return true;
    }
    publish(self);
    return true;
}

bool wal__write_batch(struct wal *self, uint32_t flags)
{
    if (atomic_load(&self->holds))
        return finish_batch(self, self->held_flags);
    if (!self->thread)
        wal__retry_full(self);
    struct wal__gathered *gathered = &self->held;
    *gathered = (struct wal__gathered){0};
    enum sluice_status status = wal_batch_begin(&self->buffer);
    if (status != SLUICE_OK)
        wal__fail(self, status, "beginning a batch");
    wal__gather(self);
    /* After the gathering, so that records pass those that wait, as they do with threads. */
    const bool wrote_values =
        !self->thread && self->values != NULL && (value_files_drain(self->values) || self->backlog.count > 0);
    if (failed(self))
        return gathered->records > 0;
    pthread_mutex_lock(&self->mutex);
    if (self->cut)
        self->lost_at = self->sequence + 1;
    if (self->checkpoint_due)
        status = wal__checkpoint_encode(self, &self->buffer, &gathered->checkpoints);
    self->checkpoint_due = false;
    pthread_mutex_unlock(&self->mutex);
    if (status != SLUICE_OK) {
        wal__fail(self, status, "gathering a checkpoint");
        return true;
    }
    if (gathered->records == 0 && gathered->checkpoints == 0 && flags == 0)
        return wrote_values;
    return finish_batch(self, flags);
}

/* `timeout` NULL: no limit. */
static void await_submission(struct wal *self, const struct timespec *timeout)
{
    if (atomic_load(&self->values_done) || !queue_prepare_sleep(self->submitted))
        return;
    struct pollfd bell = {.fd = queue_fd(self->submitted), .events = POLLIN};
    while (ppoll(&bell, 1, timeout, NULL) < 0)
        ASSERT(errno == EINTR);
    queue_awake(self->submitted);
}

/* What is submitted meanwhile shares the next block. */
static void keep_interval(const struct wal *self, uint64_t began_ns)
{
    const uint64_t took_ns = clock_monotonic_ns() - began_ns, left_ns = self->interval_ns - took_ns;
    if (took_ns < self->interval_ns && !self->stop_seen)
        nanosleep(&(struct timespec){(time_t)(left_ns / NS_PER_S), (long)(left_ns % NS_PER_S)}, NULL);
}

void *wal__persist_run(void *arg)
{
    struct wal *self = arg;
    pthread_setname_np(pthread_self(), "persist");
    thread_prompt();
    for (;;) {
        /* Another group wrote a moment ago. Its next entry should share the next slice's write, not wait for it. */
        if (self->backlog.count > 0 && self->backlog.items[0].record.values == NULL &&
            self->backlog.alone_bytes <= PAUSED_SLICES * (uint64_t)self->slice_bytes)
            await_submission(self, &(struct timespec){.tv_nsec = SLICE_PAUSE_NS});
        const uint64_t began_ns = self->interval_ns != 0 ? clock_monotonic_ns() : 0;
        if (wal__write_batch(self, 0)) {
            if (began_ns != 0 && self->backlog.count == 0)
                keep_interval(self, began_ns);
            continue;
        }
        if (self->stop_seen || atomic_load(&self->closing))
            return NULL;
        if (atomic_load(&self->holds)) {
            nanosleep(&(struct timespec){.tv_nsec = WAL_FULL_RETRY_NS}, NULL);
            continue;
        }
        /* No submission can be taken before the backlog moves. */
        if (self->taken != NULL && self->backlog.count > 0 && self->backlog.items[0].record.values != NULL) {
            value_set_await(self->backlog.items[0].record.values);
            continue;
        }
        await_submission(self, NULL);
        if (self->commit_delay_ns != 0 && self->backlog.count == 0)
            nanosleep(&(struct timespec){.tv_nsec = (long)self->commit_delay_ns}, NULL);
    }
}
