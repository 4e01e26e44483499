/* How the record cache is filled: with what is written, and after a start with the newest of what is there. Both are
 * the index thread's work, so no write comes between reading a record and keeping it.
 *
 * An object's first version begins no page. Many never get a second one, and would drive histories out. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/system/yield.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/cold/store__.h"

#define RECORD_BYTES 10u /* in the cache, about */
/* Work is counted in steps from one record to the next. */
#define SEEK_STEPS        32u
#define DELETED_STEPS_MAX 8192u           /* in a row, over what retention dropped and no merge has cleared away yet */
#define PIECE_NS          (2 * NS_PER_MS) /* between two looks at the queue */

void store__records_written(struct store *self, const struct store_item *item)
{
    const struct cold *cold = &self->cold;
    for (const struct item_made *made = item->made; made < item->made + item->made_count; made++) {
        cold_key bytes;
        const struct cold_record *record = &made->record;
        const struct slice key = store__made_key(item, made);
        const struct slice name = {bytes, cold__index_key(bytes, item->group->group, key, made->version)};
        schedule_note(&item->group->schedule, key, made->version, record->time, record->flags);
        if (made->stored)
            continue;
        key_filter_add(cold->filter, (struct slice){bytes, name.size - sizeof(uint64_t)}, made->version == 1);
        if (made->version == 1)
            records_forget(cold->records, name);
        else
            records_put(cold->records, name, record, (const char *)item->entry.body->data + record->type_offset);
    }
}

struct store_load {
    const struct cold *cold;
    rocksdb_readoptions_t *options;
    struct cursor cursor;    /* during a piece */
    uint64_t room, versions; /* how many the cache takes and the store has, about */
    uint64_t wanted;         /* of them, in this round */
    uint64_t steps, began_ns;
    /* Where it goes on: at this version of this object, or (0) behind the object. No key: before all of the group. */
    uint32_t group;
    struct hot_place object;
    uint64_t number;
    uint64_t from; /* the revision from which on the group's versions are wanted */
    struct cold_found page[RECORDS_PER_PAGE];
};

struct store_load *store__load_create(const struct cold *cold)
{
    uint64_t keys = 0;
    if (rocksdb_property_int(cold->db, "rocksdb.estimate-num-keys", &keys) != 0)
        return NULL;
    struct store_load *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->cold = cold;
    self->options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(self->options, 1);
    rocksdb_readoptions_set_fill_cache(self->options, 0);
    rocksdb_readoptions_set_max_skippable_internal_keys(self->options, DELETED_STEPS_MAX);
    self->room = cold->cache_bytes / RECORD_BYTES;
    self->wanted = self->room / 4;
    self->versions = keys * PAGE_ROWS_MAX; /* at most */
    self->began_ns = clock_monotonic_ns();
    return self;
}

void store__load_destroy(struct store_load *self)
{
    if (self == NULL)
        return;
    rocksdb_readoptions_destroy(self->options);
    free(self);
}

/* Where not all fits, each group has the same part of its log in the cache, the end. */
static uint64_t wanted_from(const struct store_load *self, uint32_t group)
{
    struct cold_state state;
    if (self->versions <= self->wanted || cold_state(self->cold, group, &state) != SLUICE_OK)
        return 1;
    return 1 + (uint64_t)((__uint128_t)state.applied * (self->versions - self->wanted) / self->versions);
}

/* To the top of the page, since versions may have come meanwhile. */
static void seek(struct store_load *self)
{
    const struct slice key = {self->object.key, self->object.size};
    if (self->number == 0)
        cursor_seek_past(&self->cursor, key);
    else
        cursor_seek(&self->cursor, key, self->number | (RECORDS_PER_PAGE - 1));
}

/* Notes the record at which the cursor stands as the next one. False: there is none. */
static bool note_next(struct store_load *self)
{
    if (!self->cursor.valid && !cursor_next_group(&self->cursor))
        return false;
    const struct slice key = self->cursor.key;
    const uint32_t group = self->cursor.group;
    self->number = self->cursor.number;
    if (group != self->group || self->object.size == 0)
        self->from = wanted_from(self, group);
    self->group = group;
    self->object.size = key.size;
    memcpy(self->object.key, key.data, key.size);
    return true;
}

/* Too many deleted records lie ahead: gives up the object's rest, or where they are other objects' the group's. */
static bool pass_deleted(struct store_load *self)
{
    self->steps += DELETED_STEPS_MAX;
    if (self->number != 0) {
        self->number = 0;
        return true;
    }
    self->object.size = 0;
    return self->group++ < UINT32_MAX;
}

static void step(struct store_load *self)
{
    cursor_next(&self->cursor);
    self->steps++;
}

/* Takes the record at which the iterator stands if it is that version's, whole and wanted, and moves on. */
static bool take(struct store_load *self, struct slice key, uint64_t number, struct cold_found *out)
{
    if (!cursor_in(&self->cursor, key) || cursor_copy(&self->cursor, out) != SLUICE_OK || out->number != number ||
        out->record.revision < self->from)
        return false;
    step(self);
    return true;
}

/* The index has an object's newest version first, a page wants the oldest first. */
static void load_page(struct store_load *self)
{
    cold_key name;
    const struct slice key = {self->object.key, self->object.size};
    uint64_t newest = self->number;
    uint32_t count = 0, most = (uint32_t)(newest < RECORDS_PER_PAGE ? newest : newest % RECORDS_PER_PAGE + 1);
    if (newest <= 1) {
        step(self);
        return;
    }
    while (count < most && take(self, key, newest - count, &self->page[count]))
        count++;
    for (uint32_t i = count; i-- > 0;) {
        size_t size = cold__index_key(name, self->group, key, newest - i);
        records_put(self->cold->records, (struct slice){name, size}, &self->page[i].record, self->page[i].type);
    }
    if (count < most && self->cursor.valid) { /* the rest is too old, gone or damaged */
        self->number = 0;
        self->steps += SEEK_STEPS;
        seek(self);
    }
}

/* The cache may be full sooner than was reckoned, and the last objects would get nothing. So a first round takes the
 * recent past of all, and a second one goes further back. False: there is no further one. */
static bool next_round(struct store_load *self)
{
    /* Only what the last round has loaded tells how much fits. */
    const uint64_t factor = self->cold->cache_bytes / (records_figures(self->cold->records).index_bytes + 1);
    const uint64_t wanted = self->wanted * MIN(factor, PAGE_ROWS_MAX);
    if (wanted <= self->wanted || self->versions <= self->wanted)
        return false;
    self->wanted = wanted;
    self->group = 0;
    self->object.size = 0;
    self->number = 0;
    return true;
}

/* However large the store is, the work is bounded by the cache's size. */
static bool has_enough(const struct store_load *self)
{
    uint64_t bytes_max = self->cold->cache_bytes;
    return self->steps >= 2 * self->room ||
           records_figures(self->cold->records).index_bytes >= bytes_max - bytes_max / 64;
}

bool store__load_piece(struct store_load *self)
{
    char *failure = NULL;
    uint64_t until_ns = clock_monotonic_ns() + PIECE_NS;
    cursor_init(&self->cursor, self->cold, self->group, self->options);
    seek(self);
    bool more = note_next(self);
    while (more) {
        load_page(self);
        more = note_next(self);
        yield_if_due();
        if (has_enough(self) || clock_monotonic_ns() >= until_ns)
            break;
    }
    rocksdb_iter_get_error(self->cursor.iterator, &failure);
    cursor_deinit(&self->cursor);
    if (failure != NULL && strstr(failure, "Result incomplete") == failure)
        more = pass_deleted(self);
    else if (failure != NULL) /* it is met again by who needs it, and dealt with then */
        LOG_WARN("store", "stopped loading the index into memory: %s", failure);
    else if (!more)
        more = next_round(self);
    rocksdb_free(failure);
    if (more && !has_enough(self))
        return true;
    uint64_t mebibytes = records_figures(self->cold->records).index_bytes >> 20;
    if (mebibytes > 0)
        LOG_INFO("store", "%llu MiB of the index are in memory after %llu ms", (unsigned long long)mebibytes,
                 (unsigned long long)((clock_monotonic_ns() - self->began_ns) / NS_PER_MS));
    return false;
}
