/* Sweeps the floors from the oldest on, each once the log is compacted up to its purge.
 *
 * Invariant: the table and the list have the same floors. */
#include "core/versions/floors.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/versions/memory.h"
#include "core/versions/purge_count.h"
#include "core/versions/values/files.h"
#include "core/versions/versions__.h"

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

struct floors__item {
    struct floor floor;
    UT_hash_handle hh;
    char key[];
};

static _Atomic uint64_t purge_count;

uint64_t floors_purge_count(void)
{
    return atomic_load(&purge_count);
}

static struct floors__item *find(const struct versions *self, struct slice key)
{
    struct floors__item *item = NULL;
    HASH_FIND(hh, self->floors.table, key.data, key.size, item);
    return item;
}

const struct floor *floors_find(const struct versions *self, struct slice key)
{
    const struct floors__item *item = find(self, key);
    return item == NULL ? NULL : &item->floor;
}

const struct floor *floors_newest(const struct versions *self)
{
    return self->floors.newest;
}

const struct floor *floors_oldest(const struct versions *self)
{
    return self->floors.oldest;
}

uint32_t floors_count(const struct versions *self)
{
    return HASH_COUNT(self->floors.table);
}

static void append(struct versions__floors *self, struct floor *floor)
{
    floor->older = self->newest;
    floor->newer = NULL;
    *(self->newest != NULL ? &self->newest->newer : &self->oldest) = floor;
    self->newest = floor;
    if (self->unswept == NULL)
        self->unswept = floor;
}

static void detach(struct versions__floors *self, const struct floor *floor)
{
    ASSERT((floor->older == NULL) == (self->oldest == floor) && (floor->newer == NULL) == (self->newest == floor));
    *(floor->older != NULL ? &floor->older->newer : &self->oldest) = floor->newer;
    *(floor->newer != NULL ? &floor->newer->older : &self->newest) = floor->older;
    if (self->unswept == floor) {
        self->unswept = floor->newer;
        self->sweeping = false;
    }
}

enum sluice_status floors_put(struct versions *self, struct slice key, const struct floor_mark *mark)
{
    struct floors__item *item = find(self, key);
    if (item != NULL) {
        detach(&self->floors, &item->floor);
    } else {
        item = memory__allocate_zeroed(1, sizeof(*item) + key.size);
        if (item == NULL)
            return SLUICE_MEMORY;
        memcpy(item->key, key.data, key.size);
        item->floor.key = (struct slice){item->key, key.size};
        HASH_ADD_KEYPTR(hh, self->floors.table, item->key, key.size, item);
        if (item->hh.tbl == NULL) {
            free(item);
            return SLUICE_MEMORY;
        }
    }
    atomic_fetch_add(&purge_count, 1);
    item->floor.mark = *mark;
    append(&self->floors, &item->floor);
    self->retained++;
    self->view.aside = true;
    self->hot.jumps = true; /* a restore can continue a key at its floor */
    return SLUICE_OK;
}

static int by_revision(const struct floors__item *a, const struct floors__item *b)
{
    return (a->floor.mark.revision > b->floor.mark.revision) - (a->floor.mark.revision < b->floor.mark.revision);
}

void floors_sort(struct versions *self)
{
    HASH_SORT(self->floors.table, by_revision);
    self->floors = (struct versions__floors){.table = self->floors.table};
    for (struct floors__item *item = self->floors.table; item != NULL; item = item->hh.next)
        append(&self->floors, &item->floor);
}

void floors_remove(struct versions *self, const struct floor *floor)
{
    struct floors__item *item = (struct floors__item *)(uintptr_t)floor;
    detach(&self->floors, floor);
    HASH_DEL(self->floors.table, item);
    ASSERT((self->floors.table == NULL) == (self->floors.oldest == NULL));
    free(item);
}

void floors_clear(struct versions *self)
{
    struct floor *floor = self->floors.oldest;
    HASH_CLEAR(hh, self->floors.table);
    self->floors = (struct versions__floors){0};
    while (floor != NULL) {
        struct floor *newer = floor->newer;
        free(floor);
        floor = newer;
    }
}

enum sluice_status floors__sweep(struct versions *self, bool *more)
{
    struct versions__floors *floors = &self->floors;
    const struct floor *floor = floors->unswept;
    while (floor != NULL && floor->mark.spares_held != 0)
        floor = floors->unswept = floor->newer;
    /* Followers may still be fed from the entries beyond the gaps. */
    if (floor == NULL || floor->mark.revision > self->gaps)
        return SLUICE_OK;
    enum sluice_status status = SLUICE_OK;
    if (self->cold != NULL && self->cold->values != NULL)
        value_files_note_purge(self->cold->values);
    if (self->stored != NULL)
        status = store__sweep_floor(self->stored, floor->key, floor->mark.number, self->gaps, &floors->sweeping);
    else
        floors->sweeping = hot_sweep_floor(&self->hot, floor->key, floor->mark.number);
    if (status == SLUICE_OK && !floors->sweeping)
        floors->unswept = floor->newer;
    *more = *more || floors->unswept != NULL;
    return status;
}
