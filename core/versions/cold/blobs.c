/* Discards corrupt values, first of entries and then of chunks:
 *
 * 1. Read the values in order until the iterator fails.
 * 2. Find the corrupt value's key by bisecting the iterator's upper bound.
 * 3. Read it again under the lock. If its checksum is still wrong, replace it by the mark. Continue from there.
 *
 * Invariants: a key leaves room for the extra byte of a bound. The bisection never ends below its start. */
#include "core/versions/cold/blobs.h"

#include <string.h>

#include "core/base/audit.h"
#include "core/base/log/log.h"
#include "core/versions/cold/nowait.h"
#include "core/versions/cold/store__.h"

#define KEYS_PER_WALK 1024u /* between two checks whether the store is closing */

/* Reads up to `most` values in [key, last], and moves `key` to the last one that it could read. */
static enum sluice_status walk(const struct cold *cold, uint8_t *key, const uint8_t *last, size_t size, uint32_t most,
                               uint32_t *count)
{
    cold_key end;
    AUDIT(size < sizeof(end));
    memcpy(end, last, size);
    end[size] = 0;
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, most == 1);
    /* The bound also keeps a seek from stepping over everything that retention has deleted beyond it. */
    rocksdb_readoptions_set_iterate_upper_bound(options, (const char *)end, size + 1);
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(cold->db, options);
    rocksdb_iter_seek(iterator, (const char *)key, size);
    for (*count = 0; rocksdb_iter_valid(iterator); rocksdb_iter_next(iterator)) {
        size_t found_size = 0;
        const char *found = rocksdb_iter_key(iterator, &found_size);
        if (found_size != size)
            continue;
        memcpy(key, found, size);
        if (++*count == most)
            break;
    }
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
    if (failure == NULL)
        return SLUICE_OK;
    if (nowait_missed() || !cold__is_corruption(failure) || strstr(failure, ".sst") != NULL)
        return cold__error(cold, "reading entries", failure);
    rocksdb_free(failure);
    return SLUICE_UNPROCESSABLE; /* the next value is corrupt, but the table that holds its key is not */
}

/* An iterator checks its bound before it reads a value. The corrupt value's key is therefore the lowest bound with
 * which the seek still finds something, and this determines it bit by bit. */
static enum sluice_status locate(const struct cold *cold, uint8_t *key, const uint8_t *last, size_t size)
{
    cold_key bound, probe;
    memset(bound, UINT8_MAX, size);
    for (size_t bit = 0; bit < size * CHAR_BIT; bit++) {
        const uint8_t mask = (uint8_t)(0x80u >> bit % CHAR_BIT);
        bound[bit / CHAR_BIT] ^= mask;
        if (memcmp(bound, last, size) >= 0)
            continue;
        uint32_t count = 0;
        memcpy(probe, key, size);
        enum sluice_status status =
            memcmp(bound, key, size) < 0 ? SLUICE_OK : walk(cold, probe, bound, size, 1, &count);
        if (status != SLUICE_OK && status != SLUICE_UNPROCESSABLE)
            return status;
        if (status == SLUICE_OK && count == 0)
            bound[bit / CHAR_BIT] |= mask;
    }
    AUDIT(memcmp(bound, key, size) >= 0);
    /* If the key was deleted during the search, the result can be too high. */
    uint32_t count = 0;
    memcpy(probe, bound, size);
    if (walk(cold, probe, bound, size, 1, &count) == SLUICE_OK)
        return SLUICE_AGAIN;
    memcpy(key, bound, size);
    return SLUICE_OK;
}

enum sluice_status blobs_first_key(const struct cold *cold, uint8_t *key, const uint8_t *last, size_t size)
{
    for (int attempt = 0; attempt < 3; attempt++) {
        uint32_t count = 0;
        enum sluice_status status = walk(cold, key, last, size, 1, &count);
        if (status != SLUICE_UNPROCESSABLE)
            return status == SLUICE_OK && count == 0 ? SLUICE_NOT_FOUND : status;
        status = locate(cold, key, last, size);
        if (status != SLUICE_AGAIN)
            return status;
    }
    return SLUICE_CORRUPT;
}

/* A read error can pass, as when a cable was loose. Only a wrong checksum shows that the value is gone. */
static bool fails_checksum(const struct cold *cold, const uint8_t *key, size_t size)
{
    char *failure = NULL;
    size_t value_size = 0;
    rocksdb_free(rocksdb_get(cold->db, cold->walk, (const char *)key, size, &value_size, &failure));
    const bool wrong = failure != NULL && strncmp(failure, "Corruption", strlen("Corruption")) == 0;
    if (failure != NULL && !wrong)
        LOG_ERROR("store", "blob files are not compacted while a value is unreadable: %s", failure);
    rocksdb_free(failure);
    return wrong;
}

/* Reads the value again under the lock, because the index thread may have repaired or deleted it. */
static enum sluice_status discard(struct store *store, uint8_t *key, size_t size)
{
    char *failure = NULL;
    uint32_t count = 0;
    pthread_mutex_lock(&store->rewrite_mutex);
    if (walk(&store->cold, key, key, size, 1, &count) == SLUICE_UNPROCESSABLE) {
        if (!fails_checksum(&store->cold, key, size)) {
            pthread_mutex_unlock(&store->rewrite_mutex);
            return SLUICE_IO;
        }
        uint32_t group = 0;
        uint64_t revision = 0;
        memcpy(&group, key + 1, sizeof(group));
        memcpy(&revision, key + COLD_HEAD_BYTES, sizeof(revision));
        LOG_ERROR("store", "group=%u revision %llu is corrupt; its next read will ask the other replicas for it",
                  __builtin_bswap32(group), (unsigned long long)__builtin_bswap64(revision));
        rocksdb_put(store->cold.db, store->write_options, (const char *)key, size, BLOBS_LOST_MARK,
                    strlen(BLOBS_LOST_MARK), &failure);
    }
    pthread_mutex_unlock(&store->rewrite_mutex);
    return failure == NULL ? SLUICE_OK : cold__error(&store->cold, "discarding a corrupt value", failure);
}

static void increment(uint8_t *key, size_t size)
{
    while (size > 0 && ++key[size - 1] == 0)
        size--;
}

/* `key` is the lowest one of its kind. */
static enum sluice_status discard_of_kind(struct store *store, uint8_t *key, size_t size)
{
    cold_key last;
    memset(last, UINT8_MAX, size);
    last[0] = key[0];
    while (!store__stopping(store)) {
        uint32_t count = 0;
        enum sluice_status status = walk(&store->cold, key, last, size, KEYS_PER_WALK, &count);
        if (status == SLUICE_OK && count < KEYS_PER_WALK)
            return SLUICE_OK;
        if (count > 0)
            increment(key, size);
        if (status == SLUICE_UNPROCESSABLE) {
            status = blobs_first_key(&store->cold, key, last, size);
            if (status == SLUICE_OK)
                status = discard(store, key, size);
        }
        if (status != SLUICE_OK)
            return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    }
    return SLUICE_CLOSED;
}

enum sluice_status blobs_discard_corrupt(struct store *store)
{
    cold_key key;
    enum sluice_status status = discard_of_kind(store, key, cold__entry_key(key, 0, 0));
    return status != SLUICE_OK ? status : discard_of_kind(store, key, cold__piece_key(key, 0, 0, 0));
}
