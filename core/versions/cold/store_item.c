/* Entries on their way to the index thread, and what becomes of them in a batch. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/cold/blobs.h"
#include "core/versions/cold/sections.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"
#include "core/versions/versions.h"

static uint32_t offset_in(const struct buf *body, const void *data, size_t size)
{
    return size == 0 ? 0 : (uint32_t)((const uint8_t *)data - body->data);
}

static size_t facts_bytes(const struct versions_fact *facts, uint32_t count)
{
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += sizeof(struct item_fact) + facts[i].name.size + facts[i].value.size;
    return size;
}

static void facts_copy(uint8_t *at, const struct versions_fact *facts, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct item_fact head = {.name_size = (uint32_t)facts[i].name.size,
                                       .value_size = (uint32_t)facts[i].value.size,
                                       .fresh = facts[i].fresh};
        memcpy(at, &head, sizeof(head));
        at += sizeof(head);
        memcpy(at, facts[i].name.data, head.name_size);
        at += head.name_size;
        if (head.value_size > 0)
            memcpy(at, facts[i].value.data, head.value_size);
        at += head.value_size;
    }
}

struct store_item *store__item_create(struct store_group *group, const struct entry *entry, const struct version *made,
                                      uint32_t made_count, const struct versions_fact *facts, uint32_t fact_count)
{
    size_t facts_size = facts_bytes(facts, fact_count);
    size_t size = sizeof(struct store_item) + made_count * sizeof(struct item_made) + facts_size;
    struct store_item *item = memory__allocate(size);
    if (item == NULL)
        return NULL;
    *item = (struct store_item){
        .type = ITEM_ENTRY,
        .group = group,
        .entry = *entry,
        .cost = size + (entry->body == NULL ? 0 : entry->body->size),
        .body_size = entry->body == NULL ? 0 : entry->body->size,
        .versions = made_count,
        .made_count = made_count,
        .facts_size = (uint32_t)facts_size,
    };
    if (entry->body != NULL)
        buf_ref(entry->body);
    for (uint32_t i = 0; i < made_count; i++) {
        const struct version *version = &made[i];
        item->made[i] = (struct item_made){
            .record = {.format = 1,
                       .flags = (uint16_t)version->flags,
                       .revision = version->revision,
                       .time = version->time,
                       .object_time = version->object_time,
                       .operation = version->operation,
                       .value_size = version->value_size,
                       .value_offset = offset_in(entry->body, version->value, version->value_size),
                       .key_offset = offset_in(entry->body, version->key, version->key_size),
                       .type_offset = offset_in(entry->body, version->content_type, version->content_type_size),
                       .type_size = version->content_type_size},
            .version = version->version,
            .key_size = version->key_size,
        };
    }
    facts_copy((uint8_t *)&item->made[made_count], facts, fact_count);
    return item;
}

void store__item_destroy(struct store_item *item)
{
    if (item == NULL)
        return;
    buf_unref(item->entry.body);
    free(item);
}

/* One pair whose value comes in two parts. */
static void put_parts(struct store *self, const void *key, size_t key_size, const void *first, size_t first_size,
                      const void *second, size_t second_size)
{
    const char *const keys[1] = {key};
    const size_t key_sizes[1] = {key_size};
    const char *const values[2] = {first, second};
    const size_t value_sizes[2] = {first_size, second_size};
    rocksdb_writebatch_putv(self->batch, 1, keys, key_sizes, 2, values, value_sizes);
}

/* Only a long entry that brought one long value, or a change of one, and nothing else: so its pieces go with that
 * version. */
static bool in_pieces(const struct store_item *item)
{
    return item->made_count == 1 && item->made[0].record.value_size >= COLD_LONG_BYTES &&
           item->entry.body->size >= COLD_LONG_BYTES;
}

uint16_t store__record_format(const struct store_item *item, const struct item_made *made)
{
    struct cold_record record = made->record;
    record.format = in_pieces(item) ? COLD_RECORD_PIECES : 1;
    if (item->entry.lost)
        return record.format;
    if (page_inlines(&record))
        return COLD_RECORD_INLINE;
    return copy_format(made->version, &record, item->entry.body->data + record.value_offset,
                       (struct copy_source){item->made_count, item->values != NULL});
}

void store__clock_encode(struct store *self, const struct store_item *item, const struct item_made *made)
{
    cold_key name;
    if (!version_is_clocked(made->record.flags))
        return;
    size_t size = cold__clock_key(name, item->group->group, store__made_key(item, made),
                                  cold__clock_of(made->record.flags), made->record.object_time, made->version);
    rocksdb_writebatch_put(self->batch, (const char *)name, size, "", 0);
}

void store__fact_encode(struct store *self, uint32_t group, struct slice name, const uint8_t *value, size_t size)
{
    cold_key key;
    size_t key_size = cold__fact_key(key, group, name);
    uint32_t crc = cold__fact_crc(name, value, size);
    /* Long facts are outboxes, which are deleted within moments, and stay in their blob file until a reclaim. */
    if (size > COLD_TABLE_BYTES_MAX)
        self->dropped_bytes += size;
    if (size == 0)
        rocksdb_writebatch_delete(self->batch, (const char *)key, key_size);
    else
        put_parts(self, key, key_size, value, size, &crc, sizeof(crc));
}

static void encode_pieces(struct store *self, uint32_t group, uint64_t revision, const struct buf *body)
{
    for (uint32_t from = 0; from < body->size; from += COLD_PIECE_BYTES) {
        size_t size = body->size - from < COLD_PIECE_BYTES ? body->size - from : COLD_PIECE_BYTES;
        store__piece_encode(self, group, revision, from / COLD_PIECE_BYTES, (struct slice){body->data + from, size});
    }
}

static void delete_pieces(struct store *self, uint32_t group, uint64_t revision)
{
    cold_key from, to;
    size_t size = cold__piece_key(from, group, revision, 0);
    cold__piece_key(to, group, revision, UINT32_MAX);
    rocksdb_writebatch_delete_range(self->batch, (const char *)from, size, (const char *)to, size);
}

/* Another copy of the entry may be shorter, or have its bytes at other offsets. A piece that can't be read counts. */
static bool delete_pieces_if_any(struct store *self, uint32_t group, uint64_t revision)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = cold__piece_key(key, group, revision, 0);
    const bool any = cold__get_short(&self->cold, (struct slice){key, size}, stored, &size) != SLUICE_NOT_FOUND;
    if (any)
        delete_pieces(self, group, revision);
    return any;
}

void store__entry_delete(struct store *self, uint32_t group, uint64_t revision, uint32_t value_size)
{
    cold_key key;
    rocksdb_writebatch_delete(self->batch, (const char *)key, cold__entry_key(key, group, revision));
    if (value_size >= COLD_LONG_BYTES)
        delete_pieces(self, group, revision);
    else
        (void)sections_drop(self, group, revision);
}

static void put_entry(struct store *self, uint32_t group, const struct entry *entry, const void *rest, size_t size)
{
    cold_key key;
    struct entry_header header;
    entry_header_write(entry, &header);
    put_parts(self, key, cold__entry_key(key, group, entry->index), &header, sizeof(header), rest, size);
}

void store__entry_encode(struct store *self, uint32_t group, const struct entry *entry)
{
    cold_key key;
    if (entry->lost)
        rocksdb_writebatch_put(self->batch, (const char *)key, cold__entry_key(key, group, entry->index),
                               BLOBS_LOST_MARK, strlen(BLOBS_LOST_MARK));
    else if (entry->body == NULL)
        put_entry(self, group, entry, "", 0);
    else
        put_entry(self, group, entry, entry->body->data, entry->body->size);
}

enum cut { CUT_NONE, CUT_PIECES, CUT_SECTIONS };

static void encode_entry(struct store *self, uint32_t group, const struct entry *entry, enum cut cut,
                         struct value_set *values, bool again)
{
    if (values_entry_put(self, group, entry, values, again) ||
        (cut == CUT_SECTIONS && sections_put(self, group, entry))) {
        put_entry(self, group, entry, "", 0);
    } else if (cut == CUT_PIECES && !entry->lost) {
        put_entry(self, group, entry, "", 0);
        encode_pieces(self, group, entry->index, entry->body);
    } else {
        store__entry_encode(self, group, entry);
    }
}

void store__entry_replace(struct store *self, uint32_t group, const struct entry *entry, struct value_set *values)
{
    const bool pieces = delete_pieces_if_any(self, group, entry->index);
    uint32_t left = 0;
    const bool is_batch =
        sections_drop(self, group, entry->index) || cold__count(&self->cold, group, entry->index, &left) == SLUICE_OK;
    const enum cut cut = is_batch ? CUT_SECTIONS : CUT_NONE;
    const struct slice block =
        values == NULL && trim_is_trimmed(entry) ? blocks_shrink_trimmed(self, entry) : (struct slice){0};
    if (block.size == 0) {
        encode_entry(self, group, entry, pieces && entry->body != NULL ? CUT_PIECES : cut, values, true);
        return;
    }
    values_entry_drop(self, group, entry->index);
    put_entry(self, group, entry, block.data, block.size);
}

static void encode_record(struct store *self, const struct store_item *item)
{
    const struct entry *entry = &item->entry;
    const uint32_t group = item->group->group;
    const struct slice block = item->values == NULL && !item->again ? blocks_shrink(self, item) : (struct slice){0};
    cold_key key;
    const enum cut cut = in_pieces(item) ? CUT_PIECES : item->made_count > 1 ? CUT_SECTIONS : CUT_NONE;
    if (item->again && !delete_pieces_if_any(self, group, entry->index))
        (void)sections_drop(self, group, entry->index);
    if (block.size > 0)
        put_entry(self, group, entry, block.data, block.size);
    else if (item->form == FORM_MOVED)
        store__entry_encode(self, group, entry);
    else
        encode_entry(self, group, entry, cut, item->values, item->again);
    if (item->versions > 1)
        store__count_encode(self, group, entry->index, item->versions);
    if (item->versions == 0)
        rocksdb_writebatch_put(self->batch, (const char *)key, cold__dropable_key(key, group, entry->index), "", 0);
    else if (item->again && item->made_count > 0) /* it may have come without its versions before */
        rocksdb_writebatch_delete(self->batch, (const char *)key, cold__dropable_key(key, group, entry->index));
}

void store__item_encode(struct store *self, const struct store_item *item)
{
    const struct entry *entry = &item->entry;
    struct store_group *group = item->group;
    cold_key key;
    if (item->form == FORM_RECORD || item->form == FORM_MOVED)
        encode_record(self, item);
    /* A snapshot has gaps: there each first entry of a run is marked. */
    bool mark = item->type == ITEM_INGEST ? entry->index / COLD_MARK_EVERY != group->marked / COLD_MARK_EVERY
                                          : entry->index % COLD_MARK_EVERY == 0;
    if (mark || (item->body_size >= COLD_MARK_BYTES && item->values == NULL)) {
        size_t size = cold__mark_key(key, group->group, entry->time, entry->index);
        rocksdb_writebatch_put(self->batch, (const char *)key, size, "", 0);
        group->marked = entry->index;
    }
}

void store__progress_encode(struct store *self, struct store_group *group, char kind, uint64_t revision)
{
    cold_key key;
    struct cold_progress progress = {.epoch = group->epoch, .revision = revision};
    progress.generation = kind == 'P' ? atomic_load(&group->generation) : 0;
    progress.crc = cold__progress_crc(&progress, kind, group->group);
    size_t size = cold__head(key, kind, group->group);
    rocksdb_writebatch_put(self->batch, (const char *)key, size, (const char *)&progress, sizeof(progress));
}

void store__state_encode(struct store *self, struct store_group *group)
{
    cold_key key;
    struct cold_state state = {.applied = group->written, .time = group->written_time, .epoch = group->epoch};
    state.crc = cold__state_crc(&state, group->group);
    size_t size = cold__head(key, 'S', group->group);
    rocksdb_writebatch_put(self->batch, (const char *)key, size, (const char *)&state, sizeof(state));
}

void store__count_encode(struct store *self, uint32_t group, uint64_t revision, uint32_t count)
{
    cold_key key;
    size_t size = cold__count_key(key, group, revision);
    const struct cold_count value = {.crc = cold__count_crc(count, key, size), .left = count};
    rocksdb_writebatch_put(self->batch, (const char *)key, size, (const char *)&value, sizeof(value));
}

static bool has_room(struct store *self)
{
    return atomic_load(&self->behind_bytes) < STORE_BEHIND_BYTES_MAX &&
           atomic_load(&self->behind_entries) < STORE_BEHIND_ENTRIES_MAX;
}

static void wait_for_room(struct store *self)
{
    pthread_mutex_lock(&self->mutex);
    self->waiters++;
    while (!has_room(self) && atomic_load(&self->error) == SLUICE_OK)
        pthread_cond_wait(&self->progress, &self->mutex);
    self->waiters--;
    pthread_mutex_unlock(&self->mutex);
}

enum sluice_status store__push(struct store_group *group, struct store_item *item)
{
    struct store *self = group->store;
    if (!has_room(self))
        wait_for_room(self);
    enum sluice_status status = (enum sluice_status)atomic_load(&self->error);
    if (status != SLUICE_OK) {
        store__item_destroy(item);
        return status;
    }
    uint64_t cost = item->cost, bytes = atomic_fetch_add(&self->behind_bytes, cost);
    uint64_t entries = atomic_fetch_add(&self->behind_entries, 1);
    bool pushed = queue_push(self->queue, item);
    ASSERT(pushed);
    /* Once: what is behind includes the batch that is being written, and the next one should gather all the same. */
    if (store__gathered(entries + 1, bytes + cost) && !store__gathered(entries, bytes))
        store__hurry(self);
    return SLUICE_OK;
}
