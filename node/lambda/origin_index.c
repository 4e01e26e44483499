#include "node/lambda/origin_index.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"

#define IDLE_NS (60 * NS_PER_S) /* after this long, to begin again is cheaper than to catch up */

static void clear(struct origin_slot *slot)
{
    free(slot->name);
    free(slot->rows);
    *slot = (struct origin_slot){};
}

void origin_index_init(struct origin_index *self)
{
    *self = (struct origin_index){};
    pthread_mutex_init(&self->lock, nullptr);
}

void origin_index_deinit(struct origin_index *self)
{
    for (size_t i = 0; i < ORIGIN_INDEX_SLOTS; i++)
        clear(&self->slots[i]);
    pthread_mutex_destroy(&self->lock);
}

/* The search's slot, or else the one that has been unused for longest. Also frees the idle ones. */
static struct origin_slot *slot_for(struct origin_index *self, const struct origin_search *search, bool *is_own)
{
    struct origin_slot *own = nullptr, *oldest = self->slots;
    for (struct origin_slot *slot = self->slots; slot < self->slots + ORIGIN_INDEX_SLOTS; slot++) {
        if (slot->name != nullptr && slot->used_ns + IDLE_NS < search->now_ns)
            clear(slot);
        if (slot->name != nullptr && strcmp(slot->name, search->name) == 0)
            own = slot;
        if (slot->used_ns < oldest->used_ns)
            oldest = slot;
    }
    *is_own = own != nullptr;
    return own != nullptr ? own : oldest;
}

/* The number of rows before that time. */
static size_t rank(const struct origin_row *rows, size_t count, uint64_t time)
{
    size_t low = 0;
    while (low < count) {
        const size_t middle = low + (count - low) / 2;
        if (rows[middle].time < time)
            low = middle + 1;
        else
            count = middle;
    }
    return low;
}

/* Comparing a row takes a thousandth of the time that a shard needs to read a version's origin. */
static struct origin_span span_of(const struct origin_slot *slot, const struct origin_search *search)
{
    struct origin_span found = {UINT64_MAX, 0};
    const size_t end = rank(slot->rows, slot->count, search->span.last + 1);
    for (size_t i = rank(slot->rows, slot->count, search->span.first); i < end; i++)
        if (slot->rows[i].tag == search->tag || slot->rows[i].time == search->span.first)
            found = (struct origin_span){MIN(found.first, slot->rows[i].time), slot->rows[i].time};
    return found;
}

bool origin_index_find(struct origin_index *self, const struct origin_search *search, struct origin_span *out)
{
    bool is_own, is_known = false;
    *out = search->span;
    pthread_mutex_lock(&self->lock);
    struct origin_slot *slot = slot_for(self, search, &is_own);
    if (is_own && slot->known.first <= search->span.first) {
        slot->used_ns = search->now_ns;
        is_known = search->span.last <= slot->known.last;
        *out = is_known ? span_of(slot, search) : (struct origin_span){slot->known.last + 1, search->span.last};
    }
    pthread_mutex_unlock(&self->lock);
    return is_known;
}

static void forget_older_half(struct origin_slot *slot)
{
    slot->known.first = slot->rows[slot->count / 2].time + 1;
    const size_t gone = rank(slot->rows, slot->count, slot->known.first);
    slot->count -= gone;
    memmove(slot->rows, slot->rows + gone, slot->count * sizeof(*slot->rows));
}

/* Takes the rows after the slot's last time, up to `last`. */
static void append(struct origin_slot *slot, uint64_t last, const struct origin_row *rows, size_t count)
{
    const size_t start = rank(rows, count, slot->known.last + 1), more = rank(rows, count, last + 1) - start;
    if (slot->count > 0 && slot->count + more > ORIGIN_INDEX_ROWS_MAX)
        forget_older_half(slot);
    if (slot->count + more > slot->capacity) {
        const size_t capacity = MAX(slot->count + more, MIN(2 * slot->capacity, ORIGIN_INDEX_ROWS_MAX));
        struct origin_row *grown = reallocarray(slot->rows, capacity, sizeof(*grown));
        if (grown == nullptr)
            return;
        slot->rows = grown;
        slot->capacity = capacity;
    }
    for (size_t i = 0; i < more; i++)
        slot->rows[slot->count++] = rows[start + i];
    slot->known.last = last;
}

void origin_index_add(struct origin_index *self, const struct origin_search *search, struct origin_span span,
                      const struct origin_row *rows, size_t count)
{
    bool is_own;
    pthread_mutex_lock(&self->lock);
    struct origin_slot *slot = slot_for(self, search, &is_own);
    if (!is_own || span.first < slot->known.first) {
        clear(slot);
        *slot = (struct origin_slot){
            .name = strdup(search->name), .known = {span.first, span.first - 1}, .used_ns = search->now_ns};
    }
    /* Another thread may have moved the slot since this one asked what it needs. */
    if (slot->name != nullptr && span.first <= slot->known.last + 1 && span.last > slot->known.last)
        append(slot, span.last, rows, count);
    pthread_mutex_unlock(&self->lock);
}
