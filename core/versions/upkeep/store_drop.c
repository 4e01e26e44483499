/* Removes versions from the index, and each entry with the last version that it made.
 *
 * 1. Gather a page's removed versions, and delete their records in the event-time index.
 * 2. Delete the page and its copy, or rewrite them with what is left.
 * 3. By revision, lower each entry's count of versions. Delete the entry at zero, or else count its dead bytes.
 *
 * An entry whose directory or count is unreadable must hold up neither retention nor a purge. A record of kind 'U' then
 * stands for its removed versions, until the entry can follow. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/versions/cold/store__.h"

#define RECORD_COST   128u /* of a version and its entry, beside the value */
#define PACKED_COST   32u
#define RETRY_NS      (10 * NS_PER_S)
#define RETRY_ENTRIES 256u /* are removed in one step */

struct dropped {
    uint64_t revision, time;
    uint32_t value_size, key_size;
};

/* The value of a record of kind 'U'. */
struct deferred {
    uint32_t seal, value_size;
    uint64_t time, versions;
};
_Static_assert(sizeof(struct deferred) == 24, "frozen layout");

void store__drop_begin(struct store_drop *self, struct store *store, uint32_t group, bool purge)
{
    memset(self, 0, offsetof(struct store_drop, cursor));
    self->store = store;
    self->group = group;
    self->purge = purge;
    cursor_init(&self->cursor, &store->cold, group, store->cold.point);
}

static void delete_place(const struct store_drop *self, enum cold_clock_kind kind, const struct store_version *version)
{
    cold_key name;
    const struct slice key = {self->key.key, self->key.size};
    rocksdb_writebatch_delete(self->store->batch, (const char *)name,
                              cold__clock_key(name, self->group, key, kind, version->object_time, version->number));
}

/* If the page cannot be read again, its versions stay, and so do their entries. */
static void trim_page(struct store_drop *self, struct slice key)
{
    struct cursor *cursor = &self->cursor;
    cursor_seek(cursor, key, self->first);
    if (cursor_in(cursor, key) && cursor->page.first == self->first && cursor_row(cursor) != NULL) {
        pages_trim(self->store, cursor, self->removed, self->purge);
        return;
    }
    const enum sluice_status status = cursor_status(cursor);
    self->status = status != SLUICE_OK ? status : SLUICE_CORRUPT;
    self->count -= self->removed_count;
}

static void end_page(struct store_drop *self)
{
    cold_key name;
    const struct slice key = {self->key.key, self->key.size};
    if (self->removed_count == 0)
        return;
    if (self->removed_count < self->rows) {
        trim_page(self, key);
    } else {
        rocksdb_writebatch_delete(self->store->batch, (const char *)name,
                                  cold__index_key(name, self->group, key, self->first));
        pages_delete_copy(self->store, self->group, key, self->first + self->rows - 1, self->copy_parts);
        if (self->run.number != 0)
            delete_place(self, COLD_CLOCK_RUNS, &self->run);
    }
    memset(self->removed, 0, sizeof(self->removed));
    self->run.number = self->removed_count = 0;
}

void store__drop_version(struct store_drop *self, struct slice key, const struct store_version *version)
{
    const struct dropped dropped = {version->revision, version->time, version->value_size, (uint32_t)key.size};
    cold_key name;
    if (version->number - version->row != self->first || key.size != self->key.size ||
        memcmp(key.data, self->key.key, key.size) != 0) {
        end_page(self);
        self->first = version->number - version->row;
        self->rows = version->rows;
        self->copy_parts = version->copy_parts;
        self->key.size = key.size;
        memcpy(self->key.key, key.data, key.size);
    }
    if (self->status == SLUICE_OK)
        self->status = bytes_append(&self->entries, &dropped, sizeof(dropped));
    if (self->status != SLUICE_OK)
        return;
    ASSERT(!self->removed[version->row]);
    self->removed[version->row] = true;
    self->removed_count++;
    self->count++;
    self->bytes += version->value_size + (version->rows == 1 ? RECORD_COST : PACKED_COST);
    records_forget(self->store->cold.records,
                   (struct slice){name, cold__index_key(name, self->group, key, version->number)});
    if (version->packed && page_in_run(version->flags))
        self->run = self->run.number == 0 ? *version : self->run;
    else if (version_is_clocked(version->flags))
        delete_place(self, cold__clock_of(version->flags), version);
}

static void drop_mark(const struct store_drop *self, const struct dropped *version, bool may_be_large)
{
    cold_key key;
    if (version->revision % COLD_MARK_EVERY == 0 || may_be_large)
        rocksdb_writebatch_delete(self->store->batch, (const char *)key,
                                  cold__mark_key(key, self->group, version->time, version->revision));
}

/* False: the count is unreadable. `moved`: out of a block, which the revision's extent may belong to. */
static bool drop_record(const struct store_drop *self, const struct dropped *version, uint32_t versions, bool moved,
                        bool *stays)
{
    struct store *store = self->store;
    cold_key key;
    uint32_t left = 0;
    const enum sluice_status status = cold__count(&store->cold, self->group, version->revision, &left);
    const bool several = status == SLUICE_OK;
    if (!several && status != SLUICE_NOT_FOUND)
        return false;
    *stays = left > versions;
    if (*stays) {
        store__count_encode(store, self->group, version->revision, left - versions);
        return true;
    }
    if (several)
        rocksdb_writebatch_delete(store->batch, (const char *)key,
                                  cold__count_key(key, self->group, version->revision));
    if (!moved)
        values_entry_drop(store, self->group, version->revision);
    store__entry_delete(store, self->group, version->revision, moved ? 0 : version->value_size);
    drop_mark(self, version, several || version->value_size >= COLD_MARK_BYTES / 2);
    return true;
}

/* A directory while its entries lose versions. */
struct open_span {
    struct span span;
    struct tally tally;
    bool readable, changed, emptied;
};

static void open_span(const struct store_drop *self, uint64_t revision, struct open_span *out)
{
    out->readable = span_read(&self->store->cold, self->group, revision, &out->span) == SLUICE_OK;
    out->changed = out->emptied = false;
    tally_read(&self->store->cold, self->group, revision, &out->tally);
}

/* NULL: it is not open, and its next opening looks at all of its tallies. */
static struct store_group *group_of(const struct store_drop *self)
{
    pthread_mutex_lock(&self->store->mutex);
    struct store_group *group = self->store->groups;
    while (group != NULL && group->group != self->group)
        group = group->next;
    pthread_mutex_unlock(&self->store->mutex);
    return group;
}

static void close_span(const struct store_drop *self, struct open_span *open, bool purge)
{
    open->span.flags |= purge && open->emptied ? SPAN_URGENT : 0;
    if (open->changed)
        blocks_put_span(self->store, &open->span, open->emptied);
    struct store_group *group = open->tally.changed ? group_of(self) : NULL;
    if (group != NULL)
        tally_submit(group, &open->tally);
    else
        tally_put(self->store, &open->tally);
}

/* What an entry loses. */
struct loss {
    uint32_t versions;
    uint64_t bytes;
    bool purged;
};

/* False: something is unreadable, and nothing has changed. */
static bool drop_of_entry(const struct store_drop *self, struct open_span *open, const struct dropped *version,
                          struct loss loss)
{
    struct span *span = &open->span;
    const size_t slot = version->revision % SPAN_SLOTS;
    bool stays = false;
    if (!open->readable)
        return false;
    if (span->left[slot] > 0) {
        span->left[slot] -= MIN(span->left[slot], loss.versions);
        stays = span->left[slot] > 0;
        open->changed = true;
        open->emptied = open->emptied || !stays;
        if (!stays)
            drop_mark(self, version, false);
    } else if (!drop_record(self, version, loss.versions, span->block[slot] != 0, &stays)) {
        return false;
    }
    if (stays)
        tally_add(&open->tally, version->revision, loss.bytes, loss.purged);
    else
        tally_clear(&open->tally, version->revision);
    return true;
}

static void defer(struct store_drop *self, const struct dropped *version, uint32_t versions)
{
    struct store *store = self->store;
    cold_key key;
    const uint64_t nonce = random_os();
    const size_t size = cold__revision_key(key, 'U', self->group, version->revision);
    const struct slice name = {key, size + sizeof(nonce)};
    struct deferred deferred = {.value_size = version->value_size, .time = version->time, .versions = versions};
    memcpy(key + size, &nonce, sizeof(nonce));
    cold__seal(name, (uint8_t *)&deferred, sizeof(deferred));
    rocksdb_writebatch_put(store->batch, name.data, name.size, (const char *)&deferred, sizeof(deferred));
    store->deferred_ns = MIN(store->deferred_ns, clock_monotonic_ns() + RETRY_NS);
    self->deferred = true;
}

/* Each count is changed once, since the batch cannot be read back. */
static void drop_in_span(struct store_drop *self, const struct dropped *versions, size_t count, bool purge)
{
    struct open_span open;
    open_span(self, versions[0].revision, &open);
    for (size_t from = 0, to = 0; from < count; from = to) {
        struct loss loss = {.purged = purge};
        for (; to < count && versions[to].revision == versions[from].revision; to++, loss.versions++)
            loss.bytes += wire_operation_bytes(versions[to].key_size, 0, versions[to].value_size);
        if (!drop_of_entry(self, &open, &versions[from], loss))
            defer(self, &versions[from], loss.versions);
    }
    close_span(self, &open, purge);
}

/* Writes the batch. False: the record stays. */
static bool drop_deferred(const struct store_drop *self, struct open_span *open, struct slice name, struct slice stored,
                          uint64_t revision)
{
    struct deferred deferred;
    if (stored.size != sizeof(deferred) || !cold__is_sealed(name, stored))
        return false;
    memcpy(&deferred, stored.data, sizeof(deferred));
    if (!drop_of_entry(self, open, &(struct dropped){revision, deferred.time, deferred.value_size, 0},
                       (struct loss){.versions = (uint32_t)deferred.versions, .bytes = 1, .purged = true}))
        return false;
    close_span(self, open, false);
    rocksdb_writebatch_delete(self->store->batch, name.data, name.size);
    return store__write_upkeep(self->store, "dropping history");
}

void store__drop_deferred(struct store *self)
{
    struct store_drop drop = {.store = self};
    struct cold_range range = {.from = "U", .from_size = 1, .end = "V", .end_size = 1};
    struct slice name, stored;
    uint32_t done = 0;
    bool left = false;
    cold__range_open(&range, &self->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); done < RETRY_ENTRIES && cold__range_at(&range, &name, &stored);) {
        cold_key next;
        struct open_span open;
        const uint64_t revision = cold__key_revision(name);
        (void)cold__group_at(range.iterator, 'U', &drop.group);
        open_span(&drop, revision, &open);
        if (drop_deferred(&drop, &open, name, stored, revision))
            done++;
        else
            left = true;
        if (open.readable)
            rocksdb_iter_next(range.iterator);
        else
            rocksdb_iter_seek(range.iterator, (const char *)next,
                              span_key(next, 'U', drop.group, revision + SPAN_SLOTS));
    }
    left = cold__range_close(&range, &self->cold) != SLUICE_OK || left;
    self->deferred_ns = done == RETRY_ENTRIES ? 0 : left ? clock_monotonic_ns() + RETRY_NS : UINT64_MAX;
}

static int by_revision(const void *left, const void *right)
{
    const uint64_t a = ((const struct dropped *)left)->revision, b = ((const struct dropped *)right)->revision;
    return (a > b) - (a < b);
}

/* Value files are collected by themselves, so what they lose is no reason to rewrite the tables. */
static void deduct_extents(struct store_drop *self, size_t from)
{
    const uint64_t least = (uint64_t)self->count * RECORD_COST, freed = values_dropped_since(self->store, from);
    if (self->bytes > least)
        self->bytes -= MIN(freed, self->bytes - least);
}

void store__drop_end(struct store_drop *self)
{
    struct dropped *versions = (struct dropped *)(void *)self->entries.data;
    const size_t extents_from = self->store->values.dropped.size;
    end_page(self);
    cursor_deinit(&self->cursor);
    if (self->count > 0)
        qsort(versions, self->count, sizeof(*versions), by_revision);
    for (size_t from = 0, to = 0; from < self->count; from = to) {
        while (to < self->count && versions[to].revision / SPAN_SLOTS == versions[from].revision / SPAN_SLOTS)
            to++;
        drop_in_span(self, versions + from, to - from, self->purge);
    }
    deduct_extents(self, extents_from);
    bytes_free(&self->entries);
    struct store_group *group = self->purge ? group_of(self) : NULL;
    if (group != NULL)
        trim_purged(group);
}
