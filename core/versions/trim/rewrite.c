/* Replaces stored entries by their trimmed forms.
 *
 * 1. Take a span's entries that are due. Skip a long one with few dead bytes, unless a purge has asked.
 * 2. Ask the index which operations still have a version. Keep the entry if it counts more than that.
 * 3. Replace it in its record or block, and clear its dead bytes in the same batch.
 *
 * Invariant: a replacement has the entry's place in the log. */
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/versions/cold/store__.h"

/* A long batch is rewritten once this part of it is dead, which bounds the cost of losing its versions one by one. */
#define DEAD_SHARE   8u
#define MARGIN_BYTES (16u << 20) /* stay free beside a long copy */

static enum sluice_status find_version(const struct cold *cold, const struct entry *entry,
                                       const struct wire_operation_view *view, struct version *out)
{
    const struct wire_command *command = (const void *)entry->body->data;
    const struct slice key = {view->key, view->operation->key_size};
    if (trim_is_filler(view))
        return SLUICE_NOT_FOUND;
    if (command->kind == WIRE_COMMAND_RESTORE)
        return cold_by_version(cold, entry->group, key, view->operation->if_version, false, out);
    return cold_by_time(cold, entry->group, key, entry->time, UINT64_MAX, false, out);
}

enum sluice_status trim_find_kept(const struct cold *cold, const struct entry *entry, bool kept[WIRE_OPERATIONS_MAX])
{
    const struct wire_command *command = (const void *)entry->body->data;
    struct wire_operation_view view;
    struct cold all = *cold;
    uint32_t left = 0, found = 0;
    all.aside = true;
    kept[0] = true;
    if (command->operation_count == 1)
        return SLUICE_OK;
    enum sluice_status status = cold_entry_versions(cold, entry->group, entry->index, &left);
    for (size_t offset = 0, i = 0; status == SLUICE_OK && wire_operation_next(command, &offset, &view); i++) {
        struct version version;
        status = find_version(&all, entry, &view, &version);
        kept[i] = status == SLUICE_OK && version.revision == entry->index && version.operation == i;
        found += kept[i];
        if (status == SLUICE_OK)
            version_release(&version);
        else if (status == SLUICE_NOT_FOUND || status == SLUICE_GONE)
            status = SLUICE_OK;
    }
    return status == SLUICE_OK && found < left ? SLUICE_CONFLICT : status;
}

struct rewrite {
    struct store *store;
    struct span span;
    struct tally tally;
    struct entry in_tables[SPAN_SLOTS]; /* trimmed, until their blocks are written */
    bool tables_changed, files_changed;
    uint64_t copied_bytes;
};

enum sluice_status trim_replace_record(struct store *store, const struct entry *entry, const struct entry *trimmed,
                                       uint64_t *copied_bytes)
{
    ASSERT(trimmed->group == entry->group && trimmed->index == entry->index);
    const size_t extents_from = store->values.dropped.size;
    uint64_t total = 0, freed = entry->body->size;
    struct value_set *values = values_inherit(store, entry, trimmed->body);
    const uint32_t copied = trimmed->body->size - (values == NULL ? 0 : value_set_bytes(values));
    if (copied > STORE_BORROWED_BYTES && store__room(store, &total) < (uint64_t)copied + MARGIN_BYTES)
        return SLUICE_STORAGE_FULL;
    store__entry_replace(store, entry->group, trimmed, values_write_one(store, trimmed->body, values));
    freed -= MIN(freed, values_dropped_since(store, extents_from));
    store->dropped_bytes += freed;
    *copied_bytes += copied;
    return SLUICE_OK;
}

static enum sluice_status replace(struct rewrite *self, const struct entry *entry, const struct entry *trimmed)
{
    struct span *span = &self->span;
    const size_t slot = entry->index - span->first;
    if (span->block[slot] == 0)
        return trim_replace_record(self->store, entry, trimmed, &self->copied_bytes);
    if (span->left[slot] > 0 && !span_in_file(span, slot)) {
        self->in_tables[slot] = *trimmed;
        buf_ref(trimmed->body);
        self->tables_changed = true;
    } else {
        blocks_move_out(self->store, span, trimmed);
        self->files_changed = true;
    }
    self->store->dropped_bytes += entry->body->size;
    self->copied_bytes += trimmed->body->size;
    return SLUICE_OK;
}

/* CONFLICT: the entry stays as it is until it loses another version. */
static enum sluice_status trim_one(struct rewrite *self, uint64_t revision, bool forced)
{
    const struct cold *cold = &self->store->cold;
    const uint32_t group = self->span.group, dead_bytes = self->tally.slots[revision % SPAN_SLOTS].dead_bytes;
    bool kept[WIRE_OPERATIONS_MAX];
    struct entry entry, trimmed = {0};
    uint32_t size = 0;
    enum sluice_status status = SLUICE_NOT_FOUND;
    if (self->span.left[revision % SPAN_SLOTS] == 0 && cold__made_none(cold, group, revision))
        store__compact_entry(self->store, group, revision); /* a snapshot has brought it */
    else if (!forced && cold_entry_header(cold, group, revision, &entry, &size) == SLUICE_OK &&
             size > STORE_SMALL_BYTES && dead_bytes < size / DEAD_SHARE)
        return SLUICE_CONFLICT;
    else
        status = cold_entry(cold, group, revision, &entry);
    if (status == SLUICE_NOT_FOUND)
        self->store->dropped_bytes += dead_bytes;
    if (status != SLUICE_OK)
        return status;
    status = trim_command_of(&entry) == NULL ? SLUICE_NOT_FOUND : trim_find_kept(cold, &entry, kept);
    if (status == SLUICE_OK)
        status = trim_entry(&entry, kept, &trimmed);
    if (status == SLUICE_OK)
        status = replace(self, &entry, &trimmed);
    buf_unref(trimmed.body);
    buf_unref(entry.body);
    return status;
}

/* False: it has to be tried again. A corrupt entry is tried again after its repair, or after a start. */
static bool visit(struct rewrite *self, uint64_t revision, bool purges)
{
    struct tally_slot *slot = &self->tally.slots[revision % SPAN_SLOTS];
    const bool forced = slot->forced || purges;
    const enum sluice_status status = trim_one(self, revision, forced);
    self->tally.changed = true;
    slot->forced = forced;
    slot->due = status != SLUICE_CONFLICT;
    if (status == SLUICE_OK || status == SLUICE_NOT_FOUND)
        tally_clear(&self->tally, revision);
    return !slot->due || status == SLUICE_CORRUPT;
}

static bool finish_blocks(struct rewrite *self, bool purges)
{
    const bool done = !self->tables_changed || tidy_replace(self->store, &self->span, self->in_tables) == SLUICE_OK;
    for (size_t slot = 0; slot < SPAN_SLOTS; slot++) {
        if (!done && self->in_tables[slot].body != NULL)
            tally_add(&self->tally, self->span.first + slot, 1, true);
        buf_unref(self->in_tables[slot].body);
    }
    self->span.flags |= purges && self->files_changed ? SPAN_URGENT : 0;
    if (self->tables_changed || self->files_changed)
        blocks_put_span(self->store, &self->span, self->files_changed);
    return done;
}

bool trim_span(struct store_group *group, uint64_t last, uint64_t until_ns)
{
    struct store *store = group->store;
    struct trim_range *lap = &group->trim.lap;
    struct rewrite self = {.store = store};
    const bool purges = group->trim.purges, borrows = !store__has_upkeep_room(store);
    bool done = true, pauses = false;
    ASSERT(lap->first <= last && last <= store__indexed(group));
    last = MIN(last, lap->first | (SPAN_SLOTS - 1));
    if (span_read(&store->cold, group->group, lap->first, &self.span) != SLUICE_OK) {
        lap->first = last + 1;
        return false;
    }
    tally_read(&store->cold, group->group, lap->first, &self.tally);
    for (; lap->first <= last && !pauses; lap->first++) {
        const size_t slot = lap->first % SPAN_SLOTS;
        if (!self.tally.slots[slot].due && !(purges && self.tally.slots[slot].dead_bytes > 0))
            continue;
        done = visit(&self, lap->first, purges) && done;
        pauses = self.copied_bytes >= STORE_BORROWED_BYTES ||
                 (self.span.left[slot] == 0 && clock_monotonic_ns() >= until_ns);
    }
    done = finish_blocks(&self, purges) && done;
    tally_put(store, &self.tally);
    store->borrowed_bytes += borrows ? MIN(self.copied_bytes, STORE_BORROWED_BYTES) : 0;
    if (store__write_upkeep(store, "trimming entries"))
        store__ask_space_back(store, 0);
    return done;
}
