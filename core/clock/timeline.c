#include "core/clock/timeline.h"

#include <string.h>

#include "core/base/panic.h"

static bool gap_between(uint64_t end, uint64_t next)
{
    return next > end && next - end > TIMELINE_GAP_IGNORED_NS;
}

/* Replaces the spans first … end - 1 with `span`; first == end inserts it. */
static void replace(struct timeline *self, uint32_t first, uint32_t end, struct timeline_span span)
{
    memmove(&self->spans[first + 1], &self->spans[end], (self->count - end) * sizeof(span));
    self->spans[first] = span;
    self->count = self->count + 1 - (end - first);
}

static void close_shortest_old_gap(struct timeline *self)
{
    const struct timeline_span *spans = self->spans;
    uint32_t shortest = 0;
    for (uint32_t i = 1; i < TIMELINE_SPANS_MAX / 2; i++)
        if (spans[i + 1].from - spans[i].to < spans[shortest + 1].from - spans[shortest].to)
            shortest = i;
    replace(self, shortest, shortest + 2, (struct timeline_span){spans[shortest].from, spans[shortest + 1].to});
}

void timeline_add(struct timeline *self, uint64_t from, uint64_t to)
{
    ASSERT(from <= to);
    uint32_t end = self->count;
    while (end > 0 && gap_between(to, self->spans[end - 1].from))
        end--;
    uint32_t first = end;
    while (first > 0 && !gap_between(self->spans[first - 1].to, from))
        first--;
    if (first < end) {
        from = self->spans[first].from < from ? self->spans[first].from : from;
        to = self->spans[end - 1].to > to ? self->spans[end - 1].to : to;
    }
    if (first + 1 == end)
        self->spans[first] = (struct timeline_span){from, to};
    else
        replace(self, first, end, (struct timeline_span){from, to});
    if (self->count > TIMELINE_SPANS_MAX)
        close_shortest_old_gap(self);
}

void timeline_add_from(struct timeline *self, const struct timeline *other, uint64_t time)
{
    for (const struct timeline_span *span = other->spans; span < other->spans + other->count; span++)
        if (span->to >= time)
            timeline_add(self, span->from > time ? span->from : time, span->to);
}

uint64_t timeline_before(const struct timeline *self, uint64_t now, uint64_t age_ns)
{
    for (uint32_t i = self->count; i-- > 0;) {
        uint64_t from = i == 0 ? 0 : self->spans[i].from;
        uint64_t to = gap_between(self->spans[i].to, now) ? self->spans[i].to : now;
        if (from > to)
            continue;
        if (to - from >= age_ns)
            return to - age_ns;
        age_ns -= to - from;
        now = from;
    }
    return 0;
}

uint64_t timeline_gap_end(const struct timeline *self)
{
    return self->count < 2 ? 0 : self->spans[self->count - 1].from;
}

bool timeline_spans_valid(const struct timeline_span *spans, uint32_t count)
{
    if (count > TIMELINE_SPANS_MAX)
        return false;
    for (uint32_t i = 0; i < count; i++)
        if (spans[i].from > spans[i].to || spans[i].to > INT64_MAX || (i > 0 && spans[i].from <= spans[i - 1].to))
            return false;
    return true;
}
