/* Connects the ready events and the runs of a sandboxed lambda with its lanes. */
#include "core/lambda/slots/slots__.h"

#define SCAN_MAX 128U /* if so many events wait for busy lanes, the oldest moves to a free one */

/* What stays in one process: a key with its timers, or a shard whose events run one after another. */
static uint64_t unit_of(const struct lambda__event *event)
{
    if (event->lambda->order == LAMBDA__BY_SHARD)
        return lambda__stream_id(event, key_id_of_shard(event->item.feed->shard));
    if (event->timer)
        return key_id(event->text, event->key_size);
    return lambda__stream_id(event, key_id(event->text, event->key_size));
}

static uint64_t waited_ns(const struct lambda__event *event, uint64_t now)
{
    return now > event->listed_ns ? now - event->listed_ns : 0;
}

static int choose(const struct lambda__event *event, uint64_t now)
{
    const struct lambda *lambda = event->lambda;
    const int lane = lanes_choose(&lambda->lanes, keys_find(lambda->keys, unit_of(event)), waited_ns(event, now), now);
    /* With no order, a key uses several lanes. One that comes from another node has nothing to lose. */
    const bool unbound = lambda->order == LAMBDA__FREE || (event->route.moved && !event->timer);
    return lane == LANE_NONE && unbound ? lanes_choose(&lambda->lanes, NULL, 0, now) : lane;
}

static void want(struct lambda *lambda, int lane, uint64_t now)
{
    if (((lambda->warmth.wanted | lambda->warmth.starting) & LANE_BIT(lane)) != 0)
        return;
    lambda->warmth.wanted |= LANE_BIT(lane);
    lambda__due(lambda->slot->delivery, now);
}

/* For a lambda without declared keys, whose sandboxes start side by side: one for each event that waits. `claimed` has
 * the lanes of the events before this one. An event starts a sandbox itself if it can use no other, and so reports a
 * failure to start. */
static int avoid_start(const struct lambda__event *event, int lane, uint64_t *claimed, uint64_t now)
{
    struct lambda *lambda = event->lambda;
    const struct lanes *lanes = &lambda->lanes;
    const uint64_t starting = lambda->warmth.starting, live = lambda->process_lanes & lanes->open & ~starting;
    if ((live & LANE_BIT(lane)) != 0 || (live | starting) == 0)
        return lane;
    const uint64_t taken = lanes->open | lanes->busy | *claimed;
    if ((lanes->open & LANE_BIT(lane)) != 0) {
        if (event->attempts > 0 || lanes->each[lane].key == keys_find(lambda->keys, unit_of(event)))
            return (starting & LANE_BIT(lane)) == 0 ? lane : LANE_NONE;
        want(lambda, lane, now);
    } else if ((unsigned)__builtin_popcountll(taken) < lanes->limit) {
        *claimed |= LANE_BIT(__builtin_ctzll(~taken));
        want(lambda, __builtin_ctzll(~taken), now);
    }
    return (live & ~lanes->busy) == 0 ? LANE_NONE : __builtin_ctzll(live & ~lanes->busy);
}

/* No event waits for a sandbox to start while a warm one is free. A retry stays in its lane, so that a key that crashes
 * its process does not go on to the others. */
static int keep_warm(const struct lambda__event *event, int lane, uint64_t *claimed, uint64_t now)
{
    struct lambda *lambda = event->lambda;
    struct lambda__warmth *warmth = &lambda->warmth;
    if (lane != LANE_NONE && warmth->key_count == 0)
        return avoid_start(event, lane, claimed, now);
    if (lane == LANE_NONE || (!warmth->gates && warmth->held == 0))
        return lane;
    const uint64_t live = lambda->process_lanes & lambda->lanes.open;
    if ((live & LANE_BIT(lane)) != 0 || !warmth->gates)
        return (warmth->held & LANE_BIT(lane)) == 0 ? lane : LANE_NONE;
    want(lambda, lane, now);
    const uint64_t available = live & ~lambda->lanes.busy & ~warmth->held;
    const bool stays = event->attempts > 0 && (lambda->lanes.open & LANE_BIT(lane)) != 0;
    return available == 0 || stays ? LANE_NONE : __builtin_ctzll(available);
}

struct lambda__event *lambda__lanes_next(struct lambda *lambda)
{
    const uint64_t now = lambda->slot->delivery->now_ns;
    struct lambda__event *event = lambda->ready_first;
    int lane = LANE_NONE;
    uint64_t claimed = 0;
    ASSERT(event != NULL);
    for (unsigned seen = 0; event != NULL && seen < SCAN_MAX; seen++, event = event->next) {
        if (lambda__event_needs_no_code(event))
            return event;
        lane = keep_warm(event, choose(event, now), &claimed, now);
        if (lane != LANE_NONE)
            break;
    }
    if (lane == LANE_NONE) {
        const struct key_record *key = event != NULL ? NULL : keys_find(lambda->keys, unit_of(lambda->ready_first));
        event = lambda->ready_first;
        claimed = 0;
        lane = keep_warm(event, lanes_steal(&lambda->lanes, key, waited_ns(event, now), now), &claimed, now);
    }
    lambda->choice.lane = lane;
    lambda->choice.waited_ns = waited_ns(event, now);
    return lane != LANE_NONE ? event : NULL;
}

void lambda__lane_take(struct lambda__run *run)
{
    struct lambda *lambda = run->event->lambda;
    const uint64_t open = lambda->lanes.open;
    run->lane = lambda->choice.lane;
    lambda->choice.lane = LANE_NONE;
    if (run->lane == LANE_NONE)
        return;
    run->unit = unit_of(run->event);
    struct key_record *key = keys_use(lambda->keys, run->unit);
    key->time = run->event->time;
    key->background = lambda__in_background(run->event);
    lanes_begin(&lambda->lanes, run->lane, key, lambda->choice.waited_ns, run->started_ns);
    run->opens_lane = lambda->lanes.open != open;
}

void lambda__lane_release(struct lambda__run *run)
{
    struct lambda *lambda = run->event->lambda;
    const uint64_t now = lambda->slot->delivery->now_ns;
    lanes_end(&lambda->lanes, run->lane, keys_use(lambda->keys, run->unit),
              now > run->started_ns ? now - run->started_ns : 0, now);
    lambda->warm_lanes |= LANE_BIT(run->lane) & lambda->lanes.open;
    lanes_balance(&lambda->lanes, lambda->keys, now);
}
