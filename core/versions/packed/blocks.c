/* Writes and deletes blocks and their directories.
 *
 * 1. Choose the form of each entry in the window: a table block, a file block or a record of its own.
 * 2. Write the file blocks, and sync them. Entries that the value files cannot take get records.
 * 3. Put each span's table blocks and its directory into the window's batch.
 *
 * What RocksDB would keep in a table goes to a table block, and what it would keep in a blob file to a file block or a
 * blob. A corrupt byte therefore costs what it would cost without blocks. */
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "core/base/crc.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"

/* A read decodes a whole table block. */
#define TABLE_BLOCK_WEIGHT 1800u
#define TABLE_BLOCK_BYTES  (32u << 10) /* of bodies */
#define FILE_BLOCK_BYTES   (16u << 10) /* at least, since it takes whole disk blocks */
#define LONG_BLOCK_PARTS   3u
#define COMPRESSION_LEVEL  (-1)
#define COMPRESSION_PAUSE  63u /* entries after one that did not shrink */

void blocks_deinit(struct packer *self)
{
    (void)ZSTD_freeCCtx(self->compressor);
}

static bool is_batch_of_small_values(const struct store_item *item)
{
    for (uint32_t i = 0; i < item->made_count; i++)
        if (!page_inlines(&item->made[i].record))
            return false;
    return item->made_count > 1;
}

/* A body that went bad in memory would make its whole block fail the check. */
static bool is_intact(const struct entry *entry)
{
    return !entry->lost && crc32c(entry->body->data, entry->body->size) == entry->body_crc;
}

static struct slice shrink(struct store *store, const struct entry *entry)
{
    if (entry->body->size > BLOCK_BODY_BYTES_MAX || !is_intact(entry))
        return (struct slice){0};
    struct column_writer writer = {.data = store->packer->scratch, .capacity = PACKER_SCRATCH_BYTES};
    block_encode(entry, 1, &writer);
    /* Zeros keep the record in a blob file, which compresses them. */
    while (sizeof(struct entry_header) + writer.size <= COLD_TABLE_BYTES_MAX)
        writer.data[writer.size++] = 0;
    return (struct slice){writer.data, writer.size < entry->body->size ? writer.size : 0};
}

struct slice blocks_shrink(struct store *store, const struct store_item *item)
{
    return is_batch_of_small_values(item) ? shrink(store, &item->entry) : (struct slice){0};
}

struct slice blocks_shrink_trimmed(struct store *store, const struct entry *entry)
{
    const struct wire_command *command = trim_command_of(entry);
    struct wire_operation_view view;
    bool small = command != NULL && command->operation_count > 1;
    for (size_t offset = 0; small && wire_operation_next(command, &offset, &view);)
        small = view.operation->value_size < VALUE_BUNDLED_BYTES_MIN;
    return small ? shrink(store, entry) : (struct slice){0};
}

/* ---- Choosing ---- */

static enum item_form form_of(struct store *store, const struct store_item *item)
{
    const struct entry *entry = &item->entry;
    if (entry->lost || item->made_count == 0 || item->made_count > SPAN_VERSIONS_MAX)
        return FORM_RECORD;
    if (item->body_size > STORE_SMALL_BYTES &&
        (item->body_size > SPAN_BODY_BYTES_MAX || values_are_logged(store, entry->body)))
        return FORM_RECORD;
    if (sizeof(struct entry_header) + item->body_size > COLD_TABLE_BYTES_MAX)
        return is_batch_of_small_values(item) ? FORM_RECORD : FORM_FILE;
    return is_intact(entry) ? FORM_TABLE : FORM_RECORD;
}

/* A trimmed copy in a block may lack what this one brings. */
static bool supersedes(const struct store *store, const struct store_item *item)
{
    struct entry stored;
    if (item->entry.lost || span_entry(&store->cold, item->group->group, item->entry.index, &stored) != SLUICE_OK)
        return false;
    const bool trimmed = trim_is_trimmed(&stored);
    buf_unref(stored.body);
    return trimmed;
}

/* An interrupted snapshot may have brought the entry and some of its versions. Those stay where they are. */
static enum sluice_status recognize(struct store *store, struct store_item *item)
{
    struct cold_found found;
    struct span span;
    const uint32_t group = item->group->group;
    const size_t slot = item->entry.index % SPAN_SLOTS;
    uint32_t stored = 0, added = 0;
    enum sluice_status status = span_read(&store->cold, group, item->entry.index, &span);
    if (status == SLUICE_OK)
        status = cold_entry_versions(&store->cold, group, item->entry.index, &stored);
    for (struct item_made *made = item->made; status == SLUICE_OK && made < item->made + item->made_count; made++) {
        status = cold__find(&store->cold, group, store__made_key(item, made), made->version, &found);
        made->stored = status == SLUICE_OK;
        added += !made->stored;
        status = status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    }
    item->versions = stored == 1 && cold__made_none(&store->cold, group, item->entry.index)
                         ? item->made_count
                         : MAX(item->made_count, stored + added);
    if (span.block[slot] != 0)
        item->form = span.left[slot] > 0 && !supersedes(store, item) ? FORM_STORED : FORM_MOVED;
    else if (stored > 0)
        item->form = FORM_RECORD;
    return status;
}

/* ---- File blocks ---- */

static struct store_item *next_span(struct store_item *item)
{
    const uint64_t span = item->entry.index / SPAN_SLOTS;
    while (item != NULL && item->entry.index / SPAN_SLOTS == span)
        item = store__next(item, 0);
    return item;
}

/* Returns the stored size. Counts `*pause` down to the next attempt to compress. */
static size_t lay_out(struct packer *self, const struct entry *entry, uint8_t *out, uint32_t *pause)
{
    uint8_t packed[ZSTD_COMPRESSBOUND(SPAN_ENTRY_BYTES_MAX)];
    struct entry_header header;
    const size_t size = sizeof(header) + entry->body->size;
    entry_header_write(entry, &header);
    memcpy(mempcpy(out, &header, sizeof(header)), entry->body->data, entry->body->size);
    if (self->compressor == NULL)
        self->compressor = ZSTD_createCCtx();
    if (self->compressor == NULL || (*pause)-- > 0)
        return size;
    const size_t packed_size =
        ZSTD_compressCCtx(self->compressor, packed, sizeof(packed), out, size, COMPRESSION_LEVEL);
    *pause = ZSTD_isError(packed_size) || packed_size > size / 8 * 7 ? COMPRESSION_PAUSE : 0;
    if (*pause > 0)
        return size;
    memcpy(out, packed, packed_size);
    return packed_size;
}

static void give_up_files(struct store_item *item, const struct store_item *end)
{
    for (; item != end; item = item->next)
        item->form = item->form == FORM_FILE ? FORM_RECORD : item->form;
}

/* Of the items of one span. Returns its size. */
static size_t write_file_block(struct store *store, struct store_item *first, const struct store_item *end)
{
    struct packer *self = store->packer;
    struct store_item *head = NULL;
    size_t bodies = 0, size = 0;
    uint32_t pause = 0;
    for (const struct store_item *item = first; item != end; item = item->next)
        bodies += item->form == FORM_FILE ? item->body_size : 0;
    for (struct store_item *item = first; bodies >= FILE_BLOCK_BYTES && item != end;
         item = store__next(item, MIN(item->body_size, STORE_SMALL_BYTES)))
        if (item->form == FORM_FILE) {
            head = head == NULL ? item : head;
            item->file_bytes = (uint32_t)lay_out(self, &item->entry, self->scratch + size, &pause);
            size += item->file_bytes;
        }
    if (head != NULL && values_append(store, (struct slice){self->scratch, size}, &head->block_place))
        return size;
    give_up_files(first, end);
    return 0;
}

/* A node with a corrupt index goes on applying entries until it can rebuild. An entry of a discarded snapshot keeps its
 * slot until the block is rewritten. */
static void check_directory(const struct store *store, struct store_item *item, const struct store_item *end)
{
    struct span span;
    const bool readable = span_read(&store->cold, item->group->group, item->entry.index, &span) == SLUICE_OK;
    if (readable && (span.flags & SPAN_URGENT) == 0)
        return;
    for (; item != end; item = item->next)
        if (item->form != FORM_STORED && (!readable || span.block[item->entry.index % SPAN_SLOTS] != 0))
            item->form = readable ? FORM_MOVED : FORM_RECORD;
}

uint64_t blocks_prepare(struct store *store)
{
    uint64_t bytes = 0;
    for (struct store_group *group = store->touched; group != NULL; group = group->next_touched) {
        for (struct store_item *item = group->first; item != NULL;
             item = store__next(item, item->form == FORM_TABLE ? STORE_HEAD_BYTES : sizeof(struct buf))) {
            item->form = form_of(store, item);
            const enum sluice_status status = item->again ? recognize(store, item) : SLUICE_OK;
            if (status != SLUICE_OK)
                store__fail(store, status);
        }
        for (struct store_item *item = group->first, *end = NULL; item != NULL; item = end) {
            end = next_span(item);
            check_directory(store, item, end);
            bytes += write_file_block(store, item, end);
        }
    }
    if (bytes == 0 || values_sync(store))
        return bytes;
    for (struct store_group *group = store->touched; group != NULL; group = group->next_touched)
        give_up_files(group->first, NULL);
    return 0;
}

/* ---- Table blocks and directories ---- */

static void put_table_block(struct store *store, struct span *span, const struct entry *entries, size_t count)
{
    cold_key key;
    const size_t head = entries[0].index - span->first;
    struct column_writer writer = {.data = store->packer->scratch,
                                   .capacity = (size_t)SPAN_PARTS_MAX * COLD_TABLE_BYTES_MAX,
                                   .size = COLD_SEAL_BYTES};
    block_encode(entries, count, &writer);
    ASSERT(writer.size <= writer.capacity);
    cold__seal((struct slice){key, span_part_key(key, span, head, 0)}, writer.data, writer.size);
    size_t parts = 0;
    for (size_t at = 0; at < writer.size; at += COLD_TABLE_BYTES_MAX)
        rocksdb_writebatch_put(store->batch, (const char *)key, span_part_key(key, span, head, parts++),
                               (const char *)writer.data + at, MIN(writer.size - at, COLD_TABLE_BYTES_MAX));
    for (size_t i = 0; i < count; i++) {
        span->block[entries[i].index - span->first] = span_block_id(head, false);
        span->size[entries[i].index - span->first] = parts;
    }
}

void blocks_put_table(struct store *store, struct span *span, const struct entry *entries, size_t count)
{
    for (size_t from = 0, to = 0; from < count; from = to) {
        for (size_t weight = 0, bytes = 0; to < count && weight < TABLE_BLOCK_WEIGHT && bytes < TABLE_BLOCK_BYTES;
             to++) {
            weight += block_weight(&entries[to]);
            bytes += entries[to].body->size;
        }
        put_table_block(store, span, entries + from, to - from);
    }
}

void blocks_delete(struct store *store, struct span *span, size_t head)
{
    cold_key key;
    const uint64_t id = span->block[head];
    if (span_in_file(span, head))
        values_entry_drop(store, span->group, span->first + head);
    else
        for (size_t part = 0; part < span->size[head]; part++)
            rocksdb_writebatch_delete(store->batch, (const char *)key, span_part_key(key, span, head, part));
    for (size_t slot = head; slot < SPAN_SLOTS; slot++)
        if (span->block[slot] == id)
            span->block[slot] = span->size[slot] = 0;
}

void blocks_move_out(struct store *store, struct span *span, const struct entry *entry)
{
    uint64_t *left = &span->left[entry->index - span->first];
    store__entry_encode(store, span->group, entry);
    if (*left > 1)
        store__count_encode(store, span->group, entry->index, (uint32_t)*left);
    *left = 0;
}

void blocks_put_span(struct store *store, struct span *span, bool untidy)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    bool used[SPAN_SLOTS] = {false}, any = false;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        if (span->left[slot] > 0)
            any = used[span_head(span, slot)] = true;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        if (span_is_head(span, slot) && !used[slot])
            blocks_delete(store, span, slot);
    if (any && untidy)
        tidy_request(store, span);
    else if (!any && (span->flags & SPAN_UNTIDY) != 0)
        rocksdb_writebatch_delete(store->batch, (const char *)key, span_key(key, 'H', span->group, span->first));
    const struct slice name = {key, span_key(key, 'G', span->group, span->first)};
    if (any)
        rocksdb_writebatch_put(store->batch, name.data, name.size, (const char *)stored,
                               span_encode(span, name, stored));
    else
        rocksdb_writebatch_delete(store->batch, name.data, name.size);
}

/* Merging saves a fixed amount for each block, which does not pay for rewriting long ones. */
static bool has_short_blocks(const struct span *span)
{
    uint64_t blocks = 0, parts = 0;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        if (span_is_head(span, slot) && !span_in_file(span, slot)) {
            blocks++;
            parts += span->size[slot];
        }
    return parts < blocks * LONG_BLOCK_PARTS;
}

static void encode_span(struct store *store, struct span *span, const struct store_item *item,
                        const struct store_item *end)
{
    struct entry entries[SPAN_SLOTS];
    const struct store_item *file = NULL;
    size_t count = 0;
    bool had_table = false, moved = false;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++)
        had_table = had_table || (span->block[slot] != 0 && !span_in_file(span, slot));
    for (; item != end; item = item->next) {
        const size_t slot = item->entry.index - span->first;
        if (item->form == FORM_RECORD)
            continue;
        moved = moved || item->form == FORM_MOVED;
        span->left[slot] = item->form == FORM_MOVED ? 0 : MIN(item->versions, SPAN_VERSIONS_MAX);
        if (item->form == FORM_TABLE)
            entries[count++] = item->entry;
        if (item->form != FORM_FILE)
            continue;
        file = file == NULL ? item : file;
        span->block[slot] = span_block_id(file->entry.index - span->first, true);
        span->size[slot] = item->file_bytes;
    }
    if (file != NULL)
        values_block_put(store, span->group, file->entry.index,
                         (struct value_span){file->block_place,
                                             span_file_offset(span, file->entry.index - span->first, SPAN_SLOTS)});
    blocks_put_table(store, span, entries, count);
    blocks_put_span(store, span, moved || (had_table && count > 0 && has_short_blocks(span)));
}

void blocks_encode(struct store *store, struct store_group *group)
{
    struct span span;
    for (struct store_item *item = group->first, *end = NULL; item != NULL; item = end) {
        end = item->next;
        if (item->form == FORM_RECORD)
            continue;
        end = next_span(item);
        const enum sluice_status status = span_read(&store->cold, group->group, item->entry.index, &span);
        if (status != SLUICE_OK) {
            store__fail(store, status);
            return;
        }
        encode_span(store, &span, item, end);
    }
}
