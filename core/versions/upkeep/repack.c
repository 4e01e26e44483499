/* Rewrites a key's short pages of readings as long ones with copies (copy.h). That reads entries and compresses, so
 * it is done a key at a time between the index thread's other work. A repack changes no version.
 *
 * 1. From the newest version back, chain the pages that are short or have values that wait for a copy.
 * 2. Take their values from the pages, their copies or the entries.
 * 3. Delete the old pages and write the new ones in one batch.
 *
 * Invariant: the versions of a chain are consecutive. */
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/versions/cold/store__.h"

#define LONG_ROWS       48u
#define STEP_NS         (2 * NS_PER_MS)
#define QUEUE_BYTES_MAX (8u << 20) /* beyond that, a key waits for its next turn */

struct request {
    uint32_t group, key_size;
    uint64_t first, last;
};

/* Consecutive pages, the newest first. Their rows are at the end of the packer's. */
struct chain {
    struct store *store;
    const struct repack *task;
    uint64_t first;
    size_t row_count, page_count;
    bool gains, has_pending; /* values from entries */
    struct {
        uint8_t *text;
        uint8_t rows, parts;
    } pages[PACKER_ROWS];
};

static void write_chain(struct chain *self)
{
    struct store *store = self->store;
    const struct repack *task = self->task;
    const struct page_row *rows = store->packer->rows + PACKER_ROWS - self->row_count;
    if (self->page_count > 1 || self->gains || (self->has_pending && self->row_count >= COPY_ROWS_MIN)) {
        for (size_t i = 0, at = self->row_count; i < self->page_count; i++) {
            at -= self->pages[i].rows;
            pages_delete(store, task->group, task->key, self->first + at, rows + at, self->pages[i].rows);
            pages_delete_copy(store, task->group, task->key, self->first + at + self->pages[i].rows - 1,
                              self->pages[i].parts);
            store->packer->garbage_bytes += (uint64_t)self->pages[i].parts * COLD_TABLE_BYTES_MAX;
        }
        for (size_t i = 0; i < self->row_count; i++)
            store->packer->garbage_bytes += rows[i].record.format == COLD_RECORD_INLINE ? rows[i].record.value_size : 0;
        merge_count_garbage(store->packer, self->page_count, self->row_count);
        (void)pages_put(store, task->group, task->key, self->first, rows, self->row_count, false);
    }
    while (self->page_count > 0)
        free(self->pages[--self->page_count].text);
    self->row_count = 0;
    self->gains = self->has_pending = false;
}

static int by_revision(const void *revision, const void *entry)
{
    const uint64_t a = *(const uint64_t *)revision, b = ((const struct entry *)entry)->index;
    return (a > b) - (a < b);
}

/* The row's entry, if the task has brought it and the row may need it. */
static const struct entry *entry_at_hand(const struct repack *task, const struct cold_record *record)
{
    if (task->entry_count == 0 || record->format == COLD_RECORD_COPIED || record->value_size > PAGE_COPY_BYTES_MAX)
        return NULL;
    return bsearch(&record->revision, task->entries, task->entry_count, sizeof(*task->entries), by_revision);
}

static bool wants_copy(const struct repack *task, const struct cold_record *record)
{
    return record->format == COLD_RECORD_PENDING || entry_at_hand(task, record) != NULL;
}

/* The row stays without its value if the entry cannot be read. */
static void fetch(struct chain *self, uint64_t number, struct page_row *row, uint8_t *out)
{
    const struct repack *task = self->task;
    struct cold_record *record = &row->record;
    const struct entry *entry = entry_at_hand(task, record);
    struct entry read = {0};
    struct trim_head head;
    struct version version;
    if (entry == NULL && cold_entry(&self->store->cold, task->group, record->revision, &read) != SLUICE_OK)
        return;
    entry = entry != NULL ? entry : &read;
    if (cold__version_in(entry, task->key, record, &version)) {
        const struct copy_source source = {.operations = trim_head_of(entry, &head) ? head.command.operation_count : 1};
        record->format = copy_format(number, record, version.value, source);
        if (record->format >= COLD_RECORD_COPIED)
            row->value = memcpy(out, version.value, record->value_size);
        self->gains = self->gains || record->format == COLD_RECORD_COPIED;
        self->has_pending = self->has_pending || record->format == COLD_RECORD_PENDING;
    }
    buf_unref(read.body);
}

static void fetch_again(struct chain *self, uint64_t number, struct page_row *row, uint8_t *out)
{
    fetch(self, number, row, out);
    row->record.format = row->value != NULL ? COLD_RECORD_COPIED : 1;
    self->gains = true;
}

/* The entries stand in for a corrupt copy. After any other failure, the chain ends before this page. */
static void add_page(struct chain *self, struct cursor *cursor)
{
    const struct page *page = &cursor->page;
    ASSERT(self->row_count + page->count <= PACKER_ROWS);
    ASSERT(self->row_count == 0 || page->first + page->count == self->first);
    size_t size = 1;
    const enum sluice_status status = cursor_load(cursor);
    if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
        return;
    for (const struct page_row *row = page->rows; row < page->rows + page->count; row++)
        size += row->record.type_size +
                (row->value != NULL || row->record.format == COLD_RECORD_COPIED || wants_copy(self->task, &row->record)
                     ? row->record.value_size
                     : 0);
    uint8_t *text = malloc(size);
    if (text == NULL)
        return;
    self->pages[self->page_count].text = text;
    self->pages[self->page_count].rows = (uint8_t)page->count;
    self->pages[self->page_count++].parts = copy_parts(page->copy);
    self->first = page->first;
    self->row_count += page->count;
    for (size_t i = 0; i < page->count; i++) {
        struct page_row *row = &self->store->packer->rows[PACKER_ROWS - self->row_count + i];
        *row = page->rows[i];
        row->type = memcpy(text, row->type, row->record.type_size);
        text += row->record.type_size;
        if (row->value != NULL)
            row->value = memcpy(text, row->value, row->record.value_size);
        else if (row->record.format == COLD_RECORD_COPIED)
            fetch_again(self, page->first + i, row, text);
        else if (wants_copy(self->task, &row->record))
            fetch(self, page->first + i, row, text);
        text += row->value != NULL ? row->record.value_size : 0;
    }
}

static bool is_worthwhile(const struct repack *task, const struct page *page)
{
    bool worthwhile = !page->full && page->count < LONG_ROWS && page->copy.size < COPY_BYTES / 2 &&
                      page->copy.stored_size < COPY_STORED_BYTES / 2;
    for (size_t i = 0; i < page->count && !worthwhile; i++)
        worthwhile = wants_copy(task, &page->rows[i].record);
    return worthwhile && page->packed;
}

uint64_t repack_key(struct store *store, const struct repack *task)
{
    struct chain chain = {.store = store, .task = task};
    struct cursor cursor;
    const struct page *page = &cursor.page;
    uint64_t rest = 0;
    rocksdb_readoptions_t *options = merge_options_create();
    cursor_init(&cursor, &store->cold, task->group, options);
    for (cursor_seek(&cursor, task->key, task->last); cursor_in(&cursor, task->key) && cursor_row(&cursor) != NULL;
         cursor_next_page(&cursor)) {
        const bool worthwhile = is_worthwhile(task, page);
        if (!worthwhile && cursor.number < task->first)
            break;
        if (chain.row_count > 0 &&
            (!worthwhile || page->first + page->count != chain.first || chain.row_count + page->count > PACKER_ROWS)) {
            rest = cursor.number >= task->first || chain.has_pending ? cursor.number : 0;
            break;
        }
        if (worthwhile)
            add_page(&chain, &cursor);
        if (page->first == 1)
            break;
    }
    write_chain(&chain);
    cursor_deinit(&cursor);
    rocksdb_readoptions_destroy(options);
    return store__write_upkeep(store, "repacking pages") ? rest : 0;
}

bool repack_page(struct store *store, struct cursor *cursor)
{
    const struct repack task = {.group = cursor->group, .key = cursor->key};
    struct chain chain = {.store = store, .task = &task, .gains = true};
    add_page(&chain, cursor);
    if (chain.page_count == 0)
        return false;
    write_chain(&chain);
    return true;
}

void repack_request(struct packer *self, uint32_t group, struct slice key, uint64_t first, uint64_t last)
{
    const struct request request = {group, (uint32_t)key.size, first, last};
    struct bytes *queue = &self->repacks;
    if (queue->size >= QUEUE_BYTES_MAX || bytes_reserve(queue, sizeof(request) + key.size) != SLUICE_OK)
        return;
    memcpy(mempcpy(queue->data + queue->size, &request, sizeof(request)), key.data, key.size);
    queue->size += sizeof(request) + key.size;
}

void repack_step(struct store *store)
{
    struct packer *self = store->packer;
    const uint64_t until_ns = clock_monotonic_ns() + STEP_NS;
    if (!store__has_upkeep_room(store))
        self->repacked = self->repacks.size;
    while (self->repacked < self->repacks.size && clock_monotonic_ns() < until_ns) {
        uint8_t *at = self->repacks.data + self->repacked;
        struct request request;
        memcpy(&request, at, sizeof(request));
        request.last = repack_key(store, &(struct repack){.group = request.group,
                                                          .key = {at + sizeof(request), request.key_size},
                                                          .first = request.first,
                                                          .last = request.last});
        memcpy(at, &request, sizeof(request));
        if (request.last == 0)
            self->repacked += sizeof(request) + request.key_size;
    }
    if (self->repacked == self->repacks.size) {
        bytes_free(&self->repacks);
        self->repacked = 0;
    }
}
