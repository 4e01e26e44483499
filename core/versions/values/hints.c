#include "core/versions/values/hints.h"

#include <string.h>

#include "core/base/clock.h"
#include "core/versions/cold/store__.h"

#define KEPT_NS   (3600 * NS_PER_S)
#define FIRST_KEY "N"
#define END_KEY   "O"
#define KEY_BYTES 9u

struct record {
    uint32_t seal, group;
    uint64_t revision;
    struct value_place place;
    uint32_t derived, reserved;
};
_Static_assert(sizeof(struct record) == 32, "frozen layout");

static struct slice key_of(const struct value_hint *hint, uint8_t out[KEY_BYTES])
{
    out[0] = (uint8_t)FIRST_KEY[0];
    memcpy(mempcpy(out + 1, &hint->digest, sizeof(hint->digest)), &hint->span.size, sizeof(hint->span.size));
    return (struct slice){out, KEY_BYTES};
}

static bool any_stored(const struct store *store)
{
    struct cold_range range = {.from = FIRST_KEY, .end = END_KEY, .from_size = 1, .end_size = 1};
    struct slice name, stored;
    cold__range_open(&range, &store->cold, false);
    rocksdb_iter_seek_to_first(range.iterator);
    const bool any = cold__range_at(&range, &name, &stored);
    return cold__range_close(&range, &store->cold) == SLUICE_OK && any;
}

void hints_begin(struct store *store, bool refilling)
{
    struct value_batch *self = &store->values;
    if (refilling || (!self->hints_known && any_stored(store))) {
        self->hints_until_ns = clock_monotonic_ns() + KEPT_NS;
    } else if (self->hints_until_ns != 0 && clock_monotonic_ns() >= self->hints_until_ns) {
        rocksdb_writebatch_delete_range(store->batch, FIRST_KEY, 1, END_KEY, 1);
        self->hints_until_ns = 0;
    }
    self->hints_known = true;
}

void hints_put(struct store *store, const struct entry *entry, const struct value_set *set)
{
    for (uint32_t i = 0; store->values.hints_until_ns != 0 && i < set->count; i++) {
        if (set->parts[i].span.place.file == 0 || value_is_bundled(set, &set->parts[i]))
            continue;
        uint8_t bytes[KEY_BYTES];
        const struct value_hint hint = value_set_hint(set, i);
        const struct slice key = key_of(&hint, bytes);
        struct record record = {
            .group = entry->group, .revision = entry->index, .place = hint.span.place, .derived = hint.derived};
        cold__seal(key, (uint8_t *)&record, sizeof(record));
        rocksdb_writebatch_put(store->batch, key.data, key.size, (const char *)&record, sizeof(record));
    }
}

bool hints_find(void *store, struct value_hint *hint)
{
    const struct store *self = store;
    uint8_t bytes[KEY_BYTES], stored[COLD_TABLE_BYTES_MAX];
    const struct slice key = key_of(hint, bytes);
    struct record record;
    size_t size = 0;
    if (self->values.hints_until_ns == 0 || cold__get_short(&self->cold, key, stored, &size) != SLUICE_OK ||
        size != sizeof(record) || !cold__is_sealed(key, (struct slice){stored, size}))
        return false;
    memcpy(&record, stored, sizeof(record));
    hint->span.place = record.place;
    hint->derived = record.derived != 0;
    /* Once the entry is gone, a start may give its file's number to another file, whose bytes need not be durable yet.
     */
    return values_extent_covers(&self->cold, record.group, record.revision, hint->span);
}
