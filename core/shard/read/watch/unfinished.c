/* A lambda reads any pool at its event's timestamp or at that of the event's origin, which is no later. Each node
 * tracks the earliest origin of its unfinished events, and sends it with its memory report (budget.c).
 *
 * A stage's effect becomes an event on another node, with the same origin. A node therefore goes on reporting an origin
 * for one more interval, during which the other node begins to report it.
 *
 * Invariants: a feed's batches are in the order of its events, and a look is due while any feed has one. */
#include "core/shard/read/watch/unfinished.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/audit.h"
#include "core/shard/read/read__.h"

#define LOOK_EVERY_NS (50 * NS_PER_MS)
#define BATCHES_MAX   16U

/* The events that a feed reached between two looks. */
struct batch {
    uint64_t revision, time; /* of the last one */
    uint64_t origin;         /* the earliest */
};

struct unfinished {
    struct batch batches[BATCHES_MAX]; /* oldest first */
    uint64_t since_ns;
    uint32_t count;
    bool open; /* the last batch takes further events */
};

/* 0 stands for no time. */
static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

struct unfinished *unfinished__create(uint64_t now)
{
    struct unfinished *self = calloc(1, sizeof(*self));
    if (self != NULL)
        self->since_ns = now;
    return self;
}

uint64_t unfinished__since_ns(const struct host__reader *feed)
{
    return feed->unfinished->since_ns;
}

/* Of the batches that end at `time` or later. */
static uint64_t origin_from(const struct unfinished *self, uint64_t time)
{
    uint64_t origin = 0;
    for (uint32_t i = 0; i < self->count; i++)
        if (self->batches[i].time >= time)
            origin = earlier(origin, self->batches[i].origin);
    return origin;
}

uint64_t unfinished__origin(const struct host__reader *feed)
{
    return origin_from(feed->unfinished, 0);
}

void unfinished__note(struct host__reader *feed, const struct version *event, uint64_t origin)
{
    struct unfinished *self = feed->unfinished;
    struct host *host = feed->replica->host;
    if (!self->open && self->count < BATCHES_MAX)
        self->batches[self->count++].origin = 0;
    self->open = true;
    struct batch *last = &self->batches[self->count - 1];
    *last = (struct batch){.revision = event->revision, .time = event->time, .origin = earlier(last->origin, origin)};
    if (host->unfinished.due_ns == 0)
        host->unfinished.due_ns = host__turn(host) + LOOK_EVERY_NS;
}

/* Asking `settled` would make a lambda with a cursor write one more entry to the log. */
static uint64_t finished_upto(const struct host__reader *feed)
{
    if (feed->feed.lambda != NULL && !feed->feed.unawaited)
        return host_cursor(feed->replica->host, feed->replica->group, feed->feed.lambda);
    uint64_t offered = feed->next_revision - 1;
    uint64_t settled = feed->feed.settled == NULL ? offered : feed->feed.settled(feed->feed.arg, true);
    return settled < offered ? settled : offered;
}

/* Events from before `expired` are left to backlog.c. */
static uint64_t look_at(const struct host__reader *feed, uint64_t expired)
{
    struct unfinished *self = feed->unfinished;
    uint64_t finished = finished_upto(feed);
    uint32_t gone = 0;
    AUDIT(feed->replica->host->unfinished.due_ns != 0);
    for (uint32_t i = 1; i < self->count; i++)
        AUDIT(self->batches[i - 1].revision <= self->batches[i].revision);
    while (gone < self->count && self->batches[gone].revision <= finished)
        gone++;
    self->count -= gone;
    self->open = false;
    memmove(self->batches, self->batches + gone, self->count * sizeof(self->batches[0]));
    return origin_from(self, expired);
}

uint64_t unfinished__look(struct host *self, uint64_t now)
{
    uint64_t origin = 0, expired = clock__before(self, self->options.retain_kept_ns);
    bool any = false;
    for (const struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next)
            if (feed->unfinished->count > 0) {
                origin = earlier(origin, look_at(feed, expired));
                any = any || feed->unfinished->count > 0;
            }
    uint64_t reported = earlier(origin, self->unfinished.origin);
    self->unfinished.origin = origin;
    self->unfinished.due_ns = reported == 0 && !any ? 0 : now + LOOK_EVERY_NS;
    return reported;
}

uint64_t unfinished__next_ns(const struct host *self)
{
    return self->unfinished.due_ns == 0 ? UINT64_MAX : self->unfinished.due_ns;
}
