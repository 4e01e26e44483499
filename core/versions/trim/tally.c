/* Counts the dead bytes of entries. A record of kind 'W' is sealed, and has a column with a number for each slot.
 * Frozen. */
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/versions/background.h"
#include "core/versions/cold/store__.h"

#define DEAD_BYTES_MAX ((1u << 26) - 1) /* with the flags, a full column fits in a table */
#define FLAG_DUE       1u
#define FLAG_FORCED    2u
#define FLAG_BITS      2
#define SURVEYED       UINT64_MAX /* in the record of kind 'X' */

void tally_read(const struct cold *cold, uint32_t group, uint64_t revision, struct tally *out)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    uint64_t numbers[SPAN_SLOTS];
    size_t size = 0;
    const struct slice name = {key, span_key(key, 'W', group, revision)};
    const enum sluice_status status = cold__get_short(cold, name, stored, &size);
    *out = (struct tally){.group = group, .first = revision - revision % SPAN_SLOTS};
    if (status == SLUICE_NOT_FOUND)
        return;
    bool readable = status == SLUICE_OK && cold__is_sealed(name, (struct slice){stored, size});
    if (readable) {
        struct column_reader reader = {.at = stored + COLD_SEAL_BYTES, .end = stored + size};
        column_get_numbers(&reader, SPAN_SLOTS, numbers);
        readable = column_done(&reader);
    }
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++) {
        const uint64_t number = readable ? numbers[slot] : 1u << FLAG_BITS | FLAG_DUE | FLAG_FORCED;
        out->slots[slot] = (struct tally_slot){.dead_bytes = number >> FLAG_BITS & DEAD_BYTES_MAX,
                                               .due = (number & FLAG_DUE) != 0,
                                               .forced = (number & FLAG_FORCED) != 0};
    }
}

void tally_add(struct tally *self, uint64_t revision, uint64_t dead_bytes, bool forced)
{
    struct tally_slot *slot = &self->slots[revision % SPAN_SLOTS];
    ASSERT(revision - self->first < SPAN_SLOTS && dead_bytes > 0);
    slot->dead_bytes = (uint32_t)MIN(slot->dead_bytes + dead_bytes, DEAD_BYTES_MAX);
    slot->forced = slot->forced || forced;
    slot->due = self->changed = true;
}

void tally_clear(struct tally *self, uint64_t revision)
{
    struct tally_slot *slot = &self->slots[revision % SPAN_SLOTS];
    self->changed = self->changed || slot->dead_bytes > 0;
    *slot = (struct tally_slot){0};
}

void tally_put(struct store *store, const struct tally *self)
{
    cold_key key;
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    uint64_t numbers[SPAN_SLOTS], any = 0;
    if (!self->changed)
        return;
    for (size_t i = 0; i < SPAN_SLOTS; i++) {
        const struct tally_slot slot = self->slots[i];
        numbers[i] = slot.dead_bytes << FLAG_BITS | (slot.due ? FLAG_DUE : 0) | (slot.forced ? FLAG_FORCED : 0);
        any |= numbers[i];
    }
    const struct slice name = {key, span_key(key, 'W', self->group, self->first)};
    if (any == 0) {
        rocksdb_writebatch_delete(store->batch, name.data, name.size);
        return;
    }
    struct column_writer writer = {.data = stored, .capacity = sizeof(stored), .size = COLD_SEAL_BYTES};
    column_put_numbers(&writer, numbers, SPAN_SLOTS);
    ASSERT(writer.size <= writer.capacity);
    cold__seal(name, stored, writer.size);
    rocksdb_writebatch_put(store->batch, name.data, name.size, (const char *)stored, writer.size);
}

void tally_submit(struct store_group *group, const struct tally *self)
{
    tally_put(group->store, self);
    if (self->changed)
        trim_request(group, (struct trim_range){self->first, self->first + SPAN_SLOTS - 1});
}

/* ---- Entries that are stored with dead bytes ---- */

/* A short write that was refused waits for the log's ordinary compaction. */
static uint32_t spent_bytes(const struct trim_head *head, bool has_versions)
{
    if (has_versions)
        return head->run.outbox_size;
    return head->run.outbox_size > 0 || head->command.size > COLD_TABLE_BYTES_MAX ? head->command.size : 0;
}

/* A snapshot's sender may have dropped versions without having trimmed their entry. */
static bool lacks_versions(const struct store_item *item)
{
    const struct wire_command *command = trim_command_of(&item->entry);
    struct wire_operation_view view;
    uint32_t count = 0;
    for (size_t offset = 0; command != NULL && wire_operation_next(command, &offset, &view);)
        count += !trim_is_filler(&view);
    return count > item->made_count;
}

static uint32_t dead_bytes_of(const struct store_item *item)
{
    struct trim_head head;
    if (item->made_count == 1 && item->type == ITEM_ENTRY && !trim_may_move(item->made[0].record.key_offset))
        return 0;
    if (item->entry.lost || !trim_head_of(&item->entry, &head))
        return 0;
    const uint32_t bytes = spent_bytes(&head, item->made_count > 0);
    return bytes + (item->type == ITEM_INGEST && item->made_count > 0 &&
                    item->made_count < head.command.operation_count && lacks_versions(item));
}

void tally_window(struct store_group *group)
{
    struct store *store = group->store;
    struct tally tally = {0};
    const bool begins = !group->trim.has_entries;
    group->trim.has_entries = true;
    if (begins)
        store__progress_encode(store, group, 'X', SURVEYED);
    for (const struct store_item *item = group->first; item != NULL; item = store__next(item, 0)) {
        const uint32_t bytes = dead_bytes_of(item);
        if (bytes == 0)
            continue;
        if (!tally.changed || item->entry.index - tally.first >= SPAN_SLOTS) {
            tally_submit(group, &tally);
            tally_read(&store->cold, group->group, item->entry.index, &tally);
        }
        tally_add(&tally, item->entry.index, bytes, true);
        if (item->type == ITEM_ENTRY)
            trim_spent(group, item->entry.index, bytes);
    }
    tally_submit(group, &tally);
}

static void examine(const struct store_group *group, struct tally *tally, uint64_t revision,
                    const struct trim_head *head, bool has_versions)
{
    uint32_t left = 0, bytes = spent_bytes(head, has_versions);
    if (has_versions && head->command.operation_count > 1)
        bytes += cold_entry_versions(&group->store->cold, group->group, revision, &left) != SLUICE_OK ||
                 left < head->command.operation_count;
    if (bytes > 0)
        tally_add(tally, revision, bytes, true);
}

void tally_repaired(struct store_group *group, const struct entry *entry)
{
    const struct cold *cold = &group->store->cold;
    struct trim_head head;
    struct tally tally;
    if (!trim_head_of(entry, &head))
        return;
    tally_read(cold, group->group, entry->index, &tally);
    examine(group, &tally, entry->index, &head, !cold__made_none(cold, group->group, entry->index));
    tally_submit(group, &tally);
}

/* ---- The survey ---- */

/* Leaves the values in their files. A corrupt entry is tallied when it is repaired. */
static enum sluice_status survey_entry(const struct store_group *group, struct tally *tally, uint64_t revision,
                                       bool in_block)
{
    const struct cold *cold = &group->store->cold;
    struct trim_head head;
    struct entry entry;
    uint8_t start[sizeof(head)];
    enum sluice_status status =
        in_block ? SLUICE_NOT_FOUND : cold__pieces_read(cold, group->group, revision, 0, sizeof(start), start);
    bool writes = status == SLUICE_OK && trim_head_read((struct slice){start, sizeof(start)}, &head);
    if (status == SLUICE_NOT_FOUND) {
        status = cold_entry(cold, group->group, revision, &entry);
        writes = status == SLUICE_OK && trim_head_of(&entry, &head);
        buf_unref(status == SLUICE_OK ? entry.body : NULL);
    }
    if (writes)
        examine(group, tally, revision, &head, in_block || !cold__made_none(cold, group->group, revision));
    return status == SLUICE_CORRUPT || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

/* Moves `*revision` past what it has surveyed. */
static enum sluice_status survey_span(struct store_group *group, uint64_t *revision, uint64_t until_ns)
{
    struct span span;
    struct tally tally;
    enum sluice_status status = span_read(&group->store->cold, group->group, *revision, &span);
    tally_read(&group->store->cold, group->group, *revision, &tally);
    while (status == SLUICE_OK && *revision < span.first + SPAN_SLOTS) {
        const bool in_block = span.left[*revision - span.first] > 0;
        status = survey_entry(group, &tally, *revision, in_block);
        *revision += status == SLUICE_OK;
        if (!in_block && clock_monotonic_ns() >= until_ns)
            break;
    }
    tally_submit(group, &tally);
    return status;
}

enum sluice_status tally_survey(struct store_group *group, uint64_t until_ns)
{
    struct store *store = group->store;
    struct trim_group *self = &group->trim;
    struct cold cold = store->cold;
    uint64_t revision = 0;
    cold.gaps = UINT64_MAX;
    if (cold_progress(&cold, 'X', group->group, group->epoch, &revision) != SLUICE_OK)
        revision = 1;
    if (revision == SURVEYED || !self->has_entries)
        return SLUICE_NOT_FOUND;
    if (!store__flush_fits(store))
        return SLUICE_STORAGE_FULL;
    if (self->survey_last == 0)
        self->survey_last = group->highest;
    uint64_t next = 0;
    enum sluice_status status = cold_next(&cold, group->group, revision, self->survey_last, &next);
    if (status == SLUICE_OK)
        status = survey_span(group, &next, until_ns);
    else
        next = status == SLUICE_NOT_FOUND ? SURVEYED : revision;
    store__progress_encode(store, group, 'X', next);
    return store__write_upkeep(store, "surveying entries") ? status : SLUICE_IO;
}
