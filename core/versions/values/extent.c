/* RocksDB's records that point into value files. Frozen.
 *
 * A layout can be long enough for a blob file, where corruption is repaired like that of any chunk. Collections
 * therefore read records of their own, in parts that stay in the tables. */
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"

#define SPANS_AT   offsetof(struct value_extent, place)
#define PART_SPANS ((COLD_TABLE_BYTES_MAX - SPANS_AT) / sizeof(struct value_span))
#define PARTS_MAX  howmany(WIRE_OPERATIONS_MAX, PART_SPANS)

struct spans {
    uint32_t crc, zero;
    struct value_span items[PART_SPANS];
};

static struct slice part_key(cold_key out, uint32_t group, uint64_t revision, size_t part)
{
    const size_t size = cold__extent_key(out, group, revision);
    out[size] = (uint8_t)part;
    return (struct slice){out, size + (part > 0)};
}

static size_t whole_record_size(uint64_t body_size)
{
    return offsetof(struct value_extent, piece_crcs) + sizeof(uint32_t) * howmany(body_size, VALUE_PIECE_BYTES);
}

static uint32_t record_crc(struct slice key, struct slice record)
{
    const uint32_t crc = crc32c((const uint8_t *)record.data + sizeof(crc), record.size - sizeof(crc));
    return crc32c_extend(crc, key.data, key.size);
}

static uint32_t word_at(struct slice record, size_t offset)
{
    uint32_t word = 0;
    memcpy(&word, (const uint8_t *)record.data + offset, sizeof(word));
    return word;
}

/* 0: the record is a list of spans. */
static uint32_t whole_size(struct slice record)
{
    return word_at(record, offsetof(struct value_extent, size));
}

size_t values_extent_count(struct slice key, struct slice record)
{
    if (record.size <= SPANS_AT || word_at(record, 0) != record_crc(key, record))
        return 0;
    if (whole_size(record) != 0)
        return record.size == whole_record_size(whole_size(record));
    const size_t bytes = record.size - SPANS_AT;
    return bytes % sizeof(struct value_span) == 0 ? bytes / sizeof(struct value_span) : 0;
}

struct value_span values_extent_span(struct slice record, size_t which)
{
    struct value_span span = {.size = whole_size(record)};
    memcpy(&span, (const uint8_t *)record.data + SPANS_AT + which * sizeof(span),
           span.size != 0 ? sizeof(span.place) : sizeof(span));
    return span;
}

/* ---- Reading ---- */

struct found {
    rocksdb_pinnableslice_t *pin;
    struct slice record;
    size_t count;
};

static enum sluice_status get(const struct cold *cold, struct slice key, struct found *out)
{
    char *failure = NULL;
    *out = (struct found){.pin = rocksdb_get_pinned(cold->db, cold->point, key.data, key.size, &failure)};
    if (failure != NULL)
        return cold__error(cold, "reading an extent", failure);
    if (out->pin == NULL)
        return SLUICE_NOT_FOUND;
    out->record.data = rocksdb_pinnableslice_value(out->pin, &out->record.size);
    return SLUICE_OK;
}

static void found_release(const struct found *found)
{
    if (found->pin != NULL)
        rocksdb_pinnableslice_destroy(found->pin);
}

static enum sluice_status corrupt(uint32_t group, uint64_t revision)
{
    LOG_ERROR("store", "group=%u the extent of revision %llu is corrupt", group, (unsigned long long)revision);
    return SLUICE_CORRUPT;
}

static enum sluice_status get_extent(const struct cold *cold, uint32_t group, uint64_t revision, size_t part,
                                     struct found *out)
{
    cold_key name;
    const struct slice key = part_key(name, group, revision, part);
    const enum sluice_status status = get(cold, key, out);
    if (status != SLUICE_OK)
        return status;
    out->count = values_extent_count(key, out->record);
    return out->count > 0 ? SLUICE_OK : corrupt(group, revision);
}

enum sluice_status values_extent_find(const struct cold *cold, uint32_t group, uint64_t revision,
                                      struct value_extent *out)
{
    struct found found;
    const enum sluice_status status = get_extent(cold, group, revision, 0, &found);
    if (found.count > 0) {
        const struct value_span span = values_extent_span(found.record, 0);
        out->size = span.size;
        out->place = span.place;
    }
    found_release(&found);
    return status;
}

bool values_extent_covers(const struct cold *cold, uint32_t group, uint64_t revision, struct value_span bytes)
{
    struct found found = {.count = PART_SPANS};
    bool covered = false;
    for (size_t part = 0; !covered && found.count == PART_SPANS; part++) {
        (void)get_extent(cold, group, revision, part, &found);
        for (size_t i = 0; i < found.count && !covered; i++) {
            const struct value_span span = values_extent_span(found.record, i);
            covered = span.place.file == bytes.place.file && span.place.offset <= bytes.place.offset &&
                      (uint64_t)bytes.place.offset + bytes.size <= (uint64_t)span.place.offset + span.size;
        }
        found_release(&found);
    }
    return covered;
}

static enum sluice_status read_whole(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t from,
                                     uint64_t size, uint8_t *out)
{
    struct found found;
    enum sluice_status status = get_extent(cold, group, revision, 0, &found);
    if (found.count > 0 && whole_size(found.record) == 0)
        status = SLUICE_NOT_FOUND;
    else if (found.count > 0)
        status = value_files_read(cold->values, values_extent_span(found.record, 0),
                                  (const uint8_t *)found.record.data + offsetof(struct value_extent, piece_crcs), from,
                                  size, out);
    found_release(&found);
    return status;
}

enum sluice_status values_layout_open(const struct cold *cold, uint32_t group, uint64_t revision,
                                      struct stored_layout *out)
{
    cold_key name;
    struct found found;
    struct slice encoded;
    const struct slice key = {name, cold__piece_key(name, group, revision, VALUE_LAYOUT_PIECE)};
    const enum sluice_status status = get(cold, key, &found);
    out->pin = found.pin;
    if (status != SLUICE_OK)
        return status;
    if (cold__piece_read(key.data, key.size, found.record.data, found.record.size, &encoded) == SLUICE_OK &&
        value_layout_parse(encoded, &out->layout))
        return SLUICE_OK;
    found_release(&found);
    return corrupt(group, revision);
}

void values_layout_close(struct stored_layout *self)
{
    rocksdb_pinnableslice_destroy(self->pin);
}

enum sluice_status values_entry_read(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t from,
                                     uint64_t size, uint8_t *out)
{
    struct stored_layout stored;
    enum sluice_status status = values_layout_open(cold, group, revision, &stored);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? read_whole(cold, group, revision, from, size, out) : status;
    status = value_layout_read(&stored.layout, cold->values, from, size, out);
    values_layout_close(&stored);
    return status;
}

/* ---- Writing ---- */

/* Fills in the checksum, with which the record begins. */
static void put_extent(struct store *store, uint32_t group, uint64_t revision, size_t part, void *record, size_t size)
{
    cold_key name;
    const struct slice key = part_key(name, group, revision, part);
    const uint32_t crc = record_crc(key, (struct slice){record, size});
    memcpy(record, &crc, sizeof(crc));
    rocksdb_writebatch_put(store->batch, key.data, key.size, record, size);
}

/* Neighbors become one span, which keeps the record of a large batch short. */
static void put_spans(struct store *store, uint32_t group, uint64_t revision, const struct value_set *set)
{
    struct spans record;
    size_t count = 0, part = 0;
    record.zero = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct value_span span = set->parts[i].span;
        struct value_span *last = count == 0 ? NULL : &record.items[count - 1];
        const uint32_t end = last == NULL ? 0 : last->place.offset + last->size;
        if (last != NULL && span.place.file == last->place.file &&
            (span.place.offset == end || span.place.offset == roundup(end, VALUE_BLOCK_BYTES))) {
            last->size = span.place.offset - last->place.offset + span.size;
        } else if (span.place.file != 0) {
            if (count == PART_SPANS) {
                put_extent(store, group, revision, part++, &record, sizeof(record));
                count = 0;
            }
            record.items[count++] = span;
        }
    }
    put_extent(store, group, revision, part, &record, SPANS_AT + count * sizeof(record.items[0]));
}

static bool put_layout(struct store *store, uint32_t group, uint64_t revision, const struct value_set *set)
{
    cold_key key;
    const size_t key_size = cold__piece_key(key, group, revision, VALUE_LAYOUT_PIECE), size = value_layout_size(set);
    struct bytes record = {0};
    if (bytes_reserve(&record, size + sizeof(uint32_t)) != SLUICE_OK)
        return false;
    value_layout_encode(set, record.data);
    const uint32_t crc = cold__piece_crc(record.data, size, key, key_size);
    memcpy(record.data + size, &crc, sizeof(crc));
    rocksdb_writebatch_put(store->batch, (const char *)key, key_size, (const char *)record.data, size + sizeof(crc));
    bytes_free(&record);
    put_spans(store, group, revision, set);
    return true;
}

static void delete_records(struct store *store, uint32_t group, uint64_t revision)
{
    cold_key key;
    size_t size = cold__extent_key(key, group, revision);
    rocksdb_writebatch_delete(store->batch, (const char *)key, size);
    size = cold__piece_key(key, group, revision, VALUE_LAYOUT_PIECE);
    rocksdb_writebatch_delete(store->batch, (const char *)key, size);
}

/* True: another part may follow. Blocks that find no memory here are freed at the next start. */
static bool drop_part(struct store *store, uint32_t group, uint64_t revision, size_t part)
{
    cold_key name;
    struct found found;
    if (get_extent(&store->cold, group, revision, part, &found) == SLUICE_NOT_FOUND)
        return false;
    if (part == 0)
        delete_records(store, group, revision);
    else
        rocksdb_writebatch_delete(store->batch, (const char *)name, part_key(name, group, revision, part).size);
    for (size_t i = 0; i < MAX(found.count, 1); i++) {
        const struct value_span span = found.count > 0 ? values_extent_span(found.record, i) : (struct value_span){0};
        if (bytes_append(&store->values.dropped, &span, sizeof(span)) != SLUICE_OK)
            break;
    }
    found_release(&found);
    return found.count == 0 || found.count == PART_SPANS;
}

void values_entry_drop(struct store *store, uint32_t group, uint64_t revision)
{
    for (size_t part = 0; part < PARTS_MAX && drop_part(store, group, revision, part);)
        part++;
}

/* A repair or an interrupted snapshot may have written the entry before, even in this batch. */
bool values_entry_put(struct store *store, uint32_t group, const struct entry *entry, struct value_set *set, bool again)
{
    if (entry->body == NULL)
        return false;
    if (again)
        values_entry_drop(store, group, entry->index);
    if (set == NULL && entry->body->size < VALUE_BYTES_MIN)
        return false;
    if (set == NULL || !put_layout(store, group, entry->index, set)) {
        delete_records(store, group, entry->index);
        return false;
    }
    value_set_record(set, (struct value_users){group, entry->index, entry->index});
    return true;
}

void values_block_put(struct store *store, uint32_t group, uint64_t revision, struct value_span span)
{
    struct value_set *const *sets = (struct value_set *const *)(const void *)store->values.sets.data;
    size_t left = store->values.sets.size / sizeof(struct value_set *);
    while (left > 0 && memcmp(&sets[left - 1]->parts[0].span, &span, sizeof(span)) != 0)
        left--;
    ASSERT(left > 0);
    values_entry_drop(store, group, revision);
    put_spans(store, group, revision, sets[left - 1]);
    value_set_record(sets[left - 1], (struct value_users){group, revision, revision});
}
