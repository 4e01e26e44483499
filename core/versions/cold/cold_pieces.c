/* Long values: an entry that brought one lies in pieces, each with a checksum, so that a part costs no more than the
 * pieces that it touches. */
#include <string.h>

#include "core/base/log/log.h"
#include "core/versions/cold/cold.h"
#include "core/versions/cold/fetch.h"
#include "core/versions/values/values.h"

/* Copies what is wanted of one piece: `from` counts within it. */
static enum sluice_status piece_read(const struct cold *self, uint32_t group, uint64_t revision, uint32_t piece,
                                     size_t from, size_t size, uint8_t *out)
{
    cold_key key;
    char *failure = NULL;
    size_t key_size = cold__piece_key(key, group, revision, piece), found_size;
    rocksdb_pinnableslice_t *found = rocksdb_get_pinned(self->db, self->point, (const char *)key, key_size, &failure);
    if (failure != NULL)
        return cold__error(self, "reading a chunk", failure);
    if (found == NULL)
        return SLUICE_NOT_FOUND;
    struct slice bytes;
    const char *value = rocksdb_pinnableslice_value(found, &found_size);
    bool whole = cold__piece_read(key, key_size, value, found_size, &bytes) == SLUICE_OK && bytes.size >= from + size &&
                 bytes.size <= COLD_PIECE_BYTES;
    if (whole)
        memcpy(out, (const uint8_t *)bytes.data + from, size);
    rocksdb_pinnableslice_destroy(found);
    if (whole)
        return SLUICE_OK;
    LOG_ERROR("store", "group=%u chunk %u of revision %llu is corrupt", group, piece, (unsigned long long)revision);
    return SLUICE_CORRUPT;
}

enum sluice_status cold__pieces_read(const struct cold *self, uint32_t group, uint64_t revision, uint64_t from,
                                     uint64_t size, uint8_t *out)
{
    enum sluice_status status = values_entry_read(self, group, revision, from, size, out);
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

static enum sluice_status part_read(const struct cold *self, uint32_t group, struct slice key,
                                    const struct cold_record *record, const char *type, uint32_t offset, uint32_t size,
                                    struct version *out)
{
    struct buf *owner = buf_create((uint32_t)key.size + record->type_size + size);
    if (owner == NULL)
        return SLUICE_MEMORY;
    uint8_t *value = owner->data + key.size + record->type_size;
    memcpy(owner->data, key.data, key.size);
    memcpy(owner->data + key.size, type, record->type_size);
    enum sluice_status status =
        cold__pieces_read(self, group, record->revision, (uint64_t)record->value_offset + offset, size, value);
    if (status != SLUICE_OK) {
        buf_unref(owner);
        return status;
    }
    out->owner = owner;
    out->key = (const char *)owner->data;
    out->content_type = out->key + key.size;
    out->value = value;
    out->value_from = offset;
    out->flags |= VERSION_PART;
    return SLUICE_OK;
}

enum sluice_status cold__long_version(const struct cold *self, uint32_t group, struct slice key, uint64_t number,
                                      const struct cold_record *record, const char *type, struct version *out)
{
    uint32_t all = record->value_size;
    uint32_t offset = self->part_offset < all ? (uint32_t)self->part_offset : all;
    uint32_t size = self->part_size < all - offset ? (uint32_t)self->part_size : all - offset;
    bool part = self->part_size > 0 && record->format == COLD_RECORD_PIECES && size < all;
    if (part && (size < COLD_LONG_BYTES || self->fetches == NULL)) {
        enum sluice_status status = part_read(self, group, key, record, type, offset, size, out);
        /* NOT_FOUND: a repair has written it whole. */
        if (status != SLUICE_NOT_FOUND && (status != SLUICE_AGAIN || nowait_missed()))
            return status;
    }
    if (part && self->fetches != NULL)
        return fetches__version(self->fetches, self, group, key, number, record, type, out);
    return cold__whole_version(self, group, key, record, out);
}
