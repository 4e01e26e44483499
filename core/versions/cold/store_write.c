/* Writing the index thread's batch to RocksDB, and flushing it. */
#include <limits.h>
#include <signal.h>

#include "core/versions/cold/store__.h"

/* Under the mutex: hands the flush thread its work. What it covers is settled here, by the thread that writes: all that
 * is readable now is in RocksDB's memory before the flush begins. */
void store__flush_begin(struct store *self)
{
    if (self->flush_runs) {
        self->flush_asked = true;
        return;
    }
    self->flush_asked = false;
    self->flush_runs = true;
    self->since_flush = 0;
    for (struct store_group *group = self->groups; group != NULL; group = group->next)
        group->flushing = atomic_load(&group->indexed);
    pthread_cond_signal(&self->flush_wanted);
}

void store__count_written(struct store *self, uint64_t bytes)
{
    self->since_flush += bytes;
    if (self->since_flush >= STORE_FLUSH_BYTES)
        store__flush_begin(self);
}

/* A failed flush leaves the data in memory and RocksDB refusing writes: nothing becomes durable any more. */
void store__flush_now(struct store *self)
{
    char *failure = NULL;
    if (store__failed(self))
        return;
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(options, 1);
    rocksdb_flush(self->cold.db, options, &failure);
    rocksdb_flushoptions_destroy(options);
    if (failure != NULL)
        store__fail(self, cold__error(&self->cold, "flushing", failure));
}

void store__delete_kind(struct store *self, char kind, uint32_t group)
{
    cold_key from, to;
    size_t size = cold__head(from, kind, group);
    cold__head(to, (char)(kind + (group == UINT32_MAX)), group + 1);
    rocksdb_writebatch_delete_range(self->batch, (const char *)from, size, (const char *)to, size);
}

bool store__write_now(struct store *self, const char *what)
{
    char *failure = NULL;
    pthread_mutex_lock(&self->rewrite_mutex);
    span_cache_toggle(self->cold.blocks);
    rocksdb_write(self->cold.db, self->write_options, self->batch, &failure);
    span_cache_toggle(self->cold.blocks);
    pthread_mutex_unlock(&self->rewrite_mutex);
    rocksdb_writebatch_clear(self->batch);
    if (failure != NULL)
        store__fail(self, cold__error(&self->cold, what, failure));
    values_publish(self);
    return failure == NULL;
}

bool store__write_upkeep(struct store *self, const char *what)
{
    size_t size;
    if (rocksdb_writebatch_count(self->batch) == 0)
        return true;
    rocksdb_writebatch_data(self->batch, &size);
    bool written = store__write_now(self, what);
    pthread_mutex_lock(&self->mutex);
    store__count_written(self, size);
    pthread_mutex_unlock(&self->mutex);
    return written;
}

void store__piece_encode(struct store *self, uint32_t group, uint64_t revision, uint32_t piece, struct slice bytes)
{
    cold_key key;
    size_t key_size = cold__piece_key(key, group, revision, piece);
    uint32_t crc = cold__piece_crc(bytes.data, bytes.size, key, key_size);
    const char *const keys[] = {(const char *)key}, *const parts[] = {bytes.data, (const char *)&crc};
    const size_t sizes[] = {bytes.size, sizeof(crc)};
    rocksdb_writebatch_putv(self->batch, 1, keys, &key_size, 2, parts, sizes);
}
