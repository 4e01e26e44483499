#include "protocol/alerts/episodes.h"

#include <sys/param.h>

/* Stretches that touch are one episode, so no two of them start together. */
static uint64_t closing_time(const struct episodes *self)
{
    return self->open.end + MAX(self->cooldown_ns, 1);
}

bool episodes_advance(struct episodes *self, uint64_t time, struct episode *closed)
{
    const bool closes =
        self->is_open && self->open.end != 0 && (self->last.holds ? self->stretch.time : time) >= closing_time(self);
    if (closes) {
        *closed = self->open;
        self->is_open = false;
    }
    if (self->last.holds && !self->qualifies && time >= self->stretch.time + self->for_ns) {
        self->open = (struct episode){.first = self->is_open ? self->open.first : self->stretch, .last = self->last};
        self->qualifies = self->is_open = true;
    }
    return closes;
}

bool episodes_add(struct episodes *self, struct episode_reading reading, struct episode *closed)
{
    const bool has_closed = episodes_advance(self, reading.time, closed);
    if (reading.holds && !self->last.holds)
        self->stretch = reading;
    if (self->qualifies && reading.holds)
        self->open.last = reading;
    else if (self->qualifies)
        self->open.end = reading.time;
    self->qualifies &= reading.holds;
    self->last = reading;
    return episodes_advance(self, reading.time, closed) || has_closed;
}

uint64_t episodes_due(const struct episodes *self)
{
    if (self->last.holds)
        return self->qualifies ? 0 : self->stretch.time + self->for_ns;
    return self->is_open ? closing_time(self) : 0;
}

uint64_t episodes_settled(const struct episodes *self)
{
    return self->is_open ? self->open.first.time : self->last.holds ? self->stretch.time : self->last.time;
}
