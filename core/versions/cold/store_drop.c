/* Removes versions from the index, and each entry with the last version that it made. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/versions/cold/store__.h"

#define RECORD_COST 128u /* of a version and its entry, beside the value */
#define PACKED_COST 32u

struct dropped {
    uint64_t revision, time;
    uint32_t value_size;
};

void store__drop_begin(struct store_drop *self, struct store *store, uint32_t group)
{
    memset(self, 0, offsetof(struct store_drop, cursor));
    self->store = store;
    self->group = group;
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
        pages_trim(self->store, cursor, self->removed);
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
        if (self->run.number != 0)
            delete_place(self, COLD_CLOCK_RUNS, &self->run);
    }
    memset(self->removed, 0, sizeof(self->removed));
    self->run.number = self->removed_count = 0;
}

void store__drop_version(struct store_drop *self, struct slice key, const struct store_version *version)
{
    const struct dropped dropped = {version->revision, version->time, version->value_size};
    cold_key name;
    if (version->number - version->row != self->first || key.size != self->key.size ||
        memcmp(key.data, self->key.key, key.size) != 0) {
        end_page(self);
        self->first = version->number - version->row;
        self->rows = version->rows;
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

/* The previous release needs the marks to search quickly. */
static void drop_mark(const struct store_drop *self, const struct dropped *version, bool may_be_large)
{
    cold_key key;
    if ((version->revision % COLD_MARK_EVERY == 0 || may_be_large) &&
        atomic_load(&self->store->format) >= COLD_FORMAT_VALUES)
        rocksdb_writebatch_delete(self->store->batch, (const char *)key,
                                  cold__mark_key(key, self->group, version->time, version->revision));
}

/* An entry whose count cannot be read stays. `moved`: out of a block, which the revision's extent may belong to. */
static void drop_record(const struct store_drop *self, const struct dropped *version, uint32_t versions, bool moved)
{
    struct store *store = self->store;
    cold_key key;
    uint32_t left = 0;
    const enum sluice_status status = cold__count(&store->cold, self->group, version->revision, &left);
    const bool several = status == SLUICE_OK;
    if (!several && status != SLUICE_NOT_FOUND)
        return;
    if (left > versions) {
        store__count_encode(store, self->group, version->revision, left - versions);
        return;
    }
    if (several)
        rocksdb_writebatch_delete(store->batch, (const char *)key,
                                  cold__count_key(key, self->group, version->revision));
    if (several && !moved && version->value_size < VALUE_BYTES_MIN) /* another of its versions may have been large */
        values_entry_drop(store, self->group, version->revision);
    store__entry_delete(store, self->group, version->revision, moved ? 0 : version->value_size);
    drop_mark(self, version, several || version->value_size >= COLD_MARK_BYTES / 2);
}

/* Each count is changed once, since the batch cannot be read back. */
static void drop_in_span(const struct store_drop *self, const struct dropped *versions, size_t count, bool purge)
{
    struct span span;
    bool changed = false, emptied = false;
    if (span_read(&self->store->cold, self->group, versions[0].revision, &span) != SLUICE_OK)
        return;
    for (size_t from = 0, to = 0; from < count; from = to) {
        const size_t slot = versions[from].revision - span.first;
        while (to < count && versions[to].revision == versions[from].revision)
            to++;
        if (span.left[slot] == 0) {
            drop_record(self, &versions[from], (uint32_t)(to - from), span.block[slot] != 0);
            continue;
        }
        span.left[slot] -= MIN(span.left[slot], to - from);
        changed = true;
        emptied = emptied || span.left[slot] == 0;
        if (span.left[slot] == 0)
            drop_mark(self, &versions[from], false);
    }
    span.flags |= purge && emptied ? SPAN_URGENT : 0;
    if (changed)
        blocks_put_span(self->store, &span, emptied);
}

static int by_revision(const void *left, const void *right)
{
    const uint64_t a = ((const struct dropped *)left)->revision, b = ((const struct dropped *)right)->revision;
    return (a > b) - (a < b);
}

/* Value files are collected by themselves, so what they lose is no reason to rewrite the tables. */
static void deduct_extents(struct store_drop *self, size_t from)
{
    const struct bytes *dropped = &self->store->values.dropped;
    const uint64_t least = (uint64_t)self->count * RECORD_COST;
    for (; from < dropped->size && self->bytes > least; from += sizeof(struct value_span)) {
        const struct value_span *span = (const void *)(dropped->data + from);
        self->bytes -= MIN(span->size, self->bytes - least);
    }
}

void store__drop_end(struct store_drop *self, bool purge)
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
        drop_in_span(self, versions + from, to - from, purge);
    }
    deduct_extents(self, extents_from);
    bytes_free(&self->entries);
}
