#include "core/versions/packed/copy.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/versions/cold/nowait.h"
#include "core/versions/packed/shredded.h"
#include "core/versions/packed/span.h"
#include "core/versions/values/files.h"

/* Parsing a longer value costs more than finding its entry. */
#define ALONE_BYTES_MAX (8u << 10)
#define CROWD_MIN       8u /* operations of an entry */
#define OUTLINE_SHARE   8u /* a third of the stored bytes that an operation adds to its entry's outline */
#define SAMPLE_BYTES    64u

_Static_assert(PAGE_COPY_BYTES_MAX / COLD_TABLE_BYTES_MAX < UINT8_MAX, "a byte counts the parts");

static bool is_space(char c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

bool copy_suits(struct slice value)
{
    if (value.size < COPY_VALUE_BYTES_MIN || value.size > PAGE_COPY_BYTES_MAX)
        return false;
    const char *first = value.data, *last = first + value.size - 1;
    while (first < last && is_space(*first))
        first++;
    if (*first != '{' && *first != '[') /* reading the end would cost a cache miss */
        return false;
    while (first < last && is_space(*last))
        last--;
    return *last == (*first == '{' ? '}' : ']');
}

static bool looks_like_csv(const uint8_t *value, size_t size)
{
    size_t separators = 0;
    for (const uint8_t *at = value; at < value + MIN(size, SAMPLE_BYTES); at++) {
        if (*at < ' ' && *at != '\t')
            return false;
        separators += *at == ',' || *at == ';' || *at == '\t';
    }
    return separators >= 2;
}

/* Would a scan of the entries read many times the size of such values? */
static bool is_buried(const struct cold_record *record, const void *value, struct copy_source source)
{
    const uint32_t size = record->value_size;
    if (size < COPY_VALUE_BYTES_MIN || size > COPY_ANY_BYTES_MAX || page_inlines(record))
        return false;
    if (source.operations >= CROWD_MIN)
        return !source.has_extents || size < VALUE_BUNDLED_BYTES_MIN || size <= source.operations * OUTLINE_SHARE;
    /* Short entries share a block of the tables. Values that are unlikely to be readings are still written once. */
    return size <= COLD_TABLE_BYTES_MAX && ((record->flags & VERSION_OBJECT_TIME) != 0 || looks_like_csv(value, size));
}

uint16_t copy_format(uint64_t number, const struct cold_record *record, const void *value, struct copy_source source)
{
    const bool batched = source.operations > 1;
    if ((record->flags & VERSION_DELTA) != 0 ||
        !(copy_suits((struct slice){value, record->value_size}) || is_buried(record, value, source)))
        return record->format;
    /* Many documents never get a second version. */
    if (batched && (number > 1 || (record->flags & VERSION_OBJECT_TIME) != 0))
        return COLD_RECORD_COPIED;
    return batched || record->value_size <= ALONE_BYTES_MAX ? COLD_RECORD_PENDING : record->format;
}

void copy_name_init(struct copy_name *self, uint32_t group, struct slice key, uint64_t last)
{
    self->size = cold__index_key(self->bytes, group, key, ~last); /* the oldest first, as scans go */
    self->bytes[0] = 'A';
    self->bytes[self->size++] = 0;
}

static bool stands_at(const rocksdb_iterator_t *iterator, const struct copy_name *name)
{
    size_t size = 0;
    if (!rocksdb_iter_valid(iterator) || nowait_missed())
        return false;
    const char *key = rocksdb_iter_key(iterator, &size);
    return size == name->size && memcmp(key, name->bytes, size) == 0;
}

static bool take_part(const rocksdb_iterator_t *iterator, const struct copy_name *name, uint8_t *out, size_t size)
{
    size_t value_size = 0;
    const char *value = stands_at(iterator, name) ? rocksdb_iter_value(iterator, &value_size) : NULL;
    if (value == NULL || value_size != size)
        return false;
    memcpy(out, value, size);
    return true;
}

static enum sluice_status read_parts(struct copy_reader *self, const struct cold *cold, struct copy_name *name,
                                     const struct page *page)
{
    const struct page_copy copy = page->copy;
    uint8_t *out = self->buffer.data;
    char *failure = NULL;
    if (self->iterator == NULL)
        self->iterator = rocksdb_create_iterator(cold->db, cold->walk);
    if (self->next == page->first && rocksdb_iter_valid(self->iterator))
        rocksdb_iter_next(self->iterator);
    if (!stands_at(self->iterator, name))
        rocksdb_iter_seek(self->iterator, (const char *)name->bytes, name->size);
    for (size_t at = 0; take_part(self->iterator, name, out + at, MIN(copy.stored_size - at, COLD_TABLE_BYTES_MAX));) {
        at += COLD_TABLE_BYTES_MAX;
        if (at >= copy.stored_size)
            return crc32c(out, copy.stored_size) == copy.crc ? SLUICE_OK : SLUICE_NOT_FOUND;
        name->bytes[name->size - 1]++;
        rocksdb_iter_next(self->iterator);
    }
    rocksdb_iter_get_error(self->iterator, &failure);
    if (failure != NULL)
        return cold__error(cold, "reading a page's values", failure);
    return nowait_missed() ? SLUICE_AGAIN : SLUICE_NOT_FOUND;
}

enum sluice_status copy_read(struct copy_reader *self, const struct cold *cold, uint32_t group, struct slice key,
                             const struct page *page)
{
    struct copy_name name;
    copy_name_init(&name, group, key, page->first + page->count - 1);
    enum sluice_status status = bytes_reserve(&self->buffer, page->copy.stored_size + (size_t)2 * page->copy.size);
    if (status == SLUICE_OK)
        status = read_parts(self, cold, &name, page);
    self->next = status == SLUICE_OK ? page->first + page->count : 0;
    return status;
}

/* False: the copy has another encoding. */
static bool as_shredded(const struct copy_reader *self, const struct page *page, struct shredded *out)
{
    *out = (struct shredded){.stored = {self->buffer.data, page->copy.stored_size},
                             .room = self->buffer.data + page->copy.stored_size,
                             .size = page->copy.size};
    for (const struct page_row *row = page->rows; row < page->rows + page->count; row++)
        out->count += row->record.format == COLD_RECORD_COPIED;
    return page->copy.stored_size < page->copy.size && shredded_has_mark(out->stored);
}

/* Puts the values of the page's rows in a row. */
static enum sluice_status join_columns(const struct shredded *shredded, const struct page *page, struct slice *out)
{
    struct slice values[PAGE_ROWS_MAX], *next = values;
    for (const struct page_row *row = page->rows; row < page->rows + page->count; row++)
        if (row->record.format == COLD_RECORD_COPIED)
            next++->size = row->record.value_size;
    *out = (struct slice){shredded->room, page_copied_bytes(page->rows, page->count)};
    return shredded_values(shredded, values) ? SLUICE_OK : SLUICE_CORRUPT;
}

static enum sluice_status decode(struct copy_reader *self, const struct cold *cold, const struct page *page,
                                 struct slice *out)
{
    const struct page_copy copy = page->copy;
    struct shredded shredded;
    if (as_shredded(self, page, &shredded))
        return join_columns(&shredded, page, out);
    *out = (struct slice){self->buffer.data, copy.stored_size};
    const enum sluice_status status =
        copy.stored_size < copy.size
            ? span_decompress(cold->blocks, out, self->buffer.data + copy.stored_size, copy.size)
            : SLUICE_OK;
    return status == SLUICE_OK && out->size != copy.size ? SLUICE_CORRUPT : status;
}

enum sluice_status copy_values(struct copy_reader *self, const struct cold *cold, struct page *page)
{
    struct slice values;
    const enum sluice_status status = decode(self, cold, page, &values);
    if (status != SLUICE_OK)
        return status;
    for (size_t i = page->count; i-- > 0;)
        if (page->rows[i].record.format == COLD_RECORD_COPIED) {
            ASSERT(page->rows[i].record.value_size <= values.size); /* page_decode has checked their sum */
            values.size -= page->rows[i].record.value_size;
            page->rows[i].value = (const uint8_t *)values.data + values.size;
        }
    return SLUICE_OK;
}

void copy_member(struct copy_reader *self, const struct page *page, const struct reading_path *path,
                 struct slice out[PAGE_ROWS_MAX])
{
    struct shredded shredded;
    const bool found = as_shredded(self, page, &shredded) && shredded_member(&shredded, path, out);
    for (size_t i = page->count; i-- > 0;)
        out[i] = found && page->rows[i].record.format == COLD_RECORD_COPIED ? out[--shredded.count] : (struct slice){};
}

void copy_reader_deinit(struct copy_reader *self)
{
    if (self->iterator != NULL)
        rocksdb_iter_destroy(self->iterator);
    bytes_free(&self->buffer);
    *self = (struct copy_reader){0};
}
