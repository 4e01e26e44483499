/* Long values: an entry that brought one lies in pieces, each with a checksum, so that a part costs no more than the
 * pieces that it touches. A value of a batch in a value file is read without the others in the same way. */
#include <string.h>

#include "core/base/log/log.h"
#include "core/versions/cold/cold.h"
#include "core/versions/cold/fetch.h"
#include "core/versions/cold/sections.h"
#include "core/versions/values/values.h"

static enum sluice_status corrupt_piece(uint32_t group, uint64_t revision, uint32_t piece)
{
    LOG_ERROR("store", "group=%u chunk %u of revision %llu is corrupt", group, piece, (unsigned long long)revision);
    return SLUICE_CORRUPT;
}

enum sluice_status cold__piece_open(const struct cold *self, uint32_t group, uint64_t revision, uint32_t piece,
                                    struct cold_piece *out)
{
    cold_key key;
    char *failure = NULL;
    size_t key_size = cold__piece_key(key, group, revision, piece), size;
    out->pin = rocksdb_get_pinned(self->db, self->point, (const char *)key, key_size, &failure);
    if (failure != NULL)
        return cold__error(self, "reading a chunk", failure);
    if (out->pin == NULL)
        return SLUICE_NOT_FOUND;
    const char *value = rocksdb_pinnableslice_value(out->pin, &size);
    if (cold__piece_read(key, key_size, value, size, &out->bytes) == SLUICE_OK)
        return SLUICE_OK;
    rocksdb_pinnableslice_destroy(out->pin);
    return corrupt_piece(group, revision, piece);
}

/* Copies what is wanted of one piece: `from` counts within it. */
static enum sluice_status piece_read(const struct cold *self, uint32_t group, uint64_t revision, uint32_t piece,
                                     size_t from, size_t size, uint8_t *out)
{
    struct cold_piece found;
    const enum sluice_status status = cold__piece_open(self, group, revision, piece, &found);
    if (status != SLUICE_OK)
        return status;
    bool whole = found.bytes.size >= from + size && found.bytes.size <= COLD_PIECE_BYTES;
    if (whole)
        memcpy(out, (const uint8_t *)found.bytes.data + from, size);
    rocksdb_pinnableslice_destroy(found.pin);
    return whole ? SLUICE_OK : corrupt_piece(group, revision, piece);
}

uint8_t *cold__version_with_room(const struct version *bare, struct version *out)
{
    const uint32_t head = (uint32_t)wire_pad(bare->key_size + bare->content_type_size);
    struct buf *owner = buf_create(head + bare->value_size);
    if (owner == NULL)
        return NULL;
    *out = *bare;
    out->owner = owner;
    out->key = memcpy(owner->data, bare->key, bare->key_size);
    out->content_type = out->key + bare->key_size;
    if (bare->content_type_size > 0)
        memcpy(owner->data + bare->key_size, bare->content_type, bare->content_type_size);
    out->value = owner->data + head;
    return owner->data + head;
}

enum sluice_status cold__pieces_read(const struct cold *self, uint32_t group, uint64_t revision, uint64_t from,
                                     uint64_t size, uint8_t *out)
{
    enum sluice_status status = values_entry_read(self, group, revision, from, size, out);
    if (status == SLUICE_NOT_FOUND)
        status = sections_read(self, group, revision, from, size, out);
    if (status != SLUICE_NOT_FOUND)
        return status;
    status = SLUICE_OK;
    while (size > 0 && status == SLUICE_OK) {
        size_t within = from % COLD_PIECE_BYTES, rest = COLD_PIECE_BYTES - within;
        size_t here = size < rest ? size : rest;
        status = piece_read(self, group, revision, (uint32_t)(from / COLD_PIECE_BYTES), within, here, out);
        from += here;
        size -= here;
        out += here;
    }
    return status;
}

bool cold__is_long(const struct cold_record *record)
{
    return (record->flags & VERSION_DELTA) == 0 && record->value_size >= COLD_LONG_BYTES;
}

enum sluice_status cold__relocate(struct cold_record *record, struct slice key, trim_read read, void *arg)
{
    const uint32_t before = record->key_offset;
    const enum sluice_status status = trim_locate(read, arg, record->operation, key, &record->key_offset);
    /* The offset of something empty may be 0. */
    record->type_offset += record->type_offset == 0 ? 0 : record->key_offset - before;
    record->value_offset += record->value_offset == 0 ? 0 : record->key_offset - before;
    return status;
}

/* A stored body, of which bytes are read at rising offsets. */
struct source {
    const struct cold *cold;
    uint32_t group;
    uint64_t revision;
    struct value_layout *layout; /* NULL: each read looks for its pieces */
};

static enum sluice_status source_read(void *arg, uint64_t from, uint32_t size, void *out)
{
    const struct source *self = arg;
    if (self->layout == NULL)
        return cold__pieces_read(self->cold, self->group, self->revision, from, size, out);
    value_layout_skip(self->layout, from);
    return value_layout_read(self->layout, self->cold->values, from, size, out);
}

static enum sluice_status part_read(struct source *source, struct slice key, struct cold_record record,
                                    const char *type, uint32_t offset, uint32_t size, struct version *out)
{
    const uint32_t words = (uint32_t)wire_pad(key.size + record.type_size);
    /* Outside a layout, the operation's header costs the read of a piece. */
    const bool looks =
        trim_may_move(record.key_offset) || (source->layout != NULL && !value_layout_is_whole(source->layout));
    enum sluice_status status = looks ? cold__relocate(&record, key, source_read, source) : SLUICE_OK;
    if (status != SLUICE_OK)
        return status;
    struct buf *owner = buf_create(words + size);
    if (owner == NULL)
        return SLUICE_MEMORY;
    uint8_t *value = owner->data + words;
    memcpy(owner->data, key.data, key.size);
    memcpy(owner->data + key.size, type, record.type_size);
    status = source_read(source, (uint64_t)record.value_offset + offset, size, value);
    if (status != SLUICE_OK) {
        buf_unref(owner);
        return status;
    }
    out->owner = owner;
    out->key = (const char *)owner->data;
    out->content_type = out->key + key.size;
    out->value = value;
    out->value_from = offset;
    out->flags |= size < record.value_size ? VERSION_PART : 0;
    return SLUICE_OK;
}

/* NOT_FOUND: the whole entry has to be read. AGAIN without a miss: a thread has to read it. */
static enum sluice_status read_alone(const struct cold *self, uint32_t group, struct slice key,
                                     const struct cold_record *record, const char *type, uint32_t offset, uint32_t size,
                                     struct version *out)
{
    struct stored_layout stored;
    struct cold_frozen frozen;
    struct source source = {self, group, record->revision, &stored.layout};
    const bool part = size < record->value_size, too_long = size >= COLD_LONG_BYTES && self->fetches != NULL;
    enum sluice_status status = values_layout_open(self, group, record->revision, &stored);
    if (status == SLUICE_OK) {
        if (!part && stored.layout.count == 1 &&
            (size >= stored.layout.body_size / 2 || value_layout_is_whole(&stored.layout)))
            status = SLUICE_NOT_FOUND;
        else
            status = too_long ? SLUICE_AGAIN : part_read(&source, key, *record, type, offset, size, out);
        values_layout_close(&stored);
        return status;
    }
    if (status == SLUICE_NOT_FOUND && record->format != COLD_RECORD_PIECES) {
        struct version bare = *out;
        bare.key = key.data;
        bare.content_type = type;
        return sections_version(self, group, &bare, out);
    }
    /* In pieces, the search for a later operation could cost more than the entry. */
    if (status != SLUICE_NOT_FOUND || !part || record->operation > 0)
        return status;
    if (too_long)
        return SLUICE_AGAIN;
    cold__freeze(self, &frozen);
    source = (struct source){&frozen.cold, group, record->revision, NULL};
    status = part_read(&source, key, *record, type, offset, size, out);
    cold__thaw(&frozen);
    return status;
}

enum sluice_status cold__add_value(const struct cold *self, uint32_t group, struct slice key, uint64_t number,
                                   const struct cold_record *record, const char *type, struct version *out)
{
    uint32_t offset = 0, size = record->value_size;
    if ((record->flags & VERSION_DELTA) != 0 || size == 0)
        return cold__whole_version(self, group, key, record, out);
    if (self->part_size > 0 && cold__is_long(record)) {
        offset = self->part_offset < size ? (uint32_t)self->part_offset : size;
        size = self->part_size < size - offset ? (uint32_t)self->part_size : size - offset;
    }
    const enum sluice_status status = read_alone(self, group, key, record, type, offset, size, out);
    if (status == SLUICE_AGAIN && !nowait_missed())
        return fetches__version(self->fetches, self, group, key, number, record, type, out);
    /* The read of the whole entry reports that it is corrupt. */
    if (status == SLUICE_NOT_FOUND || (status == SLUICE_CORRUPT && size == record->value_size))
        return cold__whole_version(self, group, key, record, out);
    return status;
}
