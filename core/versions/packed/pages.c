/* Writes, deletes and trims pages, together with their copies and the event-time records of their runs.
 *
 * 1. Take as many consecutive versions as a page holds.
 * 2. If their values need a copy, compress them. Take fewer if it is too long, and drop it if it is not worth its
 *    space.
 * 3. Put the copy, the page with its checksum, and the record of the run into one batch.
 *
 * Invariant: each page decodes to the versions that went into it. */
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "core/base/audit.h"
#include "core/base/crc.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"

#define INLINE_BYTES      384u                         /* of values, for which a short page has room */
#define SHORT_COPY_BYTES  (COPY_STORED_BYTES / 16 * 9) /* stored; below a half, it would be repacked again */
#define COMPRESSION_LEVEL 1
#define COLUMNS_SHARE     6u /* of the values' size, which zstd rarely beats by much */
#define DEAD_SHARE        4u /* of a long copy, from which on it is rewritten */

/* A page that is being written. */
struct draft {
    struct store *store;
    uint32_t group;
    struct slice key;
    uint64_t first;
    size_t count, name_size, size;
    struct page_row rows[PAGE_ROWS_MAX + 1]; /* one more marks the page as full */
    cold_key name;
    uint8_t encoded[PAGE_BYTES_MAX];
};

/* The key of the run's record, and in `*reach` the distance to its last version. 0: the page has no run. */
static size_t run_key(cold_key out, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                      size_t count, uint8_t *reach)
{
    size_t begin = 0;
    while (begin < count && !page_in_run(rows[begin].record.flags))
        begin++;
    if (begin == count)
        return 0;
    while (!page_in_run(rows[count - 1].record.flags))
        count--;
    *reach = (uint8_t)(count - 1 - begin);
    return cold__clock_key(out, group, key, COLD_CLOCK_RUNS, rows[begin].record.object_time, first + begin);
}

static void draft_init(struct draft *self, struct store *store, uint32_t group, struct slice key, uint64_t first,
                       const struct page_row *rows, size_t count)
{
    self->store = store;
    self->group = group;
    self->key = key;
    self->first = first;
    self->count = MIN(count, PAGE_ROWS_MAX + 1);
    self->name_size = cold__index_key(self->name, group, key, first);
    memcpy(self->rows, rows, self->count * sizeof(*rows));
}

/* Leaves out the rows that do not fit. */
static void encode(struct draft *self)
{
    self->count =
        page_encode((struct slice){self->name, self->name_size}, self->rows, self->count, self->encoded, &self->size);
}

static bool decodes(const struct draft *self)
{
    struct page page;
    bool same = page_decode((struct slice){self->name, self->name_size}, (struct slice){self->encoded, self->size},
                            &page) == SLUICE_OK &&
                page.first == self->first && page.count == self->count;
    for (size_t i = 0; same && i < self->count; i++) {
        const struct cold_record *read = &page.rows[i].record, *given = &self->rows[i].record;
        same = read->revision == given->revision && read->operation == given->operation && read->time == given->time &&
               read->object_time == given->object_time && read->flags == given->flags &&
               read->value_size == given->value_size;
    }
    return same;
}

static void put_page(struct draft *self, struct page_copy copy)
{
    rocksdb_writebatch_t *batch = self->store->batch;
    uint8_t reach = 0;
    if (copy.size > 0)
        page_set_copy((struct slice){self->name, self->name_size}, self->encoded, self->size, copy);
    AUDIT(decodes(self));
    rocksdb_writebatch_put(batch, (const char *)self->name, self->name_size, (const char *)self->encoded, self->size);
    const size_t size = run_key(self->name, self->group, self->key, self->first, self->rows, self->count, &reach);
    if (size > 0)
        rocksdb_writebatch_put(batch, (const char *)self->name, size, (const char *)&reach, sizeof(reach));
}

bool pages_would_copy(const struct page_row *row)
{
    const struct cold_record *record = &row->record;
    return row->value != NULL && record->value_size >= COPY_VALUE_BYTES_MIN && page_inlines(record) &&
           ((record->flags & VERSION_OBJECT_TIME) != 0 || copy_suits((struct slice){row->value, record->value_size}));
}

/* `many`: enough versions are written together for the pending ones to be copied. */
static bool needs_copy(const struct draft *self, bool many)
{
    size_t bytes = 0;
    for (const struct page_row *row = self->rows; row < self->rows + self->count; row++) {
        if (row->value == NULL)
            continue;
        if (page_inlines(&row->record))
            bytes += pages_would_copy(row) ? row->record.value_size : 0;
        else if (many || row->record.format == COLD_RECORD_COPIED)
            return true;
    }
    return bytes > INLINE_BYTES;
}

/* Assigns the values to the copy, and leaves out the rows for which that has no room. */
static void plan_copy(struct draft *self, size_t bytes_max)
{
    for (size_t i = 0, bytes = 0; i < self->count; i++) {
        struct cold_record *record = &self->rows[i].record;
        if (self->rows[i].value == NULL || record->value_size == 0)
            continue;
        record->format = COLD_RECORD_COPIED;
        bytes += record->value_size;
        if (i > 0 && bytes > bytes_max)
            self->count = i;
    }
}

static void plan_without_copy(struct draft *self)
{
    for (struct page_row *row = self->rows; row < self->rows + self->count; row++)
        if (row->record.format == COLD_RECORD_COPIED)
            row->record.format = page_inlines(&row->record) ? COLD_RECORD_INLINE : 1;
}

static struct slice compress(struct packer *self, size_t size)
{
    if (self->compressor == NULL)
        self->compressor = ZSTD_createCCtx();
    if (self->compressor == NULL || size <= COLD_TABLE_BYTES_MAX)
        return (struct slice){self->copy, size};
    const size_t got =
        ZSTD_compressCCtx(self->compressor, self->compressed, size - 1, self->copy, size, COMPRESSION_LEVEL);
    return ZSTD_isError(got) ? (struct slice){self->copy, size} : (struct slice){self->compressed, got};
}

/* Columns are much quicker to scan, so zstd gets a try only where they are long. */
static struct slice encode_values(struct store *store, const struct slice *values, size_t count, size_t size)
{
    struct packer *packer = store->packer;
    struct slice columns = {packer->columns, 0};
    if (store->cold.format >= SHREDDED_FORMAT && size > COLD_TABLE_BYTES_MAX)
        columns.size = shredded_encode(&packer->shredder, values, count, packer->columns, size - 1);
    if (columns.size > 0 && columns.size <= size / COLUMNS_SHARE)
        return columns;
    for (size_t i = 0, used = 0; i < count; used += values[i++].size)
        memcpy(packer->copy + used, values[i].data, values[i].size);
    const struct slice other = compress(packer, size);
    return columns.size > 0 && columns.size <= other.size ? columns : other;
}

/* Encodes the page with a copy of so many bytes, and returns that as it is stored. */
static struct slice make_copy(struct draft *self, size_t bytes_max, struct page_copy *out)
{
    struct slice values[PAGE_ROWS_MAX];
    size_t count = 0, size = 0;
    plan_copy(self, bytes_max);
    encode(self);
    for (const struct page_row *row = self->rows; row < self->rows + self->count; row++)
        if (row->record.format == COLD_RECORD_COPIED) {
            ASSERT(row->value != NULL && size + row->record.value_size <= PAGE_COPY_BYTES_MAX);
            values[count++] = (struct slice){row->value, row->record.value_size};
            size += row->record.value_size;
        }
    const struct slice stored = encode_values(self->store, values, count, size);
    *out = (struct page_copy){(uint32_t)size, (uint32_t)stored.size, crc32c(stored.data, stored.size)};
    return stored;
}

/* False: the values are long and do not shrink by half, as with encoded pictures, and are not worth their space.
 * Lowers `*bytes_max` for values that compress poorly. */
static bool put_copy(struct draft *self, size_t *bytes_max, struct page_copy *out)
{
    struct copy_name name;
    struct page_copy copy;
    size_t row_bytes_max = COLD_TABLE_BYTES_MAX;
    for (size_t i = 0; i < self->count; i++)
        if (self->rows[i].record.format == COLD_RECORD_COPIED) /* a pending value may have an entry of its own */
            row_bytes_max = COPY_ANY_BYTES_MAX;
    struct slice stored = make_copy(self, *bytes_max, &copy);
    if (stored.size > MAX(copy.size / 2, self->count * row_bytes_max))
        return false;
    /* Short values that compress poorly gain little from a longer copy, which a get of one has to read. */
    const size_t stored_max =
        page_inlines(&self->rows[0].record) && stored.size > copy.size / 2 ? SHORT_COPY_BYTES : COPY_STORED_BYTES;
    if (stored.size > stored_max + stored_max / 4 && self->count > 1) {
        *bytes_max = (size_t)copy.size * stored_max / stored.size;
        stored = make_copy(self, *bytes_max, &copy);
    }
    *out = copy;
    copy_name_init(&name, self->group, self->key, self->first + self->count - 1);
    for (size_t at = 0; at < stored.size; at += COLD_TABLE_BYTES_MAX, name.bytes[name.size - 1]++)
        rocksdb_writebatch_put(self->store->batch, (const char *)name.bytes, name.size, (const char *)stored.data + at,
                               MIN(stored.size - at, COLD_TABLE_BYTES_MAX));
    return true;
}

size_t pages_put(struct store *store, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                 size_t count, bool more)
{
    size_t done = 0, copy_bytes_max = COPY_BYTES;
    for (struct draft draft; count - done > (more ? PAGE_ROWS_MAX : 0); done += draft.count) {
        struct page_copy copy = {0};
        draft_init(&draft, store, group, key, first + done, rows + done, count - done);
        if (!needs_copy(&draft, count >= COPY_ROWS_MIN) || !put_copy(&draft, &copy_bytes_max, &copy)) {
            plan_without_copy(&draft);
            encode(&draft);
        }
        put_page(&draft, copy);
    }
    return done;
}

void pages_delete_copy(struct store *store, uint32_t group, struct slice key, uint64_t last, size_t parts)
{
    struct copy_name name;
    for (copy_name_init(&name, group, key, last); parts > 0; parts--, name.bytes[name.size - 1]++)
        rocksdb_writebatch_delete(store->batch, (const char *)name.bytes, name.size);
}

void pages_delete(struct store *store, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                  size_t count)
{
    cold_key name;
    uint8_t reach = 0;
    rocksdb_writebatch_delete(store->batch, (const char *)name, cold__index_key(name, group, key, first));
    const size_t size = run_key(name, group, key, first, rows, count, &reach);
    if (size > 0)
        rocksdb_writebatch_delete(store->batch, (const char *)name, size);
}

/* Retention takes a key's versions a few at a time, and must not compress the others again each time. */
static bool trim_before_copy(struct store *store, const struct cursor *cursor, const bool removed[PAGE_ROWS_MAX])
{
    const struct page *page = &cursor->page;
    struct draft draft;
    size_t from = 0;
    while (from < page->count && removed[from])
        from++;
    for (size_t i = 0; i < page->count; i++)
        if ((removed[i] && i > from) || (page->rows[i].record.flags & VERSION_TOMBSTONE) != 0)
            return false;
    const size_t count = page->count - from, dead = page->copy.size - page_copied_bytes(page->rows + from, count);
    if (page->copy.size <= STORE_SMALL_BYTES || dead >= page->copy.size / DEAD_SHARE)
        return false;
    draft_init(&draft, store, cursor->group, cursor->key, page->first + from, page->rows + from, count);
    encode(&draft);
    if (draft.count != count)
        return false;
    put_page(&draft, page->copy);
    if (page->copy.size == page_copied_bytes(page->rows, page->count)) /* else it has a mark already */
        renew_later(store, cursor->group, cursor->key, page->first + page->count - 1);
    return true;
}

/* A page has no gaps, so what a hold keeps becomes a page of its own. */
void pages_trim(struct store *store, struct cursor *cursor, const bool removed[PAGE_ROWS_MAX], bool purge)
{
    struct page *page = &cursor->page;
    pages_delete(store, cursor->group, cursor->key, page->first, page->rows, page->count);
    if (!purge && trim_before_copy(store, cursor, removed))
        return;
    pages_delete_copy(store, cursor->group, cursor->key, page->first + page->count - 1, copy_parts(page->copy));
    if (cursor_load(cursor) != SLUICE_OK)
        for (struct page_row *row = page->rows; row < page->rows + page->count; row++)
            row->record.format = row->record.format == COLD_RECORD_COPIED ? 1 : row->record.format;
    for (size_t from = 0, to = 0; from < page->count; from = ++to) {
        while (to < page->count && !removed[to])
            to++;
        (void)pages_put(store, cursor->group, cursor->key, page->first + from, page->rows + from, to - from, false);
    }
}
