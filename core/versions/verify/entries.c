/* Verifies a shard's entries. Each step reads a snapshot of its own, so that nothing is freed under it and no pause
 * holds back the freeing.
 *
 * 1. On entering a span, verify its blocks in value files, with one read for each.
 * 2. Read each entry that no block has accounted for.
 * 3. Skip missing entries where retention may have left gaps. Elsewhere they count as corrupt.
 *
 * Invariant: the verified slots are used only for revisions of the span that they were read from. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/base/clock.h"
#include "core/versions/verify/verify__.h"

#define JOB_NS         (250 * NS_PER_MS)
#define MEMORY_ENTRIES 256u

/* The entries of one span that were verified with their blocks. Any other is read by itself. */
struct verified {
    uint64_t end; /* the first revision after the span */
    bool slots[SPAN_SLOTS];
};

static uint64_t verify_file_block(const struct cold *cold, const struct span *span, size_t head, struct verified *out)
{
    const uint32_t size = span_file_offset(span, head, SPAN_SLOTS);
    uint8_t *stored = malloc(size);
    const bool read = stored != NULL && span_read_file_block(cold, span, head, 0, size, true, stored) == SLUICE_OK;
    for (size_t slot = head, offset = 0; read && slot < SPAN_SLOTS; slot++) {
        struct entry entry;
        if (span->block[slot] != span->block[head])
            continue;
        const struct slice bytes = {stored + offset, span->size[slot]};
        offset += bytes.size;
        out->slots[slot] =
            span->left[slot] > 0 && span_file_entry(cold, bytes, span->group, span->first + slot, &entry) == SLUICE_OK;
        if (out->slots[slot])
            buf_unref(entry.body);
    }
    free(stored);
    return size;
}

static uint64_t verify_blocks(const struct verifier *self, struct verified *out)
{
    struct span span;
    uint64_t bytes = 0;
    *out = (struct verified){.end = roundup(self->job.next + 1, SPAN_SLOTS)};
    if (span_read(&self->cold, self->group, self->job.next, &span) != SLUICE_OK)
        return 0;
    AUDIT(span.first + SPAN_SLOTS == out->end);
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        if (span_is_head(&span, slot) && span_in_file(&span, slot))
            bytes += verify_file_block(&self->cold, &span, slot, out);
        else if (!span_in_file(&span, slot)) /* a table block is verified with its table */
            out->slots[slot] = span.left[slot] > 0;
    return bytes;
}

static enum sluice_status skip_missing(struct verifier *self)
{
    struct verify_job *job = &self->job;
    uint64_t gaps = 0, next = 0;
    if (job->next > self->gaps && cold_progress(&self->cold, 'R', self->group, self->epoch, &gaps) == SLUICE_OK)
        self->gaps = MAX(self->gaps, gaps);
    if (job->next > self->gaps)
        return SLUICE_CORRUPT;
    /* The search reads the present, where entries can have left their blocks. */
    const uint64_t last = MIN(job->last, self->gaps);
    rocksdb_readoptions_set_snapshot(self->cold.point, NULL);
    const enum sluice_status status = cold_next(&self->cold, self->group, job->next + 1, last, &next);
    if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
        return SLUICE_IO;
    job->next = status == SLUICE_OK ? next : last + 1;
    return SLUICE_OK;
}

static enum sluice_status verify_entry(struct verifier *self, uint64_t *bytes)
{
    struct entry entry;
    const enum sluice_status status = cold_entry(&self->cold, self->group, self->job.next, &entry);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? skip_missing(self) : status;
    *bytes = entry.body == NULL ? 0 : entry.body->size;
    buf_unref(entry.body);
    self->job.next++;
    return SLUICE_OK;
}

enum sluice_status verify__entries(struct verifier *self)
{
    struct verify_job *job = &self->job;
    struct verified verified = {0};
    enum sluice_status status = SLUICE_OK;
    const uint64_t from = job->next, until_ns = clock_monotonic_ns() + JOB_NS;
    while (status == SLUICE_OK && job->next <= job->last && (job->next == from || clock_monotonic_ns() < until_ns)) {
        uint64_t bytes = 0;
        const rocksdb_snapshot_t *snapshot = rocksdb_create_snapshot(self->cold.db);
        rocksdb_readoptions_set_snapshot(self->cold.point, snapshot);
        if (job->next >= verified.end)
            bytes = verify_blocks(self, &verified);
        else
            status = verify_entry(self, &bytes);
        rocksdb_readoptions_set_snapshot(self->cold.point, NULL);
        rocksdb_release_snapshot(self->cold.db, snapshot);
        AUDIT(job->next >= verified.end - SPAN_SLOTS);
        while (job->next < verified.end && verified.slots[job->next % SPAN_SLOTS])
            job->next++;
        if (!verify__pause(self, bytes))
            return SLUICE_CLOSED;
    }
    if (status == SLUICE_CORRUPT) /* a repair could share the corrupt extent if the cache showed it as equal */
        verify__direct_evict(self->cold.values);
    return status;
}

enum sluice_status verify__entries_in_memory(struct verify_job *job, struct versions *versions)
{
    for (uint32_t i = 0; i < MEMORY_ENTRIES && job->next <= job->last; i++, job->next++) {
        struct entry entry;
        const enum sluice_status status = versions_entry(versions, job->next, &entry);
        if (status == SLUICE_OK)
            buf_unref(entry.body);
        else if (status != SLUICE_GONE)
            return status;
    }
    return SLUICE_OK;
}
