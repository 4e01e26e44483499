/* Events on their way from the reactor to a worker: the intake, the lines of keys, the turns of lambdas, and how far a
 * feed got.
 *
 * The reactor pushes items onto a list with one atomic exchange; whoever holds the host's lock takes the whole list and
 * puts the items where they belong. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/delivery/resumed__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/run/origin__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/timed__.h"
#include "protocol/lambda/backfill.h"

static void intake_push(struct lambda_host *host, struct lambda__item *item)
{
    struct lambda__item *head = atomic_load_explicit(&host->intake, memory_order_relaxed);
    do
        item->next = head;
    while (!atomic_compare_exchange_weak(&host->intake, &head, item));
    if (host->options.gathers)
        host->owed = true;
    else
        lambda__worker_wake(host);
}

/* A full queue must not hide newer frames from a lambda that skips, nor keep a batch from filling. */
static uint64_t queue_bytes_max(const struct lambda *lambda, bool skips)
{
    return lambda->host->options.queue_bytes_max * (skips ? 16 : lambda->options.batch > 1 ? 4 : 1);
}

enum feed_kind { FEED_LIVE, FEED_TRIGGERS, FEED_BACKGROUND };

static enum sluice_status start(struct lambda_host *self, struct lambda *lambda, uint32_t shard, uint64_t epoch,
                                uint64_t from_revision, uint64_t tag, enum feed_kind kind, struct lambda_feed **out)
{
    struct lambda_feed *feed = calloc(1, sizeof(*feed));
    if (feed == NULL)
        return SLUICE_MEMORY;
    uint64_t before = from_revision > 0 ? from_revision - 1 : 0;
    feed->start = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_START};
    feed->stop = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_STOP};
    feed->host = self;
    feed->slot = lambda->slot;
    feed->serving = lambda_ref(lambda);
    feed->registered_ns = lambda->registered_ns;
    feed->order = feed->next_order = lambda->order;
    feed->shard = shard;
    feed->epoch = epoch;
    feed->tag = tag;
    feed->triggers = kind == FEED_TRIGGERS;
    feed->forgetful = feed->triggers || lambda->placement == LAMBDA_ALL;
    feed->queued_bytes_max = queue_bytes_max(lambda, lambda->latest);
    memcpy(feed->name, lambda->cursor, sizeof(feed->name));
    feed->backfill_to = lambda->from_ns != 0 ? lambda->registered_ns : 0;
    if (kind == FEED_BACKGROUND) {
        feed->background = lambda->background.started_ns;
        feed->backfill_to = lambda->background.to_ns;
        map_cursor_name(lambda->first_name, lambda->background.from_ns, feed->background, feed->name);
    }
    feed->beside_split = kind == FEED_LIVE && backfill_is_split(&lambda->background, lambda->registered_ns);
    feed->client = author_feed(feed->name, shard, epoch);
    feed->parked_client = lambda__parked_client(lambda->first_name, shard, epoch);
    feed->durable = before;
    feed->marks[0] = (struct lambda__mark){.revision = before, .at_ns = clock_monotonic_ns()};
    feed->mark_count = 1;
    atomic_init(&feed->passed, before);
    intake_push(self, &feed->start);
    *out = feed;
    return SLUICE_OK;
}

enum sluice_status lambda_feed_start(struct lambda_host *self, struct lambda *lambda, uint32_t shard, uint64_t epoch,
                                     uint64_t from_revision, uint64_t tag, struct lambda_feed **out)
{
    return start(self, lambda, shard, epoch, from_revision, tag, FEED_LIVE, out);
}

enum sluice_status lambda_feed_start_triggers(struct lambda_host *self, struct lambda *lambda, uint32_t shard,
                                              uint64_t feed, uint64_t tag, struct lambda_feed **out)
{
    return start(self, lambda, shard, feed, 1, tag, FEED_TRIGGERS, out);
}

enum sluice_status lambda_feed_start_background(struct lambda_host *self, struct lambda *lambda, uint32_t shard,
                                                uint64_t epoch, uint64_t from_revision, uint64_t tag,
                                                struct lambda_feed **out)
{
    return start(self, lambda, shard, epoch, from_revision, tag, FEED_BACKGROUND, out);
}

void lambda_feed_serve(struct lambda_feed *feed, struct lambda *lambda, struct lambda *canary, uint32_t share,
                       struct lambda *upcoming)
{
    struct lambda *before = feed->serving, *canary_before = feed->canary, *upcoming_before = feed->upcoming;
    ASSERT(lambda->slot == feed->slot && (canary == NULL || canary->slot == feed->slot));
    feed->serving = lambda_ref(lambda);
    feed->canary = canary == NULL ? NULL : lambda_ref(canary);
    feed->share = share;
    atomic_store(&feed->queued_bytes_max,
                 queue_bytes_max(lambda, lambda->latest) * (lambda__deferred_follow(feed) ? 2 : 1));
    feed->upcoming = upcoming == NULL ? NULL : lambda_ref(upcoming);
    lambda_unref(before);
    lambda_unref(canary_before);
    lambda_unref(upcoming_before);
    lambda__schedule_follow(feed);
}

void lambda_feed_inherits(struct lambda_feed *feed, uint64_t time)
{
    feed->inherited = time;
}

void lambda_feed_ballot(struct lambda_feed *feed, uint64_t revision, uint64_t ballot)
{
    feed->ballot_revision = revision;
    feed->ballot = ballot;
}

void lambda_feed_generation(struct lambda_feed *feed, uint64_t generation)
{
    feed->generation = generation;
}

void lambda__event_push(struct lambda__event *event)
{
    intake_push(event->item.feed->host, &event->item);
}

static inline bool has_room(const struct lambda_feed *feed, uint64_t bytes)
{
    unsigned events = atomic_load(&feed->queued_events);
    uint64_t queued = atomic_load(&feed->queued_bytes);
    /* One value that is larger than the bound is taken alone. */
    return events < lambda__queue_events_max(feed) && (events == 0 || queued + bytes <= lambda__queue_bytes_max(feed));
}

static inline bool accepts(const struct lambda_feed *feed, const struct lambda *lambda, const struct version *version)
{
    return (feed->background == 0 || version->time <= feed->backfill_to) &&
           version_is_event(version, lambda__rule(feed, lambda));
}

static bool subscribes(const struct lambda_feed *feed, const struct lambda *lambda, const struct version *version)
{
    return lambda__watched(lambda, version->key, version->key_size) && accepts(feed, lambda, version);
}

/* The version that has the key; NULL: that one does not subscribe to the event. Where there is one alone, the caller
 * has matched the key. */
static inline struct lambda *whose(const struct lambda_feed *feed, const struct version *version, bool replays)
{
    if (feed->canary == NULL && feed->upcoming == NULL)
        return replays || accepts(feed, feed->serving, version) ? feed->serving : NULL;
    uint32_t place = replays ? lambda__replayed_place(version->value, version->value_size)
                             : map_key_place(version->key, version->key_size);
    struct lambda *lambda = place < feed->share ? feed->canary : feed->serving;
    return replays || subscribes(feed, lambda, version) ? lambda : NULL;
}

bool lambda_feed_accepts(const struct lambda_feed *feed, const struct version *version)
{
    return whose(feed, version, false) != NULL;
}

/* Memory may come back without any event of this feed leaving: the keeper tells. */
static bool refuse_starved(struct lambda_feed *feed)
{
    atomic_store(&feed->refused, true);
    lambda__keeper_wake(feed->host);
    return false;
}

static bool offer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin,
                  bool superseded)
{
    ASSERT(!atomic_load(&feed->stopped));
    bool internal = wire_key_internal(version->key, version->key_size);
    struct lambda__fired fired;
    bool timer = internal && lambda__schedule_watches(feed, version);
    if (timer && !lambda__schedule_offer(feed, version, origin, &fired))
        return refuse_starved(feed);
    if (timer && fired.lambda == NULL)
        return true;
    if (timer) {
        version = &fired.version;
        origin = &fired.origin;
        internal = false;
    }
    if (internal && (feed->serving->placement == LAMBDA_ALL || !lambda__asks_replay(feed->serving, version)))
        return true;
    if (internal && version->time <= feed->backfill_to)
        return true; /* a backfill does not repeat old replays */
    struct lambda *lambda = timer ? fired.lambda : whose(feed, version, internal);
    if (lambda == NULL)
        return feed->upcoming == NULL || !subscribes(feed, feed->upcoming, version);
    if (feed->checkpoint.inherited.size > 0 && !timer && !internal && lambda__checkpoint_covers(feed, version))
        return true;
    if (lambda->latest && feed->serving->latest && feed->backfill_to != 0)
        atomic_store(&feed->queued_bytes_max, queue_bytes_max(lambda, lambda_feed_skips(feed, origin)));
    struct lambda__share *share = NULL;
    const enum lambda__admission admission = atomic_load(&feed->deferred.enabled) && !timer && !internal
                                                 ? lambda__deferred_admit(feed, version, &share)
                                                 : LAMBDA__ADMIT;
    if (admission == LAMBDA__DEFER)
        return true;
    if (admission == LAMBDA__REFUSE)
        return refuse_starved(feed);
    if (admission == LAMBDA__ADMIT && !has_room(feed, version->value_size)) {
        atomic_store(&feed->refused, true);
        /* A worker may have made room between the two: then nobody would tell. */
        if (!has_room(feed, version->value_size) || !atomic_exchange(&feed->refused, false))
            return false;
    }
    struct lambda__event *event = internal && resume_is_key(version->key, version->key_size)
                                      ? lambda__resumed_create(feed, lambda, version, origin)
                                      : lambda__event_create(feed, lambda, version, origin);
    if (event == NULL)
        return refuse_starved(feed);
    event->timer = timer;
    event->replays = internal;
    if (event->replays)
        lambda__origin_of_replay(event);
    event->superseded = superseded;
    event->late = (version->flags & (VERSION_DELAYED | VERSION_TOMBSTONE)) == VERSION_LATE;
    event->share = share;
    if (share != NULL)
        lambda__share_charge(event);
    atomic_fetch_add(&feed->queued_events, 1);
    atomic_fetch_add(&feed->queued_bytes, version->value_size);
    intake_push(feed->host, &event->item);
    return true;
}

__attribute__((noinline)) static bool offer_bare(struct lambda_feed *feed, const struct version *version,
                                                 const struct run_origin *origin, bool superseded)
{
    struct version bare = *version;
    bare.value = NULL;
    bare.value_size = 0;
    bare.owner = NULL;
    return offer(feed, &bare, origin, superseded);
}

bool lambda_feed_offer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin)
{
    if ((version->flags & VERSION_LOST) != 0)
        return offer_bare(feed, version, origin, false);
    return offer(feed, version, origin, false);
}

bool lambda_feed_offer_superseded(struct lambda_feed *feed, const struct version *version,
                                  const struct run_origin *origin)
{
    return offer_bare(feed, version, origin, true);
}

void lambda_feed_passed(struct lambda_feed *feed, uint64_t revision)
{
    uint64_t before = atomic_load(&feed->passed);
    if (feed->deferred.backlogs != NULL)
        revision = lambda__deferred_passed(feed, revision);
    if (revision <= before)
        return;
    atomic_store(&feed->passed, revision);
    if (revision / LAMBDA__PASSED_REPORT != before / LAMBDA__PASSED_REPORT)
        lambda__keeper_wake(feed->host);
}

uint64_t lambda_feed_settled(struct lambda_feed *feed)
{
    uint64_t durable = atomic_load(&feed->durable);
    if (atomic_load(&feed->passed) > durable && !atomic_exchange(&feed->settle, true))
        lambda__keeper_wake(feed->host);
    return durable;
}

void lambda_feed_reading(struct lambda_feed *feed, bool reading)
{
    atomic_store(&feed->reading, reading);
}

void lambda_feed_behind(struct lambda_feed *feed, uint64_t from, uint64_t upto)
{
    if (from > atomic_load(&feed->behind_upto) + 1 || atomic_load(&feed->behind_from) == 0)
        atomic_store(&feed->behind_from, from);
    atomic_store(&feed->behind_upto, upto);
}

void lambda_feed_missed(struct lambda_feed *feed, uint64_t count, bool exact)
{
    atomic_fetch_add(exact ? &feed->skipped : &feed->skipped_at_most, count);
    lambda__keeper_wake(feed->host);
}

void lambda_host_alive(struct lambda_host *self)
{
    atomic_store(&self->alive_ns, clock_monotonic_ns());
}

void lambda_feed_stop(struct lambda_feed *feed)
{
    atomic_store(&feed->stopped, true);
    lambda__schedule_follow(feed);
    intake_push(feed->host, &feed->stop);
}

/* --- Ready ----------------------------------------------------------------------------------------------------------
 */

/* The version in service that has the event's key; NULL: none that may have it, and the feed is about to be stopped. */
static struct lambda *in_service(const struct lambda__event *event)
{
    const struct lambda__slot *slot = event->item.feed->slot;
    struct lambda *lambda = slot->current;
    if (slot->canary != NULL && lambda_active(slot->canary)) {
        uint32_t place = event->replays ? lambda__replayed_place(event->value, event->value_size)
                                        : map_key_place(event->text, event->key_size);
        lambda = place < slot->share ? slot->canary : lambda;
    }
    return lambda != NULL && lambda_active(lambda) && lambda_continues(lambda, event->lambda) ? lambda : NULL;
}

bool lambda__event_stays(const struct lambda__event *event)
{
    if (lambda_active(event->lambda) || event->item.feed->guest != NULL)
        return true;
    const struct lambda *heir = in_service(event);
    const struct version version = {.key = event->text,
                                    .key_size = event->key_size,
                                    .content_type = lambda__event_content_type(event),
                                    .content_type_size = event->content_type_size,
                                    .time = event->time,
                                    .object_time = event->object_time,
                                    .flags = event->deleted ? VERSION_TOMBSTONE : VERSION_OBJECT_TIME};
    return heir != NULL && !lambda__event_internal(event) && !subscribes(event->item.feed, heir, &version);
}

/* To the next version the event is new; but what has been handled, and only waits to be sent, stays handled. */
static void hand_on(struct lambda__event *event)
{
    struct lambda *heir = event->sending || lambda__event_stays(event) ? NULL : in_service(event);
    if (heir == NULL)
        return;
    lambda_unref(event->lambda);
    event->lambda = lambda_ref(heir);
    event->attempts = 0;
    heir->trial.events++;
}

/* True: the event waits, because of a join, a throttle or a batch that is not full. */
static bool held_back(struct lambda__event *event)
{
    uint64_t due = lambda__joins(event->lambda) ? lambda__join_due(event) : 0;
    if (due == 0 && lambda__chain_long(event) && !event->sending && !event->superseded)
        due = lambda__chain_due(event);
    event->gathering = due == 0 && event->lambda->options.batch > 1 && (due = lambda__batch_due(event)) != 0;
    if (due != 0)
        lambda__wait(event->item.feed->host, event, due);
    return due != 0;
}

/* Its retries must not keep the workers from the feed's oldest event, which alone can make room for it. */
static bool waits_for_older(const struct lambda__event *event)
{
    return event->stalled_ns != 0 && event->older != NULL && event->item.feed->oldest->state == LAMBDA__READY;
}

static void ready_link(struct lambda__event *before, struct lambda__event *event, bool overtaken)
{
    struct lambda *lambda = event->lambda;
    struct lambda__event **link = before != NULL ? &before->list_next : &lambda->ready_first;
    event->list_next = *link;
    *link = event;
    if (lambda->ready_last == before)
        lambda->ready_last = event;
    if (lambda->ready_live_last == before && !overtaken)
        lambda->ready_live_last = event;
    event->overtaken = overtaken;
    lambda->ready_background += overtaken;
    lambda->ready++;
}

static void ready_unlink_next(struct lambda *lambda, struct lambda__event *before)
{
    struct lambda__event **link = before != NULL ? &before->list_next : &lambda->ready_first, *event = *link;
    *link = event->list_next;
    if (lambda->ready_last == event)
        lambda->ready_last = before;
    if (lambda->ready_live_last == event)
        lambda->ready_live_last = before;
    lambda->ready_background -= event->overtaken;
    lambda->ready--;
}

void lambda__ready_insert(struct lambda__event *before, struct lambda__event *event)
{
    ready_link(before, event, false);
}

void lambda__event_ready(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    if (feed->gated || !lambda__event_may_begin(event)) {
        event->state = LAMBDA__QUEUED;
        if (feed->order == LAMBDA__BETWEEN)
            lambda__order_settle(feed);
        return;
    }
    if (!atomic_load(&event->lambda->active))
        hand_on(event);
    if (held_back(event))
        return;
    struct lambda *lambda = event->lambda;
    event->state = LAMBDA__READY;
    event->list_next = NULL;
    if (lambda->isolated)
        event->listed_ns = clock_monotonic_ns();
    if (lambda__routed(lambda) && !event->sending && lambda__route(event))
        return;
    if (event->sending && !waits_for_older(event)) /* first: it may go on where no further run is allowed */
        ready_link(NULL, event, false);
    else if (lambda__in_background(event))
        ready_link(lambda->ready_last, event, true);
    else
        ready_link(lambda->ready_live_last, event, false);
    if (!lambda->in_turn) {
        struct lambda_host *host = feed->host;
        lambda->in_turn = true;
        lambda->turn_next = NULL;
        if (host->turn_last != NULL)
            host->turn_last->turn_next = lambda;
        else
            host->turn_first = lambda;
        host->turn_last = lambda;
    }
}

static void take_event(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    ASSERT(event->revision >= feed->taken);
    if (event->reread)
        atomic_fetch_sub(&feed->deferred.returning, 1);
    if (!lambda__deferred_before(&feed->deferred, lambda__event_number(event)))
        feed->taken = event->revision;
    if (feed->guest == NULL) {
        feed->slot->statistics.events++;
        event->lambda->trial.events++;
        if (event->late)
            lambda__windows_count_late(event);
    }
    bool batches = event->lambda->options.batch > 1;
    event->entered_ns = batches || lambda__joins(event->lambda) ? clock_monotonic_ns() : 0;
    lambda__event_enter(event);
    if (event->lambda->latest)
        lambda__latest_enter(event);
    if (batches)
        lambda__batch_enter(event);
}

void lambda__event_discard(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    if (feed->dropped == 0 || event->revision < feed->dropped)
        feed->dropped = event->revision;
    lambda__event_remove(event);
}

bool lambda__feed_room(struct lambda_feed *feed)
{
    unsigned events = atomic_load(&feed->queued_events);
    if (atomic_load(&feed->deferred.wants_refill) && atomic_exchange(&feed->deferred.wants_refill, false))
        return !atomic_load(&feed->stopped);
    if (!atomic_load(&feed->refused))
        return false;
    /* The reactor is not asked for each single event. Where events are deferred, one slow key can hold half. */
    const unsigned quarters = atomic_load(&feed->deferred.enabled) ? 3 : 2;
    if (events > lambda__queue_events_max(feed) * quarters / 4 ||
        (events > 0 && atomic_load(&feed->queued_bytes) > lambda__queue_bytes_max(feed) * quarters / 4))
        return false;
    return !atomic_load(&feed->stopped) && atomic_exchange(&feed->refused, false);
}

void lambda__room_tell(struct lambda_host *self, bool told, uint64_t tag)
{
    if (!told || !lambda__env_enter(self))
        return;
    self->options.env.room(self->options.env.arg, tag);
    lambda__env_leave(self);
}

/* --- Turns ----------------------------------------------------------------------------------------------------------
 */

/* A lambda with windows still runs without the value, because the event may be the one that opens a window. That run
 * needs none of its code, so it stays on this node. */
static void park_lost(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    if (event->lambda->timed != 0)
        return;
    lambda__lost_error(event, slot->last_failure);
    lambda__print(slot, "%s", slot->last_failure);
    event->parked = event->sending = lambda__park(event, slot->last_failure, &event->outbox);
}

/* For a picked event that has no result yet. Returns the event to work on, which is `sending` if it is not to run. */
static struct lambda__event *before_run(struct lambda__event *event)
{
    uint64_t covered = event->item.feed->covered;
    event->batch_end = 0;
    if (covered != 0 && lambda__event_number(event) <= covered) {
        event->sending = event->outbox.committed = true;
        return event;
    }
    if (event->lambda->latest || event->superseded)
        event = lambda__latest_pick(event);
    if (event->lost && !event->sending)
        park_lost(event);
    if (!event->sending && lambda__chain_long(event))
        lambda__chain_pick(event);
    if (!event->sending && lambda__chain_length(event) > 0)
        lambda__chain_sample(event);
    return event;
}

static void ready_unlink(struct lambda *lambda, const struct lambda__event *event)
{
    struct lambda__event *before = NULL;
    for (struct lambda__event *each = lambda->ready_first; each != event; each = each->list_next)
        before = each;
    ready_unlink_next(lambda, before);
}

/* Takes an event for another node, or else a ready event of the first lambda that may run. */
static struct lambda__event *take_turn(struct lambda_host *self)
{
    struct lambda__event *leaving = self->routes != NULL ? lambda__routes_take(self) : NULL;
    if (leaving != NULL)
        return leaving;
    struct lambda *before = NULL;
    for (struct lambda *lambda = self->turn_first; lambda != NULL; before = lambda, lambda = lambda->turn_next) {
        lambda->choice.lane = LANE_NONE;
        struct lambda__event *event = lambda__slots_next(lambda);
        if (event == NULL && lambda->isolated && !lambda->absent) /* in time, its key may move or a slot be added */
            lambda__keeper_due(self, clock_monotonic_ns() + LAMBDA__SLOTS_TICK_NS);
        if (event == NULL)
            continue;
        ASSERT(event->state == LAMBDA__READY);
        ready_unlink(lambda, event);
        /* Out of its place in the turn, and to its end if there is more to do. */
        if (before != NULL)
            before->turn_next = lambda->turn_next;
        else
            self->turn_first = lambda->turn_next;
        if (self->turn_last == lambda)
            self->turn_last = before;
        lambda->turn_next = NULL;
        lambda->in_turn = lambda->ready_first != NULL;
        if (lambda->in_turn) {
            if (self->turn_last != NULL)
                self->turn_last->turn_next = lambda;
            else
                self->turn_first = lambda;
            self->turn_last = lambda;
        }
        return event;
    }
    return NULL;
}

struct lambda__event *lambda__pick(struct lambda_host *self)
{
    struct lambda__event *event;
    do
        event = take_turn(self);
    while (event != NULL && lambda__unsent_withhold(event));
    if (event == NULL)
        return NULL;
    struct lambda *lambda = event->lambda;
    const struct lambda__event *picked = event;
    if (!event->sending)
        event = before_run(event);
    if (lambda->absent)
        lambda__away_park_orphan(event);
    if (lambda__routed(lambda))
        lambda__route_picked(event, picked);
    event->state = LAMBDA__HELD;
    event->item.feed->held++;
    lambda->running++;
    self->held++;
    return event;
}

/* Takes a feed's events out of the list. */
static void ready_forget(struct lambda *lambda, const struct lambda_feed *feed)
{
    for (struct lambda__event *event = lambda->ready_first, *kept = NULL; event != NULL; event = event->list_next) {
        if (event->item.feed == feed)
            ready_unlink_next(lambda, kept);
        else
            kept = event;
    }
}

/* Whoever has nothing left to do leaves the turn. */
static void turns_clear(struct lambda_host *host)
{
    struct lambda *last = NULL, **link = &host->turn_first;
    while (*link != NULL) {
        struct lambda *lambda = *link;
        if (lambda->ready_first != NULL) {
            last = lambda;
            link = &lambda->turn_next;
        } else {
            *link = lambda->turn_next;
            lambda->in_turn = false;
        }
    }
    host->turn_last = last;
}

void lambda__ready_remove(const struct lambda__event *event)
{
    ready_unlink(event->lambda, event);
    turns_clear(event->lambda->host);
}

void lambda__turn_forget(struct lambda_feed *feed)
{
    lambda__routes_forget(feed);
    for (struct lambda *lambda = feed->host->turn_first; lambda != NULL; lambda = lambda->turn_next)
        ready_forget(lambda, feed);
    turns_clear(feed->host);
}

void lambda__retire(struct lambda *former)
{
    struct lambda__event *event = former->ready_first, *next;
    former->ready_first = former->ready_last = former->ready_live_last = NULL;
    former->ready = former->ready_background = 0;
    turns_clear(former->host);
    for (; event != NULL; event = next) {
        next = event->list_next;
        lambda__event_ready(event);
        lambda__worker_wake(former->host);
    }
    for (size_t i = 0; former->routes != NULL && i < lambda__routes_count(former); i++)
        lambda__routes_redo(&former->routes[i], UINT64_MAX);
}

/* --- Feeds ----------------------------------------------------------------------------------------------------------
 */

static bool same_place(const struct lambda_feed *a, const struct lambda_feed *b)
{
    return a != b && a->shard == b->shard && a->slot == b->slot && (a->background == 0) == (b->background == 0);
}

static void feed_enter(struct lambda_feed *feed)
{
    struct lambda_host *host = feed->host;
    for (struct lambda_feed *other = host->feeds; other != NULL; other = other->next)
        if (same_place(feed, other) && other->stop_seen && other->held > 0)
            feed->gated = true;
    feed->passed_seen = feed->durable;
    feed->serial = ++host->serials;
    feed->next = host->feeds;
    host->feeds = feed;
    lambda__order_follow(feed); /* another version may have come since it was started */
}

/* The feed is over: who waited for it begins. Apart from what each event passes. */
__attribute__((noinline)) static void gates_open(const struct lambda_feed *feed)
{
    for (struct lambda_feed *other = feed->host->feeds; other != NULL; other = other->next) {
        if (!other->gated || !same_place(feed, other))
            continue;
        other->gated = false;
        for (struct lambda_feed *third = feed->host->feeds; third != NULL; third = third->next)
            if (same_place(other, third) && third->stop_seen && third->held > 0)
                other->gated = true;
        for (struct lambda__event *event = other->oldest; event != NULL && !other->gated; event = event->newer)
            if (event->state == LAMBDA__QUEUED)
                lambda__event_ready(event);
    }
    lambda__keeper_wake(feed->host);
}

void lambda__feed_settle(struct lambda_feed *feed)
{
    if (feed->stop_seen && feed->held == 0)
        gates_open(feed);
    else if (feed->order == LAMBDA__BETWEEN)
        lambda__order_settle(feed);
}

/* Drops what nobody works on; the others follow as their workers come back. */
static void feed_stop(struct lambda_feed *feed)
{
    struct lambda_host *host = feed->host;
    feed->stop_seen = true;
    lambda__turn_forget(feed);
    for (struct lambda__event **link = &host->waiting; *link != NULL;) {
        if ((*link)->item.feed == feed)
            *link = (*link)->list_next;
        else
            link = &(*link)->list_next;
    }
    feed->order = LAMBDA__BY_KEY; /* of what is left each goes by itself */
    memset(feed->buckets, 0, sizeof(feed->buckets));
    struct lambda__event *newest = NULL, *next;
    for (struct lambda__event *event = feed->oldest; event != NULL; event = next) {
        next = event->newer;
        if (event->state == LAMBDA__HELD) {
            lambda__line_alone(event);
            newest = event;
            continue;
        }
        if (event->node != 0)
            lambda__away_over(event);
        if (event->older != NULL)
            event->older->newer = next;
        else
            feed->oldest = next;
        if (next != NULL)
            next->older = event->older;
        atomic_fetch_sub(&feed->queued_events, 1);
        atomic_fetch_sub(&feed->queued_bytes, event->value_size);
        /* The cursor must not pass what was dropped: nothing from here on counts as seen. */
        if (feed->dropped == 0 || event->revision < feed->dropped)
            feed->dropped = event->revision;
        event->list_next = host->garbage;
        host->garbage = event;
    }
    feed->newest = newest;
    lambda__feed_settle(feed);
}

void lambda__intake_drain(struct lambda_host *self)
{
    struct lambda__item *newest = atomic_exchange(&self->intake, NULL), *oldest = NULL;
    while (newest != NULL) {
        struct lambda__item *next = newest->next;
        newest->next = oldest;
        oldest = newest;
        newest = next;
    }
    while (oldest != NULL) {
        struct lambda__item *next = oldest->next;
        switch (oldest->kind) {
        case LAMBDA__ITEM_START:
            feed_enter(oldest->feed);
            break;
        case LAMBDA__ITEM_EVENT:
            take_event((struct lambda__event *)oldest);
            break;
        case LAMBDA__ITEM_STOP:
            feed_stop(oldest->feed);
            break;
        }
        oldest = next;
    }
}

uint64_t lambda__feed_cursor(const struct lambda_feed *feed, uint64_t passed)
{
    uint64_t cursor = passed;
    if (feed->taken > 0 && feed->taken - 1 > cursor)
        cursor = feed->taken - 1; /* of the newest revision more operations may follow */
    if (feed->oldest != NULL && feed->oldest->revision - 1 < cursor)
        cursor = feed->oldest->revision - 1;
    if (feed->dropped > 0 && feed->dropped - 1 < cursor)
        cursor = feed->dropped - 1;
    return cursor;
}

bool lambda__feed_behind(const struct lambda_feed *feed)
{
    return lambda__feed_cursor(feed, atomic_load(&feed->passed)) < atomic_load(&feed->behind_upto);
}
