/* How the hot part lets go of what the store has. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/delta.h"
#include "core/versions/hot/hot.h"
#include "core/versions/memory.h"

#define CLOCK_STEPS_PER_POP 16u /* while the clock finds nothing, the window shrinks too */
#define PREFETCH_ENTRIES    4u

void hot__version_drop(struct hot *self, struct hot_version *version)
{
    ASSERT(self->bytes >= version->charge);
    self->bytes -= version->charge;
    buf_unref(version->body);
    version->body = NULL;
}

void hot__version_own(struct hot *self, struct hot_version *version, uint32_t key_size)
{
    const uint8_t *body = version->body->data;
    uint32_t held = delta_held(version->flags, body + version->value_offset, version->value_size);
    uint32_t size = key_size + hot_type_size(version) + held;
    struct buf *own = version->body->size / 2 < size ? NULL : buf_create(size);
    if (own == NULL) {
        self->bytes += version->body->size - version->charge;
        version->charge = version->body->size;
        return;
    }
    memcpy(own->data, body + version->key_offset, key_size);
    memcpy(own->data + key_size, body + version->type_offset, hot_type_size(version));
    memcpy(own->data + key_size + hot_type_size(version), body + version->value_offset, held);
    version->key_offset = 0;
    version->type_offset = key_size & HOT_TYPE_OFFSET_MAX;
    version->value_offset = key_size + hot_type_size(version);
    buf_unref(version->body);
    version->body = own;
    version->flags |= HOT_COPIED;
    self->bytes -= version->charge;
    version->charge = size;
    self->bytes += size;
}

/* Lets go of the value. False where that would free little, or where there is no memory for the rest. */
static bool version_bare(struct hot *self, struct hot_version *version, uint32_t key_size)
{
    struct hot_bare places = {0};
    uint32_t size = (uint32_t)sizeof(places) + key_size + hot_type_size(version);
    struct buf *bare = version->flags & HOT_BARE || version->charge / 2 < size ? NULL : buf_create(size);
    if (bare == NULL)
        return false;
    if (!(version->flags & HOT_COPIED))
        places = (struct hot_bare){.key_offset = version->key_offset, .type_offset = version->type_offset};
    const uint8_t *body = version->body->data;
    memcpy(bare->data, &places, sizeof(places));
    memcpy(bare->data + sizeof(places), body + version->key_offset, key_size);
    memcpy(bare->data + sizeof(places) + key_size, body + version->type_offset, hot_type_size(version));
    hot__version_drop(self, version);
    version->body = bare;
    version->key_offset = sizeof(places);
    version->type_offset = (sizeof(places) + key_size) & HOT_TYPE_OFFSET_MAX;
    version->flags = (uint8_t)((version->flags & ~HOT_FLAGS) | HOT_BARE);
    version->charge = size;
    self->bytes += size;
    return true;
}

/* The entry at `revision` has left the deque: versions up to it that have a successor go with it. */
static void object_trim(struct hot *self, struct hot_object *object, uint64_t revision, bool shared)
{
    if (object->aside_count > 0 && object->aside[object->aside_count - 1].version.revision <= revision) {
        hot__aside_deinit(self, object); /* the store has all that stood aside */
        self->whole = false;
    }
    while (object->count > 1 && object->versions[object->start].revision <= revision) {
        if (version_is_clocked(object->versions[object->start].flags))
            hot__clock_remove(object, object->first);
        hot__version_drop(self, &object->versions[object->start]);
        self->whole = false;
        object->start++;
        object->count--;
        object->first++;
    }
    struct hot_version *oldest = &object->versions[object->start];
    if (shared && oldest->revision == revision)
        hot__version_own(self, oldest, object->key_size);
}

/* The oldest entries have long left the processor's caches. GCC drops calls of a function that only prefetches. */
static inline __attribute__((always_inline)) void prefetch_pops(struct hot *self)
{
    if (self->first + PREFETCH_ENTRIES > self->last)
        return;
    const struct hot_slot *later = hot_slot(self, self->first + PREFETCH_ENTRIES),
                          *next = hot_slot(self, self->first + 1);
    __builtin_prefetch(later->body, 1);
    if (later->made_count == 1)
        __builtin_prefetch(later->made.one, 1);
    if (next->made_count == 1)
        __builtin_prefetch(&next->made.one->versions[next->made.one->start], 1);
}

static void pop_entry(struct hot *self)
{
    prefetch_pops(self);
    uint64_t revision = self->first;
    struct hot_slot *slot = hot_slot(self, revision);
    uint32_t body_size = slot->body == NULL ? 0 : slot->body->size;
    struct hot_object **objects = slot->made_count > 1 ? slot->made.many : &slot->made.one;
    for (uint32_t i = 0; i < slot->made_count; i++)
        object_trim(self, objects[i], revision, slot->made_count > 1);
    if (slot->made_count > 1)
        free(slot->made.many);
    self->bytes -= sizeof(*slot) + (slot->made_count == 0 ? body_size : 0);
    self->window_bytes -= sizeof(*slot) + body_size;
    buf_unref(slot->body);
    hot__ring_pop(self);
}

/* One step of the clock: drops what was not asked for since the hand's last round, values first. An object that an
 * entry of the deque still names must stay, since the deque points at it. In key order, each removal from the skip list
 * takes nearly the path of the previous one, which is still in the processor's cache. */
static void clock_step(struct hot *self)
{
    struct hot_object *object = self->hand != NULL ? self->hand : self->head[0];
    self->fruitless++;
    if (object == NULL)
        return;
    self->hand = hot_next(object);
    if (hot_at(object, hot_last(object))->revision >= self->first)
        return;
    self->fruitless = 0;
    if (object->referenced) {
        object->referenced = false;
    } else if (object->count > 1 || !version_bare(self, &object->versions[object->start], object->key_size)) {
        self->all_keys = self->whole = false;
        hot__object_destroy(self, object);
    }
}

void hot_evict(struct hot *self, uint64_t indexed, uint64_t bytes_max, uint32_t steps_max)
{
    for (uint32_t step = 0; step < steps_max && self->bytes > bytes_max; step++) {
        bool can_pop = self->first <= self->last && self->first <= indexed;
        /* Half is for the window of recent entries, half for newest versions; but while the window names most of them,
         * it is the one to give way. */
        if (can_pop && (self->window_bytes > bytes_max / 2 || self->fruitless >= CLOCK_STEPS_PER_POP)) {
            pop_entry(self);
            self->fruitless = 0;
        } else if (self->fruitless < self->objects + CLOCK_STEPS_PER_POP) {
            clock_step(self);
        } else {
            break; /* a whole round found nothing: all the rest is named by entries that the store lacks */
        }
    }
}
