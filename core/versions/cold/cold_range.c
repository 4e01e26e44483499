/* Raw reads of RocksDB: one short record, or a range of keys. */
#include <string.h>

#include "core/versions/cold/cold.h"
#include "core/versions/cold/nowait.h"

enum sluice_status cold__get_short(const struct cold *self, struct slice name, uint8_t *out, size_t *size)
{
    char *failure = NULL;
    rocksdb_pinnableslice_t *found = rocksdb_get_pinned(self->db, self->point, name.data, name.size, &failure);
    if (failure != NULL)
        return cold__error(self, "reading", failure);
    if (found == NULL)
        return SLUICE_NOT_FOUND;
    const char *value = rocksdb_pinnableslice_value(found, size);
    if (*size <= COLD_TABLE_BYTES_MAX)
        memcpy(out, value, *size);
    rocksdb_pinnableslice_destroy(found);
    return *size <= COLD_TABLE_BYTES_MAX ? SLUICE_OK : SLUICE_CORRUPT;
}

bool cold__made_none(const struct cold *self, uint32_t group, uint64_t revision)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = cold__dropable_key(key, group, revision);
    return cold__get_short(self, (struct slice){key, size}, stored, &size) == SLUICE_OK;
}

void cold__freeze(const struct cold *self, struct cold_frozen *out)
{
    *out = (struct cold_frozen){.cold = *self};
    if (self->frozen)
        return;
    out->snapshot = rocksdb_create_snapshot(self->db);
    out->cold.frozen = true;
    out->cold.point = rocksdb_readoptions_create();
    rocksdb_readoptions_set_snapshot(out->cold.point, out->snapshot);
}

void cold__thaw(struct cold_frozen *self)
{
    if (self->snapshot == NULL)
        return;
    rocksdb_readoptions_destroy(self->cold.point);
    rocksdb_release_snapshot(self->cold.db, self->snapshot);
}

void cold__range_open(struct cold_range *self, const struct cold *cold, bool filtered)
{
    self->options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(self->options, !filtered);
    rocksdb_readoptions_set_prefix_same_as_start(self->options, filtered);
    rocksdb_readoptions_set_iterate_lower_bound(self->options, (const char *)self->from, self->from_size);
    rocksdb_readoptions_set_iterate_upper_bound(self->options, (const char *)self->end, self->end_size);
    self->iterator = rocksdb_create_iterator(cold->db, self->options);
}

bool cold__range_at(const struct cold_range *self, struct slice *name, struct slice *stored)
{
    if (self->iterator == NULL || !rocksdb_iter_valid(self->iterator) || nowait_missed())
        return false;
    name->data = rocksdb_iter_key(self->iterator, &name->size);
    stored->data = rocksdb_iter_value(self->iterator, &stored->size);
    return true;
}

enum sluice_status cold__range_close(struct cold_range *self, const struct cold *cold)
{
    char *failure = NULL;
    if (self->iterator == NULL)
        return SLUICE_OK;
    rocksdb_iter_get_error(self->iterator, &failure);
    rocksdb_iter_destroy(self->iterator);
    rocksdb_readoptions_destroy(self->options);
    self->iterator = NULL;
    if (failure != NULL)
        return cold__error(cold, "scanning", failure);
    return nowait_missed() ? SLUICE_AGAIN : SLUICE_OK;
}
