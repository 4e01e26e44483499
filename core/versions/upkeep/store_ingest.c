/* What the index thread does for snapshots, compaction and repair. */
#include <string.h>
#include <sys/param.h>

#include "core/base/log/log.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"

#define COMPACT_BATCH 4096u

/* Follows an ITEM_CALL. */
struct item_call {
    void (*call)(void *arg);
    void *arg;
};

bool store__call(struct store *store, struct store_group *group, void (*call)(void *arg), void *arg)
{
    struct store_item *item = memory__allocate_zeroed(1, sizeof(*item) + sizeof(struct item_call));
    if (item == NULL)
        return false;
    item->type = ITEM_CALL;
    item->group = group;
    memcpy(item->made, &(struct item_call){call, arg}, sizeof(struct item_call));
    const bool pushed = store__queue_now(store, item);
    if (!pushed)
        store__item_destroy(item);
    return pushed;
}

void store__run_call(const struct store_item *item)
{
    const struct item_call *asked = (const void *)item->made;
    asked->call(asked->arg);
}

/* The record was verified when the group was opened. If it cannot be read now, it is of no generation. */
uint32_t store__generation(struct store_group *group)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    struct cold_progress progress;
    size_t size = 0;
    if (group->generation_known)
        return atomic_load(&group->generation);
    const struct slice name = {key, cold__head(key, 'P', group->group)};
    if (cold__get_short(&group->store->cold, name, stored, &size) != SLUICE_OK || size != sizeof(progress))
        return UINT32_MAX;
    memcpy(&progress, stored, sizeof(progress));
    store__set_generation(group, progress.generation);
    return progress.generation;
}

void store__set_generation(struct store_group *group, uint32_t generation)
{
    atomic_store(&group->generation, generation);
    group->generation_known = true;
}

void store__run_finish(struct store *self, const struct store_item *item)
{
    struct store_group *group = item->group;
    /* One batch lies in one memtable, and that is flushed whole: all of it becomes durable, or nothing. */
    if (!store__stale_encode(self, item))
        return;
    store__forget_sweep_marks(self);
    store__delete_kind(self, 'F', group->group);
    for (uint32_t i = 0; i < item->fact_count; i++)
        store__fact_encode(self, group->group, item->facts[i].name, item->facts[i].value.data,
                           item->facts[i].value.size);
    group->written = item->upto;
    group->written_time = item->time;
    store__state_encode(self, group);
    store__progress_encode(self, group, 'R', item->upto);
    store__delete_kind(self, 'P', group->group);
    if (item->held > item->upto)
        store__progress_encode(self, group, 'P', item->held); /* what an attempt brought that did not count */
    if (store__write_now(self, "ending a snapshot") && !item->defers_flush)
        store__flush_now(self);
    values_indexed(group, item->upto);
}

void store__run_discard(struct store *self, struct store_group *group)
{
    cold_key from, end;
    enum sluice_status status = store__versions_discard(self, group);
    if (status == SLUICE_OK)
        status = store__dedup_discard(self, group);
    if (status != SLUICE_OK) {
        rocksdb_writebatch_clear(self->batch);
        store__fail(self, status);
        return;
    }
    for (const char *kind = "DETUW"; *kind != '\0'; kind++) /* of entries that have no version */
        rocksdb_writebatch_delete_range(self->batch, (const char *)from,
                                        cold__revision_key(from, *kind, group->group, group->written + 1),
                                        (const char *)end, cold__revision_key(end, *kind, group->group, UINT64_MAX));
    rocksdb_writebatch_delete_range(self->batch, (const char *)from,
                                    cold__mark_key(from, group->group, group->written_time, group->written + 1),
                                    (const char *)end, cold__mark_key(end, group->group, UINT64_MAX, UINT64_MAX));
    store__delete_kind(self, 'P', group->group);
    store__forget_sweep_marks(self);
    (void)store__write_upkeep(self, "discarding a snapshot");
}

static void repair_record(struct store *self, const struct store_item *item)
{
    struct value_extent extent;
    struct value_set *values = NULL;
    if (item->entry.body != NULL &&
        values_extent_find(&self->cold, item->group->group, item->entry.index, &extent) == SLUICE_OK)
        values = values_write_one(self, item->entry.body, NULL);
    store__entry_replace(self, item->group->group, &item->entry, values);
}

/* Retention or a purge may have removed the entry while a peer was sending it. */
static bool was_removed(const struct store *self, const struct store_item *item)
{
    const struct store_group *group = item->group;
    uint64_t gaps = 0;
    uint32_t left = 0;
    return cold_progress(&self->cold, 'R', group->group, group->epoch, &gaps) == SLUICE_OK &&
           item->entry.index <= gaps &&
           cold_entry_versions(&self->cold, group->group, item->entry.index, &left) == SLUICE_OK && left == 0;
}

void store__run_repair(struct store *self, const struct store_item *item)
{
    struct span span;
    if (was_removed(self, item))
        return;
    if (span_read(&self->cold, item->group->group, item->entry.index, &span) != SLUICE_OK) {
        atomic_store(&self->damaged, true); /* a directory is a part of the index */
        return;
    }
    if (span.block[item->entry.index - span.first] == 0) {
        repair_record(self, item);
    } else {
        blocks_move_out(self, &span, &item->entry);
        span.flags |= SPAN_URGENT;
        blocks_put_span(self, &span, true);
    }
    tally_repaired(item->group, &item->entry);
    if (store__write_now(self, "writing a repaired entry"))
        store__flush_now(self);
}

void store__compact_entry(struct store *self, uint32_t group, uint64_t revision)
{
    cold_key key;
    rocksdb_writebatch_delete(self->batch, (const char *)key, cold__entry_key(key, group, revision));
    rocksdb_writebatch_delete(self->batch, (const char *)key, cold__dropable_key(key, group, revision));
}

void store__run_compact(struct store *self, struct store_group *group)
{
    const uint64_t upto = group->compact_upto;
    struct cold_range range;
    struct slice name, nothing;
    uint32_t count = 0;
    bool ok = true;
    if (upto == 0 || (group->first != NULL && upto >= group->first->entry.index))
        return;
    group->compact_upto = 0;
    trim_compacted(group);
    range.from_size = cold__dropable_key(range.from, group->group, MIN(group->compacted, upto));
    range.end_size = cold__dropable_key(range.end, group->group, upto + 1);
    /* Before anything is missing it is said that something may be. */
    store__progress_encode(self, group, 'R', group->compact_gaps);
    cold__range_open(&range, &self->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); ok && cold__range_at(&range, &name, &nothing);
         rocksdb_iter_next(range.iterator)) {
        store__compact_entry(self, group->group, cold__key_revision(name));
        if (++count % COMPACT_BATCH == 0)
            ok = store__write_now(self, "compacting");
    }
    if (cold__range_close(&range, &self->cold) == SLUICE_OK) /* else nothing is lost: what could not be read stays */
        group->compacted = upto;
    if (ok)
        ok = store__write_now(self, "compacting");
    if (ok && count > 0)
        LOG_DEBUG("store", "group=%u %u entries without versions were dropped", group->group, count);
}
