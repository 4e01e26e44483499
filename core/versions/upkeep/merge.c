/* Merges the short pages that windows leave at the end of a slow key's history.
 *
 * A key is merged at every MERGE_EVERY-th version, however busy the store is. While the store is calm, a walk over a
 * shard's keys merges the rest. Each short page pays for two of its steps, so it costs in proportion to what was
 * written. A merge changes no version, and one that a restart forgets is made up for by the key's next one.
 * Pages with copies are left to repack.c. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"

#define MERGE_EVERY       64u
#define SHORT_ROWS        16u
#define STEPS_PER_PAGE    2u
#define STEP_NS           (2 * NS_PER_MS)
#define BUSY_VERSIONS     256u /* in the time of a window */
#define CALM_AFTER_NS     (STORE_WINDOW_NS / 2 * 3)
#define DELETED_STEPS_MAX 4096u /* in a row; more of them end a key's history as far as a merge is concerned */
#define GARBAGE_BYTES_MIN (256u << 10)
#define GARBAGE_SHARE     8u  /* of the tables */
#define PAGE_COST         48u /* in the tables, beside its rows */
#define ROW_COST          8u

/* A shard with short pages. */
struct unmerged {
    struct unmerged *next;
    uint32_t group;
    uint64_t steps, lap_steps; /* paid for, and taken in this lap */
    bool changed;              /* during this lap */
    struct hot_place last;     /* key that was visited; empty: none */
};

struct due_key {
    uint32_t group, size;
};

/* Beside a larger value, a page of one version takes little room, and a scan has to read the entries anyway. */
static bool worth_merging(const struct cold_record *record)
{
    return (record->flags & VERSION_OBJECT_TIME) != 0 ||
           (record->format == COLD_RECORD_INLINE && (record->flags & VERSION_TOMBSTONE) == 0);
}

/* Moves the shard to the front of the list. NULL: no memory. */
static struct unmerged *unmerged_of(struct packer *self, uint32_t group)
{
    struct unmerged **at = &self->unmerged;
    while (*at != NULL && (*at)->group != group)
        at = &(*at)->next;
    struct unmerged *shard = *at != NULL ? *at : calloc(1, sizeof(*shard));
    if (shard == NULL)
        return NULL;
    *at = shard->next;
    shard->group = group;
    shard->next = self->unmerged;
    self->unmerged = shard;
    return shard;
}

void merge_note(struct store *store, uint32_t group, struct slice key, uint64_t number,
                const struct cold_record *record, size_t count, bool copies)
{
    struct packer *self = store->packer;
    const struct due_key due = {group, (uint32_t)key.size};
    if (copies && number % MERGE_EVERY < count) {
        if (number > count)
            repack_request(self, group, key, number - MIN(number, count + MERGE_EVERY), number);
        return;
    }
    if (count >= SHORT_ROWS || number == count || !worth_merging(record))
        return;
    if (number % MERGE_EVERY < count && bytes_reserve(&self->due_keys, sizeof(due) + key.size) == SLUICE_OK) {
        memcpy(mempcpy(self->due_keys.data + self->due_keys.size, &due, sizeof(due)), key.data, key.size);
        self->due_keys.size += sizeof(due) + key.size;
        return;
    }
    struct unmerged *shard = unmerged_of(self, group);
    if (shard != NULL) {
        shard->steps += STEPS_PER_PAGE;
        shard->changed = shard->last.size > 0;
    }
}

static uint8_t *copy_rows(const struct page *page, struct page_row *rows, uint8_t *text)
{
    for (size_t i = 0; i < page->count; i++) {
        const struct page_row *row = &page->rows[i];
        rows[i] = (struct page_row){.record = row->record, .type = (const char *)text};
        text = mempcpy(text, row->type, row->record.type_size);
        if (row->value != NULL) {
            rows[i].value = text;
            text = mempcpy(text, row->value, row->record.value_size);
        }
    }
    return text;
}
_Static_assert((size_t)PACKER_ROWS *WIRE_STORED_TYPE_BYTES_MAX <= PACKER_SCRATCH_BYTES, "the rows' text fits");

void merge_count_garbage(struct packer *self, size_t pages, size_t rows)
{
    self->garbage_bytes += pages * PAGE_COST + rows * ROW_COST;
}

/* The cursor stands at the key's newest version. Merges the short pages at the end. */
static void merge_key(struct store *store, struct cursor *cursor, struct slice key)
{
    struct packer *self = store->packer;
    const struct page *page = &cursor->page;
    uint32_t counts[PACKER_ROWS];
    size_t pages = 0, begin = PACKER_ROWS;
    uint8_t *text = self->scratch;
    uint64_t first = cursor->number + 1;
    if (!cursor_in(cursor, key) || cursor_row(cursor) == NULL || !worth_merging(&cursor_row(cursor)->record))
        return;
    /* What the last merge has left over may be long, but what lies before it is not copied again. */
    while ((pages == 0 || counts[pages - 1] < SHORT_ROWS) && cursor_in(cursor, key) && cursor_row(cursor) != NULL &&
           page->packed && !page->full && page->copy.size == 0 && page->first + page->count == first &&
           page->count <= begin) {
        first = page->first;
        begin -= page->count;
        counts[pages++] = page->count;
        text = copy_rows(page, self->rows + begin, text);
        cursor_next_page(cursor);
    }
    if (pages < 2)
        return;
    ASSERT(text <= self->scratch + PACKER_SCRATCH_BYTES);
    merge_count_garbage(self, pages, PACKER_ROWS - begin);
    for (size_t i = 0, at = PACKER_ROWS; i < pages; i++) {
        at -= counts[i];
        pages_delete(store, cursor->group, key, first + at - begin, self->rows + at, counts[i]);
    }
    (void)pages_put(store, cursor->group, key, first, self->rows + begin, PACKER_ROWS - begin, false);
}

rocksdb_readoptions_t *merge_options_create(void)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_max_skippable_internal_keys(options, DELETED_STEPS_MAX);
    return options;
}

/* A key that is listed twice is merged twice from the same state, with the same result. */
static void merge_due(struct store *store)
{
    struct bytes *keys = &store->packer->due_keys;
    struct cursor cursor;
    struct due_key due = {0};
    rocksdb_readoptions_t *options = merge_options_create();
    cursor_init(&cursor, &store->cold, 0, options);
    bool writes = true;
    for (size_t at = 0; writes && at < keys->size; at += sizeof(due) + due.size) {
        memcpy(&due, keys->data + at, sizeof(due));
        const struct slice key = {keys->data + at + sizeof(due), due.size};
        cursor.group = due.group;
        cursor_seek(&cursor, key, UINT64_MAX);
        merge_key(store, &cursor, key);
        if (rocksdb_writebatch_count(store->batch) >= (int)STORE_BATCH_ENTRIES)
            writes = store__write_upkeep(store, "merging pages");
    }
    cursor_deinit(&cursor);
    rocksdb_readoptions_destroy(options);
    (void)store__write_upkeep(store, "merging pages");
    bytes_free(keys);
}

void merge_after_window(struct store *store, uint64_t versions)
{
    struct packer *self = store->packer;
    if (self->due_keys.size > 0)
        merge_due(store);
    const uint64_t now = clock_monotonic_ns();
    if (now - self->recent_since_ns >= STORE_WINDOW_NS) {
        self->recent_since_ns = now;
        self->recent_versions = 0;
    }
    self->recent_versions += versions;
    if (self->recent_versions >= BUSY_VERSIONS) {
        self->calm_ns = now + CALM_AFTER_NS;
        self->was_busy = true;
    }
}

/* False: the shard has no short pages left that a walk would find. */
static bool walk(struct store *store, struct unmerged *shard)
{
    struct cursor cursor;
    ASSERT(shard->steps > 0);
    struct slice key = {shard->last.key, shard->last.size};
    const uint64_t until_ns = clock_monotonic_ns() + STEP_NS;
    rocksdb_readoptions_t *options = merge_options_create();
    cursor_init(&cursor, &store->cold, shard->group, options);
    for (cursor_seek_past(&cursor, key); cursor.valid;) {
        memcpy(shard->last.key, cursor.key.data, cursor.key.size);
        key.size = shard->last.size = cursor.key.size;
        merge_key(store, &cursor, key);
        if (!cursor.valid || cursor_in(&cursor, key))
            cursor_seek_past(&cursor, key);
        shard->lap_steps++;
        if (--shard->steps == 0 || clock_monotonic_ns() >= until_ns)
            break;
    }
    const bool goes_on = cursor.valid || shard->changed;
    if (!cursor.valid) {
        shard->steps = MIN(shard->steps, shard->lap_steps);
        shard->lap_steps = shard->last.size = 0;
        shard->changed = false;
    }
    cursor_deinit(&cursor);
    rocksdb_readoptions_destroy(options);
    return store__write_upkeep(store, "merging pages") && goes_on;
}

uint64_t merge_due_ns(const struct packer *self)
{
    const struct unmerged *shard = self->unmerged;
    if (self->repacks.size > 0)
        return 0;
    while (shard != NULL && shard->steps == 0)
        shard = shard->next;
    return shard != NULL || self->was_busy ? self->calm_ns : UINT64_MAX;
}

void merge_step(struct store *store)
{
    struct packer *self = store->packer;
    struct unmerged **at = &self->unmerged;
    if (self->repacks.size > 0) {
        repack_step(store);
        return;
    }
    while (*at != NULL && (*at)->steps == 0)
        at = &(*at)->next;
    struct unmerged *shard = *at;
    if (shard != NULL && (!store__has_upkeep_room(store) || !walk(store, shard))) {
        *at = shard->next;
        free(shard);
    }
    if (shard != NULL)
        return;
    /* RocksDB compacts only as further data comes, so the pages that a burst has replaced could stay for long. */
    const uint64_t tables = store__property(store, "rocksdb.live-sst-files-size");
    self->was_busy = false;
    if (self->garbage_bytes >= MAX(GARBAGE_BYTES_MIN, tables / GARBAGE_SHARE)) {
        self->garbage_bytes = 0;
        store__reclaim(store);
    }
}

void merge_deinit(struct packer *self)
{
    bytes_free(&self->due_keys);
    bytes_free(&self->repacks);
    while (self->unmerged != NULL) {
        struct unmerged *shard = self->unmerged;
        self->unmerged = shard->next;
        free(shard);
    }
}
