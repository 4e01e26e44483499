/* The key filter (docs/design/storage.md):
 *
 * 1. Count the searches that find nothing.
 * 2. After enough of them, a thread turns the filter off, clears it, fills it from the index, and turns it on.
 * 3. Repeat when the filter is full and the keys have doubled.
 *
 * Each key sets its bits in one word, so a lookup touches one cache line and needs no lock (a blocked Bloom filter;
 * Putze et al., 2007).
 *
 * No key is lost while the filter is filled: the index thread adds a key after writing it, and the filling thread reads
 * the index after clearing the words. A key whose bits were cleared, or never set, is therefore in what it reads. */
#include "core/versions/cold/key_filter.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/base/random.h"
#include "core/base/system/yield.h"
#include "core/versions/hash.h"

#define BITS_PER_KEY          4u     /* that a key sets */
#define KEYS_PER_WORD_FULL    8u     /* 3% of the new keys are looked up then, … */
#define KEYS_PER_WORD_USELESS 32u    /* … and more than half then */
#define PIECE_KEYS            16384u /* read with one iterator, which keeps RocksDB from deleting files */
#define NEXT_BEFORE_SEEK      8u

struct key_filter {
    _Atomic uint64_t *words; /* NULL until it is first filled */
    uint64_t word_count, seed;
    _Atomic uint64_t phase; /* odd: it has all keys; it rises, so that a reader notices a clearing */
    _Atomic uint64_t misses;
    atomic_bool filling, stop;
    const struct cold *cold;
    uint64_t found; /* keys, by the last filling; that thread's while `filling` */
    /* The index thread's. */
    uint64_t added; /* new keys since the last filling began */
    bool started;
    pthread_t thread;
};

struct key_filter *key_filter_create(uint64_t bytes)
{
    struct key_filter *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->word_count = bytes / sizeof(*self->words) + 1;
    self->seed = random_os();
    return self;
}

void key_filter_destroy(struct key_filter *self)
{
    if (self == NULL)
        return;
    atomic_store(&self->stop, true);
    if (self->started)
        pthread_join(self->thread, NULL);
    free(self->words);
    free(self);
}

static _Atomic uint64_t *locate(const struct key_filter *self, struct slice prefix, uint64_t *bits)
{
    uint64_t hash = hash_key(self->seed, prefix);
    *bits = 0;
    for (uint32_t i = 0; i < BITS_PER_KEY; i++)
        *bits |= UINT64_C(1) << (hash >> 6 * i & 63);
    return &self->words[(uint64_t)((__uint128_t)hash * self->word_count >> 64)];
}

bool key_filter_excludes(const struct key_filter *self, struct slice prefix)
{
    uint64_t bits = 0, phase = atomic_load(&self->phase);
    if (phase % 2 == 0)
        return false;
    uint64_t word = atomic_load(locate(self, prefix, &bits));
    return (word & bits) != bits && atomic_load(&self->phase) == phase;
}

void key_filter_missed(struct key_filter *self)
{
    (void)atomic_fetch_add_explicit(&self->misses, 1, memory_order_relaxed);
}

static void set(struct key_filter *self, struct slice prefix)
{
    uint64_t bits = 0;
    _Atomic uint64_t *word = locate(self, prefix, &bits);
    (void)atomic_fetch_or(word, bits);
}

void key_filter_add(struct key_filter *self, struct slice prefix, bool first)
{
    self->added += first;
    if (self->words != NULL)
        set(self, prefix);
}

/* ---- Filling ---- */

struct place {
    cold_key name; /* behind the records of the last key that was read */
    size_t size;
};

static bool stands_before(const rocksdb_iterator_t *iterator, const struct place *place)
{
    size_t size = 0;
    if (!rocksdb_iter_valid(iterator))
        return false;
    const char *name = rocksdb_iter_key(iterator, &size);
    return memcmp(name, place->name, size < place->size ? size : place->size) < 0;
}

/* AGAIN: there are more keys. */
static enum sluice_status read_keys(struct key_filter *self, rocksdb_iterator_t *iterator, struct place *place)
{
    uint32_t group = 0;
    rocksdb_iter_seek(iterator, (const char *)place->name, place->size);
    for (uint32_t count = 1; cold__group_at(iterator, 'I', &group); count++) {
        struct slice key;
        uint64_t number = 0;
        if (count > PIECE_KEYS || atomic_load(&self->stop))
            return SLUICE_AGAIN;
        if (!cold__stands_at(iterator, group, &key, &number) || key.size > KEY_BYTES_MAX)
            return SLUICE_CORRUPT;
        set(self, (struct slice){place->name, cold__index_prefix(place->name, group, key)});
        self->found++;
        place->size = cold__index_end(place->name, group, key);
        if (number > NEXT_BEFORE_SEEK)
            rocksdb_iter_seek(iterator, (const char *)place->name, place->size);
        while (stands_before(iterator, place))
            rocksdb_iter_next(iterator);
        yield_if_due();
    }
    return SLUICE_OK;
}

static enum sluice_status read_piece(struct key_filter *self, const rocksdb_readoptions_t *options, struct place *place)
{
    char *failure = NULL;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->cold->db, options);
    enum sluice_status status = read_keys(self, iterator, place);
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    if (failure == NULL)
        return status;
    LOG_WARN("store", "the key filter is not used: %s", failure); /* whoever needs those records deals with it */
    rocksdb_free(failure);
    return SLUICE_IO;
}

static void *fill(void *arg)
{
    struct key_filter *self = arg;
    struct place place = {.name = "I", .size = 1};
    enum sluice_status status = SLUICE_AGAIN;
    pthread_setname_np(pthread_self(), "key-filter");
    (void)atomic_fetch_add(&self->phase, atomic_load(&self->phase) % 2);
    for (uint64_t i = 0; i < self->word_count; i++)
        (void)atomic_exchange(&self->words[i], 0); /* sees the write of each key whose bits it clears */
    self->found = 0;
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, 0);
    rocksdb_readoptions_set_iterate_upper_bound(options, "J", 1);
    while (status == SLUICE_AGAIN && !atomic_load(&self->stop) &&
           self->found / KEYS_PER_WORD_USELESS < self->word_count)
        status = read_piece(self, options, &place);
    ASSERT(atomic_load(&self->phase) % 2 == 0);
    rocksdb_readoptions_destroy(options);
    if (status == SLUICE_OK)
        (void)atomic_fetch_add(&self->phase, 1);
    atomic_store(&self->filling, false);
    return NULL;
}

static bool is_due(const struct key_filter *self)
{
    if (atomic_load(&self->misses) < KEY_FILTER_MISSES || atomic_load(&self->filling))
        return false;
    return !self->started ||
           (self->added >= self->found && self->added + self->found > self->word_count * KEYS_PER_WORD_FULL);
}

/* Without memory or a thread, it is tried again after as many misses. */
void key_filter_maintain(struct key_filter *self, const struct cold *cold)
{
    if (!is_due(self))
        return;
    atomic_store(&self->misses, 0);
    if (self->words == NULL)
        self->words = calloc(self->word_count, sizeof(*self->words));
    if (self->words == NULL)
        return;
    if (self->started)
        pthread_join(self->thread, NULL);
    self->cold = cold;
    self->added = 0;
    atomic_store(&self->filling, true);
    self->started = pthread_create(&self->thread, NULL, fill, self) == 0;
    if (!self->started)
        atomic_store(&self->filling, false);
}
