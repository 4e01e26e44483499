/* A write follows three pointers to its key's latest version, and each is usually a cache miss. Taking one step for
 * all keys at a time lets those misses overlap (group prefetching; Chen et al., 2004). */
#include "core/versions/prefetch.h"

#include "core/versions/hash.h"
#include "core/versions/versions__.h"

void versions_prefetch(const struct versions *self, const struct slice *keys, uint32_t count)
{
    struct hot_object *const *buckets[PREFETCH_KEYS_MAX];
    ASSERT(count <= PREFETCH_KEYS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        buckets[i] = &self->hot.table.buckets[hash_key(self->hot.hash_seed, keys[i]) & self->hot.table.mask];
        __builtin_prefetch((const void *)buckets[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct hot_object *object = *buckets[i];
        if (object != NULL) {
            __builtin_prefetch(object);
            __builtin_prefetch(&object->one);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct hot_object *object = *buckets[i];
        if (object != NULL) {
            const struct hot_version *latest = hot_at(object, hot_last(object));
            __builtin_prefetch(latest);
            __builtin_prefetch(latest + 1, 1);
            __builtin_prefetch(&latest[1].later, 1);
            __builtin_prefetch(hot_key(object));
            __builtin_prefetch(hot_key(object) + 31); /* memcmp reads a whole vector */
            __builtin_prefetch(object->next);
        }
    }
}
