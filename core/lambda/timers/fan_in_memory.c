#include "core/lambda/timers/fan_in_memory__.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "protocol/text/fnv.h"

#define LISTS_MAX 1024U /* of at most 9 KiB each */

struct list_id {
    uint64_t time, version, key_hash;
};

struct list {
    UT_hash_handle hh;
    struct list_id id;
    char missing[WIRE_KEY_BYTES_MAX + 1];
    uint32_t count;
    uint64_t hashes[]; /* of its results' keys, sorted */
};

struct fan_in__memory {
    pthread_mutex_t lock;
    struct list *lists; /* the oldest first */
};

static uint64_t hash_of(const char *key)
{
    return fnv1a(FNV_BASIS, key, strlen(key));
}

static int compare_hashes(const void *a, const void *b)
{
    const uint64_t *left = a, *right = b;
    return (*left > *right) - (*left < *right);
}

static struct list_id id_of(const struct fan_in__input *list)
{
    return (struct list_id){.time = list->time, .version = list->version, .key_hash = hash_of(list->key)};
}

static struct list *find(const struct fan_in__memory *self, struct list_id id)
{
    struct list *found = NULL;
    HASH_FIND(hh, self->lists, &id, sizeof(id), found); // NOLINT(clang-analyzer-*): it misreads the hash's byte loads
    return found;
}

static void forget_oldest(struct fan_in__memory *self)
{
    struct list *oldest = self->lists;
    HASH_DEL(self->lists, oldest); // NOLINT(clang-analyzer-*): the table holds it
    free(oldest);
}

struct fan_in__memory *fan_in__memory_create(void)
{
    struct fan_in__memory *self = calloc(1, sizeof(*self));
    if (self != NULL)
        pthread_mutex_init(&self->lock, NULL);
    return self;
}

void fan_in__memory_destroy(struct fan_in__memory *self)
{
    if (self == NULL)
        return;
    while (self->lists != NULL)
        forget_oldest(self);
    pthread_mutex_destroy(&self->lock);
    free(self);
}

void fan_in__memory_add(struct fan_in__memory *self, const struct fan_in__input *list,
                        const struct fan_in__input *results, uint32_t count)
{
    struct list *fresh = calloc(1, sizeof(*fresh) + count * sizeof(*fresh->hashes));
    if (fresh == NULL)
        return;
    fresh->id = id_of(list);
    fresh->count = count;
    for (uint32_t i = 0; i < count; i++)
        fresh->hashes[i] = hash_of(results[i].key);
    qsort(fresh->hashes, count, sizeof(*fresh->hashes), compare_hashes);
    pthread_mutex_lock(&self->lock);
    if (find(self, fresh->id) == NULL)
        HASH_ADD(hh, self->lists, id, sizeof(fresh->id), fresh);
    else
        free(fresh);
    if (HASH_COUNT(self->lists) > LISTS_MAX)
        forget_oldest(self);
    pthread_mutex_unlock(&self->lock);
}

bool fan_in__memory_find(struct fan_in__memory *self, const struct fan_in__input *list, const char *key,
                         struct fan_in__known *out)
{
    const uint64_t hash = hash_of(key);
    pthread_mutex_lock(&self->lock);
    const struct list *found = find(self, id_of(list));
    if (found != NULL) {
        out->names_key = bsearch(&hash, found->hashes, found->count, sizeof(hash), compare_hashes) != NULL;
        memcpy(out->missing, found->missing, strlen(found->missing) + 1);
    }
    pthread_mutex_unlock(&self->lock);
    return found != NULL;
}

void fan_in__memory_miss(struct fan_in__memory *self, const struct fan_in__input *list, const char *key)
{
    pthread_mutex_lock(&self->lock);
    struct list *found = find(self, id_of(list));
    if (found != NULL)
        (void)snprintf(found->missing, sizeof(found->missing), "%s", key);
    pthread_mutex_unlock(&self->lock);
}
