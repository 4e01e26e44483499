/* The object clock as RocksDB has it: a key for each version's place, without a value, newest first. */
#include <stdlib.h>
#include <string.h>

#include "core/versions/cold/cold.h"
#include "core/versions/memory.h"

struct cold_clock {
    const struct cold *cold;
    rocksdb_iterator_t *iterator;
    bool forward;
    size_t prefix_size;
    cold_key prefix;
};

enum sluice_status cold_clock_open(const struct cold *self, uint32_t group, struct slice key, bool delayed,
                                   uint64_t object_time, uint64_t version, bool forward, struct cold_clock **out)
{
    cold_key from;
    struct cold_clock *walk = memory__allocate_zeroed(1, sizeof(*walk));
    if (walk == NULL)
        return SLUICE_MEMORY;
    walk->cold = self;
    walk->forward = forward;
    walk->prefix_size = cold__clock_prefix(walk->prefix, group, key, delayed);
    size_t size = cold__clock_key(from, group, key, delayed, object_time, version);
    /* The newest comes first, so the way forward in time leads backwards; there filters do not apply. */
    walk->iterator = rocksdb_create_iterator(self->db, forward ? self->walk : self->point);
    if (forward)
        rocksdb_iter_seek_for_prev(walk->iterator, (const char *)from, size);
    else
        rocksdb_iter_seek(walk->iterator, (const char *)from, size);
    *out = walk;
    return SLUICE_OK;
}

bool cold_clock_current(const struct cold_clock *self, uint64_t *object_time, uint64_t *version)
{
    size_t size;
    if (!rocksdb_iter_valid(self->iterator))
        return false;
    const char *name = rocksdb_iter_key(self->iterator, &size);
    if (size != self->prefix_size + 16 || memcmp(name, self->prefix, self->prefix_size) != 0)
        return false;
    memcpy(object_time, name + self->prefix_size, sizeof(*object_time));
    memcpy(version, name + self->prefix_size + 8, sizeof(*version));
    *object_time = ~__builtin_bswap64(*object_time);
    *version = ~__builtin_bswap64(*version);
    return true;
}

void cold_clock_next(struct cold_clock *self)
{
    if (self->forward)
        rocksdb_iter_prev(self->iterator);
    else
        rocksdb_iter_next(self->iterator);
}

enum sluice_status cold_clock_close(struct cold_clock *self)
{
    char *failure = NULL;
    if (self == NULL)
        return SLUICE_OK;
    rocksdb_iter_get_error(self->iterator, &failure);
    rocksdb_iter_destroy(self->iterator);
    const struct cold *cold = self->cold;
    free(self);
    return failure == NULL ? SLUICE_OK : cold__error(cold, "scanning the event time index", failure);
}
