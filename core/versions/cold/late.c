/* Invariant: each stored late version has a record. The window writes it in the batch that has the version, or
 * convert_index_late when the store opens, and store_drop.c deletes both together. */
#include "core/versions/cold/late.h"

#include <string.h>

#include "core/versions/cold/store__.h"

#define RECORDS_PER_STEP 256u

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
