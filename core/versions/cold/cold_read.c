/* Reads of one entry, one version, one group's facts. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/cold/blobs.h"
#include "core/versions/cold/cursor.h"
#include "core/versions/cold/fetch.h"
#include "core/versions/cold/records.h"
#include "core/versions/delta.h"
#include "core/versions/packed/span.h"

/* A value of one key, pinned where RocksDB has it; NULL with OK: there is none. */
static enum sluice_status get(const struct cold *self, const void *key, size_t key_size, rocksdb_pinnableslice_t **out)
{
    char *failure = NULL;
    *out = rocksdb_get_pinned(self->db, self->point, (const char *)key, key_size, &failure);
    return failure == NULL ? SLUICE_OK : cold__error(self, "reading", failure);
}

static enum sluice_status damaged(uint32_t group, const char *what, uint64_t number)
{
    if (nowait_missed())
        return SLUICE_AGAIN;
    LOG_ERROR("store", "group=%u %s %llu is corrupt", group, what, (unsigned long long)number);
    return SLUICE_CORRUPT;
}

enum sluice_status cold_state(const struct cold *self, uint32_t group, struct cold_state *out)
{
    cold_key key;
    size_t key_size = cold__head(key, 'S', group);
    rocksdb_pinnableslice_t *found;
    enum sluice_status status = get(self, key, key_size, &found);
    if (status != SLUICE_OK || found == NULL)
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    size_t size;
    const char *value = rocksdb_pinnableslice_value(found, &size);
    if (size == sizeof(*out))
        memcpy(out, value, sizeof(*out));
    rocksdb_pinnableslice_destroy(found);
    if (size != sizeof(*out) || out->crc != cold__state_crc(out, group))
        return damaged(group, "the state record", 0);
    return SLUICE_OK;
}

enum sluice_status cold_progress(const struct cold *self, char kind, uint32_t group, uint64_t epoch, uint64_t *revision)
{
    cold_key key;
    struct cold_progress progress = {0};
    size_t key_size = cold__head(key, kind, group);
    rocksdb_pinnableslice_t *found;
    enum sluice_status status = get(self, key, key_size, &found);
    if (status != SLUICE_OK || found == NULL)
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    size_t size;
    const char *value = rocksdb_pinnableslice_value(found, &size);
    if (size == sizeof(progress))
        memcpy(&progress, value, sizeof(progress));
    rocksdb_pinnableslice_destroy(found);
    if (size != sizeof(progress) || progress.crc != cold__progress_crc(&progress, kind, group))
        return damaged(group, "the progress record", 0);
    *revision = progress.revision;
    return progress.epoch == epoch ? SLUICE_OK : SLUICE_NOT_FOUND;
}

enum sluice_status cold_entry_header(const struct cold *self, uint32_t group, uint64_t revision, struct entry *out,
                                     uint32_t *body_size)
{
    cold_key key;
    size_t key_size = cold__entry_key(key, group, revision), size;
    rocksdb_pinnableslice_t *found;
    enum sluice_status status = span_entry_header(self, group, revision, out, body_size);
    if (status != SLUICE_NOT_FOUND)
        return status;
    status = get(self, key, key_size, &found);
    if (status != SLUICE_OK || found == NULL)
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    const char *value = rocksdb_pinnableslice_value(found, &size);
    status = entry_header_read(value, size, out, body_size);
    rocksdb_pinnableslice_destroy(found);
    return status;
}

/* Among the entries that have records of their own. */
static enum sluice_status next_record(const struct cold *self, uint32_t group, uint64_t revision, uint64_t last,
                                      uint64_t *next)
{
    cold_key from, end;
    size_t size = cold__entry_key(end, group, last);
    enum sluice_status status = blobs_first_key(self, from, end, cold__entry_key(from, group, revision));
    if (nowait_missed())
        return SLUICE_AGAIN;
    if (status == SLUICE_OK)
        *next = cold__key_revision((struct slice){from, size});
    return status;
}

static enum sluice_status next_stored(const struct cold *self, uint32_t group, uint64_t revision, uint64_t last,
                                      uint64_t *next)
{
    /* An entry of a block counts only if it is still there after the search for an earlier record. */
    for (;; revision = *next) {
        const enum sluice_status packed = span_next(self, group, revision, last, next);
        if (packed == SLUICE_OK ? *next == revision : packed != SLUICE_NOT_FOUND)
            return packed;
        const enum sluice_status status = next_record(self, group, revision, packed == SLUICE_OK ? *next : last, next);
        if (status != SLUICE_NOT_FOUND || packed != SLUICE_OK)
            return status;
    }
}

enum sluice_status cold_next(const struct cold *self, uint32_t group, uint64_t revision, uint64_t last, uint64_t *next)
{
    if (revision > last)
        return SLUICE_NOT_FOUND;
    if (revision > self->gaps) {
        *next = revision;
        return SLUICE_OK;
    }
    /* In growing steps: the search for one form must not cross its deleted records far beyond an entry of the other. */
    for (uint64_t reach = SPAN_SLOTS - 1;; reach = reach << 8 | UINT8_MAX) {
        const uint64_t end = (revision | reach) < last ? revision | reach : last;
        const enum sluice_status status = next_stored(self, group, revision, end, next);
        if (status != SLUICE_NOT_FOUND || end == last)
            return status;
        revision = end + 1;
    }
}

enum sluice_status cold__count(const struct cold *self, uint32_t group, uint64_t revision, uint32_t *out)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    struct cold_count count;
    size_t key_size = cold__count_key(key, group, revision), size = 0;
    enum sluice_status status = cold__get_short(self, (struct slice){key, key_size}, stored, &size);
    if (status != SLUICE_OK)
        return status;
    memcpy(&count, stored, sizeof(count));
    if (size != sizeof(count) || count.crc != cold__count_crc(count.left, key, key_size))
        return damaged(group, "the version count of revision", revision);
    *out = count.left;
    return SLUICE_OK;
}

enum sluice_status cold_entry_versions(const struct cold *self, uint32_t group, uint64_t revision, uint32_t *out)
{
    struct span span;
    enum sluice_status status = span_read(self, group, revision, &span);
    *out = (uint32_t)span.left[revision % SPAN_SLOTS];
    if (status == SLUICE_OK && *out == 0)
        status = cold__count(self, group, revision, out);
    if (status != SLUICE_NOT_FOUND)
        return status;
    status = next_record(self, group, revision, revision, &revision);
    *out = status == SLUICE_OK;
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

/* A record that is shorter than its entry holds it as a block of one. */
static enum sluice_status entry_expand(struct slice encoded, const struct entry *header, struct entry *out)
{
    struct block *block = NULL;
    enum sluice_status status = block_decode(encoded, header->group, &block);
    if (status == SLUICE_OK)
        status =
            block->entries[0].body_crc == header->body_crc ? block_entry(block, header->index, out) : SLUICE_CORRUPT;
    free(block);
    if (status == SLUICE_OK) {
        struct buf *body = out->body;
        *out = *header;
        out->body = body;
    }
    return status;
}

static enum sluice_status entry_copy(const struct cold *self, const char *value, size_t size, uint32_t group,
                                     uint64_t revision, struct entry *out)
{
    uint32_t body_size;
    struct entry entry;
    enum sluice_status status = entry_header_read(value, size, &entry, &body_size);
    if (status != SLUICE_OK)
        return status;
    const bool pieces = size == sizeof(struct entry_header) && body_size > 0;
    const struct slice rest = {value + sizeof(struct entry_header), size - sizeof(struct entry_header)};
    if (rest.size > body_size || entry.group != group || entry.index != revision)
        return SLUICE_CORRUPT;
    if (!pieces && rest.size < body_size)
        return entry_expand(rest, &entry, out);
    if (pieces && body_size >= COLD_LONG_BYTES && self->fetches != NULL)
        return fetches__entry(self->fetches, self, group, revision, out);
    if (body_size > 0) {
        entry.body = pieces ? buf_create(body_size) : buf_dup(value + sizeof(struct entry_header), body_size);
        if (entry.body == NULL)
            return SLUICE_MEMORY;
        if (pieces)
            status = cold__pieces_read(self, group, revision, 0, body_size, entry.body->data);
        if (status == SLUICE_OK && crc32c(entry.body->data, body_size) != entry.body_crc)
            status = SLUICE_CORRUPT;
        if (status != SLUICE_OK) {
            buf_unref(entry.body);
            if (status == SLUICE_AGAIN && !nowait_missed())
                return fetches__entry(self->fetches, self, group, revision, out);
            return status == SLUICE_NOT_FOUND ? SLUICE_CORRUPT : status;
        }
    }
    *out = entry;
    return SLUICE_OK;
}

static enum sluice_status record_entry(const struct cold *self, uint32_t group, uint64_t revision, struct entry *out)
{
    cold_key key;
    size_t key_size = cold__entry_key(key, group, revision);
    rocksdb_pinnableslice_t *found;
    enum sluice_status status = get(self, key, key_size, &found);
    if (status != SLUICE_OK || found == NULL)
        return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
    size_t size;
    const char *value = rocksdb_pinnableslice_value(found, &size);
    status = entry_copy(self, value, size, group, revision, out);
    rocksdb_pinnableslice_destroy(found);
    return status;
}

enum sluice_status cold_entry(const struct cold *self, uint32_t group, uint64_t revision, struct entry *out)
{
    struct cold_frozen frozen;
    enum sluice_status status = span_entry(self, group, revision, out);
    if (status != SLUICE_NOT_FOUND)
        return status;
    status = record_entry(self, group, revision, out);
    if (status != SLUICE_CORRUPT || self->frozen)
        return status;
    /* The index thread may have trimmed the entry between the reads of its header and its body. */
    cold__freeze(self, &frozen);
    status = record_entry(&frozen.cold, group, revision, out);
    cold__thaw(&frozen);
    return status;
}

/* For an entry that must be there. */
static enum sluice_status entry_expected(enum sluice_status status, uint32_t group, uint64_t revision)
{
    if (status == SLUICE_NOT_FOUND)
        return damaged(group, "an entry is missing from the database: revision", revision);
    return status == SLUICE_CORRUPT ? damaged(group, "revision", revision) : status;
}

/* The index thread can drop an entry after cold_next has found it. That is no damage, and a repair would undo it. */
static bool dropped_meanwhile(const struct cold *self, uint32_t group, uint64_t revision, enum sluice_status status)
{
    uint64_t next;
    return (status == SLUICE_NOT_FOUND || status == SLUICE_CORRUPT) &&
           cold_next(self, group, revision, revision, &next) == SLUICE_NOT_FOUND;
}

enum sluice_status cold_entry_if_kept(const struct cold *self, uint32_t group, uint64_t revision, struct entry *out)
{
    uint64_t next;
    enum sluice_status status = cold_next(self, group, revision, revision, &next);
    if (status != SLUICE_OK)
        return status;
    status = cold_entry(self, group, revision, out);
    return dropped_meanwhile(self, group, revision, status) ? SLUICE_NOT_FOUND
                                                            : entry_expected(status, group, revision);
}

/* Is what the record says of the value true of the entry? */
static bool value_fits(const struct cold_record *record, const struct buf *body)
{
    uint64_t size = body == NULL ? 0 : body->size, at = record->value_offset;
    if ((record->flags & VERSION_DELTA) == 0)
        return at + record->value_size <= size;
    return at + sizeof(struct wire_delta) <= size &&
           at + delta_held(record->flags, body->data + at, record->value_size) <= size;
}

static enum sluice_status read_body(void *arg, uint64_t from, uint32_t size, void *out)
{
    const struct buf *body = arg;
    if (body == NULL || from + size > body->size)
        return SLUICE_CORRUPT;
    memcpy(out, body->data + from, size);
    return SLUICE_OK;
}

bool cold__version_in(const struct entry *entry, struct slice key, const struct cold_record *record,
                      struct version *out)
{
    struct buf *body = entry->body;
    struct cold_record moved = *record;
    if (body == NULL || cold__relocate(&moved, key, read_body, body) != SLUICE_OK || !value_fits(&moved, body) ||
        moved.key_offset + key.size > body->size || (uint64_t)moved.type_offset + moved.type_size > body->size ||
        !version_time_fits(moved.flags, moved.time, entry->time) ||
        memcmp(body->data + moved.key_offset, key.data, key.size) != 0)
        return false;
    out->key = (const char *)body->data + moved.key_offset;
    out->content_type = (const char *)body->data + moved.type_offset;
    out->value = body->data + moved.value_offset;
    return true;
}

enum sluice_status cold__whole_version(const struct cold *self, uint32_t group, struct slice key,
                                       const struct cold_record *record, struct version *out)
{
    struct entry entry;
    enum sluice_status status = self->fetches != NULL && cold__is_long(record)
                                    ? fetches__entry(self->fetches, self, group, record->revision, &entry)
                                    : cold_entry(self, group, record->revision, &entry);
    if (status != SLUICE_OK)
        return entry_expected(status, group, record->revision);
    if (!cold__version_in(&entry, key, record, out)) {
        buf_unref(entry.body);
        return damaged(group, "the index does not match its entry: revision", record->revision);
    }
    out->owner = entry.body;
    return SLUICE_OK;
}

static void describe(struct slice key, uint64_t number, const struct cold_record *record, struct version *out)
{
    *out = (struct version){
        .key_size = (uint32_t)key.size,
        .content_type_size = record->type_size,
        .value_size = record->value_size,
        .flags = record->flags,
        .version = number,
        .revision = record->revision,
        .time = record->time,
        .object_time = record->object_time,
        .operation = record->operation,
    };
}

/* The key comes first: that tells the hot part that the owner is not the entry's body. */
enum sluice_status cold__copied_version(struct slice key, uint64_t number, const struct cold_record *record,
                                        const char *type, const void *value, struct version *out)
{
    const size_t words = key.size + record->type_size;
    describe(key, number, record, out);
    out->owner = buf_create((uint32_t)(value == NULL ? words : wire_pad(words) + record->value_size));
    if (out->owner == NULL)
        return SLUICE_MEMORY;
    out->key = memcpy(out->owner->data, key.data, key.size);
    out->content_type = memcpy(out->owner->data + key.size, type, record->type_size);
    if (value != NULL)
        out->value = memcpy(out->owner->data + wire_pad(words), value, record->value_size);
    return SLUICE_OK;
}

/* The record may be from the cache, and older than the page's copy. For a value in a batch, that is worth a look. */
static bool may_be_in_page(const struct cold_record *record)
{
    if (record->format == COLD_RECORD_INLINE || record->format == COLD_RECORD_COPIED)
        return true;
    return (record->format == 0 && page_inlines(record)) ||
           (record->operation > 0 && record->value_size <= PAGE_COPY_BYTES_MAX);
}

/* Without the value from the record alone, with it from the page or the entry. */
enum sluice_status cold__version_by(struct cursor *cursor, struct slice key, uint64_t number,
                                    const struct cold_record *record, const char *type, bool with_value,
                                    struct version *out)
{
    const struct cold *self = cursor->cold;
    /* Retention can delete a tombstone's entry at any time, and the record says all that there is to say. */
    if (!with_value || ((record->flags & VERSION_TOMBSTONE) != 0 && record->value_size == 0))
        return cold__copied_version(key, number, record, type, with_value ? "" : NULL, out);
    const bool in_page = may_be_in_page(record);
    const struct page_row *row = in_page && cursor_find(cursor, key, number) == SLUICE_OK ? cursor_row(cursor) : NULL;
    if (row != NULL && !cursor_load_row(cursor, row))
        return SLUICE_AGAIN;
    if (row != NULL && row->value != NULL)
        return cold__copied_version(key, number, &row->record, row->type, row->value, out);
    describe(key, number, record, out);
    return cold__add_value(self, cursor->group, key, number, record, type, out);
}

enum sluice_status cold__version(const struct cold *self, uint32_t group, struct slice key, uint64_t number,
                                 const struct cold_record *record, const char *type, bool with_value,
                                 struct version *out)
{
    struct cursor cursor;
    cursor_init(&cursor, self, group, self->point);
    enum sluice_status status = cold__version_by(&cursor, key, number, record, type, with_value, out);
    cursor_deinit(&cursor);
    return status;
}

static enum sluice_status read_row(struct cursor *cursor, struct slice key, struct cold_found *out)
{
    enum sluice_status status = cursor_find(cursor, key, out->number);
    if (cursor->valid && cursor->page_status != SLUICE_OK)
        return damaged(cursor->group, "the index record of version", out->number);
    return status == SLUICE_OK ? cursor_copy(cursor, out) : status;
}

enum sluice_status cold__find_by(struct cursor *cursor, struct slice key, uint64_t version, struct cold_found *out)
{
    const struct cold *self = cursor->cold;
    enum sluice_status status = SLUICE_OK;
    cold_key bytes;
    if (key.size > KEY_BYTES_MAX)
        return SLUICE_NOT_FOUND;
    const struct slice name = {bytes, cold__index_key(bytes, cursor->group, key, version)};
    out->number = version;
    if (!records_get(self->records, name, out))
        status = read_row(cursor, key, out);
    return status == SLUICE_OK && out->record.revision > self->until ? SLUICE_NOT_FOUND : status;
}

enum sluice_status cold__find(const struct cold *self, uint32_t group, struct slice key, uint64_t version,
                              struct cold_found *out)
{
    struct cursor cursor;
    cursor_init(&cursor, self, group, self->point);
    enum sluice_status status = cold__find_by(&cursor, key, version, out);
    cursor_deinit(&cursor);
    return status;
}

enum sluice_status cold_by_version(const struct cold *self, uint32_t group, struct slice key, uint64_t version,
                                   bool with_value, struct version *out)
{
    struct cold_found found;
    struct cursor cursor;
    cursor_init(&cursor, self, group, self->point);
    enum sluice_status status = cold__find_by(&cursor, key, version, &found);
    if (status == SLUICE_OK)
        status = cold__version_by(&cursor, key, version, &found.record, found.type, with_value, out);
    cursor_deinit(&cursor);
    return status;
}

enum sluice_status cold_facts(const struct cold *self, uint32_t group,
                              void (*each)(void *arg, struct slice name, struct slice value), void *arg)
{
    cold_key from;
    size_t from_size = cold__fact_key(from, group, (struct slice){0});
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->db, self->walk);
    enum sluice_status status = SLUICE_OK;
    for (rocksdb_iter_seek(iterator, (const char *)from, from_size); rocksdb_iter_valid(iterator);
         rocksdb_iter_next(iterator)) {
        size_t key_size, value_size;
        const char *key = rocksdb_iter_key(iterator, &key_size);
        const char *value = rocksdb_iter_value(iterator, &value_size);
        if (key_size < from_size || memcmp(key, from, from_size) != 0)
            break;
        struct slice name = {key + from_size, key_size - from_size};
        uint32_t crc = 0;
        if (value_size > sizeof(crc))
            memcpy(&crc, value + value_size - sizeof(crc), sizeof(crc));
        if (value_size <= sizeof(crc) || crc != cold__fact_crc(name, value, value_size - sizeof(crc))) {
            status = damaged(group, "a fact", 0);
            break;
        }
        each(arg, name, (struct slice){value, value_size - sizeof(crc)});
    }
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    if (failure != NULL)
        return cold__error(self, "reading facts", failure);
    return nowait_missed() ? SLUICE_AGAIN : status;
}

static uint64_t mark_revision(const char *key, size_t size)
{
    uint64_t revision;
    memcpy(&revision, key + size - sizeof(revision), sizeof(revision));
    return __builtin_bswap64(revision);
}

/* The first mark with a time above `time` bounds the answer from above, its predecessor from below. */
static enum sluice_status mark_after(const struct cold *self, uint32_t group, uint64_t time, uint64_t last,
                                     uint64_t *low, uint64_t *high)
{
    cold_key from;
    size_t size = cold__mark_key(from, group, time, UINT64_MAX), key_size;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->db, self->walk);
    *low = 1;
    *high = last + 1;
    rocksdb_iter_seek(iterator, (const char *)from, size);
    if (rocksdb_iter_valid(iterator)) {
        const char *key = rocksdb_iter_key(iterator, &key_size);
        if (key_size == size && memcmp(key, from, COLD_HEAD_BYTES) == 0 && mark_revision(key, key_size) <= last)
            *high = mark_revision(key, key_size);
    }
    rocksdb_iter_seek_for_prev(iterator, (const char *)from, size);
    if (rocksdb_iter_valid(iterator)) {
        const char *key = rocksdb_iter_key(iterator, &key_size);
        if (key_size == size && memcmp(key, from, COLD_HEAD_BYTES) == 0 && mark_revision(key, key_size) < *high)
            *low = mark_revision(key, key_size) + 1;
    }
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    return failure == NULL ? SLUICE_OK : cold__error(self, "reading marks", failure);
}

uint64_t cold_begins(const struct cold *self, uint32_t group)
{
    cold_key from;
    uint64_t time = 0;
    size_t size = cold__mark_key(from, group, 0, 0), key_size;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->db, self->walk);
    rocksdb_iter_seek(iterator, (const char *)from, size);
    const char *key = rocksdb_iter_valid(iterator) ? rocksdb_iter_key(iterator, &key_size) : NULL;
    if (key != NULL && key_size == size && memcmp(key, from, COLD_HEAD_BYTES) == 0) {
        memcpy(&time, key + COLD_HEAD_BYTES, sizeof(time));
        time = __builtin_bswap64(time);
    }
    rocksdb_iter_destroy(iterator);
    return time;
}

/* The first readable header in [from, last]. A search by time thus takes a corrupt entry to be as late as the next
 * one, so that its reader meets the entry instead of missing it. */
static enum sluice_status next_header(const struct cold *self, uint32_t group, uint64_t from, uint64_t last,
                                      uint64_t *next, struct entry *out)
{
    for (;; from = *next + 1) {
        uint32_t body_size;
        enum sluice_status status = cold_next(self, group, from, last, next);
        if (status != SLUICE_OK)
            return status;
        status = cold_entry_header(self, group, *next, out, &body_size);
        if (status != SLUICE_NOT_FOUND && status != SLUICE_CORRUPT)
            return status;
    }
}

enum sluice_status cold_revision_after(const struct cold *self, uint32_t group, uint64_t time, uint64_t last,
                                       uint64_t *out)
{
    uint64_t low, high;
    enum sluice_status status = mark_after(self, group, time, last, &low, &high);
    if (nowait_missed())
        return SLUICE_AGAIN;
    /* The answer lies in [low, high]; what has a mark is not read. */
    while (status == SLUICE_OK && low < high) {
        /* Until a pool is as old as its age limit, every cutoff precedes the first entry. */
        uint64_t middle = low == 1 && high <= COLD_MARK_EVERY ? low : low + (high - low) / 2, next;
        struct entry entry;
        status = next_header(self, group, middle, high - 1, &next, &entry);
        if (status == SLUICE_NOT_FOUND) {
            high = middle;
            status = SLUICE_OK;
            continue;
        }
        if (status != SLUICE_OK)
            break;
        if (entry.time <= time)
            low = next + 1;
        else
            high = middle;
    }
    if (status == SLUICE_OK && low <= last && low <= self->gaps) {
        status = cold_next(self, group, low, last, out);
        if (status != SLUICE_NOT_FOUND)
            return status;
        low = last + 1;
        status = SLUICE_OK;
    }
    *out = low;
    return status;
}
