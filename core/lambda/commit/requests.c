/* Translates a result into the requests of the commit protocol (protocol/lambda/run.h). */
#include <jansson.h>
#include <string.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/run/values__.h"
#include "core/lambda/timers/timed__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/lambda/trigger_stamp.h"
#include "protocol/lambda/window_origin.h"
#include "protocol/stored_type.h"

/* An attempt gets the time that its bytes need at this rate, or a large commit would never finish on a slow disk. */
#define SLOWEST_BYTES_PER_MS 2048U

/* --- Identities --- */

/* A batch commits as its last event. */
static uint64_t commit_number(const struct lambda__event *event)
{
    return event->batch_end != 0 ? event->batch_end : lambda__event_number(event);
}

/* The end of the event's background backfill, or 0. The live feed replays what such a backfill has parked. */
static uint64_t backfilled_to(const struct lambda__event *event)
{
    if (event->item.feed->background != 0)
        return event->item.feed->backfill_to;
    if (!event->replays || (lambda__event_resumed(event) && lambda__event_revises(event)))
        return 0;
    if (lambda__event_resumed(event)) { /* a copy of versions has it in the record of a waiting event */
        json_auto_t *record = json_loadb(event->value, event->value_size, 0, NULL);
        return (uint64_t)json_integer_value(json_object_get(record, "backfill_to"));
    }
    const struct map_background *range =
        map_background_at(&event->lambda->background, event->origin.time, event->origin.time);
    return range != NULL ? range->to_ns : 0;
}

static uint64_t stamp_of(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const uint64_t stamp = lambda__map_stamp(feed);
    if (feed->triggers)
        return RUN_TRIGGER_STAMP;
    const bool tagged =
        stamp != 0 && atomic_load(&feed->deferred.allowed) && !lambda__event_internal(event) && event->batch_end == 0;
    return tagged ? stamp | (uint64_t)run_key_tag(event->hash) << RUN_TAG_SHIFT : stamp;
}

/* As a running total does, whose last result is the right one whatever its event. */
static bool builds_on_earlier_runs(const struct lambda__event *event)
{
    for (const struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next)
        if (effect->was_read)
            return true;
    const struct lambda__effect *state = event->outbox.states; /* timers and the inputs of fan-ins are among them */
    while (state != NULL && state->key[0] != LAMBDA__STATE_USER)
        state = state->next;
    return state != NULL;
}

/* These options let a handler keep a total of several keys in its variables, which is complete in the order of runs. */
static bool may_total_in_variables(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    return (event->origin.cycle_hops & RUN_ORIGIN_DATED) != 0 && !event->timer && !lambda->options.deterministic &&
           (lambda->placement == LAMBDA_LEADER || lambda->order == LAMBDA__BY_SHARD ||
            lambda->options.limits.processes == 1);
}

/* A backfill rebuilds the values that its range had before. A parked event, or a version that has become current,
 * displaces those from before it. A revision replaces only its target. */
uint64_t lambda__result_since(const struct lambda__event *event)
{
    if (!run_origin_yields(&event->outbox.origin))
        return lambda__event_revises(event) && !builds_on_earlier_runs(event) ? event->origin.time
                                                                              : event->outbox.since;
    const struct stored_type type = stored_type_read(lambda__event_content_type(event), event->content_type_size);
    const uint64_t end = backfilled_to(event);
    if (end != 0 || event->time <= event->item.feed->backfill_to)
        return end ?: event->item.feed->backfill_to;
    if (lambda__event_revises(event) || labels_backdated(type.labels, type.labels_size))
        return 0;
    return event->replays ? event->origin.time : event->time;
}

/* The windows of a key run in any order, and so do the answers of a fan-in whose inputs come close together. An
 * event that wrote nothing under an earlier leader runs again, after later ones. */
static uint64_t live_precedence(const struct lambda__event *event)
{
    if (run_origin_is_old(&event->outbox.origin) || builds_on_earlier_runs(event) ||
        atomic_load(&lambda__delivery(event)->level) < RUN_REVISIONS_LEVEL)
        return 0;
    if (event->timer && run_origin_is_window(&event->origin))
        return RUN_PUT_BY_TIME;
    return event->overtaken || (event->lambda->timed & LAMBDA__FAN_IN) != 0 ? RUN_PUT_RACES : 0;
}

static void set_origin(struct lambda__event *event)
{
    struct run_origin *origin = &event->outbox.origin;
    const bool is_beside_live = backfilled_to(event) != 0;
    *origin = event->origin;
    const bool revises_answer = (event->lambda->timed & LAMBDA__FAN_IN) != 0 && lambda__event_revises(event);
    if (is_beside_live || revises_answer || (event->replays && !lambda__event_resumed(event)))
        origin->cycle_hops |= RUN_ORIGIN_BACKGROUND;
    if (!is_beside_live && run_origin_yields(origin) &&
        (builds_on_earlier_runs(event) || may_total_in_variables(event)))
        origin->cycle_hops &= ~(RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED);
    event->outbox.since = lambda__result_since(event);
    lambda__origin_step(event->item.feed, origin);
}

/* A restored event may have sent its total already. */
static bool checks_first(const struct lambda__outbox *outbox)
{
    return lambda__outbox_direct(outbox) && outbox->first != NULL && outbox->first->was_read;
}

/* How many of its names a commit in the shard of the lambda's state checks. */
static unsigned own_states(const struct lambda__outbox *outbox)
{
    return lambda__outbox_direct(outbox) ? 0 : outbox->state_count;
}

/* A deterministic lambda needs no commit, because each run sends the same writes under the same identities. Nor does an
 * event that is never run again, or a trigger, which is sent at most once. A patch may leave no entry that could hold
 * the outbox. A new leader must see each parked value in the outbox, or it could not delete that. */
static enum lambda__commit_kind commit_kind_of(const struct lambda__event *event)
{
    const struct lambda__outbox *outbox = &event->outbox;
    const struct lambda__effect *stored = outbox->first;
    while (stored != NULL && stored->trigger)
        stored = stored->next;
    if (checks_first(outbox))
        return LAMBDA__FIRST_COMMITS;
    if (outbox->states != NULL && !lambda__outbox_direct(outbox))
        return LAMBDA__OWN_COMMIT;
    if (stored == NULL || event->item.feed->generation == 0 ||
        (event->lambda->options.deterministic && outbox->kind != LAMBDA__PARKS && !event->replays))
        return LAMBDA__NO_COMMIT;
    return outbox->first->trigger || outbox->first->codec != 0 || outbox->first->source != NULL ? LAMBDA__OWN_COMMIT
                                                                                                : LAMBDA__FIRST_COMMITS;
}

/* The writes of a replay or a batch with one commit need not be all of their event's, or only those. Nor need the
 * deletes of a repeat. */
static uint32_t count_results(const struct lambda__event *event)
{
    uint32_t count = 0, deletes = 0;
    if (event->resends || event->batch_end != 0 || atomic_load(&lambda__delivery(event)->level) < RUN_REVISIONS_LEVEL)
        return 0;
    for (const struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next) {
        count += effect->purpose == LAMBDA__EFFECT && !effect->trigger && (effect->if_version & RUN_RETRACTS) == 0;
        deletes += effect->purpose == LAMBDA__EFFECT && effect->remove;
    }
    return count == deletes && lambda__event_revises(event) ? 0 : count;
}

void lambda__result_identify(struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    struct lambda__outbox *outbox = &event->outbox;
    const uint64_t number = commit_number(event);
    uint32_t index = 0;
    ASSERT(event->operation < 1024 && event->revision >> 44 == 0);
    outbox->map_stamp = stamp_of(event);
    set_origin(event);
    const uint64_t precedence = live_precedence(event);
    for (struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next) {
        if (effect->purpose != LAMBDA__EFFECT) {
            effect->client = run_own_client(feed->client);
            effect->sequence = run_sequence(number, effect->purpose == LAMBDA__SETTLED ? LAMBDA__INDEX_SETTLED : 0);
            continue;
        }
        ASSERT(index < LAMBDA_EFFECTS_MAX);
        effect->client = feed->client;
        effect->sequence = run_sequence(number, index++);
        if (event->lambda->options.cut == LAMBDA_CUT_ORIGIN && !effect->remove &&
            (effect->flags & WIRE_OBJECT_TIME) == 0) {
            effect->flags |= WIRE_OBJECT_TIME;
            effect->object_time = (effect->own != NULL ? &effect->own->origin : &event->origin)->object_time;
        }
        if (precedence != 0 && effect->flags == WIRE_OBJECT_TIME && effect->if_version <= RUN_REVISES_NOTHING &&
            effect->codec == 0)
            effect->if_version = precedence;
    }
    outbox->results = count_results(event);
    outbox->commit_kind = commit_kind_of(event);
    outbox->commit = outbox->commit_kind == LAMBDA__NO_COMMIT ? LAMBDA__DONE : LAMBDA__UNSENT;
    /* It differs between the results of an event, and almost surely between generations. */
    if (outbox->map_stamp != 0)
        outbox->run = ((uint32_t)lambda__mix(feed->generation) + 2 * event->results++) | 1;
}

uint32_t lambda__commit_shard(const struct lambda__event *event)
{
    return own_states(&event->outbox) > 0 ? event->outbox.states->shard : event->item.feed->shard;
}

struct run_link lambda__link_to(const struct lambda__event *event, const struct lambda__effect *effect)
{
    /* Whoever has sent an earlier run's write, it is the same write. */
    const uint32_t run = event->outbox.kind == LAMBDA__ADOPTED ? 0 : event->outbox.run;
    if (effect != NULL)
        return (struct run_link){.client = effect->client, .sequence = effect->sequence, .run = run};
    return (struct run_link){.client = run_own_client(event->item.feed->client),
                             .sequence = run_sequence(commit_number(event), RUN_OWN_COMMIT_INDEX),
                             .run = run};
}

/* --- Writes --- */

/* Without a ledger, an effect must not be under way for longer than the watermark lags. */
static uint32_t attempt_ms(const struct lambda__outbox *outbox, uint64_t bytes)
{
    return LAMBDA__WRITE_MS + (outbox->map_stamp == 0 ? 0 : (uint32_t)(bytes / SLOWEST_BYTES_PER_MS));
}

/* A ledger keeps its watermark and refuses what comes late, so it can follow the committed cursor at once. */
static uint64_t watermark(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const uint64_t confirmed = event->outbox.map_stamp != 0 ? atomic_load(&feed->durable) : feed->confirmed;
    return confirmed == 0 ? 0 : run_sequence(run_event(confirmed + 1, 0), 0);
}

/* Are all earlier events of its feed finished? */
static bool is_oldest(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    return event->older == NULL && feed->dropped == 0 &&
           !lambda__deferred_before(&feed->deferred, lambda__event_number(event));
}

static bool hands_on(const struct lambda__event *event, const struct lambda_write *write)
{
    return write->value_size >= LAMBDA__NAMED_BYTES_MIN && write->value_size == event->value_size &&
           event->value != NULL && event->version != 0 && !event->replays &&
           !wire_key_internal(lambda__event_key(event), event->key_size) &&
           (write->value == event->value || memcmp(write->value, event->value, write->value_size) == 0);
}

/* Fills in the write's reference if it hands on the event's value. */
static void refer(const struct lambda__event *event, struct lambda_write *write)
{
    if (event->ballot != 0 && write->codec == 0 && hands_on(event, write))
        write->reference = (struct wire_reference){.magic = REFERENCE_MAGIC,
                                                   .group = event->item.feed->shard,
                                                   .epoch = event->item.feed->epoch,
                                                   .index = event->revision,
                                                   .ballot = event->ballot,
                                                   .time = event->time,
                                                   .operation = event->operation,
                                                   .size = (uint32_t)event->value_size};
}

void lambda__write_fill(const struct lambda__event *event, struct lambda__effect *effect, struct lambda_write *out)
{
    const struct lambda__outbox *outbox = &event->outbox;
    *out = (struct lambda_write){
        .client = effect->client,
        .sequence = effect->sequence,
        .watermark = watermark(event),
        .origin = outbox->origin,
        .since = outbox->since,
        .trace = effect->purpose == LAMBDA__EFFECT ? outbox->trace : NULL,
        .evidence = effect->purpose == LAMBDA__EFFECT && !effect->trigger ? outbox->evidence : NULL,
        .map_stamp = outbox->map_stamp,
        .results = outbox->results,
        .remove = effect->remove,
        .trigger = effect->trigger,
        .internal = effect->purpose != LAMBDA__EFFECT,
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
        .source = effect->source,
        .source_size = effect->source == NULL ? 0 : strlen(effect->source),
        .source_version = effect->source_version,
        .made = &effect->made,
    };
    if (effect->own != NULL) {
        out->origin = effect->own->origin;
        if (outbox->kind != LAMBDA__ADOPTED)
            out->origin.cycle_hops = run_origin_cycle_hops(&effect->own->origin) | run_origin_marks(&outbox->origin);
        out->trace = effect->own->trace;
        out->evidence = effect->trigger ? NULL : effect->own->evidence;
    }
    if (lambda__effect_is_total(outbox, effect)) {
        out->origin.cycle_hops &= ~RUN_ORIGIN_MARKS | RUN_ORIGIN_AMENDS;
        out->since = 0;
    }
}

/* --- Requests --- */

/* Reuses the memory of the last attempt. */
static struct run_request *request_init(struct lambda__event *event, struct lambda__request **memory,
                                        enum run_request_kind kind, uint64_t bytes)
{
    if (*memory == NULL && (*memory = lambda__arena_take(&event->outbox.arena, sizeof(**memory))) == NULL)
        return NULL;
    struct lambda__request *self = *memory;
    self->item = (struct lambda__item){.kind = LAMBDA__ITEM_RESPONSE, .feed = event->item.feed};
    self->event = event;
    self->effect = NULL;
    self->request.kind = kind;
    self->request.unhurried = false;
    self->request.timeout_ms = attempt_ms(&event->outbox, bytes);
    self->request.after = lambda__joins(event->lambda) ? lambda__join_after(event) : event->time;
    if (event->outbox.after > self->request.after)
        self->request.after = event->outbox.after;
    return &self->request;
}

static struct lambda__request *refusals_request(struct lambda__event *event, struct lambda__effect *record)
{
    const struct lambda_feed *feed = event->item.feed;
    struct lambda__outbox *outbox = &event->outbox;
    if (record->request == NULL)
        record->request = lambda__arena_take(&outbox->arena, sizeof(*record->request) + sizeof(struct lambda_write) +
                                                                 sizeof(struct run_state));
    if (record->request == NULL)
        return NULL;
    struct run_request *request = request_init(event, &record->request, RUN_REQUEST_COMMIT, 2 * record->value_size);
    struct lambda_write *write = (void *)(record->request + 1);
    struct run_state *state = (void *)(write + 1);
    record->request->effect = record;
    lambda__write_fill(event, record, write);
    write->oldest = is_oldest(event);
    if (own_states(outbox) > 0)
        *state = (struct run_state){.key = outbox->states->stored, .key_size = strlen(outbox->states->stored)};
    request->commit = (struct run_commit){.feed = lambda__feed_of(feed, atomic_load(&feed->durable)),
                                          .event = run_sequence_event(record->sequence),
                                          .watermark = write->watermark,
                                          .oldest = write->oldest,
                                          .covers = event->batch_end != 0,
                                          .alone = true,
                                          .origin = outbox->origin,
                                          .states = state,
                                          .state_count = own_states(outbox) > 0,
                                          .writes = write,
                                          .write_count = 1};
    request->commit.feed.map_stamp = outbox->map_stamp;
    return record->request;
}

struct lambda__request *lambda__write_request(struct lambda__event *event, struct lambda__effect *effect,
                                              struct run_link link)
{
    if (effect->purpose == LAMBDA__REFUSALS)
        return refusals_request(event, effect);
    const uint64_t bytes = effect->source == NULL ? effect->value_size
                           : event->replays       ? WIRE_VALUE_BYTES_MAX
                                                  : event->value_size;
    struct run_request *request = request_init(event, &effect->request, RUN_REQUEST_WRITE, bytes);
    if (request == NULL)
        return NULL;
    effect->request->effect = effect;
    lambda__write_fill(event, effect, &request->write);
    request->write.generation = event->item.feed->generation;
    request->write.oldest = is_oldest(event);
    request->write.link = link;
    request->write.link.own_run = event->outbox.run;
    refer(event, &request->write);
    if (effect->confirms) {
        request->kind = RUN_REQUEST_REFUSE;
        request->status = effect->status;
    }
    return effect->request;
}

static void list_writes(struct lambda__event *event, struct lambda_write *writes)
{
    const bool kept = event->outbox.commit_kind == LAMBDA__OWN_COMMIT;
    struct lambda_write *write = writes;
    for (struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next, write++) {
        lambda__write_fill(event, effect, write);
        if (write == writes && !kept) {
            refer(event, write);
        } else if (hands_on(event, write)) {
            write->source = lambda__event_key(event);
            write->source_size = event->key_size;
            write->source_version = event->version;
        }
    }
}

static void list_states(const struct lambda__event *event, struct run_state *states)
{
    for (const struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next)
        *states++ = (struct run_state){.key = entry->stored,
                                       .key_size = strlen(entry->stored),
                                       .version = entry->read_version,
                                       .changed = entry->changed,
                                       .removed = entry->remove,
                                       .content_type = entry->content_type,
                                       .value = entry->value,
                                       .value_size = entry->value_size};
}

/* The total must have the version that the run has read, and must still be direct. */
static void list_checks(const struct lambda__outbox *outbox, struct run_commit *commit)
{
    const struct lambda__effect *total = outbox->first, *direct = outbox->states;
    commit->states[0] =
        (struct run_state){.key = total->key, .key_size = total->key_size, .version = total->read_version};
    commit->states[1] = (struct run_state){.key = direct->stored, .key_size = strlen(direct->stored)};
    commit->state_count = 2;
    commit->checks_first = true;
    commit->origin = commit->writes[0].origin;
}

struct lambda__request *lambda__commit_request(struct lambda__event *event, struct run_link link,
                                               struct run_earlier_writes earlier)
{
    const struct lambda_feed *feed = event->item.feed;
    struct lambda__outbox *outbox = &event->outbox;
    size_t count = 0;
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        count++;
    const size_t checks = outbox->state_count + lambda__outbox_direct(outbox);
    const size_t lists_size = count * sizeof(struct lambda_write) + checks * sizeof(struct run_state);
    if (outbox->request == NULL)
        outbox->request = lambda__arena_take(&outbox->arena, sizeof(*outbox->request) + lists_size);
    if (outbox->request == NULL)
        return NULL;
    struct run_request *request = request_init(event, &outbox->request, RUN_REQUEST_COMMIT, outbox->arena.bytes);
    struct lambda_write *writes = (void *)(outbox->request + 1);
    request->commit = (struct run_commit){.feed = lambda__feed_of(feed, atomic_load(&feed->durable)),
                                          .event = commit_number(event),
                                          .watermark = watermark(event),
                                          .oldest = is_oldest(event),
                                          .covers = event->batch_end != 0,
                                          .alone = outbox->commit_kind == LAMBDA__OWN_COMMIT,
                                          .link = link,
                                          .earlier = earlier,
                                          .origin = outbox->origin,
                                          .states = (void *)(writes + count),
                                          .state_count = own_states(outbox),
                                          .writes = writes,
                                          .write_count = count};
    request->commit.feed.map_stamp = outbox->map_stamp;
    request->commit.link.own_run = outbox->run;
    list_writes(event, writes);
    if (checks_first(outbox))
        list_checks(outbox, &request->commit);
    else if (own_states(outbox) > 0)
        list_states(event, request->commit.states);
    outbox->request->effect = request->commit.alone ? NULL : outbox->first;
    if (!lambda__outputs_attach(event, outbox))
        return NULL;
    request->commit.unlisted = feed->generation != 0 ? outbox->unlisted : NULL;
    return outbox->request;
}

struct lambda__request *lambda__look_request(struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    struct run_request *request = request_init(event, &event->outbox.request, RUN_REQUEST_COMMIT, 0);
    if (request == NULL)
        return NULL;
    request->commit = (struct run_commit){.feed = lambda__feed_of(feed, atomic_load(&feed->durable)),
                                          .event = lambda__event_number(event),
                                          .inherited = true,
                                          .adopted = event->line->adopted};
    request->commit.feed.map_stamp = stamp_of(event);
    request->after = event->time;
    return event->outbox.request;
}

void lambda__request_send(struct lambda__request *request)
{
    struct delivery_actions *actions = request->item.feed->delivery->actions;
    request->request.next = NULL;
    *(actions->requests != NULL ? &actions->last_request->next : &actions->requests) = &request->request;
    actions->last_request = &request->request;
}
