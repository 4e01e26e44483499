/* Sends the result of a run: first its commit, then its remaining effects in order. */
#include "core/lambda/calls__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/resumed__.h"
#include "core/lambda/effects/effects__.h"
#include "core/lambda/patience.h"
#include "core/lambda/run/origin__.h"
#include "core/lambda/run/values__.h"
#include "protocol/lambda/trigger_stamp.h"

/* Indexes in the sequence of a note on a parked event. A note and the claim that there is none share one. */
enum { NOTE_PARK, NOTE_SETTLED, NOTE_PARK_AFTER_ALL };

/* An attempt gets the time that its bytes need at this rate, or a large commit would never finish on a slow disk. */
#define SLOWEST_BYTES_PER_MS 2048u

/* Without a ledger, an effect must not be under way for longer than the watermark lags. */
static uint32_t attempt_ms(const struct lambda__outbox *outbox, uint64_t bytes)
{
    return LAMBDA__WRITE_MS + (outbox->map_stamp == 0 ? 0 : (uint32_t)(bytes / SLOWEST_BYTES_PER_MS));
}

/* What slow disks add to that. Without a ledger, half of the watermark's margin remains. */
static uint32_t patience_ms(const struct lambda_host *host, const struct lambda__outbox *outbox)
{
    const uint64_t wanted_ns = patience_ns(host);
    const uint64_t spare_ns = (host->options.watermark_ns - LAMBDA__WRITE_MS * NS_PER_MS - LAMBDA__ALIVE_NS) / 2;
    return (uint32_t)((outbox->map_stamp == 0 && wanted_ns > spare_ns ? spare_ns : wanted_ns) / NS_PER_MS);
}

void lambda__pause_longer(struct lambda__event *event)
{
    event->pause_ns = event->pause_ns == 0 ? LAMBDA__SEND_FIRST_NS : event->pause_ns * 2;
    if (event->pause_ns > LAMBDA__SEND_LAST_NS)
        event->pause_ns = LAMBDA__SEND_LAST_NS;
}

struct lambda_write lambda__write_of(const struct lambda__outbox *outbox, const struct lambda__effect *effect)
{
    return (struct lambda_write){
        .client = effect->client,
        .sequence = effect->sequence,
        .origin = outbox->origin,
        .backfill_to = outbox->backfill_to,
        .trace = effect->purpose == LAMBDA__EFFECT ? outbox->trace : NULL,
        .map_stamp = outbox->map_stamp,
        .timeout_ms = attempt_ms(outbox, effect->value_size),
        .remove = effect->remove,
        .trigger = effect->trigger,
        .internal = effect->purpose != LAMBDA__EFFECT,
        .probe = effect->purpose == LAMBDA__CLAIM,
        .codec = effect->codec,
        .flags = effect->flags,
        .if_version = effect->if_version,
        .object_time = effect->object_time,
        .key = effect->key,
        .key_size = effect->key_size,
        .content_type = effect->content_type,
        .content_type_size = effect->content_type_size,
        .value = effect->value,
        .owner = effect->shared == NULL ? NULL : (struct sluice_value *)(void *)effect->shared->buf,
        .value_size = effect->value_size,
    };
}

/* A batch commits as its last event. */
static uint64_t commit_number(const struct lambda__event *event)
{
    return event->batch_end != 0 ? event->batch_end : lambda__event_number(event);
}

/* The live feed replays what a background backfill has parked. */
static bool is_backfilled(const struct lambda__event *event)
{
    const struct map_background *range = &event->lambda->background;
    return event->item.feed->background != 0 ||
           (event->replays && !lambda__event_resumed(event) && event->origin.time >= range->from_ns &&
            event->origin.time <= range->to_ns);
}

/* Gives the effects the identities that every run of the event uses. */
static void identify(struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    uint64_t number = commit_number(event);
    uint32_t index = 0;
    ASSERT(event->operation < 1024 && event->revision >> 44 == 0);
    event->outbox.origin = event->origin;
    event->outbox.map_stamp = lambda__map_stamp(feed);
    if (feed->triggers && atomic_load(&feed->host->map_stamp) != 0)
        event->outbox.map_stamp = RUN_TRIGGER_STAMP;
    else if (event->outbox.map_stamp != 0 && atomic_load(&feed->deferred.allowed) && !lambda__event_internal(event) &&
             number == lambda__event_number(event))
        event->outbox.map_stamp |= (uint64_t)run_key_tag(event->hash) << RUN_TAG_SHIFT;
    if (is_backfilled(event)) {
        event->outbox.origin.cycle_hops |= RUN_ORIGIN_BACKGROUND;
        event->outbox.backfill_to = event->lambda->background.to_ns;
    } else if (event->time <= feed->backfill_to) { /* a backfill in order replaces all results */
        event->outbox.origin.cycle_hops &= ~RUN_ORIGIN_BACKGROUND;
    }
    if (event->origin.hops < INT32_MAX) {
        event->outbox.origin.hops++;
        event->outbox.origin.cycle_hops += atomic_load(&feed->slot->cycles);
    }
    for (struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next) {
        if (effect->purpose == LAMBDA__EFFECT) {
            ASSERT(index < LAMBDA_EFFECTS_MAX);
            lambda__origin_inherit(event, effect);
            effect->client = feed->client;
            effect->sequence = run_sequence(number, index++);
        } else {
            effect->client = feed->generation != 0 ? run_own_client(feed->client) : feed->parked_client;
            effect->sequence = run_sequence(number, effect->purpose == LAMBDA__SETTLED ? NOTE_SETTLED : NOTE_PARK);
        }
    }
}

/* A ledger keeps its watermark and refuses what comes late, so it can follow the committed cursor at once. */
static uint64_t watermark(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    uint64_t confirmed = atomic_load(event->outbox.map_stamp != 0 ? &feed->durable : &feed->confirmed);
    return confirmed == 0 ? 0 : run_sequence(run_event(confirmed + 1, 0), 0);
}

/* OK: the env is entered, and the node has confirmed its leadership recently enough for a write within `call`. */
static enum sluice_status call_begin(struct lambda_host *host, const struct lambda__event *event, uint32_t within_ms,
                                     struct lambda_call *call)
{
    const struct lambda_feed *feed = event->item.feed;
    /* The deadline first: a halt from here on ends behind it. */
    uint64_t now = clock_monotonic_ns(), alive = atomic_load(&host->alive_ns);
    *call = (struct lambda_call){.lambda = feed->slot->name,
                                 .shard = feed->shard,
                                 .epoch = feed->epoch,
                                 .at = lambda__joins(event->lambda) ? lambda__join_after(event) : event->time,
                                 .deadline_ns = now + within_ms * NS_PER_MS};
    if (!lambda__env_enter(host))
        return SLUICE_CLOSED;
    if (alive == 0 || now < alive + LAMBDA__ALIVE_NS)
        return SLUICE_OK;
    host->options.env.changed(host->options.env.arg);
    lambda__env_leave(host);
    return SLUICE_AGAIN;
}

static enum lambda__outcome unsent(struct lambda__event *event, enum sluice_status status, struct lambda__sent *sent)
{
    const struct lambda__effect *effect = event->outbox.first;
    if (event->pause_ns == 0 && status != SLUICE_AGAIN)
        lambda__print(event->item.feed->slot, "%s, an effect of %s, is sent again: %s",
                      effect != NULL && effect->purpose == LAMBDA__EFFECT ? effect->key : "a note",
                      lambda__event_label(event).text, sluice_status_text(status));
    lambda__pause_longer(event);
    if (status == SLUICE_BUSY) /* the shard may be waiting for the cursor */
        (void)lambda_feed_settled(event->item.feed);
    sent->status = status;
    return OUTCOME_UNSENT;
}

/* A shard has given its final answer to the first effect, which leaves the outbox. `made` is as in lambda_write. */
static void answered(struct lambda__event *event, enum sluice_status status, uint64_t made, struct lambda__sent *sent)
{
    struct lambda__slot *slot = event->item.feed->slot;
    struct lambda__effect *effect = event->outbox.first;
    event->pause_ns = 0;
    event->outbox.first = effect->next;
    lambda__call_wrote(event, effect, status);
    if (effect->purpose == LAMBDA__CLAIM && status == SLUICE_OK) {
        lambda__print(slot, "%s was parked by the previous leader, and stays parked", lambda__event_label(event).text);
        event->parked = true;
        event->outbox.first = NULL;
    } else if (effect->purpose != LAMBDA__EFFECT) {
        if (effect->purpose == LAMBDA__PARK || effect->purpose == LAMBDA__PARK_AFTER_ALL) {
            sent->statistics.parked++;
            lambda__parked_stored(event);
        }
    } else if (status == SLUICE_OK) {
        effect->arrived_ns = clock_realtime_ns();
        sent->statistics.effects++;
        if (effect->was_read && made > effect->read_version + 1) {
            sent->statistics.stale_writes++;
            sent->overwritten = effect->key;
        }
    } else {
        const bool yields = status == SLUICE_CONDITION_FAILED && run_origin_in_background(&event->outbox.origin);
        sent->statistics.refused++;
        lambda__print(slot, "%s %s, an effect of %s, was refused: %s",
                      effect->remove       ? "remove"
                      : effect->trigger    ? "trigger"
                      : effect->codec != 0 ? "patch"
                                           : "put",
                      effect->key, lambda__event_label(event).text,
                      yields ? "the key has a newer event's result, or a condition failed"
                             : sluice_status_text(status));
    }
}

/* A deterministic lambda needs no commit, because each run sends the same writes under the same identities. Nor does
 * an event that is never run again. */
static bool needs_commit(const struct lambda__event *event)
{
    return event->outbox.states != NULL || lambda__event_inherited(event) ||
           (event->item.feed->generation != 0 &&
            (!event->lambda->options.deterministic || event->parked || event->replays));
}

static enum lambda__outcome commit(struct lambda_host *host, struct lambda__event *event, struct lambda__sent *sent)
{
    const struct lambda_feed *feed = event->item.feed;
    struct run_commit commit = {
        .feed = lambda__feed_of(feed, atomic_load(&feed->durable)),
        .event = commit_number(event),
        .covers = event->batch_end != 0,
        .watermark = watermark(event),
        .oldest = event->oldest,
        .inherited = lambda__event_inherited(event),
        .deterministic = event->lambda->options.deterministic && !event->parked && !event->replays,
        .origin = event->outbox.origin,
    };
    commit.feed.map_stamp = event->outbox.map_stamp;
    struct lambda_call call;
    uint64_t made = 0;
    const uint32_t within_ms =
        attempt_ms(&event->outbox, event->outbox.arena.bytes) + patience_ms(host, &event->outbox);
    /* The node restarts a feed that began below RUN_LEVEL. */
    enum sluice_status status =
        feed->generation == 0 && !feed->triggers ? SLUICE_AGAIN : call_begin(host, event, within_ms, &call);
    if (status == SLUICE_OK) {
        status = lambda__commit(event, &call, &made, &commit);
        lambda__env_leave(host);
    }
    if (status == SLUICE_CONFLICT) {
        lambda__state_distrust(event);
        return OUTCOME_CONFLICT;
    }
    if (status != SLUICE_OK)
        return unsent(event, status, sent);
    event->pause_ns = 0;
    sent->first = event->outbox.first;
    event->outbox.covered = commit.covered;
    if (commit.fresh != 0)
        atomic_store(&event->item.feed->fresh, commit.fresh);
    if (commit.preceded) {
        event->parked = false;
        lambda__call_note(event, CALL_PRECEDED, "");
    } else if (commit.first_sent) {
        answered(event, commit.first_status, made, sent);
    }
    if (event->outbox.lost > 0)
        lambda__print(feed->slot, "%u effects of %s are lost: the value that they forward has expired or is corrupt",
                      event->outbox.lost, lambda__event_label(event).text);
    sent->statistics.refused += event->outbox.lost;
    return OUTCOME_DONE;
}

static enum lambda__outcome send_first(struct lambda_host *host, struct lambda__event *event, struct lambda__sent *sent)
{
    const struct lambda_feed *feed = event->item.feed;
    struct lambda__effect *effect = event->outbox.first;
    struct lambda_write write = lambda__write_of(&event->outbox, effect);
    struct lambda_call call;
    uint64_t made = 0;
    write.timeout_ms += patience_ms(host, &event->outbox);
    write.watermark = watermark(event);
    write.generation = feed->generation;
    write.oldest = event->oldest;
    write.made = &made;
    lambda__refer(event, &write);
    enum sluice_status status = call_begin(host, event, write.timeout_ms, &call);
    if (status == SLUICE_OK) {
        status = host->options.env.write(host->options.env.arg, &call, &write);
        lambda__env_leave(host);
    }
    if (status != SLUICE_OK && !effect->trigger && !run_write_refused(status))
        return unsent(event, status, sent);
    if (effect->purpose != LAMBDA__PARK || status != SLUICE_CONDITION_FAILED) {
        answered(event, status, made, sent);
        return OUTCOME_DONE;
    }
    if (event->time > feed->inherited)
        return OUTCOME_DISCARD; /* claimed by a later leader, which has it in hand */
    effect->purpose = LAMBDA__PARK_AFTER_ALL;
    effect->sequence |= NOTE_PARK_AFTER_ALL;
    return OUTCOME_DONE;
}

enum lambda__outcome lambda__send(struct lambda_host *host, struct lambda__event *event, struct lambda__sent *sent)
{
    const struct lambda_feed *feed = event->item.feed;
    enum lambda__outcome outcome = OUTCOME_DONE;
    sent->first = event->outbox.first;
    if (!event->outbox.committed) {
        identify(event);
        if (needs_commit(event))
            outcome = atomic_load(&feed->stopped) ? OUTCOME_DISCARD : commit(host, event, sent);
        event->outbox.committed = outcome == OUTCOME_DONE;
    }
    while (outcome == OUTCOME_DONE && event->outbox.first != NULL)
        outcome = atomic_load(&feed->stopped) ? OUTCOME_DISCARD : send_first(host, event, sent);
    if (outcome == OUTCOME_DONE)
        lambda__state_publish(event);
    return outcome;
}
