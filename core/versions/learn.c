/* What the store knows of many keys' newest versions, at once: after a crash the log brings back thousands of puts,
 * each of which has to know what it follows, and to look that up one by one would be to wait for the disk thousands of
 * times.
 */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/versions/cold/cursor.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/memory.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

#define THREADS  7u  /* beside the caller's own */
#define KEYS_MIN 64u /* for fewer no thread is worth while */
#define KEYS_MAX 4096u
#define SHARE    32u /* of the keys, that a thread takes at a time: neighbours lie in the same blocks */

struct lookup {
    const struct versions *versions;
    const struct slice *keys;
    uint32_t count;
    atomic_uint next;
    struct cold_found *found; /* number 0: none */
};

static void *look_up(void *arg)
{
    struct lookup *self = arg;
    const struct cold *cold = self->versions->cold;
    struct cursor cursor;
    cursor_init(&cursor, cold, self->versions->group, cold->point);
    uint32_t from;
    while ((from = atomic_fetch_add(&self->next, SHARE)) < self->count)
        for (uint32_t i = from; i < from + SHARE && i < self->count; i++) {
            struct cold_found *found = &self->found[i];
            /* What can't be read is met again by who needs it, and told then. */
            if (cold__newest(&cursor, self->keys[i], UINT64_MAX) != SLUICE_OK ||
                cursor_copy(&cursor, found) != SLUICE_OK)
                found->number = 0;
        }
    cursor_deinit(&cursor);
    return NULL;
}

static void look_up_all(struct lookup *lookup)
{
    pthread_t threads[THREADS];
    uint32_t started = 0;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    while (started < THREADS && pthread_create(&threads[started], NULL, look_up, lookup) == 0)
        started++;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    look_up(lookup);
    while (started > 0)
        pthread_join(threads[--started], NULL);
}

static void know(struct versions *self, struct slice key, const struct cold_found *found)
{
    const struct cold_record *record = &found->record;
    const struct hot_version version = {
        .revision = record->revision,
        .time = record->time,
        .object_time = record->object_time,
        .value_offset = record->value_offset,
        .value_size = record->value_size,
        .operation = record->operation & HOT_OPERATION_MAX,
        .ahead = version_ahead_class(record->flags) & (VERSIONS_AHEAD_CLASSES - 1),
        .tied = (record->flags & VERSION_TIED) != 0,
        .corrected = (record->flags & VERSION_CORRECTED) != 0,
        .imported = (record->flags & VERSION_IMPORTED) != 0,
        .backdated = (record->flags & VERSION_BACKDATED) != 0,
        .type_size_high = record->type_size >> 8 & 31,
        .type_size_low = (uint8_t)record->type_size,
        .flags = (uint8_t)(record->flags & ~HOT_FLAGS),
    };
    const struct hot_bare places = {.key_offset = record->key_offset, .type_offset = record->type_offset};
    hot_know(&self->hot, key, found->number, &version, places, found->type);
}

static bool load_key(struct versions *self, struct slice key)
{
    struct cursor cursor;
    struct cold_found found;
    cold_key prefix;
    if (key_filter_excludes(self->cold->filter, (struct slice){prefix, cold__index_prefix(prefix, self->group, key)}))
        return true;
    cursor_init(&cursor, self->cold, self->group, self->cold->point);
    if (cold__newest(&cursor, key, UINT64_MAX) == SLUICE_OK && cursor_copy(&cursor, &found) == SLUICE_OK)
        know(self, key, &found);
    cursor_deinit(&cursor);
    return !nowait_missed();
}

bool versions_load_key(struct versions *self, struct slice key)
{
    self->fetches.missed = false;
    if (self->stored == NULL || self->hot.all_keys || key.size > KEY_BYTES_MAX)
        return true;
    return hot_find(&self->hot, key) != NULL || load_key(self, key);
}

static int by_order(const void *a, const void *b)
{
    const struct slice *left = a, *right = b;
    return hot__compare(left->data, left->size, right->data, right->size);
}

static uint32_t sort_unique(struct slice *keys, uint32_t count)
{
    uint32_t kept = 1;
    qsort(keys, count, sizeof(*keys), by_order);
    for (uint32_t i = 1; i < count; i++)
        if (by_order(&keys[kept - 1], &keys[i]) != 0)
            keys[kept++] = keys[i];
    return kept;
}

void versions_learn(struct versions *self, struct slice *keys, uint32_t count)
{
    if (self->stored == NULL || self->hot.all_keys || count < KEYS_MIN)
        return;
    struct cold_found *found = memory__allocate((count < KEYS_MAX ? count : KEYS_MAX) * sizeof(*found));
    if (found == NULL)
        return;
    count = sort_unique(keys, count);
    for (uint32_t done = 0; done < count; done += KEYS_MAX) {
        uint32_t now = count - done < KEYS_MAX ? count - done : KEYS_MAX;
        struct lookup lookup = {.versions = self, .keys = &keys[done], .count = now, .found = found};
        look_up_all(&lookup);
        for (uint32_t i = 0; i < now; i++)
            if (found[i].number != 0)
                know(self, keys[done + i], &found[i]);
    }
    free(found);
}
