/* The names of value files, and the records that locate bodies in them. Frozen. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/values/values.h"

#define HEAD_BYTES offsetof(struct value_extent, piece_crcs)

void values_path(char out[PATH_MAX], const char *directory, uint64_t file)
{
    (void)snprintf(out, PATH_MAX, "%s/%06llu" VALUE_FILE_SUFFIX, directory, (unsigned long long)file);
}

static size_t record_size(uint64_t body_size)
{
    return HEAD_BYTES + sizeof(uint32_t) * howmany(body_size, COLD_PIECE_BYTES);
}

static uint32_t record_crc(const struct value_extent *extent, struct slice key)
{
    uint32_t crc = crc32c((const uint8_t *)extent + sizeof(extent->crc), record_size(extent->size) - sizeof(crc));
    return crc32c_extend(crc, key.data, key.size);
}

void values_extent_put(rocksdb_writebatch_t *batch, uint32_t group, const struct entry *entry, struct value_place place)
{
    cold_key name;
    const struct slice key = {name, cold__extent_key(name, group, entry->index)};
    struct value_extent extent = {.size = entry->body->size, .place = place};
    for (uint32_t from = 0; from < extent.size; from += COLD_PIECE_BYTES)
        extent.piece_crcs[from / COLD_PIECE_BYTES] =
            crc32c(entry->body->data + from, MIN(extent.size - from, COLD_PIECE_BYTES));
    extent.crc = record_crc(&extent, key);
    rocksdb_writebatch_put(batch, key.data, key.size, (const char *)&extent, record_size(extent.size));
}

void values_extent_delete(rocksdb_writebatch_t *batch, uint32_t group, uint64_t revision)
{
    cold_key name;
    size_t size = cold__extent_key(name, group, revision);
    rocksdb_writebatch_delete(batch, (const char *)name, size);
}

bool values_extent_parse(struct slice key, struct slice record, struct value_extent *out)
{
    if (record.size <= HEAD_BYTES || record.size > sizeof(*out))
        return false;
    memcpy(out, record.data, record.size);
    return record.size == record_size(out->size) && out->crc == record_crc(out, key);
}

enum sluice_status values_extent_find(const struct cold *cold, uint32_t group, uint64_t revision,
                                      struct value_extent *out)
{
    cold_key name;
    char *failure = NULL;
    const struct slice key = {name, cold__extent_key(name, group, revision)};
    rocksdb_pinnableslice_t *found = rocksdb_get_pinned(cold->db, cold->point, key.data, key.size, &failure);
    if (failure != NULL)
        return cold__error(cold, "reading an extent", failure);
    if (found == NULL)
        return SLUICE_NOT_FOUND;
    struct slice record = {0};
    record.data = rocksdb_pinnableslice_value(found, &record.size);
    bool valid = values_extent_parse(key, record, out);
    rocksdb_pinnableslice_destroy(found);
    if (valid)
        return SLUICE_OK;
    LOG_ERROR("store", "group=%u the extent of revision %llu is corrupt", group, (unsigned long long)revision);
    return SLUICE_CORRUPT;
}
