/* Converts what was written before store format 6, so that it is read as cheaply as new data. It goes through each
 * shard's log once, a stretch at a time:
 *
 * 1. Load the next entries, store the long batches anew, and list the keys whose values need copies (copy.h).
 * 2. Repack each key's versions in that stretch. A batch is thus read once, however many keys it has.
 * 3. Record the position ('Y'), from which a restart goes on.
 *
 * Reads need the index of late versions, so that is built first, before the store opens. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/cold/sections.h"
#include "core/versions/cold/store__.h"

#define STRETCH_BYTES     (16u << 20) /* and at most a quarter of the cache's size */
#define STRETCH_REVISIONS 65536u
#define OUTLINE_BYTES     256u /* of an operation without its value, about */
#define LATE_BATCH_MAX    4096
#define INDEXING_TEXT     "indexing the late versions of earlier releases"
#define STEP_NS           (4 * NS_PER_MS)
#define PAUSE             2u /* times the duration of a step */
#define RETRY_NS          (30 * NS_PER_S)
#define FREE_SHARE        10u              /* of the disk */
#define LATE_PASS         (UINT32_MAX - 1) /* in place of a group: 0.7.0 has converted all of them */
#define FINISHED          UINT32_MAX

struct position {
    uint32_t seal, group;
    uint64_t revision; /* the last one that is done */
};
_Static_assert(sizeof(struct position) == 16, "frozen layout");
static const struct slice position_name = {"Y", 1};
static const struct slice indexed_name = {"YL", 2};

struct conversion {
    struct position position;
    uint64_t end;           /* of the shard's log when its turn came; 0: not known yet */
    uint64_t passed, total; /* revisions of the shards before this one, and of all shards when it resumed */
    /* The stretch. */
    uint64_t loaded, bytes;
    struct bytes entries, keys; /* of struct entry, and of slices into those */
    bool sorted;                /* the keys; the last one is then repacked next */
    struct repack task;         /* `last` 0: none is under way */
    bool changed;
};

static void drop_stretch(struct conversion *self)
{
    const struct entry *entries = (const void *)self->entries.data;
    for (size_t i = 0; i < self->entries.size / sizeof(*entries); i++)
        buf_unref(entries[i].body);
    bytes_free(&self->entries);
    bytes_free(&self->keys);
    *self = (struct conversion){.position = self->position,
                                .end = self->end,
                                .passed = self->passed,
                                .total = self->total,
                                .loaded = self->position.revision,
                                .changed = self->changed};
}

void convert_forget(struct packer *self)
{
    if (self->conversion != NULL)
        drop_stretch(self->conversion);
    free(self->conversion);
    self->conversion = NULL;
}

/* ---- Loading ---- */

/* With the fields that decide where the value is kept. A restore puts its own fields before the value. */
static struct page_row row_of(const struct wire_command *command, const struct wire_operation_view *view)
{
    const struct wire_operation *operation = view->operation;
    const bool restores = command->kind == WIRE_COMMAND_RESTORE;
    const uint32_t head = restores ? (uint32_t)MIN(sizeof(struct wire_restored), operation->value_size) : 0;
    const bool timed = head == sizeof(struct wire_restored) ? operation->object_time != wire_restored(view)->time
                                                            : (operation->flags & WIRE_OBJECT_TIME) != 0;
    return (struct page_row){.record = {.value_size = operation->value_size - head,
                                        .type_size = operation->content_type_size,
                                        .flags = timed ? VERSION_OBJECT_TIME : 0},
                             .value = (const uint8_t *)view->value + head};
}

static bool needs_copy(const struct wire_command *command, const struct wire_operation_view *view)
{
    const struct page_row row = row_of(command, view);
    const struct copy_source source = {.operations = command->operation_count};
    return pages_would_copy(&row) || copy_format(1, &row.record, row.value, source) != row.record.format;
}

/* Does a get of one of its values read more than a section of the others? */
static bool is_uncut_batch(const struct cold *cold, const struct entry *entry)
{
    const struct wire_command *command = entry->lost ? NULL : trim_command_of(entry);
    struct wire_operation_view view;
    uint32_t left = 0;
    bool in_pages = true;
    if (command == NULL || command->size <= SECTION_BYTES)
        return false;
    for (size_t offset = 0; in_pages && wire_operation_next(command, &offset, &view);) {
        const struct page_row row = row_of(command, &view);
        in_pages = page_inlines(&row.record);
    }
    return !in_pages && cold__count(cold, entry->group, entry->index, &left) == SLUICE_OK &&
           sections_read(cold, entry->group, entry->index, 0, 0, NULL) == SLUICE_NOT_FOUND;
}

static enum sluice_status store_anew(struct store *store, const struct entry *entry)
{
    struct conversion *self = store->packer->conversion;
    uint64_t copied_bytes = 0;
    const enum sluice_status status = trim_replace_record(store, entry, entry, &copied_bytes);
    if (!store__write_upkeep(store, "converting batches"))
        return SLUICE_IO;
    self->changed = true;
    store__ask_space_back(store, 0);
    return status;
}

/* Do value files have all of the entry but a short outline? */
static bool is_in_files(const struct cold *cold, uint32_t group, uint64_t revision)
{
    struct value_extent extent;
    struct stored_layout stored;
    uint32_t left = 0;
    size_t size = 0;
    if (values_extent_find(cold, group, revision, &extent) == SLUICE_NOT_FOUND)
        return false;
    if (cold__count(cold, group, revision, &left) == SLUICE_OK &&
        values_layout_open(cold, group, revision, &stored) == SLUICE_OK) {
        (void)rocksdb_pinnableslice_value(stored.pin, &size);
        values_layout_close(&stored);
    }
    return size <= SECTION_BYTES + (size_t)left * OUTLINE_BYTES;
}

static enum sluice_status add_entry(struct conversion *self, const struct entry *entry)
{
    const struct wire_command *command = trim_command_of(entry);
    const size_t before = self->keys.size;
    struct wire_operation_view view;
    enum sluice_status status = SLUICE_OK;
    for (size_t offset = 0; status == SLUICE_OK && command != NULL && wire_operation_next(command, &offset, &view);) {
        const struct slice key = {view.key, view.operation->key_size};
        if (needs_copy(command, &view))
            status = bytes_append(&self->keys, &key, sizeof(key));
    }
    if (status != SLUICE_OK || self->keys.size == before)
        return status;
    status = bytes_append(&self->entries, entry, sizeof(*entry));
    if (status == SLUICE_OK)
        self->bytes += sizeof(*entry) + buf_ref(entry->body)->size;
    return status;
}

/* Leaves frames and other values that do not compress in their files, and corrupt entries to their readers. */
static enum sluice_status load_next(struct store *store)
{
    struct conversion *self = store->packer->conversion;
    struct cold cold = store->cold;
    const uint32_t group = self->position.group;
    struct entry entry;
    uint64_t revision = 0;
    ASSERT(self->position.revision <= self->loaded && self->loaded < self->end && !self->sorted);
    cold.gaps = UINT64_MAX;
    enum sluice_status status = cold_next(&cold, group, self->loaded + 1, self->end, &revision);
    self->loaded = status == SLUICE_OK ? revision : self->end;
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = span_entry(&cold, group, revision, &entry);
    if (status == SLUICE_NOT_FOUND && !is_in_files(&cold, group, revision))
        status = cold_entry(&cold, group, revision, &entry);
    if (status != SLUICE_OK)
        return status == SLUICE_MEMORY ? status : SLUICE_OK;
    status = add_entry(self, &entry);
    if (status == SLUICE_OK && is_uncut_batch(&cold, &entry))
        status = store_anew(store, &entry);
    buf_unref(entry.body);
    return status;
}

static int by_key(const void *left, const void *right)
{
    const struct slice *a = left, *b = right;
    return hot__compare(a->data, a->size, b->data, b->size);
}

/* ---- Repacking ---- */

/* The number of the key's newest version up to this revision, or of a removed one after it. */
static uint64_t version_at(struct cursor *cursor, struct slice key, uint64_t revision)
{
    uint64_t low = 0, above = UINT64_MAX;
    for (uint64_t probe = above - 1; probe > low; probe = low + (above - low) / 2) {
        cursor_seek(cursor, key, probe);
        const struct page_row *row = cursor_in(cursor, key) ? cursor_row(cursor) : NULL;
        if (row != NULL && row->record.revision > revision)
            above = cursor->number;
        else
            low = probe;
    }
    return low;
}

static void begin_key(struct conversion *self, const struct cold *cold)
{
    const struct slice *keys = (const void *)self->keys.data;
    size_t count = self->keys.size / sizeof(*keys);
    ASSERT(count > 0 && self->sorted);
    const struct slice key = keys[count - 1];
    struct cursor cursor;
    while (count > 0 && by_key(&keys[count - 1], &key) == 0)
        count--;
    self->keys.size = count * sizeof(*keys);
    cursor_init(&cursor, cold, self->position.group, cold->point);
    self->task = (struct repack){.group = self->position.group,
                                 .key = key,
                                 .entries = (const void *)self->entries.data,
                                 .entry_count = self->entries.size / sizeof(struct entry)};
    self->task.first = version_at(&cursor, key, self->position.revision) + 1;
    self->task.last = version_at(&cursor, key, self->loaded);
    cursor_deinit(&cursor);
    self->changed = true;
}

/* ---- Indexing late versions ---- */

static void index_page(struct store *store, const struct cursor *cursor)
{
    cold_key name;
    for (uint32_t i = 0; i < cursor->page.count; i++) {
        const struct cold_record *record = &cursor->page.rows[i].record;
        if (cold__clock_of(record->flags) != COLD_CLOCK_LATE)
            continue;
        const size_t size = cold__clock_key(name, cursor->group, cursor->key, COLD_CLOCK_LATE, record->object_time,
                                            cursor->page.first + i);
        rocksdb_writebatch_put(store->batch, (const char *)name, size, "", 0);
    }
}

/* A corrupt page does not keep the later ones out of the index. */
static enum sluice_status index_pages(struct store *store)
{
    struct cursor cursor;
    cold_key name;
    enum sluice_status status = SLUICE_OK;
    cursor_init(&cursor, &store->cold, 0, store->cold.walk);
    cursor_seek_name(&cursor, name, cold__head(name, 'I', 0));
    for (; status != SLUICE_IO && (cursor.valid || cursor_next_group(&cursor)); cursor_next_page(&cursor)) {
        if (cursor.page_status == SLUICE_OK)
            index_page(store, &cursor);
        else
            status = cursor.page_status;
        if (rocksdb_writebatch_count(store->batch) >= LATE_BATCH_MAX && !store__write_upkeep(store, INDEXING_TEXT))
            status = SLUICE_IO;
    }
    status = status != SLUICE_OK ? status : cursor_status(&cursor);
    cursor_deinit(&cursor);
    return status;
}

enum sluice_status convert_index_late(struct store *store)
{
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = 0;
    uint32_t group = 0;
    if (convert_is_finished(&store->cold) || cold__get_short(&store->cold, indexed_name, stored, &size) == SLUICE_OK ||
        !store_next_group(store, 0, &group))
        return SLUICE_OK;
    LOG_INFO("store", INDEXING_TEXT);
    const enum sluice_status status = index_pages(store);
    if (status == SLUICE_OK)
        rocksdb_writebatch_put(store->batch, indexed_name.data, indexed_name.size, "", 0);
    if (!store__write_upkeep(store, INDEXING_TEXT))
        return SLUICE_IO;
    return status == SLUICE_CORRUPT ? SLUICE_OK : status; /* the reads of those pages fail anyway */
}

/* ---- The position ---- */

static enum sluice_status move_to(struct store *store, uint32_t group, uint64_t revision)
{
    struct conversion *self = store->packer->conversion;
    if (group != self->position.group) {
        self->passed += self->end;
        self->end = 0;
    }
    self->position = (struct position){.group = group, .revision = revision};
    drop_stretch(self);
    cold__seal(position_name, (uint8_t *)&self->position, sizeof(self->position));
    rocksdb_writebatch_put(store->batch, position_name.data, position_name.size, (const char *)&self->position,
                           sizeof(self->position));
    return store__write_upkeep(store, "converting pages") ? SLUICE_OK : SLUICE_IO;
}

static enum sluice_status advance(struct store *store)
{
    struct conversion *self = store->packer->conversion;
    uint32_t group = self->position.group;
    struct cold_state state;
    if (group == LATE_PASS)
        return move_to(store, FINISHED, 0);
    if (self->end == 0 && cold_state(&store->cold, group, &state) == SLUICE_OK)
        self->end = state.applied;
    if (self->position.revision >= self->end)
        return store_next_group(store, group + 1, &group) ? move_to(store, group, 0) : move_to(store, FINISHED, 0);
    if (self->loaded < MIN(self->end, self->position.revision + STRETCH_REVISIONS) &&
        self->bytes <= MIN(STRETCH_BYTES, store->cold.cache_bytes / 4))
        return load_next(store);
    if (self->task.last != 0) {
        self->task.last = repack_key(store, &self->task);
    } else if (self->keys.size == 0) {
        return move_to(store, group, self->loaded);
    } else if (self->sorted) {
        begin_key(self, &store->cold);
    } else {
        qsort(self->keys.data, self->keys.size / sizeof(struct slice), sizeof(struct slice), by_key);
        self->sorted = true;
    }
    return SLUICE_OK;
}

static struct position read_position(const struct cold *cold)
{
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    struct position position = {0};
    size_t size = 0;
    if (cold__get_short(cold, position_name, stored, &size) == SLUICE_OK && size == sizeof(position) &&
        cold__is_sealed(position_name, (struct slice){stored, size}))
        memcpy(&position, stored, size);
    return position;
}

bool convert_is_finished(const struct cold *cold)
{
    return read_position(cold).group == FINISHED;
}

static struct conversion *resume(const struct store *store)
{
    struct conversion *self = calloc(1, sizeof(*self));
    struct cold_state state;
    if (self == NULL)
        return NULL;
    self->position = read_position(&store->cold);
    self->loaded = self->position.revision;
    for (uint32_t group = 0;
         self->position.group < LATE_PASS && store_next_group(store, group, &group) && group < LATE_PASS; group++) {
        if (cold_state(&store->cold, group, &state) != SLUICE_OK)
            continue;
        self->total += state.applied;
        self->passed += group < self->position.group ? state.applied : 0;
    }
    return self;
}

/* ---- Progress ---- */

/* `status` is that of the last step. */
static void publish(struct packer *packer, enum sluice_status status)
{
    const struct conversion *self = packer->conversion;
    struct conversion_progress progress = {.state = CONVERSION_RUNNING, .percent = 99};
    if (self->position.group < LATE_PASS) {
        /* The logs grow meanwhile, so the sum can pass the total. */
        const uint64_t percent = (self->passed + self->loaded) * 100 / MAX(self->total, 1);
        progress = (struct conversion_progress){.state = CONVERSION_RUNNING, .percent = (uint32_t)MIN(percent, 99)};
    }
    if (status == SLUICE_AGAIN)
        progress.state = CONVERSION_PAUSED;
    else if (status == SLUICE_CORRUPT)
        progress.state = CONVERSION_STOPPED;
    else if (self->position.group == FINISHED)
        progress.state = CONVERSION_NONE;
    atomic_store(&packer->progress, progress);
}

struct conversion_progress store_conversion(const struct store *self)
{
    struct conversion_progress progress = atomic_load(&self->packer->progress);
    if (progress.state != CONVERSION_NONE && atomic_load(&self->damaged))
        progress.state = CONVERSION_STOPPED;
    return progress;
}

/* ---- Steps ---- */

/* Copies take space and raise the reserve, which must not make an upgraded node refuse writes. */
static bool has_room(const struct store *store)
{
    uint64_t total = 0;
    const uint64_t room = store__room(store, &total);
    return store__has_upkeep_room(store) && room / 2 > atomic_load(&store->reserve_bytes) && room > total / FREE_SHARE;
}

uint64_t convert_due_ns(const struct store *store)
{
    return atomic_load(&store->damaged) ? UINT64_MAX : store->packer->convert_ns;
}

bool convert_step(struct store *store)
{
    struct packer *packer = store->packer;
    const uint64_t began_ns = clock_monotonic_ns();
    if (convert_due_ns(store) == UINT64_MAX)
        return false;
    if (packer->conversion == NULL)
        packer->conversion = resume(store);
    const struct conversion *self = packer->conversion;
    enum sluice_status status =
        self != NULL && (self->position.group == FINISHED || has_room(store)) ? SLUICE_OK : SLUICE_AGAIN;
    uint64_t now = began_ns;
    for (; status == SLUICE_OK && self->position.group != FINISHED && now < began_ns + STEP_NS;
         now = clock_monotonic_ns())
        status = advance(store);
    if (self != NULL)
        publish(packer, status);
    const bool healthy = status == SLUICE_OK;
    if (healthy && self->position.group != FINISHED) {
        packer->convert_ns = now + PAUSE * (now - began_ns);
        return true;
    }
    if (healthy && self->changed) {
        LOG_INFO("store", "finished reorganizing the readings of earlier releases for scans");
        packer->was_busy = true; /* has the replaced pages compacted */
    }
    if (status == SLUICE_CORRUPT) /* each retry would read all pages up to the corrupt one */
        LOG_WARN("store", "the index has a corrupt record; the conversion of older data stops until the next start");
    packer->convert_ns = healthy || status == SLUICE_CORRUPT ? UINT64_MAX : now + RETRY_NS;
    convert_forget(packer);
    return false;
}
