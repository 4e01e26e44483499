/* Decides which values of the index thread's batch stay in value files, and writes those that the WAL has not.
 *
 * 1. Adopt the extents that the WAL refers to, unless their values compress.
 * 2. Write the other large values, and sync once.
 * 3. Keep all of them pinned until RocksDB has the batch. Only then report the dropped extents for a sweep. */
#include <sys/param.h>

#include "core/versions/cold/store__.h"
#include "core/versions/values/hints.h"

#define RECENT_SLOTS (128u << 10) /* of 16 bytes */
#define AMPLE_BYTES  (UINT64_C(4) << 30)
/* RocksDB takes values that it would shrink to so many eighths. It would keep a shared one at least twice. */
#define EIGHTHS        7u
#define SHARED_EIGHTHS 4u
/* Bytes in value files count so much less toward a flush: they take no memory, but hold back the WAL. */
#define DISCOUNT            4u
#define LOGGED_DISCOUNT_MAX 16u

/* Without room beside the reserve, values go to the WAL and to RocksDB, which both wait for room. */
static enum value_space space_for(void *arg, uint64_t bytes)
{
    const struct store *store = arg;
    uint64_t total = 0;
    const uint64_t room = store__room(store, &total), needed = atomic_load(&store->reserve_bytes) + bytes;
    if (room < needed)
        return VALUE_SPACE_NONE;
    if (atomic_load(&store->damaged))
        return VALUE_SPACE_TIGHT; /* collections may fail then */
    return room - needed < total / 8 + AMPLE_BYTES ? VALUE_SPACE_TIGHT : VALUE_SPACE_AMPLE;
}

enum sluice_status values_open(struct store *store, const struct store_options *options)
{
    const struct value_files_options files = {
        .device = options->value_device != NULL ? *options->value_device : value_device_directory(store->path),
        .threads = true,
        .bytes_min = VALUE_BYTES_MIN,
        .recent_slots = RECENT_SLOTS,
        .space = space_for,
        .find_hint = hints_find,
        .arg = store};
    store->cold.values = NULL;
    if (options->memory && options->value_device == NULL)
        return SLUICE_OK;
    return value_files_open(&files, &store->cold.values);
}

void values_close(struct store *store)
{
    values_publish(store);
    value_files_close(store->cold.values);
    bytes_free(&store->values.sets);
    bytes_free(&store->values.dropped);
}

struct value_files *store_value_files(struct store *self)
{
    return self->cold.values;
}

uint64_t store_applied(const struct store *self, uint32_t group, uint64_t epoch)
{
    struct cold_state state;
    const enum sluice_status status = cold_state(&self->cold, group, &state);
    if (status == SLUICE_CORRUPT)
        return UINT64_MAX; /* the group cannot be opened */
    if (status != SLUICE_OK || state.epoch < epoch)
        return 0;
    return state.epoch == epoch ? state.applied : UINT64_MAX;
}

static bool usable(struct store *store)
{
    return store->cold.values != NULL && !store__failed(store);
}

static bool is_long_enough(const struct buf *body)
{
    return body->size >= VALUE_BUNDLE_BYTES_MIN;
}

static struct value_set **held_sets(const struct store *store, size_t *count)
{
    *count = store->values.sets.size / sizeof(struct value_set *);
    return (struct value_set **)(void *)store->values.sets.data;
}

/* Takes the reference, and keeps it until the batch is written if the set is `wanted`. */
static struct value_set *hold(struct store *store, struct value_set *set, bool wanted)
{
    if (wanted && bytes_append(&store->values.sets, (const void *)&set, sizeof(struct value_set *)) == SLUICE_OK)
        return set;
    value_set_release(set);
    return NULL;
}

/* A body without large puts, such as a long patch, goes to a file as it is. */
static struct value_set *write_body(struct store *store, struct buf *body)
{
    struct value_set *set = value_set_of_command(store->cold.values, body);
    if (set == NULL && body->size > SPAN_BODY_BYTES_MAX)
        set = value_set_of_body(store->cold.values, body);
    set = hold(store, set, set != NULL && !value_set_compresses(set, EIGHTHS));
    if (set == NULL)
        return NULL;
    /* A client's value finds a lambda's earlier copy only once that is durable. */
    size_t count = 0;
    struct value_set *const *sets = held_sets(store, &count);
    if (!set->derived && count > 1 && sets[count - 2]->derived)
        value_files_sync(store->cold.values);
    value_set_write(set);
    return set;
}

/* The records must go with the entry's last version: see store_drop.c. */
static bool may_have_records(const struct store_item *item)
{
    return item->made_count > 0 && item->form == FORM_RECORD && is_long_enough(item->entry.body);
}

/* Returns a reference, or NULL. */
static struct value_set *logged_set(struct store *store, const struct buf *body)
{
    struct value_set *logged = value_set_find(store->cold.values, body);
    if (logged != NULL)
        value_set_await(logged); /* the other replicas can commit an entry before this one has written it */
    return logged;
}

bool values_are_logged(struct store *store, const struct buf *body)
{
    struct value_set *logged = is_long_enough(body) && usable(store) ? logged_set(store, body) : NULL;
    const bool any = logged != NULL && value_set_bytes(logged) > 0;
    value_set_release(logged);
    return any;
}

static struct value_set *values_of(struct store *store, const struct store_item *item)
{
    struct value_set *logged = logged_set(store, item->entry.body);
    /* A lost value keeps its place, because a read error may pass. */
    if (logged != NULL && value_set_bytes(logged) > 0)
        return hold(store, logged,
                    logged->lost ||
                        !value_set_compresses(logged, atomic_load(&logged->shared) ? SHARED_EIGHTHS : EIGHTHS));
    value_set_release(logged);
    return item->entry.lost ? NULL : write_body(store, item->entry.body);
}

bool values_are_final(struct store *store, const struct buf *body)
{
    if (!is_long_enough(body) || !usable(store))
        return false;
    struct value_set *set = value_set_find(store->cold.values, body);
    bool stays = set != NULL && atomic_load(&set->done) && body->size - value_set_bytes(set) <= STORE_SMALL_BYTES;
    for (uint32_t i = 0; stays && i < set->count; i++)
        stays = (uint64_t)set->parts[i].packed_size * 8 > (uint64_t)set->parts[i].span.size * EIGHTHS;
    value_set_release(set);
    return stays;
}

/* Values that the WAL only refers to take no room there. A replay reads them into memory, so the cache bounds them. */
static uint64_t discount_of(const struct store *store, const struct value_set *set)
{
    return set->findable ? MIN(MAX(store->cold.cache_bytes / STORE_FLUSH_BYTES, DISCOUNT), LOGGED_DISCOUNT_MAX)
                         : DISCOUNT;
}

uint64_t values_write_batch(struct store *store)
{
    uint64_t bytes = 0;
    bool any = false;
    if (!usable(store))
        return 0;
    for (const struct store_group *group = store->touched; group != NULL; group = group->next_touched)
        for (struct store_item *item = group->first; item != NULL; item = item->next)
            if (may_have_records(item)) {
                hints_begin(store, item->type == ITEM_INGEST);
                item->values = values_of(store, item);
                any = true;
            }
    if (!any)
        return 0;
    value_files_sync(store->cold.values);
    for (const struct store_group *group = store->touched; group != NULL; group = group->next_touched)
        for (struct store_item *item = group->first; item != NULL; item = item->next) {
            const uint32_t written = item->values == NULL ? 0 : value_set_bytes(item->values);
            item->values = written == 0 ? NULL : item->values;
            if (item->values != NULL)
                hints_put(store, &item->entry, item->values);
            bytes += written == 0 ? 0 : written / discount_of(store, item->values);
        }
    return bytes;
}

struct value_set *values_inherit(struct store *store, const struct entry *entry, struct buf *trimmed)
{
    struct stored_layout stored;
    struct value_set *set = usable(store) ? value_set_of_command(store->cold.values, trimmed) : NULL;
    if (set != NULL && values_layout_open(&store->cold, entry->group, entry->index, &stored) == SLUICE_OK) {
        value_layout_lend(&stored.layout, entry->body, set);
        values_layout_close(&stored);
    }
    return hold(store, set, set != NULL && value_set_bytes(set) > 0);
}

uint64_t values_dropped_since(const struct store *store, size_t size)
{
    const struct value_span *spans = (const void *)store->values.dropped.data;
    uint64_t bytes = 0;
    for (size_t i = size / sizeof(*spans); i < store->values.dropped.size / sizeof(*spans); i++)
        bytes += spans[i].size;
    return bytes;
}

struct value_set *values_write_one(struct store *store, struct buf *body, struct value_set *inherited)
{
    struct value_set *set = inherited;
    if (set != NULL)
        value_set_write(set);
    else if (usable(store) && is_long_enough(body))
        set = write_body(store, body);
    if (set == NULL)
        return NULL;
    value_files_sync(store->cold.values);
    return value_set_bytes(set) > 0 ? set : NULL;
}

static bool append(struct store *store, struct slice bytes, bool replaces, struct value_place *out)
{
    struct buf *body = usable(store) ? buf_dup(bytes.data, (uint32_t)bytes.size) : NULL;
    struct value_set *set = body == NULL ? NULL : value_set_of_body(store->cold.values, body);
    buf_unref(body);
    set = hold(store, set, set != NULL);
    if (set == NULL)
        return false;
    set->replaces = replaces;
    value_set_write(set);
    *out = set->parts[0].span.place;
    return out->file != 0;
}

bool values_append(struct store *store, struct slice bytes, struct value_place *out)
{
    return append(store, bytes, false, out);
}

bool values_replace(struct store *store, struct slice bytes, struct value_place *out)
{
    return append(store, bytes, true, out) && values_sync(store);
}

bool values_sync(struct store *store)
{
    size_t count = 0;
    struct value_set **sets = held_sets(store, &count);
    ASSERT(store->values.unsynced_from <= count);
    bool whole = true;
    if (count > 0)
        value_files_sync(store->cold.values);
    while (store->values.unsynced_from < count)
        whole = value_set_bytes(sets[store->values.unsynced_from++]) > 0 && whole;
    return whole;
}

void values_publish(struct store *store)
{
    struct value_batch *self = &store->values;
    const struct value_span *dropped = (const struct value_span *)(const void *)self->dropped.data;
    size_t count = 0;
    struct value_set **sets = held_sets(store, &count);
    if (count > 0)
        value_files_sync(store->cold.values); /* ends what the batch has written and then not used */
    for (size_t i = 0; i < count; i++)
        value_set_release(sets[i]);
    for (size_t i = 0; i < self->dropped.size / sizeof(*dropped); i++)
        value_files_drop(store->cold.values, dropped[i]);
    self->sets.size = self->dropped.size = self->unsynced_from = 0;
}

void values_indexed(const struct store_group *group, uint64_t revision)
{
    if (group->store->cold.values != NULL && !store__failed(group->store))
        value_files_unpin(group->store->cold.values, group->group, group->epoch, revision);
}
