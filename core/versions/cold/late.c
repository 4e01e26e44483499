/* Invariant: once the conversion is finished, each stored late version has a record. The window writes it in the
 * batch that has the version, and store_drop.c deletes both together. */
#include "core/versions/cold/late.h"

#include <string.h>

#include "core/versions/cold/store__.h"

#define RECORDS_PER_STEP 256u
#define PAGES_PER_STEP   64u

enum sluice_status late_search_step(struct late_search *self, const struct cold *cold, uint32_t group, struct slice key,
                                    const struct versions_timeline *span, void (*visit)(void *arg, uint64_t number),
                                    void *arg)
{
    ASSERT(!self->done);
    const enum cold_clock_kind kind = self->in_delayed ? COLD_CLOCK_DELAYED : COLD_CLOCK_LATE;
    struct late_search next = {.in_delayed = true, .done = self->in_delayed};
    struct cold_range range;
    struct slice name, stored;
    range.from_size = self->number == 0 ? cold__clock_key(range.from, group, key, kind, span->to, UINT64_MAX)
                                        : cold__clock_key(range.from, group, key, kind, self->time, self->number);
    range.end_size = cold__clock_key(range.end, group, key, kind, span->from, 0);
    cold__range_open(&range, cold, true);
    rocksdb_iter_seek(range.iterator, (const char *)range.from, range.from_size);
    for (uint32_t count = 0; cold__range_at(&range, &name, &stored) && name.size == range.from_size; count++) {
        uint64_t numbers[2];
        memcpy(numbers, (const uint8_t *)name.data + name.size - sizeof(numbers), sizeof(numbers));
        const uint64_t time = ~__builtin_bswap64(numbers[0]), number = ~__builtin_bswap64(numbers[1]);
        if (count == RECORDS_PER_STEP) {
            next = (struct late_search){.time = time, .number = number, .in_delayed = self->in_delayed};
            break;
        }
        visit(arg, number);
        rocksdb_iter_next(range.iterator);
    }
    const enum sluice_status status = cold__range_close(&range, cold);
    if (status == SLUICE_OK)
        *self = next;
    return status;
}

static void index_page(struct store *store, const struct cursor *cursor)
{
    cold_key name;
    for (uint32_t i = 0; i < cursor->page.count; i++) {
        const struct cold_record *record = &cursor->page.rows[i].record;
        if (cold__clock_of(record->flags) != COLD_CLOCK_LATE)
            continue;
        const size_t size = cold__clock_key(name, cursor->group, cursor->key, COLD_CLOCK_LATE, record->object_time,
                                            cursor->page.first + i);
        rocksdb_writebatch_put(store->batch, (const char *)name, size, "", 0);
    }
}

enum sluice_status late_pass_step(struct late_pass *self, struct store *store)
{
    struct cursor cursor;
    ASSERT(cold__trims(&store->cold));
    if (self->size == 0)
        self->size = cold__head(self->name, 'I', 0);
    cursor_init(&cursor, &store->cold, 0, store->cold.walk);
    cursor_seek_name(&cursor, self->name, self->size);
    for (uint32_t pages = 0;
         (cursor.valid || cursor_next_group(&cursor)) && cursor.page_status == SLUICE_OK && pages < PAGES_PER_STEP;
         pages++) {
        index_page(store, &cursor);
        cursor_next_page(&cursor);
    }
    enum sluice_status status = cursor.valid ? cursor.page_status : cursor_status(&cursor);
    /* By the page's newest version, which still finds all of its rows after it has been split or merged. */
    if (cursor.valid)
        self->size = cold__index_key(self->name, cursor.group, cursor.key, cursor.number);
    else if (status == SLUICE_OK)
        status = SLUICE_NOT_FOUND;
    cursor_deinit(&cursor);
    return store__write_upkeep(store, "indexing late versions") ? status : SLUICE_IO;
}
