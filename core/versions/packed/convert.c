/* Gives copies (copy.h) to the pages that were written before the store had them. It goes through each shard's log
 * once, a stretch at a time:
 *
 * 1. Load the next entries whose values need copies, and list their keys.
 * 2. Repack each key's versions in that stretch. A batch is thus read once, however many keys it has.
 * 3. Record the position ('Y'), from which a restart goes on. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"

#define STRETCH_BYTES     (16u << 20) /* and at most a quarter of the cache's size */
#define STRETCH_REVISIONS 65536u
#define STEP_NS           (4 * NS_PER_MS)
#define PAUSE             2u /* times the duration of a step */
#define RETRY_NS          (30 * NS_PER_S)
#define FREE_SHARE        10u /* of the disk */
#define FINISHED          UINT32_MAX

struct position {
    uint32_t seal, group;
    uint64_t revision; /* the last one that is done */
};
_Static_assert(sizeof(struct position) == 16, "frozen layout");
static const struct slice position_name = {"Y", 1};

struct conversion {
    struct position position;
    uint64_t end; /* of the shard's log when its turn came; 0: not known yet */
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
    *self = (struct conversion){
        .position = self->position, .end = self->end, .loaded = self->position.revision, .changed = self->changed};
}

void convert_forget(struct packer *self)
{
    if (self->conversion != NULL)
        drop_stretch(self->conversion);
    free(self->conversion);
    self->conversion = NULL;
}

/* ---- Loading ---- */

static bool needs_copy(const struct wire_command *command, const struct wire_operation_view *view)
{
    const uint32_t head = command->kind == WIRE_COMMAND_RESTORE ? sizeof(struct wire_restored) : 0;
    if (view->operation->value_size <= head)
        return false;
    const struct cold_record record = {.value_size = view->operation->value_size - head,
                                       .flags =
                                           (view->operation->flags & WIRE_OBJECT_TIME) != 0 ? VERSION_OBJECT_TIME : 0};
    const struct copy_source source = {.operations = command->operation_count};
    return copy_format(1, &record, (const uint8_t *)view->value + head, source) != record.format;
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
static enum sluice_status load_next(struct conversion *self, struct cold cold)
{
    const uint32_t group = self->position.group;
    struct value_extent extent;
    struct entry entry;
    uint64_t revision = 0;
    cold.gaps = UINT64_MAX;
    enum sluice_status status = cold_next(&cold, group, self->loaded + 1, self->end, &revision);
    self->loaded = status == SLUICE_OK ? revision : self->end;
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = span_entry(&cold, group, revision, &entry);
    if (status == SLUICE_NOT_FOUND && values_extent_find(&cold, group, revision, &extent) == SLUICE_NOT_FOUND)
        status = cold_entry(&cold, group, revision, &entry);
    if (status != SLUICE_OK)
        return status == SLUICE_MEMORY ? status : SLUICE_OK;
    status = add_entry(self, &entry);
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

/* ---- The position ---- */

static enum sluice_status move_to(struct store *store, uint32_t group, uint64_t revision)
{
    struct conversion *self = store->packer->conversion;
    self->end = group == self->position.group ? self->end : 0;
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
    if (self->end == 0 && cold_state(&store->cold, group, &state) == SLUICE_OK)
        self->end = state.applied;
    if (self->position.revision >= self->end)
        return store_next_group(store, group + 1, &group) ? move_to(store, group, 0) : move_to(store, FINISHED, 0);
    if (self->loaded < MIN(self->end, self->position.revision + STRETCH_REVISIONS) &&
        self->bytes <= MIN(STRETCH_BYTES, store->cold.cache_bytes / 4))
        return load_next(self, store->cold);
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

static struct conversion *resume(const struct cold *cold)
{
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = 0;
    struct conversion *self = calloc(1, sizeof(*self));
    if (self != NULL && cold__get_short(cold, position_name, stored, &size) == SLUICE_OK &&
        size == sizeof(self->position) && cold__is_sealed(position_name, (struct slice){stored, size})) {
        memcpy(&self->position, stored, size);
        self->loaded = self->position.revision;
    }
    return self;
}

/* Copies take space and raise the reserve, which must not make an upgraded node refuse writes. */
static bool has_room(const struct store *store)
{
    uint64_t total = 0;
    const uint64_t room = store__room(store, &total);
    return store__has_upkeep_room(store) && room / 2 > atomic_load(&store->reserve_bytes) && room > total / FREE_SHARE;
}

uint64_t convert_due_ns(const struct store *store)
{
    return cold__trims(&store->cold) && !atomic_load(&store->damaged) ? store->packer->convert_ns : UINT64_MAX;
}

bool convert_step(struct store *store)
{
    struct packer *packer = store->packer;
    const uint64_t began_ns = clock_monotonic_ns();
    if (convert_due_ns(store) == UINT64_MAX)
        return false;
    if (packer->conversion == NULL)
        packer->conversion = resume(&store->cold);
    const struct conversion *self = packer->conversion;
    bool healthy = self != NULL && (self->position.group == FINISHED || has_room(store));
    uint64_t now = began_ns;
    for (; healthy && self->position.group != FINISHED && now < began_ns + STEP_NS; now = clock_monotonic_ns())
        healthy = advance(store) == SLUICE_OK;
    if (healthy && self->position.group != FINISHED) {
        packer->convert_ns = now + PAUSE * (now - began_ns);
        return true;
    }
    if (healthy && self->changed) {
        LOG_INFO("store", "finished reorganizing the readings of earlier releases for scans");
        packer->was_busy = true; /* has the replaced pages compacted */
    }
    packer->convert_ns = healthy ? UINT64_MAX : now + RETRY_NS;
    convert_forget(packer);
    return false;
}
