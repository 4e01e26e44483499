/* Rewrites the blocks of a span that has lost entries, or that several windows have filled.
 *
 * 1. Store a mark with the time at which the span is due.
 * 2. In laps over the marks, rewrite the blocks and the directory of each span that is due.
 * 3. Delete the mark in the same batch, or postpone it after a read error.
 *
 * Table blocks are packed anew. The entries that are left in a file block move to records of their own, so none is
 * copied twice, except on a full disk. A span waits for a while, because retention usually goes on to remove all of it.
 * Further changes do not prolong that wait once it has lost an entry: a later purge could not find that entry.
 *
 * RocksDB can keep deleted marks for months, and a walk over all marks steps over each of them. The marks are therefore
 * also listed in memory. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"

#define DELAY_NS   (5 * NS_PER_S)
#define RETRY_NS   (60 * NS_PER_S) /* after a read error */
#define LAP_GAP_NS NS_PER_S        /* at least, between two walks over spans that are not due */
#define STEP_NS    (2 * NS_PER_MS)
#define STEP_BYTES (STORE_BORROWED_BYTES / 4)
#define LISTED_MAX 32768u

/* The marks from this one on, or this one alone. */
struct marks {
    uint64_t revision;
    uint32_t group;
    bool onward;
};

void tidy_deinit(struct packer *self)
{
    bytes_free(&self->lap);
    bytes_free(&self->next_lap);
}

static void wake_at(struct packer *self, uint64_t due_ns)
{
    self->tidy_ns = MIN(self->tidy_ns, due_ns);
    self->lap_ns = MIN(self->lap_ns, due_ns);
}

static void list_mark(struct packer *self, uint32_t group, uint64_t revision, uint64_t due_ns)
{
    const struct marks mark = {.revision = revision, .group = group};
    self->listed = self->listed && self->next_lap.size < LISTED_MAX * sizeof(mark) &&
                   bytes_append(&self->next_lap, &mark, sizeof(mark)) == SLUICE_OK;
    wake_at(self, due_ns);
}

static void put_mark(struct store *store, uint32_t group, uint64_t revision, uint64_t due_ns)
{
    cold_key key;
    rocksdb_writebatch_put(store->batch, (const char *)key, span_key(key, 'H', group, revision), (const char *)&due_ns,
                           sizeof(due_ns));
    list_mark(store->packer, group, revision, due_ns);
}

static bool has_removed(const struct span *span)
{
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        if (span->block[slot] != 0 && span->left[slot] == 0)
            return true;
    return false;
}

void tidy_request(struct store *store, struct span *span)
{
    if (span->flags == SPAN_UNTIDY && has_removed(span))
        return;
    span->flags |= SPAN_UNTIDY;
    put_mark(store, span->group, span->first, (span->flags & SPAN_URGENT) != 0 ? 0 : clock_monotonic_ns() + DELAY_NS);
}

/* It reads as corrupt from then on as it did before, and a repair can still replace it. */
static void move_out_lost(struct store *store, struct span *span, size_t slot)
{
    const struct entry lost = {.index = span->first + slot, .group = span->group, .lost = true};
    LOG_ERROR("store", "group=%u revision %llu is corrupt; its next read will ask the other replicas for it",
              span->group, (unsigned long long)lost.index);
    blocks_move_out(store, span, &lost);
}

/* Records of their own take more space than a block, which a full disk may never have. The entries keep their
 * checksums. False: few are left, or the new block cannot be written. */
static bool shorten_file_block(struct store *store, struct span *span, size_t head, struct slice stored)
{
    struct span shorter = *span;
    struct value_span kept = {0};
    size_t first = SPAN_SLOTS;
    uint8_t *bytes = malloc(stored.size);
    if (bytes == NULL)
        return false;
    for (size_t slot = head; slot < SPAN_SLOTS; slot++)
        if (span->block[slot] == span->block[head] && span->left[slot] == 0) {
            shorter.block[slot] = shorter.size[slot] = 0;
        } else if (span->block[slot] == span->block[head]) {
            first = MIN(first, slot);
            shorter.block[slot] = span_block_id(first, true);
            memcpy(bytes + kept.size, (const uint8_t *)stored.data + span_file_offset(span, head, slot),
                   span->size[slot]);
            kept.size += (uint32_t)span->size[slot];
        }
    const bool written =
        kept.size > stored.size / 2 && values_replace(store, (struct slice){bytes, kept.size}, &kept.place);
    free(bytes);
    if (!written)
        return false;
    if (first != head)
        values_entry_drop(store, span->group, span->first + head);
    values_block_put(store, span->group, span->first + first, kept);
    store->packer->appended_bytes += kept.size;
    *span = shorter;
    return true;
}

/* A read error may pass, so only a wrong checksum makes an entry lost. */
static enum sluice_status dissolve_file_block(struct store *store, struct span *span, size_t head)
{
    bool whole = true;
    for (size_t slot = head; slot < SPAN_SLOTS; slot++)
        whole = whole && (span->block[slot] != span->block[head] || span->left[slot] > 0);
    if (whole)
        return SLUICE_OK;
    uint8_t *bytes = store->packer->scratch;
    const uint32_t size = span_file_offset(span, head, SPAN_SLOTS);
    const bool loaded = span_read_file_block(&store->cold, span, head, 0, size, true, bytes) == SLUICE_OK;
    if (loaded && atomic_load(&store->space_wanted) &&
        shorten_file_block(store, span, head, (struct slice){bytes, size}))
        return SLUICE_OK;
    enum sluice_status result = SLUICE_OK;
    for (size_t slot = head; slot < SPAN_SLOTS; slot++) {
        struct entry entry = {0};
        if (span->block[slot] != span->block[head] || span->left[slot] == 0)
            continue;
        const uint32_t from = span_file_offset(span, head, slot), length = (uint32_t)span->size[slot];
        enum sluice_status status = SLUICE_IO;
        if (loaded || span_read_file_block(&store->cold, span, head, from, length, true, bytes + from) == SLUICE_OK)
            status = span_file_entry(&store->cold, (struct slice){bytes + from, length}, span->group,
                                     span->first + slot, &entry);
        if (status == SLUICE_OK)
            blocks_move_out(store, span, &entry);
        else if (status == SLUICE_CORRUPT)
            move_out_lost(store, span, slot);
        else
            result = status;
        buf_unref(entry.body);
    }
    store->dropped_bytes += result == SLUICE_OK ? size : 0;
    return result;
}

/* Copies the entries that are left to their slots in `entries`, and deletes the block. */
static enum sluice_status take_table_block(struct store *store, struct span *span, size_t head, struct entry *entries)
{
    struct block *block = NULL;
    enum sluice_status status = span_read_table_block(&store->cold, span, head, &block);
    for (size_t slot = head; status == SLUICE_OK && slot < SPAN_SLOTS; slot++)
        if (span->block[slot] == span->block[head] && span->left[slot] > 0)
            status = block_entry(block, span->first + slot, &entries[slot]);
    free(block);
    if (status == SLUICE_OK)
        blocks_delete(store, span, head);
    return status;
}

/* A rewrite adds to the tables until a compaction frees the old blocks, and the one after the sweep may be over. */
static void count_garbage(struct store *store, const struct span *span)
{
    uint64_t parts = 0;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        parts += span_is_head(span, slot) && !span_in_file(span, slot) ? span->size[slot] : 0;
    store->dropped_bytes += has_removed(span) ? parts * COLD_TABLE_BYTES_MAX : 0;
}

/* With `replacements`, the file blocks stay. */
static enum sluice_status rewrite_blocks(struct store *store, struct span *span, const struct entry *replacements)
{
    struct entry entries[SPAN_SLOTS] = {0}, taken[SPAN_SLOTS];
    enum sluice_status result = SLUICE_OK;
    size_t count = 0;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++) {
        enum sluice_status status = SLUICE_OK;
        if (span_is_head(span, slot) && (replacements == NULL || !span_in_file(span, slot)))
            status = span_in_file(span, slot) ? dissolve_file_block(store, span, slot)
                                              : take_table_block(store, span, slot, entries);
        result = result != SLUICE_OK ? result : status;
        if (span->block[slot] == 0 && span->left[slot] > 0)
            taken[count++] =
                replacements != NULL && replacements[slot].body != NULL ? replacements[slot] : entries[slot];
    }
    blocks_put_table(store, span, taken, count);
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        buf_unref(entries[slot].body);
    return result;
}

enum sluice_status tidy_replace(struct store *store, struct span *span, const struct entry replacements[SPAN_SLOTS])
{
    return rewrite_blocks(store, span, replacements);
}

static void tidy_span(struct store *store, uint32_t group, uint64_t revision)
{
    cold_key key;
    struct span span;
    enum sluice_status status = span_read(&store->cold, group, revision, &span);
    if (status == SLUICE_OK) {
        count_garbage(store, &span);
        status = rewrite_blocks(store, &span, NULL);
        span.flags = status == SLUICE_OK ? 0 : span.flags;
        blocks_put_span(store, &span, false);
    }
    if (status == SLUICE_OK) {
        rocksdb_writebatch_delete(store->batch, (const char *)key, span_key(key, 'H', group, revision));
        return;
    }
    LOG_WARN("store", "group=%u the blocks from revision %llu on cannot be rewritten yet: %s", group,
             (unsigned long long)revision, sluice_status_text(status));
    put_mark(store, group, revision, clock_monotonic_ns() + RETRY_NS);
}

static int last_first(const void *left, const void *right)
{
    const struct marks *a = left, *b = right;
    if (a->group != b->group)
        return a->group < b->group ? 1 : -1;
    return (a->revision < b->revision) - (a->revision > b->revision);
}

/* A lap meets no span twice, because the batch cannot be read back. False: no memory. */
static bool begin_lap(struct packer *self)
{
    ASSERT(self->lap.size == 0);
    const struct marks all = {.onward = true};
    struct marks *marks = (struct marks *)(void *)self->next_lap.data;
    const size_t count = self->listed ? self->next_lap.size / sizeof(*marks) : 0;
    bool begun = self->listed || bytes_append(&self->lap, &all, sizeof(all)) == SLUICE_OK;
    if (count > 0)
        qsort(marks, count, sizeof(*marks), last_first);
    for (size_t i = 0; begun && i < count; i++)
        if (i == 0 || last_first(&marks[i - 1], &marks[i]) != 0)
            begun = bytes_append(&self->lap, &marks[i], sizeof(*marks)) == SLUICE_OK;
    self->lap.size = begun ? self->lap.size : 0;
    self->next_lap.size = 0;
    self->listed = begun;
    self->lap_ns = UINT64_MAX;
    return begun;
}

static void visit(struct store *store, const struct marks *mark, struct slice stored, bool all, uint64_t now)
{
    uint64_t due_ns = 0;
    memcpy(&due_ns, stored.data, MIN(stored.size, sizeof(due_ns)));
    /* A time far ahead is from before a reboot. */
    if (all || due_ns <= now || due_ns > now + RETRY_NS)
        tidy_span(store, mark->group, mark->revision);
    else
        list_mark(store->packer, mark->group, mark->revision, MAX(due_ns, now + LAP_GAP_NS));
}

static enum sluice_status visit_one(struct store *store, const struct marks *mark, bool all, uint64_t now)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = span_key(key, 'H', mark->group, mark->revision);
    const enum sluice_status status = cold__get_short(&store->cold, (struct slice){key, size}, stored, &size);
    if (status == SLUICE_OK)
        visit(store, mark, (struct slice){stored, size}, all, now);
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

static uint64_t step_bytes(const struct store *store)
{
    size_t size = 0;
    (void)rocksdb_writebatch_data(store->batch, &size);
    return rocksdb_writebatch_count(store->batch) == 0 ? 0 : size + store->packer->appended_bytes;
}

static bool step_is_over(const struct store *store, uint64_t began_ns)
{
    return clock_monotonic_ns() >= began_ns + STEP_NS || step_bytes(store) >= STEP_BYTES;
}

/* AGAIN: the step is over, and `marks` has the rest. */
static enum sluice_status visit_onward(struct store *store, struct marks *marks, bool all, uint64_t now)
{
    struct cold_range range = {.end = "I", .end_size = 1};
    struct slice name, stored;
    bool more = false;
    range.from_size = span_key(range.from, 'H', marks->group, marks->revision);
    cold__range_open(&range, &store->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); !more && cold__range_at(&range, &name, &stored);
         rocksdb_iter_next(range.iterator)) {
        (void)cold__group_at(range.iterator, 'H', &marks->group);
        marks->revision = cold__key_revision(name);
        visit(store, marks, stored, all, now);
        marks->revision += SPAN_SLOTS;
        more = step_is_over(store, now);
    }
    const enum sluice_status status = cold__range_close(&range, &store->cold);
    return status == SLUICE_OK && more ? SLUICE_AGAIN : status;
}

bool tidy_step(struct store *store, bool all)
{
    struct packer *self = store->packer;
    const bool borrows = !store__has_upkeep_room(store);
    self->appended_bytes = 0;
    if ((borrows && (store->borrowed_bytes >= STORE_BORROWED_BYTES || !store__flush_fits(store))) ||
        (self->lap.size == 0 && !begin_lap(self))) {
        self->tidy_ns = clock_monotonic_ns() + LAP_GAP_NS;
        return false;
    }
    for (const uint64_t now = clock_monotonic_ns(); self->lap.size > 0 && !step_is_over(store, now);) {
        struct marks *marks = (struct marks *)(void *)(self->lap.data + self->lap.size) - 1;
        const enum sluice_status status =
            marks->onward ? visit_onward(store, marks, all, now) : visit_one(store, marks, all, now);
        if (status == SLUICE_AGAIN)
            break;
        self->lap.size -= sizeof(*marks);
        if (status != SLUICE_OK) {
            self->listed = false;
            wake_at(self, now + RETRY_NS);
        }
    }
    const bool more = self->lap.size > 0;
    self->tidy_ns = more ? 0 : self->lap_ns;
    store->borrowed_bytes += borrows ? step_bytes(store) : 0;
    if (!store__write_upkeep(store, "rewriting blocks"))
        return false;
    store__ask_space_back(store, 0);
    return more;
}
