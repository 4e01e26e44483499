/* Deduplication records in RocksDB; cold.h has their keys. They are grouped in generations as long as the window: a
 * lookup reads two generations, and one range deletion expires an older one. A key occurs at most once in a generation,
 * so a record is never overwritten with a different one. From format 5, the records of PACK_RECORDS consecutive
 * revisions are stored together, under the last of those revisions. A record whose pack is unreadable when it comes is
 * stored alone, right behind the pack. */
#include <string.h>

#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"

#define BY_KEY      'k'
#define BY_REVISION 'r'

#define PACK_RECORDS        8u
#define PACK_LAST(revision) ((revision) | (PACK_RECORDS - 1))

struct pack {
    size_t count;
    struct dedup_record records[PACK_RECORDS]; /* by revision */
};
_Static_assert(sizeof(struct pack) <= COLD_TABLE_BYTES_MAX, "a pack stays in the tables");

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

static size_t stray_name(cold_key out, uint32_t group, uint32_t generation, uint64_t revision)
{
    const size_t size = revision_name(out, group, generation, PACK_LAST(revision));
    out[size] = revision % PACK_RECORDS;
    return size + 1;
}

/* Keeps the `room` lowest revisions in order, each once. */
static void insert(struct dedup_record *records, size_t *count, size_t room, const struct dedup_record *record)
{
    size_t at = *count;
    while (at > 0 && records[at - 1].revision > record->revision)
        at--;
    if (at == room || (at > 0 && records[at - 1].revision == record->revision))
        return;
    *count += *count < room;
    memmove(&records[at + 1], &records[at], (*count - 1 - at) * sizeof(*record));
    records[at] = *record;
}

/* Copies up to `*count` elements of `size` bytes, at least one, and says how many there were. */
static enum sluice_status unseal(struct slice name, struct slice sealed, void *out, size_t size, size_t *count)
{
    uint32_t crc;
    const size_t bytes = sealed.size - sizeof(crc);
    if (sealed.size > sizeof(crc) && bytes % size == 0 && bytes / size <= *count) {
        memcpy(&crc, (const char *)sealed.data + bytes, sizeof(crc));
        memcpy(out, sealed.data, bytes);
        *count = bytes / size;
        if (crc == cold__fact_crc(name, out, bytes))
            return SLUICE_OK;
    }
    LOG_ERROR("store", "a deduplication record is corrupt");
    return SLUICE_CORRUPT;
}

static enum sluice_status get(const struct cold *cold, struct slice name, void *out, size_t size, size_t *count)
{
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    struct slice sealed = {stored, 0};
    enum sluice_status status = cold__get_short(cold, name, stored, &sealed.size);
    return status == SLUICE_OK ? unseal(name, sealed, out, size, count) : status;
}

/* What is stored under this revision; empty if nothing is. */
static enum sluice_status get_pack(const struct store_group *group, uint32_t generation, uint64_t revision,
                                   struct pack *out)
{
    cold_key key;
    const struct slice name = {key, revision_name(key, group->group, generation, revision)};
    out->count = PACK_RECORDS;
    enum sluice_status status = get(&group->store->cold, name, out->records, sizeof(*out->records), &out->count);
    if (status != SLUICE_OK)
        out->count = 0;
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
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
    if (count > 0) {
        memcpy(dedup->records, records, count * sizeof(*records));
        item->entry.index = records[0].revision;
        item->upto = records[count - 1].revision;
    }
    return store__push(group, item);
}

static void put(struct store *self, struct slice name, const void *value, size_t size)
{
    char sealed[sizeof(struct pack) + sizeof(uint32_t)];
    uint32_t crc = cold__fact_crc(name, value, size);
    memcpy(sealed, value, size);
    memcpy(sealed + size, &crc, sizeof(crc));
    rocksdb_writebatch_put(self->batch, name.data, name.size, sealed, size + sizeof(crc));
}

/* The pack that is being filled. */
struct open_pack {
    uint32_t generation;
    uint64_t last; /* the revision in its key; 0: none is open */
    struct pack pack;
};

static void close_pack(const struct store_group *group, struct open_pack *open)
{
    cold_key name;
    if (open->last != 0)
        put(group->store, (struct slice){name, revision_name(name, group->group, open->generation, open->last)},
            open->pack.records, open->pack.count * sizeof(struct dedup_record));
    open->last = open->pack.count = 0;
}

/* An earlier batch or an interrupted snapshot may have written a part of the pack. */
static void add_record(const struct store_group *group, struct open_pack *open, const struct dedup_record *record)
{
    struct store *store = group->store;
    struct pack *pack = &open->pack;
    cold_key name;
    const uint32_t generation = store__dedup_generation(record->second);
    const uint64_t last = PACK_LAST(record->revision);
    put(store, (struct slice){name, key_name(name, group->group, generation, record->key)}, &record->revision,
        sizeof(record->revision));
    if (last != open->last || generation != open->generation) {
        close_pack(group, open);
        if (get_pack(group, generation, last, pack) != SLUICE_OK) {
            put(store, (struct slice){name, stray_name(name, group->group, generation, record->revision)}, record,
                sizeof(*record));
            return;
        }
        open->generation = generation;
        open->last = last;
    }
    insert(pack->records, &pack->count, PACK_RECORDS, record);
}

void store__dedup_encode(struct store *self, const struct store_group *group)
{
    struct open_pack open = {0};
    uint32_t expire_before = 0;
    cold_key name, end;
    for (const struct store_item *item = group->first_dedup; item != NULL; item = item->next) {
        const struct item_dedup *dedup = (const struct item_dedup *)(const void *)item->made;
        for (uint32_t i = 0; i < dedup->count; i++)
            add_record(group, &open, &dedup->records[i]);
        expire_before = dedup->expire_before > expire_before ? dedup->expire_before : expire_before;
    }
    close_pack(group, &open);
    if (expire_before == 0)
        return;
    size_t size = generation_name(name, group->group, 0);
    generation_name(end, group->group, expire_before);
    rocksdb_writebatch_delete_range(self->batch, (const char *)name, size, (const char *)end, size);
}

static enum sluice_status discard_beyond(struct store *self, struct slice name, struct slice sealed, uint64_t revision)
{
    struct pack pack = {.count = 1};
    enum sluice_status status = SLUICE_OK;
    if (((const char *)name.data)[COLD_HEAD_BYTES + sizeof(uint32_t)] == BY_KEY) {
        status = unseal(name, sealed, &pack.records[0].revision, sizeof(revision), &pack.count);
    } else {
        pack.count = PACK_RECORDS;
        status = unseal(name, sealed, pack.records, sizeof(*pack.records), &pack.count);
    }
    size_t kept = 0;
    while (kept < pack.count && pack.records[kept].revision <= revision)
        kept++;
    if (status == SLUICE_OK && kept == 0)
        rocksdb_writebatch_delete(self->batch, name.data, name.size);
    else if (status == SLUICE_OK && kept < pack.count)
        put(self, name, pack.records, kept * sizeof(*pack.records));
    return status;
}

enum sluice_status store__dedup_discard(struct store *self, const struct store_group *group)
{
    struct cold_range range;
    struct slice name, sealed;
    enum sluice_status status = SLUICE_OK;
    range.from_size = generation_name(range.from, group->group, 0);
    range.end_size = generation_name(range.end, group->group, UINT32_MAX);
    cold__range_open(&range, &self->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); status == SLUICE_OK && cold__range_at(&range, &name, &sealed);
         rocksdb_iter_next(range.iterator))
        status = discard_beyond(self, name, sealed, group->written);
    const enum sluice_status closed = cold__range_close(&range, &self->cold);
    return status != SLUICE_OK ? status : closed;
}

/* ---- Reading ---- */

static enum sluice_status get_record(const struct store_group *group, uint32_t generation, uint64_t revision,
                                     struct dedup_record *out)
{
    struct pack pack;
    enum sluice_status status = get_pack(group, generation, revision, &pack);
    if (status == SLUICE_OK && pack.count == 0)
        status = get_pack(group, generation, PACK_LAST(revision), &pack);
    for (size_t i = 0; i < pack.count; i++)
        if (pack.records[i].revision == revision) {
            *out = pack.records[i];
            return SLUICE_OK;
        }
    cold_key key;
    size_t count = 1;
    const struct slice name = {key, stray_name(key, group->group, generation, revision)};
    const enum sluice_status stray =
        status == SLUICE_AGAIN ? status : get(&group->store->cold, name, out, sizeof(*out), &count);
    if (stray != SLUICE_NOT_FOUND)
        return stray;
    return status == SLUICE_OK ? SLUICE_CORRUPT : status; /* it was written in one batch with its key */
}

enum sluice_status store__dedup_find(const struct store_group *group, uint32_t second, const uint8_t *key,
                                     uint64_t applied, struct dedup_record *out)
{
    const struct cold *cold = &group->store->cold;
    uint32_t newest = store__dedup_generation(second);
    for (uint32_t age = 0; age < 2 && age <= newest; age++) {
        cold_key name;
        uint64_t revision = 0;
        size_t size = key_name(name, group->group, newest - age, key), count = 1;
        enum sluice_status status = get(cold, (struct slice){name, size}, &revision, sizeof(revision), &count);
        if (status == SLUICE_NOT_FOUND || (status == SLUICE_OK && revision > applied))
            continue;
        return status == SLUICE_OK ? get_record(group, newest - age, revision, out) : status;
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
    size_t found = 0;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(cold->db, cold->walk);
    for (uint32_t generation = newest == 0 ? 0 : newest - 1; generation <= newest && failure == NULL && found < room;
         generation++) {
        cold_key first, last;
        size_t size = revision_name(first, group->group, generation, from);
        revision_name(last, group->group, generation, PACK_LAST(upto));
        for (rocksdb_iter_seek(iterator, (const char *)first, size);
             status == SLUICE_OK && rocksdb_iter_valid(iterator); rocksdb_iter_next(iterator)) {
            struct slice name, sealed;
            name.data = rocksdb_iter_key(iterator, &name.size);
            if (name.size < size || memcmp(name.data, last, size) > 0)
                break;
            sealed.data = rocksdb_iter_value(iterator, &sealed.size);
            struct pack pack = {.count = PACK_RECORDS};
            status = unseal(name, sealed, pack.records, sizeof(*out), &pack.count);
            /* A record that came twice can be there in both formats. */
            for (size_t i = 0; status == SLUICE_OK && i < pack.count; i++)
                if (pack.records[i].revision >= from && pack.records[i].revision <= upto)
                    insert(out, &found, room, &pack.records[i]);
            if (found == room)
                revision_name(last, group->group, generation, PACK_LAST(out[found - 1].revision));
        }
        rocksdb_iter_get_error(iterator, &failure);
    }
    rocksdb_iter_destroy(iterator);
    *count = (uint32_t)found;
    return failure == NULL ? status : cold__error(cold, "reading deduplication records", failure);
}
