/* The window: applied entries that the index thread gathers before it writes them, so that they fill pages and blocks.
 * The WAL has them meanwhile, and the in-memory tier serves them. A group's part is written in one atomic batch.
 *
 * 1. Add each entry to its group's part, until the window is full or its time is over.
 * 2. Write the file blocks and the large values, then the batch that refers to them.
 * 3. Unpin those values, and publish the revision up to which readers may use the store.
 * 4. Compact the log, and merge the short pages that are due.
 *
 * Invariant: the window's counts are the sums over its groups. */
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/system/yield.h"
#include "core/versions/background.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/cold/store__.h"

#define WINDOW_VERSIONS    32768u
#define WINDOW_BYTES_MAX   (16u << 20)
#define WINDOW_BYTES_MIN   (1u << 20)
#define PREFETCH_REVISIONS 6u
#define WINDOW_CACHE_SHARE 4u
/* A packed entry and each of its versions count as so many bytes toward a flush, which bounds the time of a replay. */
#define REPLAY_BYTES 160u

static uint64_t versions_of(const struct store_item *item)
{
    return MAX(item->made_count, 1);
}

static uint64_t bytes_max(const struct store *self)
{
    return MIN(MAX(self->cold.cache_bytes / WINDOW_CACHE_SHARE, WINDOW_BYTES_MIN), WINDOW_BYTES_MAX);
}

/* What the item counts toward STORE_BATCH_BYTES_MAX. Frames that stay in their files count less, and may fill three
 * quarters of the window. */
static uint64_t large_bytes_of(struct store *self, const struct store_item *item)
{
    if (item->body_size <= STORE_SMALL_BYTES)
        return 0;
    if (!values_are_final(self, item->entry.body))
        return item->cost;
    return item->cost * STORE_BATCH_BYTES_MAX / MAX(bytes_max(self) / 4 * 3, STORE_BATCH_BYTES_MAX);
}

/* Frees the items, and returns what they add to a replay. */
static uint64_t retire(struct store *self, struct store_item **list)
{
    uint64_t bytes = 0, replayed = 0;
    while (*list != NULL) {
        struct store_item *item = *list;
        *list = store__next(item, STORE_HEAD_BYTES);
        if (!store__failed(self))
            store__records_written(self, item);
        self->window_versions -= versions_of(item);
        bytes += item->cost;
        replayed += item->type == ITEM_ENTRY ? REPLAY_BYTES * (1 + (uint64_t)item->made_count) : 0;
        store__item_destroy(item);
    }
    ASSERT(bytes <= self->window_bytes);
    self->window_bytes -= bytes;
    return replayed;
}

/* Returns the bytes that count toward a flush. */
static uint64_t write_records(struct store *self)
{
    char *failure = NULL;
    size_t size = 0;
    const uint64_t block_bytes = blocks_prepare(self);
    const uint64_t value_bytes = self->window_large_bytes > 0 ? values_write_batch(self) : 0;
    for (struct store_group *group = self->touched; group != NULL; group = group->next_touched) {
        store__group_encode(self, group);
        if (group->written > 0)
            store__state_encode(self, group);
        if (group->ingested > 0)
            store__progress_encode(self, group, 'P', group->ingested);
        group->ingested = 0;
        yield_if_due();
    }
    (void)rocksdb_writebatch_data(self->batch, &size);
    span_cache_toggle(self->cold.blocks);
    if (!store__failed(self))
        rocksdb_write(self->cold.db, self->write_options, self->batch, &failure);
    span_cache_toggle(self->cold.blocks);
    if (failure != NULL)
        store__fail(self, cold__error(&self->cold, "writing", failure));
    rocksdb_writebatch_clear(self->batch);
    values_publish(self);
    return size + block_bytes + value_bytes;
}

/* Writes the touched groups, and publishes what is readable now. */
static void write_touched(struct store *self)
{
    const uint64_t before = self->window_versions, bytes = write_records(self);
    uint64_t replayed = 0;
    for (struct store_group *group = self->touched; group != NULL; group = group->next_touched) {
        replayed += retire(self, &group->first);
        (void)retire(self, &group->first_dedup);
        self->window_large_bytes -= group->large_bytes;
        group->large_bytes = 0;
        values_indexed(group, group->written);
    }
    key_filter_maintain(self->cold.filter, &self->cold);

    pthread_mutex_lock(&self->mutex);
    for (struct store_group *group = self->touched; group != NULL && !store__failed(self);
         group = group->next_touched) {
        atomic_store(&group->indexed, group->written);
        group->news = true;
    }
    store__count_written(self, MAX(bytes, replayed));
    pthread_mutex_unlock(&self->mutex);
    store__ring_news(self);

    for (; self->touched != NULL; self->touched = self->touched->next_touched) {
        self->touched->touched = false;
        if (!store__failed(self))
            store__run_compact(self, self->touched);
    }
    if (!store__failed(self))
        merge_after_window(self, before - self->window_versions);
}

void store__window_write(struct store *self, struct store_group *group)
{
    struct store_group *others = NULL, **at = &others;
    if (group == NULL ? self->touched == NULL : !group->touched)
        return;
    if (group != NULL) {
        for (others = self->touched; *at != group;)
            at = &(*at)->next_touched;
        *at = group->next_touched;
        group->next_touched = NULL;
        self->touched = group;
    }
    write_touched(self);
    ASSERT(others != NULL || (self->window_versions == 0 && self->window_bytes == 0 && self->window_large_bytes == 0));
    self->touched = others;
}

/* A batch cannot be read back, so a group's revisions must rise within it. A snapshot can repeat or overtake others. */
static bool follows(const struct store_group *group, const struct store_item *item)
{
    if (item->type == ITEM_DEDUP)
        return item->upto == 0 || item->entry.index > group->last_deduplicated;
    return group->first == NULL || item->entry.index > group->last->entry.index;
}

static void add_entry(struct store_group *group, struct store_item *item)
{
    *(group->first == NULL ? &group->first : &group->last->next) = item;
    group->last = item;
    if (group->first == item)
        group->trailing = item;
    if (item->entry.index >= group->trailing->entry.index + PREFETCH_REVISIONS) {
        group->trailing->ahead = item;
        group->trailing->ahead_body = item->entry.body;
        group->trailing = group->trailing->next;
    }
    item->again = item->entry.index <= group->highest;
    group->highest = MAX(group->highest, item->entry.index);
    for (uint32_t i = 0; i < item->made_count; i++)
        group->oldest_time = MIN(group->oldest_time, item->made[i].record.time);
    if (item->type == ITEM_INGEST) {
        group->ingested = item->held;
        group->compacted = MIN(group->compacted, item->entry.index);
    } else {
        group->written = item->entry.index;
        group->written_time = item->entry.time;
    }
}

static bool is_full(const struct store *self)
{
    return self->window_versions >= WINDOW_VERSIONS || self->window_bytes >= bytes_max(self) ||
           self->window_large_bytes >= STORE_BATCH_BYTES_MAX;
}

/* Frames fill the window many times a second, which must not cut the pages and blocks of other shards short. */
void store__window_relieve(struct store *self, struct store_group *group)
{
    for (struct store_group *other = self->touched; other != NULL; other = other->next_touched)
        group = other->large_bytes > group->large_bytes ? other : group;
    if (self->window_large_bytes >= STORE_BATCH_BYTES_MAX)
        store__window_write(self, group);
    if (is_full(self))
        store__window_write(self, NULL);
}

bool store__window_add(struct store *self, struct store_item *item)
{
    struct store_group *group = item->group;
    if (!follows(group, item))
        store__window_write(self, group);
    if (self->touched == NULL)
        self->window_ends_ns = clock_monotonic_ns() + STORE_WINDOW_NS;
    if (!group->touched) {
        group->touched = true;
        group->oldest_time = UINT64_MAX;
        group->last_deduplicated = 0;
        group->next_touched = self->touched;
        self->touched = group;
    }
    if (item->type == ITEM_DEDUP) {
        *(group->first_dedup == NULL ? &group->first_dedup : &group->last_dedup->next) = item;
        group->last_dedup = item;
        group->last_deduplicated = MAX(group->last_deduplicated, item->upto);
    } else {
        add_entry(group, item);
    }
    self->window_versions += versions_of(item);
    const uint64_t large_bytes = large_bytes_of(self, item);
    group->large_bytes += large_bytes;
    self->window_large_bytes += large_bytes;
    self->window_bytes += item->cost;
    return is_full(self);
}
