/* Decides what goes into the next batch.
 *
 * 1. Go through the backlog in order, and take what is ready or a slice of it.
 * 2. Take new submissions, until the batch is full or a record may not pass the backlog.
 * 3. Note the tickets that the batch will complete.
 *
 * A batch takes a limited number of bytes from large entries. The rest waits in the backlog, together with the later
 * records of the same groups, while other groups' entries pass. Only one entry is partly written at a time: the first
 * of the backlog. An entry whose values are on their way to value files waits there too, and then counts as small. */
#include <stdlib.h>

#include "core/versions/wal/wal__.h"

#define BACKLOG_BATCHES 64u /* slices grow so that the backlog takes about this many batches */
#define ALONE_SHARE     32u /* they also grow to this share of what was written since another group's small entry */

static bool failed(struct wal *self)
{
    return atomic_load_explicit(&self->error, memory_order_relaxed) != SLUICE_OK;
}

static uint32_t body_size(const struct wal_record *record)
{
    return record->entry.body == NULL ? 0 : record->entry.body->size;
}

static bool is_large(struct wal *self, const struct wal_record *record)
{
    return body_size(record) > self->slice_bytes && record->values == NULL;
}

static bool is_pending(struct wal_record *record)
{
    return record->values != NULL && wal__values_pending(record);
}

/* It passes nothing, like a large entry, and other groups may pass it. */
static bool keeps_its_place(struct wal *self, const struct wal_record *record)
{
    return is_large(self, record) || (record->type == WAL_PROMISE && (record->group & WAL_MARK_GROUP) != 0);
}

/* How many bytes of large entries the next batch takes. */
static uint32_t allowance(const struct wal *self)
{
    const struct wal__backlog *backlog = &self->backlog;
    uint64_t bytes = self->slice_bytes;
    if (bytes < backlog->bytes / BACKLOG_BATCHES)
        bytes = backlog->bytes / BACKLOG_BATCHES;
    if (bytes < backlog->alone_bytes / ALONE_SHARE)
        bytes = backlog->alone_bytes / ALONE_SHARE;
    return bytes < WAL_GATHER_BYTES ? (uint32_t)bytes : WAL_GATHER_BYTES;
}

/* Copies the record into the batch, or `size` bytes of its body from `offset` on. Releases the body after its end. */
static void encode(struct wal *self, const struct wal_record *record, uint32_t offset, uint32_t size)
{
    bool ends = offset + size == body_size(record);
    enum sluice_status status = record->values != NULL ? wal__encode_layout(&self->buffer, record)
                                : ends && offset == 0  ? wal_encode(&self->buffer, record)
                                                       : wal_encode_slice(&self->buffer, record, offset, size);
    if (status == SLUICE_OK) {
        pthread_mutex_lock(&self->mutex);
        status = ends ? wal__note(self, &self->fresh, self->sequence + 1, record)
                      : wal__note_slice(&self->fresh, &record->entry);
        pthread_mutex_unlock(&self->mutex);
    }
    if (status != SLUICE_OK)
        wal__fail(self, status, "gathering a batch");
    self->held.records++;
    self->held.payload += size;
    if (record->values != NULL)
        self->held.value_bytes += value_set_bytes(record->values);
    if (ends)
        wal__record_release(record);
}

static void defer(struct wal *self, const struct wal_record *record, uint64_t ticket, uint32_t written)
{
    struct wal__backlog *backlog = &self->backlog;
    struct wal_progress *progress = &self->gathered;
    ASSERT(backlog->count < WAL_BACKLOG_MAX);
    ASSERT(written == 0 || backlog->count == 0);
    backlog->items[backlog->count++] = (struct wal__deferred){.record = *record, .ticket = ticket, .written = written};
    backlog->bytes += record->values == NULL ? body_size(record) : 0;
    if (!wal_is_behind(progress, record->group))
        progress->behind[progress->behind_count++] = record->group;
}

/* Puts the record into the batch or the backlog. `written` bytes of its body are in earlier batches. */
static void take(struct wal *self, struct wal_record *record, uint64_t ticket, uint32_t written)
{
    struct wal__backlog *backlog = &self->backlog;
    uint32_t rest = body_size(record) - written;
    const bool pending = is_pending(record), large = is_large(self, record);
    if (failed(self)) {
        self->held.records++;
        wal__record_release(record);
    } else if (pending || self->buffer.size >= WAL_GATHER_BYTES || (large && backlog->allowance == 0) ||
               (backlog->count > 0 && keeps_its_place(self, record)) ||
               (record->type != WAL_CEILING && wal_is_behind(&self->gathered, record->group))) {
        defer(self, record, ticket, written);
    } else if (large) {
        uint32_t size = rest < backlog->allowance ? rest : backlog->allowance;
        backlog->allowance -= size;
        backlog->alone_bytes += size;
        backlog->group = record->group;
        encode(self, record, written, size);
        if (size < rest)
            defer(self, record, ticket, written + size);
    } else {
        if (record->type == WAL_ENTRY && record->group != backlog->group)
            backlog->alone_bytes = 0;
        encode(self, record, 0, rest);
    }
}

/* Real promises and the other rare records refer to more than their own group's entries, so they pass nothing, and
 * nothing passes them. A ceiling depends on no other record. */
static bool may_take(struct wal *self, struct wal_record *record)
{
    const struct wal_progress *progress = &self->gathered;
    if (failed(self))
        return true;
    if (self->buffer.size >= WAL_GATHER_BYTES)
        return false;
    if (self->backlog.count == 0 || record->type == WAL_CEILING)
        return true;
    if (record->type != WAL_ENTRY && record->type != WAL_STABLE && !keeps_its_place(self, record))
        return false;
    if (wal_is_behind(progress, record->group))
        return self->backlog.count < WAL_BACKLOG_MAX;
    return (!is_pending(record) && !keeps_its_place(self, record)) ||
           (self->backlog.count < WAL_BACKLOG_MAX && progress->behind_count < WAL_BEHIND_MAX);
}

static void take_backlog(struct wal *self)
{
    struct wal__backlog *backlog = &self->backlog;
    uint32_t count = backlog->count;
    backlog->allowance = allowance(self);
    backlog->count = 0;
    backlog->bytes = 0;
    self->gathered.behind_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct wal__deferred item = backlog->items[i];
        take(self, &item.record, item.ticket, item.written);
    }
}

/* False: the rest of the submission waits for the next batch. */
static bool take_submission(struct wal *self, struct wal__submission *taken)
{
    for (; taken->done < taken->count; taken->done++) {
        if (!may_take(self, &taken->records[taken->done]))
            return false;
        take(self, &taken->records[taken->done], taken->ticket, 0);
    }
    self->gathered.others = taken->ticket;
    taken->count = taken->done = 0;
    if (!queue_push(self->returned, taken))
        free(taken);
    return true;
}

void wal__gather(struct wal *self)
{
    if (atomic_load(&self->values_done))
        atomic_store(&self->values_done, false);
    take_backlog(self);
    while (!self->stop_seen) {
        if (self->taken == NULL)
            self->taken = queue_pop(self->submitted);
        if (self->taken == &wal__stop) {
            self->stop_seen = true;
            atomic_store(&self->ended, true);
        } else if (self->taken == NULL || (self->taken != &wal__nudge && !take_submission(self, self->taken))) {
            break;
        }
        self->taken = NULL;
    }
    self->gathered.all = self->backlog.count == 0 ? self->gathered.others : self->backlog.items[0].ticket - 1;
}
