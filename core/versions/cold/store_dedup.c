/* Deduplication records in RocksDB; cold.h has their keys. They are grouped in generations as long as the window: a
 * lookup reads two generations, and one range deletion expires an older one. A key occurs at most once in a generation,
 * so a record is never overwritten with a different one. */
#include <string.h>

#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"

#define BY_KEY      'k'
#define BY_REVISION 'r'

/* Follows an item of type ITEM_DEDUP. */
struct item_dedup {
    uint32_t expire_before; /* generation */
    uint32_t count;
    struct dedup_record records[];
};

uint32_t store__dedup_generation(uint32_t second)
{
    return second / DEDUP_WINDOW_S;
}

static size_t generation_name(cold_key out, uint32_t group, uint32_t generation)
{
    size_t size = cold__head(out, 'K', group);
    generation = __builtin_bswap32(generation);
    memcpy(out + size, &generation, sizeof(generation));
    return size + sizeof(generation);
}

static size_t key_name(cold_key out, uint32_t group, uint32_t generation, const uint8_t *key)
{
    size_t size = generation_name(out, group, generation);
    out[size++] = BY_KEY;
    memcpy(out + size, key, DEDUP_KEY_BYTES);
    return size + DEDUP_KEY_BYTES;
}

static size_t revision_name(cold_key out, uint32_t group, uint32_t generation, uint64_t revision)
{
    size_t size = generation_name(out, group, generation);
    out[size++] = BY_REVISION;
    revision = __builtin_bswap64(revision);
    memcpy(out + size, &revision, sizeof(revision));
    return size + sizeof(revision);
}

/* ---- Writing ---- */

enum sluice_status store__dedup_push(struct store_group *group, const struct dedup_record *records, uint32_t count,
                                     uint32_t expire_before)
{
    size_t size = sizeof(struct store_item) + sizeof(struct item_dedup) + count * sizeof(*records);
    struct store_item *item = memory__allocate(size);
    if (item == NULL)
        return SLUICE_MEMORY;
    *item = (struct store_item){.type = ITEM_DEDUP, .group = group, .cost = size};
    struct item_dedup *dedup = (struct item_dedup *)(void *)item->made;
    *dedup = (struct item_dedup){.expire_before = expire_before, .count = count};
    if (count > 0)
        memcpy(dedup->records, records, count * sizeof(*records));
    return store__push(group, item);
}

static void put(struct store *self, struct slice name, const void *value, size_t size)
{
    char sealed[sizeof(struct dedup_record) + sizeof(uint32_t)];
    uint32_t crc = cold__fact_crc(name, value, size);
    memcpy(sealed, value, size);
    memcpy(sealed + size, &crc, sizeof(crc));
    rocksdb_writebatch_put(self->batch, name.data, name.size, sealed, size + sizeof(crc));
}

void store__dedup_encode(struct store *self, const struct store_item *item)
{
    const struct item_dedup *dedup = (const struct item_dedup *)(const void *)item->made;
    uint32_t group = item->group->group;
    cold_key name, end;
    for (const struct dedup_record *record = dedup->records; record < dedup->records + dedup->count; record++) {
        uint32_t generation = store__dedup_generation(record->second);
        put(self, (struct slice){name, key_name(name, group, generation, record->key)}, &record->revision,
            sizeof(record->revision));
        put(self, (struct slice){name, revision_name(name, group, generation, record->revision)}, record,
            sizeof(*record));
    }
    if (dedup->expire_before == 0)
        return;
    size_t size = generation_name(name, group, 0);
    generation_name(end, group, dedup->expire_before);
    rocksdb_writebatch_delete_range(self->batch, (const char *)name, size, (const char *)end, size);
}

/* ---- Reading ---- */

static enum sluice_status unseal(struct slice name, struct slice sealed, void *out, size_t size)
{
    uint32_t crc;
    if (sealed.size == size + sizeof(crc)) {
        memcpy(&crc, (const char *)sealed.data + size, sizeof(crc));
        memcpy(out, sealed.data, size);
        if (crc == cold__fact_crc(name, out, size))
            return SLUICE_OK;
    }
    LOG_ERROR("store", "a deduplication record is corrupt");
    return SLUICE_CORRUPT;
}

static enum sluice_status get(const struct cold *cold, struct slice name, void *out, size_t size)
{
    char *failure = NULL;
    rocksdb_pinnableslice_t *found = rocksdb_get_pinned(cold->db, cold->point, name.data, name.size, &failure);
    if (failure != NULL)
        return cold__error(cold, "reading a deduplication record", failure);
    if (found == NULL)
        return SLUICE_NOT_FOUND;
    struct slice sealed;
    sealed.data = rocksdb_pinnableslice_value(found, &sealed.size);
    enum sluice_status status = unseal(name, sealed, out, size);
    rocksdb_pinnableslice_destroy(found);
    return status;
}

enum sluice_status store__dedup_find(const struct store_group *group, uint32_t second, const uint8_t *key,
                                     uint64_t applied, struct dedup_record *out)
{
    const struct cold *cold = &group->store->cold;
    uint32_t newest = store__dedup_generation(second);
    for (uint32_t age = 0; age < 2 && age <= newest; age++) {
        cold_key name;
        uint64_t revision = 0;
        size_t size = key_name(name, group->group, newest - age, key);
        enum sluice_status status = get(cold, (struct slice){name, size}, &revision, sizeof(revision));
        if (status == SLUICE_NOT_FOUND || (status == SLUICE_OK && revision > applied))
            continue;
        size = revision_name(name, group->group, newest - age, revision);
        if (status == SLUICE_OK)
            status = get(cold, (struct slice){name, size}, out, sizeof(*out));
        return status == SLUICE_NOT_FOUND ? SLUICE_CORRUPT : status; /* both were written in one batch */
    }
    return SLUICE_NOT_FOUND;
}

enum sluice_status store__dedup_read(const struct store_group *group, uint32_t second, uint64_t from, uint64_t upto,
                                     struct dedup_record *out, uint32_t *count)
{
    const struct cold *cold = &group->store->cold;
    uint32_t newest = store__dedup_generation(second), room = *count;
    enum sluice_status status = SLUICE_OK;
    char *failure = NULL;
    *count = 0;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(cold->db, cold->walk);
    for (uint32_t generation = newest == 0 ? 0 : newest - 1; generation <= newest && failure == NULL; generation++) {
        cold_key first, last;
        size_t size = revision_name(first, group->group, generation, from);
        revision_name(last, group->group, generation, upto);
        for (rocksdb_iter_seek(iterator, (const char *)first, size);
             status == SLUICE_OK && *count < room && rocksdb_iter_valid(iterator); rocksdb_iter_next(iterator)) {
            struct slice name, sealed;
            name.data = rocksdb_iter_key(iterator, &name.size);
            if (name.size != size || memcmp(name.data, last, size) > 0)
                break;
            sealed.data = rocksdb_iter_value(iterator, &sealed.size);
            status = unseal(name, sealed, &out[(*count)++], sizeof(*out));
        }
        rocksdb_iter_get_error(iterator, &failure);
    }
    rocksdb_iter_destroy(iterator);
    return failure == NULL ? status : cold__error(cold, "reading deduplication records", failure);
}
