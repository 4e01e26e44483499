/* Rewrites copies that have expired values or are corrupt:
 *
 * 1. Retention stores a mark for a page whose copy it leaves as it is.
 * 2. Every ten minutes and at a start, a lap repacks each marked page, and deletes the mark in the same batch.
 * 3. A page that cannot be rewritten gets a mark for the next lap.
 *
 * Retention usually goes on to remove the rest of a page, so a copy waits for the next lap to lose its expired values.
 * Marks are named after their lap, which therefore steps over none of the deleted marks of earlier laps. */
#include "core/versions/upkeep/renew.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"

#define DELAY_NS  (600 * NS_PER_S)
#define RETRY_NS  (10 * NS_PER_S)
#define STEP_NS   (2 * NS_PER_MS)
#define LAP_BYTES (1 + sizeof(uint64_t))

/* In a mark's name, between the lap and the key. */
struct __attribute__((packed)) place {
    uint32_t group;
    uint64_t last;
};
_Static_assert(sizeof(struct place) == 12, "frozen layout");
_Static_assert(LAP_BYTES + sizeof(struct place) + KEY_BYTES_MAX <= sizeof(cold_key), "a mark's name fits");

static size_t lap_key(cold_key out, uint64_t lap_ns)
{
    const uint64_t ordered = htobe64(lap_ns);
    out[0] = 'Q';
    memcpy(out + 1, &ordered, sizeof(ordered));
    return LAP_BYTES;
}

void renew_later(struct store *store, uint32_t group, struct slice key, uint64_t last)
{
    struct renewals *self = &store->packer->renewals;
    const struct place place = {group, last};
    cold_key name;
    ASSERT(key.size <= KEY_BYTES_MAX);
    if (self->next_ns == 0)
        self->next_ns = clock_monotonic_ns() + DELAY_NS;
    memcpy(mempcpy(name + lap_key(name, self->next_ns), &place, sizeof(place)), key.data, key.size);
    rocksdb_writebatch_put(store->batch, (const char *)name, LAP_BYTES + sizeof(place) + key.size, "", 0);
}

uint64_t renew_due_ns(const struct store *store)
{
    const struct renewals *self = &store->packer->renewals;
    if (!self->recovered || self->lap_ns != 0)
        return self->retry_ns;
    return self->next_ns == 0 ? UINT64_MAX : self->next_ns;
}

/* False: the page could not be read or rewritten now. */
static bool renew_page(struct store *store, struct place place, struct slice key)
{
    struct cursor cursor;
    const struct page *page = &cursor.page;
    cursor_init(&cursor, &store->cold, place.group, store->cold.point);
    const enum sluice_status status = cursor_find(&cursor, key, place.last);
    bool done = status == SLUICE_OK || status == SLUICE_NOT_FOUND || status == SLUICE_CORRUPT;
    if (status == SLUICE_OK) {
        const bool corrupt = cursor_load(&cursor) == SLUICE_NOT_FOUND;
        if (corrupt)
            LOG_WARN("store", "group=%u a copy of values is corrupt; rebuilding it from the log", place.group);
        if (corrupt || page->copy.size > page_copied_bytes(page->rows, page->count))
            done = repack_page(store, &cursor);
    }
    cursor_deinit(&cursor);
    return done;
}

/* Writes the batch, because two marks can lead to one page. */
static bool visit(struct store *store, struct slice name)
{
    struct place place;
    const size_t head = LAP_BYTES + sizeof(place);
    rocksdb_writebatch_delete(store->batch, name.data, name.size);
    if (name.size > head && name.size <= head + KEY_BYTES_MAX) {
        const struct slice key = {(const char *)name.data + head, name.size - head};
        memcpy(&place, (const char *)name.data + LAP_BYTES, sizeof(place));
        if (!renew_page(store, place, key))
            renew_later(store, place.group, key, place.last);
    }
    return store__write_upkeep(store, "rewriting copies of values");
}

/* AGAIN: the step is over before the lap. */
static enum sluice_status visit_some(struct store *store, struct renewals *self)
{
    const uint64_t until_ns = clock_monotonic_ns() + STEP_NS;
    struct cold_range range;
    struct slice name, stored;
    bool more = false, written = true;
    if (self->from_size == 0)
        self->from_size = lap_key(self->from, self->lap_ns);
    range.from_size = self->from_size;
    memcpy(range.from, self->from, self->from_size);
    range.end_size = lap_key(range.end, self->recovered ? self->lap_ns + 1 : UINT64_MAX);
    cold__range_open(&range, &store->cold, false);
    rocksdb_iter_seek_to_first(range.iterator);
    for (bool first = true; written && cold__range_at(&range, &name, &stored); first = false) {
        self->from_size = MIN(name.size, sizeof(self->from));
        memcpy(self->from, name.data, self->from_size);
        more = !first && clock_monotonic_ns() >= until_ns;
        if (more)
            break;
        written = store__has_upkeep_room(store) && visit(store, name);
        rocksdb_iter_next(range.iterator);
    }
    const enum sluice_status status = cold__range_close(&range, &store->cold);
    if (!written)
        return SLUICE_STORAGE_FULL;
    return status == SLUICE_OK && more ? SLUICE_AGAIN : status;
}

bool renew_step(struct store *store)
{
    struct renewals *self = &store->packer->renewals;
    if (renew_due_ns(store) == UINT64_MAX)
        return false;
    if (self->recovered && self->lap_ns == 0) {
        self->lap_ns = self->next_ns;
        self->next_ns = 0;
    }
    const enum sluice_status status = visit_some(store, self);
    if (status == SLUICE_OK) {
        self->recovered = true;
        self->lap_ns = self->from_size = 0;
    } else if (status != SLUICE_AGAIN) {
        self->retry_ns = clock_monotonic_ns() + RETRY_NS;
    }
    return status == SLUICE_AGAIN;
}

struct request {
    struct store *store;
    struct place place;
    size_t key_size;
    char key[];
};

static void run_request(void *arg)
{
    struct request *request = arg;
    struct store *store = request->store;
    if (!store__failed(store) && store__has_upkeep_room(store) &&
        renew_page(store, request->place, (struct slice){request->key, request->key_size}))
        (void)store__write_upkeep(store, "repairing a copy of values");
    free(request);
}

bool renew_request(struct store *store, uint32_t group, struct slice key, uint64_t last)
{
    struct request *request = malloc(sizeof(*request) + key.size);
    if (request == NULL)
        return false;
    *request = (struct request){.store = store, .place = {group, last}, .key_size = key.size};
    memcpy(request->key, key.data, key.size);
    const bool queued = store__call(store, NULL, run_request, request);
    if (!queued)
        free(request);
    return queued;
}
