/* Marks what RocksDB's records cover, for a sweep of the value files.
 *
 * 1. Mark the extents of the revisions that use the sweep's files, or of all revisions if those are unknown.
 * 2. Flush, and wait for older snapshots, so that no deleted extent can be seen again.
 * 3. Free the blocks without a mark.
 *
 * Invariants: a merged range covers each of its parts. A sweep without files, which skips step 2, frees nothing. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/audit.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"

#define STOP_LOOK_EVERY    4096u                                 /* extents */
#define FLUSH_MARGIN_BYTES (2 * (uint64_t)STORE_BATCH_BYTES_MAX) /* the index thread goes on meanwhile */
#define READERS_WAIT_NS    (10 * NS_PER_MS)
#define DUE_BYTES          (64u << 20)
#define DUE_BYTES_IF_FULL  (1u << 20)

/* A file that is missing or cut short has lost many values at once, so the node must not count as a whole replica. */
static void report_file(struct store *store, uint32_t number, enum sluice_status status)
{
    char path[PATH_MAX];
    if (atomic_load(&store->values_lost))
        return;
    values_path(path, store->path, number);
    LOG_ERROR("store", "%s is %s, and values are lost with it", path, status == SLUICE_RANGE ? "too short" : "missing");
    atomic_store(&store->values_lost, true);
    store__ring_news(store);
}

/* An extent that cannot be read may cover any block, so it ends the collection. */
static enum sluice_status mark_record(struct store *store, const rocksdb_iterator_t *iterator)
{
    struct slice key = {0}, record = {0};
    struct value_users user = {0};
    key.data = rocksdb_iter_key(iterator, &key.size);
    record.data = rocksdb_iter_value(iterator, &record.size);
    const size_t count = values_extent_count(key, record);
    if (count == 0 || key.size < COLD_HEAD_BYTES + sizeof(user.first) || !cold__group_at(iterator, 'L', &user.group))
        return SLUICE_CORRUPT;
    memcpy(&user.first, (const uint8_t *)key.data + COLD_HEAD_BYTES, sizeof(user.first));
    user.last = user.first = __builtin_bswap64(user.first);
    for (size_t i = 0; i < count; i++) {
        const struct value_span span = values_extent_span(record, i);
        const enum sluice_status status = value_sweep_mark(store->cold.values, span, user);
        if (status != SLUICE_OK)
            report_file(store, span.place.file, status);
    }
    return SLUICE_OK;
}

static enum sluice_status mark_range(struct store *store, struct slice from, struct slice end)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, 0);
    rocksdb_readoptions_set_iterate_upper_bound(options, end.data, end.size);
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(store->cold.db, options);
    enum sluice_status status = SLUICE_OK;
    rocksdb_iter_seek(iterator, from.data, from.size);
    for (uint64_t seen = 0; status == SLUICE_OK && rocksdb_iter_valid(iterator); seen++) {
        status = seen % STOP_LOOK_EVERY == 0 && store__stopping(store) ? SLUICE_CLOSED : mark_record(store, iterator);
        rocksdb_iter_next(iterator);
    }
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
    return failure != NULL ? cold__error(&store->cold, "listing extents", failure) : status;
}

static int by_first(const void *left, const void *right)
{
    const struct value_users *a = left, *b = right;
    if (a->group != b->group)
        return a->group < b->group ? -1 : 1;
    return (a->first > b->first) - (a->first < b->first);
}

static enum sluice_status mark(struct store *store, struct value_sweep *sweep)
{
    struct value_users *users = (struct value_users *)(void *)sweep->users.data;
    const size_t count = sweep->users.size / sizeof(*users);
    enum sluice_status status = SLUICE_OK;
    if (sweep->all)
        return mark_range(store, (struct slice){"L", 1}, (struct slice){"M", 1});
    if (count > 0)
        qsort(users, count, sizeof(*users), by_first);
    for (size_t i = 0; i < count && status == SLUICE_OK;) {
        cold_key from, end;
        struct value_users range = users[i];
        while (++i < count && users[i].group == range.group && users[i].first <= range.last + 1) {
            AUDIT(range.first <= users[i].first);
            range.last = MAX(range.last, users[i].last);
        }
        status = mark_range(store, (struct slice){from, cold__extent_key(from, range.group, range.first)},
                            (struct slice){end, cold__extent_key(end, range.group, range.last + 1)});
    }
    return status;
}

/* Deleted extents must not come back after a crash, nor be seen by a read that began earlier. Nor may a start
 * replay an entry that is no longer pinned. */
static enum sluice_status outlive_deleted(struct store *store)
{
    const uint64_t sequence = rocksdb_get_latest_sequence_number(store->cold.db);
    uint64_t total = 0;
    /* Little comes meanwhile on a node that refuses puts. */
    const uint64_t margin = atomic_load(&store->space_wanted) ? FLUSH_MARGIN_BYTES / 2 : FLUSH_MARGIN_BYTES;
    if (store__room(store, &total) <
        store__property(store, "rocksdb.cur-size-all-mem-tables") + margin - store->borrowed_bytes)
        return SLUICE_STORAGE_FULL;
    store__flush_now(store);
    for (;;) {
        const uint64_t oldest = store__property(store, "rocksdb.oldest-snapshot-sequence");
        if (oldest == 0 || oldest >= sequence)
            return (enum sluice_status)atomic_load(&store->error);
        if (store__stopping(store))
            return SLUICE_CLOSED;
        (void)nanosleep(&(const struct timespec){.tv_nsec = READERS_WAIT_NS}, NULL);
    }
}

static bool stops(void *arg)
{
    return store__stopping(arg);
}

enum sluice_status values_collect(struct store *store, uint64_t *freed_bytes)
{
    struct value_files *files = store->cold.values;
    struct value_sweep sweep;
    if (files == NULL)
        return SLUICE_OK;
    enum sluice_status status = value_sweep_begin(files, &sweep);
    if (status == SLUICE_OK)
        status = mark(store, &sweep);
    const bool marked = status == SLUICE_OK;
    if (status == SLUICE_OK && sweep.files.size > 0)
        status = outlive_deleted(store);
    if (status == SLUICE_OK)
        status = value_sweep_free(files, &sweep, stops);
    AUDIT(sweep.files.size > 0 || sweep.freed_bytes == 0);
    *freed_bytes += sweep.freed_bytes;
    value_sweep_end(files, &sweep, marked);
    return status;
}

bool values_collection_due(struct store *store)
{
    const uint64_t due = atomic_load(&store->space_wanted) ? DUE_BYTES_IF_FULL : DUE_BYTES;
    return store->cold.values != NULL && value_files_figures(store->cold.values).dead_bytes >= due;
}
