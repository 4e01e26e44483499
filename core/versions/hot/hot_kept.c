/* Entries that stay for long without a store: what retention leaves of the old ones stands apart from the deque, sorted
 * by revision, so that what went between them takes no room. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/delta.h"
#include "core/versions/hot/hot.h"
#include "core/versions/memory.h"

static uint64_t lower_bound(const struct hot *self, uint64_t revision)
{
    uint64_t low = 0, high = self->kept_count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (self->kept[middle].revision < revision)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct hot_kept *hot_kept_from(const struct hot *self, uint64_t revision)
{
    for (uint64_t i = lower_bound(self, revision); i < self->kept_count; i++)
        if (self->kept[i].slot.kind != HOT_GAP)
            return &self->kept[i];
    return NULL;
}

struct hot_kept *hot_kept_after(const struct hot *self, uint64_t time)
{
    uint64_t low = 0, high = self->kept_count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (self->kept[middle].slot.time <= time)
            low = middle + 1;
        else
            high = middle;
    }
    return low == self->kept_count ? NULL : hot_kept_from(self, self->kept[low].revision);
}

static enum sluice_status kept_reserve(struct hot *self)
{
    if (self->kept_count < self->kept_capacity)
        return SLUICE_OK;
    uint64_t capacity = self->kept_capacity + self->kept_capacity / 8 + 64; /* unused room counts against the budget */
    struct hot_kept *grown = memory__reallocate(self->kept, capacity * sizeof(*grown));
    if (grown == NULL)
        return SLUICE_MEMORY;
    self->bytes += (capacity - self->kept_capacity) * sizeof(*grown);
    self->kept = grown;
    self->kept_capacity = capacity;
    return SLUICE_OK;
}

/* Closes the gaps once half of it is some, which pays for the move. */
static void kept_tidy(struct hot *self)
{
    uint64_t left = 0;
    if (self->kept_gaps < 64 || self->kept_gaps < self->kept_count / 2)
        return;
    for (uint64_t i = 0; i < self->kept_count; i++)
        if (self->kept[i].slot.kind != HOT_GAP)
            self->kept[left++] = self->kept[i];
    self->kept_count = left;
    self->kept_gaps = 0;
    if (left >= self->kept_capacity / 4)
        return;
    uint64_t capacity = left * 2 + 1;
    struct hot_kept *shrunk = memory__reallocate(self->kept, capacity * sizeof(*shrunk));
    if (shrunk == NULL)
        return;
    self->bytes -= (self->kept_capacity - capacity) * sizeof(*shrunk);
    self->kept = shrunk;
    self->kept_capacity = capacity;
}

enum sluice_status hot_settle(struct hot *self, uint64_t upto, uint32_t most)
{
    kept_tidy(self);
    for (uint32_t i = 0; i < most && self->first <= self->last && self->first <= upto; i++) {
        const struct hot_slot *slot = hot_slot(self, self->first);
        if (slot->kind != HOT_GAP) {
            enum sluice_status status = kept_reserve(self);
            if (status != SLUICE_OK)
                return status;
            self->kept[self->kept_count++] = (struct hot_kept){.revision = self->first, .slot = *slot};
            self->window_bytes -= slot->body_size;
        }
        self->bytes -= sizeof(*slot);
        self->window_bytes -= sizeof(*slot);
        hot__ring_pop(self);
    }
    return SLUICE_OK;
}

void hot__slot_clear(struct hot *self, struct hot_slot *slot, bool in_window)
{
    if (in_window)
        self->window_bytes -= slot->body_size;
    else
        self->kept_gaps++;
    buf_unref(slot->body);
    *slot = (struct hot_slot){.time = slot->time, .kind = HOT_GAP};
}

void hot__slot_forget(struct hot *self, uint64_t revision, const struct hot_object *object)
{
    bool in_window = revision >= self->first;
    struct hot_kept *kept = in_window ? NULL : hot_kept_from(self, revision);
    ASSERT(in_window || (kept != NULL && kept->revision == revision));
    struct hot_slot *slot = in_window ? hot_slot(self, revision) : &kept->slot;
    if (slot->made_count > 1) {
        uint32_t left = 0;
        for (uint32_t i = 0; i < slot->made_count; i++) {
            if (slot->made.many[i] == object)
                slot->made.many[i] = NULL;
            left += slot->made.many[i] != NULL;
        }
        if (left > 0) {
            uint64_t number = 0;
            const struct hot_version *gone = hot__made_at(object, revision, &number);
            ASSERT(gone != NULL);
            slot->dead_bytes += delta_held(gone->flags, gone->body->data + gone->value_offset, gone->value_size);
            hot__slot_trim(self, slot, revision);
            return;
        }
        free(slot->made.many);
    }
    hot__slot_clear(self, slot, in_window);
}
