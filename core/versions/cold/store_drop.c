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
    memset(self, 0, offsetof(struct store_drop, trimmer));
    self->store = store;
    self->group = group;
    page_trimmer_init(&self->trimmer, store, group);
}

void store__drop_version(struct store_drop *self, struct slice key, const struct store_version *version)
{
    struct store *store = self->store;
    const struct dropped dropped = {version->revision, version->time, version->value_size};
    const bool in_run = version->packed && page_in_run(version->flags);
    cold_key name;
    if (self->status == SLUICE_OK)
        self->status = bytes_reserve(&self->entries, sizeof(dropped));
    if (self->status == SLUICE_OK && !version->alone)
        self->status = page_trimmer_remove(&self->trimmer, key, version->number);
    if (self->status != SLUICE_OK)
        return;
    self->status = bytes_append(&self->entries, &dropped, sizeof(dropped));
    size_t size = cold__index_key(name, self->group, key, version->number);
    records_forget(store->cold.records, (struct slice){name, size});
    if (version->alone)
        rocksdb_writebatch_delete(store->batch, (const char *)name, size);
    if (in_run ? version->alone : version_is_clocked(version->flags)) {
        size = cold__clock_key(name, self->group, key, in_run ? COLD_CLOCK_RUNS : cold__clock_of(version->flags),
                               version->object_time, version->number);
        rocksdb_writebatch_delete(store->batch, (const char *)name, size);
    }
    self->count++;
    self->bytes += version->value_size + (version->alone ? RECORD_COST : PACKED_COST);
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

void store__drop_end(struct store_drop *self, bool purge)
{
    struct dropped *versions = (struct dropped *)(void *)self->entries.data;
    page_trimmer_deinit(&self->trimmer);
    if (self->count > 0)
        qsort(versions, self->count, sizeof(*versions), by_revision);
    for (size_t from = 0, to = 0; from < self->count; from = to) {
        while (to < self->count && versions[to].revision / SPAN_SLOTS == versions[from].revision / SPAN_SLOTS)
            to++;
        drop_in_span(self, versions + from, to - from, purge);
    }
    bytes_free(&self->entries);
}
