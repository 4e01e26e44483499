/* Verifies RocksDB's tables, and the long records that only a start or a collection would read. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/versions/verify/table.h"
#include "core/versions/verify/verify__.h"

#define STATE_RECORDS 256u /* per iterator, which keeps deleted files on the disk */

/* The lowest number from `from` on, or UINT64_MAX. The directory also has tables that are still being written. */
static uint64_t live_table(const struct verifier *self, uint64_t from, uint64_t *newest)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(self->cold.db);
    uint64_t first = UINT64_MAX;
    *newest = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        const char *name = rocksdb_livefiles_name(files, i);
        const uint64_t number = strtoull(name + (name[0] == '/'), NULL, 10);
        *newest = MAX(*newest, number);
        if (number >= from)
            first = MIN(first, number);
    }
    rocksdb_livefiles_destroy(files);
    return first;
}

/* RocksDB cannot read a blob past the caches. Whatever they hold after this has come from the disk since. */
enum sluice_status verify__evict(struct verifier *self)
{
    struct store_files blobs;
    char path[PATH_MAX];
    store__files(self->store->path, ".blob", &blobs);
    for (size_t i = 0; i < blobs.count && verify__pause(self, 0); i++) {
        (void)snprintf(path, sizeof(path), "%s/%06llu.blob", self->store->path,
                       (unsigned long long)blobs.items[i].number);
        verify__evict_file(path);
    }
    free(blobs.items);
    const size_t capacity = rocksdb_cache_get_capacity(self->cold.value_cache);
    rocksdb_cache_set_capacity(self->cold.value_cache, 0);
    rocksdb_cache_set_capacity(self->cold.value_cache, capacity);
    (void)live_table(self, 0, &self->job.last);
    return SLUICE_OK;
}

struct table {
    struct verifier *verifier;
    char path[PATH_MAX];
};

/* A table that a compaction has replaced no longer matters, and must not keep its space. */
static bool proceed(void *arg, uint64_t bytes)
{
    const struct table *table = arg;
    return verify__pause(table->verifier, bytes) && access(table->path, F_OK) == 0;
}

enum sluice_status verify__table(struct verifier *self)
{
    struct table table = {.verifier = self};
    uint64_t newest = 0;
    const uint64_t number = live_table(self, self->job.next, &newest);
    self->job.next = MIN(number, self->job.last) + 1;
    if (number > self->job.last)
        return SLUICE_OK;
    (void)snprintf(table.path, sizeof(table.path), "%s/%06llu.sst", self->store->path, (unsigned long long)number);
    char *failure = table_verify(table.path, proceed, &table);
    const bool missing = access(table.path, F_OK) != 0 && errno == ENOENT;
    if (failure == NULL || atomic_load(&self->cancelled) || live_table(self, number, &newest) != number) {
        free(failure);
        return SLUICE_OK;
    }
    const enum sluice_status status = cold__error(&self->cold, "verifying a table", failure);
    return missing ? SLUICE_CORRUPT : status;
}

/* An iterator verifies each value that it stands at. */
static enum sluice_status verify_kind(struct verifier *self, char kind)
{
    struct cold_range range;
    struct slice name, stored;
    cold_key next;
    size_t next_size = cold__head(next, kind, self->group);
    enum sluice_status status = SLUICE_OK;
    range.end_size = cold__head(range.end, kind, self->group + 1);
    while (status == SLUICE_OK && next_size > 0 && verify__pause(self, 0)) {
        memcpy(range.from, next, next_size);
        range.from_size = next_size;
        cold__range_open(&range, &self->cold, false);
        rocksdb_iter_seek_to_first(range.iterator);
        for (uint32_t i = 0; i < STATE_RECORDS && rocksdb_iter_valid(range.iterator); i++)
            rocksdb_iter_next(range.iterator);
        next_size = cold__range_at(&range, &name, &stored) ? MIN(name.size, sizeof(next)) : 0;
        if (next_size > 0)
            memcpy(next, name.data, next_size);
        status = cold__range_close(&range, &self->cold);
        self->bytes += next_size; /* shows progress; the tables' bytes are counted already */
    }
    return status;
}

enum sluice_status verify__state(struct verifier *self)
{
    enum sluice_status status = SLUICE_OK;
    for (const char *kind = "FKL"; *kind != '\0' && status == SLUICE_OK; kind++)
        status = verify_kind(self, *kind);
    return status == SLUICE_OK ? verify__copies(self) : status;
}
