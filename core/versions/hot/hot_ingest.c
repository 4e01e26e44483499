/* The memory twin while a snapshot is taken in, and after compaction: revisions that are left out, and a second twin
 * that nobody reads until it is whole. */
#include <stdlib.h>

#include "core/base/panic.h"
#include "core/versions/hot/hot.h"
#include "core/versions/memory.h"

#define APPEND_DEQUE_MAX  4096u
#define TRIMMED_BYTES_MIN 1536u /* a shorter body is not worth the cache miss of a look for its outbox */

enum sluice_status hot_skip(struct hot *self, uint64_t until)
{
    if (self->last >= until)
        return SLUICE_OK;
    enum sluice_status status = hot_settle(self, self->last, UINT32_MAX);
    if (status != SLUICE_OK)
        return status;
    /* Nothing is in the deque any more: it begins later. */
    for (uint64_t i = 0; i < self->chunk_count; i++)
        free(self->chunks[i]);
    self->chunk_count = 0;
    self->base = self->first = until + 1;
    self->last = until;
    return SLUICE_OK;
}

static void drop_idle(struct hot *self, struct hot_slot *slot, uint64_t revision)
{
    if (slot->made_count > 0 && slot->body_size >= TRIMMED_BYTES_MIN)
        hot__slot_trim(self, slot, revision);
    if (slot->made_count > 0 || slot->kind == HOT_GAP)
        return;
    self->bytes -= slot->body == NULL ? 0 : slot->body->size;
    hot__slot_clear(self, slot, revision >= self->first);
}

uint64_t hot_compact(struct hot *self, uint64_t from, uint64_t upto)
{
    uint32_t left = HOT_COMPACT_ENTRIES;
    if (upto > self->last)
        upto = self->last;
    struct hot_kept *kept = hot_kept_from(self, from);
    for (; kept != NULL && kept < self->kept + self->kept_count && kept->revision <= upto; kept++) {
        drop_idle(self, &kept->slot, kept->revision);
        if (--left == 0)
            return kept->revision;
    }
    for (uint64_t revision = from > self->first ? from : self->first; revision <= upto; revision++) {
        drop_idle(self, hot_slot(self, revision), revision);
        if (--left == 0)
            upto = revision;
    }
    while (self->first <= upto && hot_slot(self, self->first)->kind == HOT_GAP) {
        self->bytes -= sizeof(struct hot_slot);
        self->window_bytes -= sizeof(struct hot_slot);
        hot__ring_pop(self);
    }
    return upto;
}

enum sluice_status hot_append(struct hot *self, const struct entry *entry, const struct version *made,
                              uint32_t made_count)
{
    enum sluice_status status = hot_skip(self, entry->index - 1);
    /* The next gap moves the whole deque, so it is kept short. */
    if (status == SLUICE_OK && self->last >= self->first + APPEND_DEQUE_MAX)
        status = hot_settle(self, self->first, 1);
    return status != SLUICE_OK ? status : hot_apply(self, entry, made, made_count);
}

struct hot_version *hot__made_at(const struct hot_object *object, uint64_t revision, uint64_t *number)
{
    for (uint32_t i = 0; i < object->aside_count; i++)
        if (object->aside[i].version.revision == revision) {
            *number = object->aside[i].number;
            return &object->aside[i].version;
        }
    uint32_t low = 0, high = object->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (object->versions[object->start + middle].revision < revision)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == object->count || object->versions[object->start + low].revision != revision)
        return NULL;
    *number = object->first + low;
    return &object->versions[object->start + low];
}

static bool version_of(const struct hot_object *object, uint64_t revision, struct version *out)
{
    uint64_t number = 0;
    const struct hot_version *version = hot__made_at(object, revision, &number);
    if (version != NULL)
        hot_view_of(object, version, number, true, out);
    return version != NULL;
}

/* The versions that an entry made, as they were given: those that are left. */
static enum sluice_status made_again(const struct hot_slot *slot, uint64_t revision, struct version **out,
                                     uint32_t *count)
{
    struct hot_object *const *objects = slot->made_count > 1 ? slot->made.many : &slot->made.one;
    struct version *made = memory__allocate_zeroed(slot->made_count + 1, sizeof(*made));
    *count = 0;
    if (made == NULL)
        return SLUICE_MEMORY;
    for (uint32_t i = 0; i < slot->made_count; i++)
        if (objects[i] != NULL && version_of(objects[i], revision, &made[*count]))
            ++*count;
    *out = made;
    return SLUICE_OK;
}

static enum sluice_status dup_entry(const struct hot_slot *slot, uint64_t revision, uint32_t group, struct hot *out)
{
    struct version *made = NULL;
    uint32_t count;
    const struct entry entry = {.index = revision,
                                .ballot = slot->ballot,
                                .opened = slot->opened,
                                .time = slot->time,
                                .epoch = slot->epoch,
                                .group = group,
                                .kind = slot->kind,
                                .body_crc = slot->body_crc,
                                .body = slot->body};
    enum sluice_status status = made_again(slot, revision, &made, &count);
    if (status == SLUICE_OK)
        status = hot_append(out, &entry, made, count);
    free(made);
    return status;
}

enum sluice_status hot_copy(const struct hot *from, uint32_t group, uint64_t steps, struct hot *out)
{
    enum sluice_status status = SLUICE_OK;
    uint64_t revision = out->last + 1;
    for (uint64_t done = 0; revision <= from->last && status == SLUICE_OK; revision++) {
        const struct hot_kept *kept = revision < from->first ? hot_kept_from(from, revision) : NULL;
        if (kept == NULL && revision < from->first)
            revision = from->first;
        if (kept != NULL)
            revision = kept->revision;
        if (revision > from->last)
            break;
        const struct hot_slot *slot = kept != NULL ? &kept->slot : hot_slot(from, revision);
        if (slot->kind == HOT_GAP)
            continue;
        if (done >= steps)
            return SLUICE_AGAIN;
        done += slot->made_count > 0 ? slot->made_count : 1;
        status = dup_entry(slot, revision, group, out);
    }
    return status != SLUICE_OK ? status : hot_skip(out, from->last);
}
