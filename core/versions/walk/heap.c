/* Keeps a walk's streams in the order of their places, and within its memory.
 *
 * When the listing has filled that memory, the walk prunes its streams:
 * 1. Find each stream's next wanted version, and drop the streams that have none before the horizon.
 * 2. If that has freed less than a quarter, lower the horizon to about the median, and repeat.
 *
 * Invariants: no stream precedes its parent in the heap, and the horizon only falls during a lap. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/versions/walk/walk__.h"

#define SAMPLES          15u
#define STREAMS_PER_CALL 64u

static void swap(struct index_walk *self, size_t a, size_t b)
{
    struct walk_stream *stream = self->streams[a];
    self->streams[a] = self->streams[b];
    self->streams[b] = stream;
}

void walk__push(struct index_walk *self, struct walk_stream *stream)
{
    ASSERT(self->live < self->count);
    size_t at = self->live++;
    self->streams[at] = stream;
    for (; at > 0 && walk__precedes(stream->place, self->streams[(at - 1) / 2]->place); at = (at - 1) / 2)
        swap(self, at, (at - 1) / 2);
}

void walk__reorder(struct index_walk *self)
{
    struct walk_stream **streams = self->streams, *first = streams[0];
    if (!STAILQ_EMPTY(&first->rows))
        first->place = walk__place_of(&STAILQ_FIRST(&first->rows)->version);
    else if (first->next > first->last)
        swap(self, 0, --self->live);
    for (size_t at = 0, child = 1; child < self->live; at = child, child = 2 * at + 1) {
        child += child + 1 < self->live && walk__precedes(streams[child + 1]->place, streams[child]->place);
        if (!walk__precedes(streams[child]->place, streams[at]->place))
            break;
        swap(self, at, child);
    }
}

/* ---- Pruning ---- */

void walk__begin_pruning(struct index_walk *self)
{
    self->state = self->count < SAMPLES ? WALK_FAILED : WALK_PRUNING;
    self->live = self->pruned = 0;
}

static int by_place(const void *left, const void *right)
{
    const struct walk_place *a = left, *b = right;
    return walk__precedes(*b, *a) - walk__precedes(*a, *b);
}

static bool is_heap(const struct index_walk *self)
{
    bool ordered = true;
    for (size_t i = 1; i < self->live; i++)
        ordered = ordered && !walk__precedes(self->streams[i]->place, self->streams[(i - 1) / 2]->place);
    return ordered;
}

static void end_pruning(struct index_walk *self)
{
    struct walk_place samples[SAMPLES];
    const bool is_enough = self->live <= self->count / 4 * 3 || self->live < SAMPLES;
    AUDIT(is_heap(self));
    self->count = self->live;
    self->state = WALK_LISTING;
    if (is_enough)
        return;
    for (size_t i = 0; i < SAMPLES; i++)
        samples[i] = self->streams[i * self->count / SAMPLES]->place;
    qsort(samples, SAMPLES, sizeof(*samples), by_place);
    ASSERT(walk__precedes(samples[SAMPLES / 2], self->horizon));
    self->horizon = samples[SAMPLES / 2];
    walk__begin_pruning(self);
}

enum sluice_status walk__prune_some(struct index_walk *self)
{
    for (uint32_t left = STREAMS_PER_CALL; left > 0 && self->pruned < self->count; left--) {
        struct walk_stream *stream = self->streams[self->pruned];
        if (stream->placed && walk__excludes(self->reader, stream->place)) {
            walk__forget(self, stream->place);
            stream->placed = false;
            stream->next++;
        }
        if (!stream->placed && stream->next <= stream->last) {
            const enum sluice_status status = walk__read_ahead(self, stream);
            return status == SLUICE_OK ? SLUICE_BUSY : status;
        }
        self->streams[self->pruned++] = NULL;
        if (stream->placed && walk__precedes(stream->place, self->horizon)) {
            walk__push(self, stream);
            continue;
        }
        if (stream->placed)
            self->resume_time = MIN(self->resume_time, stream->place.time);
        walk__free(self, stream, sizeof(*stream) + stream->key_size);
    }
    if (self->pruned == self->count)
        end_pruning(self);
    return SLUICE_BUSY;
}
