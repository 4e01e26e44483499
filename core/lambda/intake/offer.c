/* What the reactor tells a feed: it starts, gets events, has read the log up to a revision, or stops. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/lambda/intake/intake__.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/waiting.h"

static void push(struct lambda_feed *feed, struct lambda__item *item)
{
    struct delivery *delivery = feed->delivery;
    lambda__intake_push(delivery, item);
    if (delivery->wake != NULL)
        delivery->wake(delivery);
    else
        delivery->owed = true;
}

/* A full queue must not hide newer frames from a lambda that skips, nor keep a batch from filling. */
static uint64_t queue_bytes_max(const struct lambda *lambda, bool skips)
{
    return lambda->slot->delivery->options.queue_bytes_max * (skips ? 16 : lambda->options.batch > 1 ? 4 : 1);
}

struct lambda_feed *lambda__feed_start(struct lambda *lambda, const struct map_background *backfill, bool triggers,
                                       uint32_t shard, uint64_t epoch, uint64_t from_revision, uint64_t tag)
{
    struct lambda_feed *feed = calloc(1, sizeof(*feed));
    if (feed == NULL)
        return NULL;
    feed->start = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_START};
    feed->news = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_NEWS};
    feed->stop = (struct lambda__item){.feed = feed, .kind = LAMBDA__ITEM_STOP};
    feed->host = lambda->host;
    feed->slot = lambda->slot;
    feed->delivery = lambda->slot->delivery;
    feed->serving = lambda_ref(lambda);
    feed->registered_ns = lambda->registered_ns;
    feed->order = feed->next_order = lambda->order;
    feed->shard = shard;
    feed->epoch = epoch;
    feed->tag = tag;
    feed->triggers = triggers;
    feed->forgetful = feed->triggers || lambda->placement == LAMBDA_ALL;
    feed->queued_bytes_max = queue_bytes_max(lambda, lambda->latest);
    memcpy(feed->name, lambda->cursor, sizeof(feed->name));
    feed->backfill_to = lambda->from_ns != 0 ? lambda->registered_ns : 0;
    if (backfill != NULL) {
        feed->background = backfill->started_ns;
        feed->backfill_to = backfill->to_ns;
        feed->replaces = backfill->replace.phase != REPLACE_NONE;
        map_cursor_name(lambda->first_name, backfill->from_ns, feed->background, feed->name);
    }
    feed->beside_split = backfill == NULL && !triggers && backfill_is_split(&lambda->background, lambda->registered_ns);
    feed->client = author_feed(feed->name, shard, epoch);
    feed->durable = feed->passed = from_revision > 0 ? from_revision - 1 : 0;
    push(feed, &feed->start);
    return feed;
}

void lambda__feed_resize(struct lambda_feed *feed)
{
    atomic_store(&feed->queued_bytes_max,
                 queue_bytes_max(feed->serving, feed->serving->latest) * (lambda__deferred_follow(feed) ? 2 : 1));
}

void lambda__feed_end(struct lambda_feed *feed)
{
    push(feed, &feed->stop);
}

void lambda__feed_news(struct lambda_feed *feed)
{
    if (!atomic_exchange(&feed->has_news, true))
        push(feed, &feed->news);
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

/* --- Events --- */

static bool subscribes(const struct lambda_feed *feed, const struct lambda *lambda, const struct version *version)
{
    return lambda__watched(lambda, version->key, version->key_size) && lambda__accepts(feed, lambda, version);
}

/* Where there is one version alone, the caller has matched the key. */
static inline struct lambda *receiver(const struct lambda_feed *feed, const struct version *version, bool replays)
{
    if (feed->canary == NULL && feed->upcoming == NULL)
        return replays || lambda__accepts(feed, feed->serving, version) ? feed->serving : NULL;
    const uint32_t place = replays ? lambda__replayed_place(version->value, version->value_size)
                                   : map_key_place(version->key, version->key_size);
    struct lambda *lambda = feed->canary != NULL && place < feed->share ? feed->canary : feed->serving;
    if (replays || subscribes(feed, lambda, version))
        return lambda;
    return lambda_refused(feed->upcoming) && subscribes(feed, feed->upcoming, version) ? feed->upcoming : NULL;
}

struct lambda *lambda__feed_receiver(const struct lambda_feed *feed, const struct version *version)
{
    return receiver(feed, version, false);
}

bool lambda_feed_skips(const struct lambda_feed *feed, const struct run_origin *origin)
{
    return event_rule_skips(lambda__rule(feed, feed->serving), origin->time);
}

static bool is_checkpointed(const struct lambda_feed *feed, const struct version *version)
{
    const struct run_checkpoint inherited =
        run_checkpoint_read(feed->checkpoint.inherited.data, feed->checkpoint.inherited.size);
    return version->revision <= inherited.revision &&
           run_checkpoint_covers(inherited, version->revision, crc32c(version->key, version->key_size));
}

static inline bool fits(const struct lambda_feed *feed, uint64_t bytes)
{
    const unsigned events = atomic_load(&feed->queued_events);
    const uint64_t queued = atomic_load(&feed->queued_bytes);
    /* One value that is larger than the bound is taken alone. */
    return events < lambda__queue_events_max(feed) && (events == 0 || queued + bytes <= lambda__queue_bytes_max(feed));
}

static inline bool has_room(struct lambda_feed *feed, uint64_t bytes)
{
    if (fits(feed, bytes))
        return true;
    atomic_store(&feed->refused, true);
    /* The engine may have made room between the two: then nobody would tell. */
    return fits(feed, bytes) && atomic_exchange(&feed->refused, false);
}

enum lambda__offered lambda__feed_refuse(struct lambda_feed *feed)
{
    atomic_store(&feed->refused, true);
    lambda__feed_news(feed);
    return LAMBDA__NO_ROOM;
}

/* A backfill does not repeat replays. An event that a restore has queued has no other record, so it stays if it waits.
 */
static bool is_old_replay(const struct lambda_feed *feed, const struct version *version)
{
    return version->time <= feed->backfill_to &&
           !(feed->backfill.waiting != 0 && version->revision >= feed->backfill.waiting &&
             resume_is_key(version->key, version->key_size));
}

enum lambda__offered lambda__feed_offer(struct lambda_feed *feed, const struct lambda__offer *offer)
{
    const struct version *version = offer->version;
    const bool timer = offer->fired != NULL, replays = !timer && wire_key_internal(version->key, version->key_size);
    ASSERT(!atomic_load(&feed->stopped));
    if (replays && (feed->serving->placement == LAMBDA_ALL || is_old_replay(feed, version) ||
                    !lambda__asks_replay(feed->serving, version)))
        return LAMBDA__PASSED;
    struct lambda *lambda = timer ? offer->fired : receiver(feed, version, replays);
    if (lambda == NULL)
        return feed->upcoming != NULL && subscribes(feed, feed->upcoming, version) ? LAMBDA__NO_ROOM : LAMBDA__PASSED;
    if (feed->checkpoint.inherited.size > 0 && !timer && !replays && is_checkpointed(feed, version))
        return LAMBDA__PASSED;
    if (lambda->latest && feed->serving->latest && feed->backfill_to != 0)
        atomic_store(&feed->queued_bytes_max, queue_bytes_max(lambda, lambda_feed_skips(feed, offer->origin)));
    struct lambda__share *share = NULL;
    const enum lambda__admission admission = atomic_load(&feed->deferred.enabled) && !timer && !replays
                                                 ? lambda__deferred_admit(feed, version, &share)
                                                 : LAMBDA__ADMIT;
    if (admission == LAMBDA__DEFER)
        return LAMBDA__PASSED;
    if (admission == LAMBDA__REFUSE)
        return lambda__feed_refuse(feed);
    if (admission == LAMBDA__ADMIT && !has_room(feed, version->value_size))
        return LAMBDA__NO_ROOM;
    struct lambda__event *event = replays ? lambda__replay_create(feed, lambda, version, offer->origin)
                                          : lambda__event_create(feed, lambda, version, offer->origin);
    if (event == NULL)
        return lambda__feed_refuse(feed);
    event->timer = timer;
    event->superseded = offer->superseded;
    event->share = share;
    if (share != NULL)
        lambda__share_charge(event);
    atomic_fetch_add(&feed->queued_events, 1);
    atomic_fetch_add(&feed->queued_bytes, version->value_size);
    atomic_store_explicit(&feed->offered, atomic_load_explicit(&feed->offered, memory_order_relaxed) + 1,
                          memory_order_release);
    push(feed, &event->item);
    return LAMBDA__ENTERED;
}

/* --- Progress --- */

void lambda_feed_passed(struct lambda_feed *feed, uint64_t revision)
{
    const uint64_t before = atomic_load(&feed->passed);
    if (feed->deferred.backlogs != NULL)
        revision = lambda__deferred_passed(feed, revision);
    if (revision <= before)
        return;
    atomic_store(&feed->passed, revision);
    if (revision / LAMBDA__PASSED_REPORT != before / LAMBDA__PASSED_REPORT || revision >= BACKFILL_FINISHED)
        lambda__feed_news(feed);
}

uint64_t lambda_feed_durable(const struct lambda_feed *feed)
{
    return atomic_load(&feed->durable);
}

uint64_t lambda_feed_settled(struct lambda_feed *feed)
{
    const uint64_t durable = atomic_load(&feed->durable);
    if (atomic_load(&feed->passed) > durable && !atomic_exchange(&feed->settle, true))
        lambda__feed_news(feed);
    return durable;
}

uint64_t lambda_feed_take_parked(struct lambda_feed *feed)
{
    return atomic_exchange(&feed->parked, 0);
}

bool lambda_feed_blocked(const struct lambda_feed *feed)
{
    return atomic_load(&feed->blocked) > 0;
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
    lambda__feed_news(feed);
}
