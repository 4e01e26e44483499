#include "core/clock/steady.h"

#include "core/base/panic.h"

#define COMPARE_EVERY_NS (100 * NS_PER_MS)
#define READING_LASTS_NS (3 * NS_PER_S)
#define OWN_STEP_NS      (50 * NS_PER_MS) /* a larger change of the node's own offset is compared at once */
/* Cluster time that leads by less than this runs at half speed. A larger lead takes long to lose at any speed, so it
 * runs at 15/16, at which durations stay about right. */
#define SHORT_LEAD_NS (60 * NS_PER_S)

static uint64_t distance(int64_t a, int64_t b)
{
    return a > b ? (uint64_t)a - (uint64_t)b : (uint64_t)b - (uint64_t)a;
}

static uint64_t time_at(int64_t offset, uint64_t now_ns)
{
    return offset < 0 && distance(offset, 0) > now_ns ? 0 : now_ns + (uint64_t)offset;
}

/* A slow round trip widens a reading, so it never makes two good clocks disagree. */
static bool agrees(const struct steady_reading *reading, int64_t offset)
{
    if (offset >= reading->low && offset <= reading->high)
        return true;
    return distance(offset < reading->low ? reading->low : reading->high, offset) <= STEADY_TOLERANCE_NS;
}

/* The recent readings, this node's included, latest clock first. */
static uint32_t gather(const struct steady *self, uint64_t now_ns, struct steady_reading out[STEADY_NODES_MAX + 1])
{
    uint32_t count = 1;
    out[0] = (struct steady_reading){.low = self->own, .high = self->own};
    for (uint64_t rest = self->peers; rest != 0; rest &= rest - 1) {
        const struct steady_reading *reading = &self->readings[__builtin_ctzll(rest)];
        if (reading->heard_ns == 0 || now_ns > reading->asked_ns + READING_LASTS_NS)
            continue;
        uint32_t at = count++;
        for (; at > 0 && out[at - 1].low < reading->low; at--)
            out[at] = out[at - 1];
        out[at] = *reading;
    }
    return count;
}

static uint32_t count_agreeing(const struct steady_reading *readings, uint32_t count, int64_t offset)
{
    uint32_t agreeing = 0;
    for (uint32_t i = 0; i < count; i++)
        agreeing += agrees(&readings[i], offset);
    return agreeing;
}

/* Chooses the clock to follow. `running`: the cluster time as an offset. */
static void compare(struct steady *self, uint64_t now_ns, int64_t running)
{
    struct steady_reading readings[STEADY_NODES_MAX + 1];
    uint32_t count = gather(self, now_ns, readings);
    uint32_t majority = ((uint32_t)__builtin_popcountll(self->peers) + 1) / 2 + 1;
    self->compare_ns = now_ns + COMPARE_EVERY_NS;
    self->majority_heard = count >= majority;
    self->reference = self->reached = readings[self->majority_heard ? majority - 1 : 0].low;
    self->own_agrees = count_agreeing(readings, count, self->own) >= majority;
    if (self->own_agrees || count_agreeing(readings, count, self->reached) >= majority)
        return;
    /* No majority agrees, as in a cluster of two. The clock nearest to the cluster time is the one that did not step.
     */
    const struct steady_reading *nearest = &readings[0];
    for (uint32_t i = 1; i < count; i++)
        if (distance(readings[i].low, running) < distance(nearest->low, running))
            nearest = &readings[i];
    self->reference = nearest->low;
    self->own_agrees = agrees(nearest, self->own) || distance(self->own, running) <= STEADY_TOLERANCE_NS;
}

/* Clocks that are stepped together disagree until the next heartbeats, so a verdict has to last. */
static void judge(struct steady *self, uint64_t now_ns)
{
    enum steady_state verdict = self->own_agrees ? STEADY_OK : STEADY_SKEWED;
    if (self->state == verdict) {
        self->disputed_ns = 0;
    } else if (self->state == STEADY_UNCONFIRMED) {
        self->state = self->majority_heard ? verdict : STEADY_UNCONFIRMED;
    } else if (self->disputed_ns == 0) {
        self->disputed_ns = now_ns;
    } else if (now_ns - self->disputed_ns >= STEADY_VERDICT_NS) {
        self->state = verdict;
        self->disputed_ns = 0;
    }
}

/* How far the cluster time may move beyond `running` towards `target`, which is ahead of it. */
static uint64_t catch_up(struct steady *self, uint64_t now_ns, uint64_t running, uint64_t target)
{
    uint64_t limit = self->majority_heard ? time_at(self->reached, now_ns) + STEADY_TOLERANCE_NS : 0;
    uint64_t goal = target < limit ? target : limit;
    if (goal <= running + STEADY_TOLERANCE_NS) {
        self->stepping_ns = 0;
        return goal > running ? goal : running;
    }
    if (self->stepping_ns == 0)
        self->stepping_ns = now_ns;
    if (self->state != STEADY_UNCONFIRMED && now_ns - self->stepping_ns < STEADY_SETTLE_NS)
        return running;
    self->stepping_ns = 0;
    return goal;
}

/* A store without a timeline starts one at its newest timestamp, so that the downtime since then is a gap. */
static void begin_timeline(struct steady *self)
{
    if (self->timeline.count == 0 && self->inherited)
        timeline_add(&self->timeline, self->time, self->time);
}

void steady_restore(struct steady *self, const struct timeline_span *spans, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        timeline_add(&self->timeline, spans[i].from, spans[i].to);
        self->time = spans[i].to > self->time ? spans[i].to : self->time;
    }
}

void steady_set_peers(struct steady *self, uint64_t peers)
{
    if (peers != self->peers)
        self->compare_ns = 0;
    self->peers = peers;
}

static __attribute__((noinline)) uint64_t steer(struct steady *self, uint64_t now_ns, uint64_t wall, uint64_t seen)
{
    uint64_t elapsed = self->read_ns == 0 || now_ns < self->read_ns ? 0 : now_ns - self->read_ns;
    uint64_t before = self->time, running = before + elapsed;
    uint64_t least = seen > STEADY_TOLERANCE_NS ? seen - STEADY_TOLERANCE_NS : 0;
    int64_t own = (int64_t)(wall - now_ns);
    self->read_ns = now_ns;
    if (now_ns >= self->compare_ns || distance(own, self->own) > OWN_STEP_NS) {
        self->own = own;
        compare(self, now_ns, (int64_t)((running > least ? running : least) - now_ns));
    }
    uint64_t target = self->own_agrees ? wall : time_at(self->reference, now_ns);
    if (target < running) {
        uint64_t slowed = running - elapsed / (running - target < SHORT_LEAD_NS ? 2 : 16);
        running = slowed > target ? slowed : target;
    }
    /* A node that is cut off, or was frozen, may have missed a step: the time that it saw pass lies within that gap. */
    bool observes = self->majority_heard || (self->leads && elapsed < READING_LASTS_NS);
    if (observes && self->timeline.count > 0)
        timeline_add(&self->timeline, before, running);
    self->inherited = self->inherited || least > running;
    self->time = running > least ? running : least;
    if (observes)
        begin_timeline(self);
    if (target > self->time)
        self->time = catch_up(self, now_ns, self->time, target);
    else
        self->stepping_ns = 0;
    if (observes && (self->time != running || self->timeline.count == 0))
        timeline_add(&self->timeline, self->time, self->time);
    judge(self, now_ns);
    self->settled = self->time == wall && self->majority_heard && self->own_agrees && self->state == STEADY_OK &&
                    distance(self->own, self->reached) <= STEADY_TOLERANCE_NS - OWN_STEP_NS;
    return self->time;
}

uint64_t steady_read(struct steady *self, uint64_t now_ns, uint64_t wall, uint64_t seen)
{
    if (!self->settled || now_ns >= self->compare_ns || wall < self->time || seen > wall + STEADY_TOLERANCE_NS ||
        distance((int64_t)(wall - now_ns), self->own) > OWN_STEP_NS)
        return steer(self, now_ns, wall, seen);
    /* A peer's timeline may reach further than this node's time. */
    struct timeline_span *last = &self->timeline.spans[self->timeline.count - 1];
    last->to = wall > last->to ? wall : last->to;
    self->read_ns = now_ns;
    return self->time = wall;
}

void steady_hear(struct steady *self, uint16_t node, uint64_t wall, uint64_t asked_ns, uint64_t now_ns)
{
    ASSERT(node < STEADY_NODES_MAX && asked_ns <= now_ns && wall <= INT64_MAX);
    struct steady_reading *reading = &self->readings[node];
    if (asked_ns < reading->asked_ns)
        return;
    *reading = (struct steady_reading){
        .low = (int64_t)(wall - now_ns), .high = (int64_t)(wall - asked_ns), .asked_ns = asked_ns, .heard_ns = now_ns};
    if (!self->majority_heard)
        self->compare_ns = 0;
}

void steady_adopt(struct steady *self, uint64_t time)
{
    if (time > self->time) {
        self->time = time;
        self->inherited = true;
    }
    if (self->state == STEADY_UNCONFIRMED) {
        self->state = STEADY_OK;
        self->compare_ns = 0;
    }
}

int64_t steady_skew_ns(const struct steady *self)
{
    return self->own_agrees && !self->majority_heard ? 0 : (int64_t)((uint64_t)self->own - (uint64_t)self->reference);
}

int64_t steady_lead_ns(const struct steady *self)
{
    return (int64_t)(self->time - time_at(self->own_agrees ? self->own : self->reference, self->read_ns));
}
