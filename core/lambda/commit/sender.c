/* Sends the results of a line in their order, without waiting for one to be durable before the next.
 *
 * 1. A write is sent once all writes before it have returned, or together with them if they go to the same shard. It is
 *    then linked to its predecessor, and the shard applies it only after that one.
 * 2. A commit of its own, as of a run with state, is linked to the commit before it in the same way. It may precede the
 *    writes of earlier results if those all go to one shard. Its own writes wait until it has returned.
 * 3. After a failure nothing more is sent. When all requests have returned, the line starts again at its first result:
 *    after a pause, or without the results that a conflict has made void. */
#include <stdio.h>
#include <string.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/calls__.h"
#include "core/lambda/slots/slots__.h"

#define LINKED_BYTES_MAX (256U << 10) /* a larger value travels apart, so others would overtake it */

/* --- Taking a result --- */

static void announce_parking(const struct lambda__event *event)
{
    char words[LAMBDA__ERROR_BYTES];
    if (event->park_reason != NULL)
        (void)snprintf(words, sizeof(words), "%s", event->park_reason);
    else
        lambda__lost_error(event, words);
    words[lambda__tidy(words, strlen(words), true)] = '\0';
    lambda__call_note(event, CALL_PARKED, words);
}

/* False: the result is held back or discarded. */
static bool admit(struct lambda__event *event)
{
    for (const struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next)
        event->item.feed->slot->has_totals |= lambda__names_total(entry->key); /* another node may have run it */
    if (lambda__backfill_holds(event)) {
        if (event->state != LAMBDA__HELD)
            lambda__event_become(event, LAMBDA__HELD);
        lambda__unsent_count(event);
        return false;
    }
    const enum lambda__claim claim = event->outbox.states == NULL ? LAMBDA__CLAIMED : lambda__names_claim(event);
    if (claim == LAMBDA__CLAIMED) {
        lambda__result_identify(event);
        return true;
    }
    /* Only this node knows the pending changes, so the next run should be here. */
    event->route.stays = event->route.stays || event->outbox.kind == LAMBDA__RAN_ELSEWHERE;
    lambda__outbox_clear(&event->outbox);
    lambda__unsent_count(event);
    if (claim == LAMBDA__OUTDATED) {
        lambda__conflicted(event);
    } else {
        event->attempts -= event->attempts > 0 && event->park_reason == NULL;
        event->item.feed->slot->statistics.conflicts++;
        lambda__name_await(event);
    }
    return false;
}

void lambda__result_take(struct lambda__event *event)
{
    struct lambda__line *line = event->line;
    struct lambda__outbox *outbox = &event->outbox;
    ASSERT(event == line->runner);
    lambda__line_touch(line);
    if (outbox->first == NULL && outbox->states == NULL)
        outbox->commit = LAMBDA__DONE;
    else if (outbox->kind != LAMBDA__ADOPTED && !admit(event))
        return;
    if (outbox->kind == LAMBDA__PARKS)
        announce_parking(event);
    lambda__event_become(event, LAMBDA__SENDING);
    line->runner = event->behind;
    line->results++;
    line->stateful += outbox->states != NULL;
    if (outbox->arena.bytes != 0)
        lambda__unsent_count(event);
}

/* --- Sending --- */

/* 0: nothing can be linked to the write, nor the write to another. */
static uint32_t link_shard(const struct lambda__event *event, const struct lambda__effect *effect)
{
    return event->outbox.run == 0 || effect->trigger || effect->confirms || effect->source != NULL ||
                   effect->value_size >= LINKED_BYTES_MAX
               ? 0
               : effect->shard;
}

static bool has_room(struct lambda__line *line)
{
    if (line->in_flight >= line->window)
        return false;
    /* The oldest event never waits for the others, which may be waiting for the cursor. */
    const struct lambda__event *first = line->first;
    if (first->item.feed->slot->in_flight < LAMBDA__IN_FLIGHT_MAX || (first->older == NULL && line->in_flight == 0))
        return true;
    lambda__line_starve(line);
    return false;
}

/* False: there is no memory for the request. */
static bool launch(struct lambda__event *event, struct lambda__request *request)
{
    struct lambda__line *line = event->line;
    const struct lambda_feed *feed = event->item.feed;
    if (request == NULL) {
        event->outbox.failure = SLUICE_MEMORY;
        line->halted = true;
        lambda__line_touch(line);
        return false;
    }
    if (request == event->outbox.request)
        event->outbox.commit = LAMBDA__IN_FLIGHT;
    if (request->effect != NULL)
        request->effect->progress = LAMBDA__IN_FLIGHT;
    line->in_flight++;
    line->writes_in_flight += request->effect != NULL;
    feed->slot->in_flight++;
    lambda__request_send(request);
    return true;
}

/* A feed that stops only completes what it has begun to commit. */
static bool may_send(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const struct lambda__outbox *outbox = &event->outbox;
    return event->state == LAMBDA__SENDING &&
           (!lambda__feed_stopping(feed) ||
            (outbox->commit_kind != LAMBDA__NO_COMMIT && outbox->commit != LAMBDA__UNSENT && !feed->delivery->closing));
}

static bool send_own_commit(struct lambda__line *line, struct lambda__event *event)
{
    const struct lambda__walk *walk = &line->walk;
    struct run_link link = {0};
    struct run_earlier_writes earlier = {0};
    const bool follows = walk->own != NULL && (walk->own->outbox.commit != LAMBDA__DONE || walk->outbox != NULL);
    if (walk->barrier != NULL ||
        (follows && (event->outbox.run == 0 || lambda__commit_shard(event) != lambda__commit_shard(walk->own))) ||
        !has_room(line))
        return false;
    if (follows && walk->own->outbox.commit != LAMBDA__DONE)
        link = lambda__link_to(walk->own, NULL);
    if (walk->outbox != NULL)
        earlier = (struct run_earlier_writes){lambda__event_number(walk->outbox), walk->outboxes};
    return launch(event, lambda__commit_request(event, link, earlier));
}

/* Notes what later commits must respect of this result. Whoever reads their state applies its writes first, and that
 * must take few syncs. */
static void pass_commit(struct lambda__walk *walk, struct lambda__event *event)
{
    const struct lambda__outbox *outbox = &event->outbox;
    const bool own = outbox->commit_kind == LAMBDA__OWN_COMMIT;
    walk->committed = event;
    if (own)
        walk->own = event;
    if (outbox->first == NULL) {
        if (outbox->commit != LAMBDA__DONE && (!own || outbox->run == 0 || lambda__commit_shard(event) == 0))
            walk->barrier = event;
        return;
    }
    const uint32_t shard = walk->outbox != NULL ? walk->outbox_shard : link_shard(event, outbox->first);
    bool together = own && shard != 0 && lambda__commit_shard(event) != 0;
    for (const struct lambda__effect *effect = outbox->first; together && effect != NULL; effect = effect->next)
        together = link_shard(event, effect) == shard;
    if (!together) {
        walk->barrier = event;
        return;
    }
    event->outbox.counted = true;
    walk->outboxes++;
    walk->outbox = event;
    walk->outbox_shard = shard;
}

static void send_commits(struct lambda__line *line)
{
    struct lambda__walk *walk = &line->walk;
    for (struct lambda__event *event = walk->committed != NULL ? walk->committed->behind : line->first;
         event != line->runner && may_send(event); event = event->behind) {
        if (event->outbox.commit_kind == LAMBDA__OWN_COMMIT && event->outbox.commit == LAMBDA__UNSENT &&
            !send_own_commit(line, event))
            return;
        pass_commit(walk, event);
    }
}

static bool send_write(struct lambda__line *line, struct lambda__event *event, struct lambda__effect *effect)
{
    struct lambda__walk *walk = &line->walk;
    const uint32_t shard = link_shard(event, effect);
    const bool follows = line->writes_in_flight > 0, commits = event->outbox.commit == LAMBDA__UNSENT;
    /* Under another order, an adopted write may have been applied before those that are now ahead of it. */
    const bool adopted = event->outbox.kind == LAMBDA__ADOPTED;
    if ((follows && (shard == 0 || shard != walk->link_shard || adopted != walk->link_adopted)) || !has_room(line))
        return false;
    const struct run_link link = follows ? walk->link : (struct run_link){0};
    walk->link = lambda__link_to(event, effect);
    walk->link_shard = shard;
    walk->link_adopted = adopted;
    return launch(event, commits ? lambda__commit_request(event, link, (struct run_earlier_writes){0})
                                 : lambda__write_request(event, effect, link));
}

static void send_writes(struct lambda__line *line)
{
    struct lambda__walk *walk = &line->walk;
    for (struct lambda__event *event = walk->written != NULL ? walk->written->behind : line->first;
         event != line->runner && may_send(event); event = event->behind) {
        if (event->outbox.commit_kind == LAMBDA__OWN_COMMIT && event->outbox.commit != LAMBDA__DONE)
            return;
        for (struct lambda__effect *effect = walk->write != NULL ? walk->write->next : event->outbox.first;
             effect != NULL; effect = effect->next) {
            if (effect->progress == LAMBDA__UNSENT && !send_write(line, event, effect))
                return;
            walk->write = effect;
        }
        walk->write = NULL;
        walk->written = event;
    }
}

/* --- Starting again --- */

/* Takes the results from `first` on out of the line, and what has begun on top of them. Their events are QUEUED. */
static void discard_from(struct lambda__line *line, struct lambda__event *first)
{
    struct lambda__event *runner = line->runner;
    if (runner != NULL && (runner->state == LAMBDA__RUNNING || runner->state == LAMBDA__LOOKING)) {
        line->spoiled = true;
    } else if (runner != NULL) {
        runner->attempts -= runner->state == LAMBDA__HELD && runner->attempts > 0;
        lambda__event_recall(runner);
    }
    for (struct lambda__event *event = runner != NULL ? runner->ahead : line->last;; event = event->ahead) {
        line->stateful -= event->outbox.states != NULL;
        line->results--;
        lambda__unsent_resume(event);
        lambda__event_recall(event);
        if (event == first)
            break;
        event->attempts -= event->attempts > 0;
        lambda__arrived_forget(event); /* variables have seen its run */
    }
    line->runner = first;
    line->troubled = line->troubled && line->results > 0;
}

static void stall(struct lambda__line *line, struct lambda__event *event, enum sluice_status status)
{
    struct lambda_feed *feed = event->item.feed;
    const struct lambda__outbox *outbox = &event->outbox;
    const struct lambda__effect *effect = outbox->first;
    while (effect != NULL && effect->progress == LAMBDA__DONE)
        effect = effect->next;
    if (event->stall.pause_ns == 0 && status != SLUICE_AGAIN)
        lambda__say(feed->slot, "%s, an effect of %s, is sent again: %s",
                    effect != NULL && effect->purpose == LAMBDA__EFFECT ? effect->key : "a note",
                    lambda__event_label(event).text, sluice_status_text(status));
    lambda__stall_say(
        feed, "%s cannot be written: %s",
        effect != NULL && (outbox->commit == LAMBDA__DONE || outbox->states == NULL || lambda__outbox_direct(outbox))
            ? effect->key
            : "the commit of its run",
        sluice_status_text(status));
    lambda__event_become(event, LAMBDA__STALLED);
    lambda__event_alarm(event, lambda__unsent_stall(event, status));
    /* The stall may last until the feed's oldest event is finished, so no other line may wait for these names. */
    for (struct lambda__event *each = line->first; each != line->runner && !line->troubled; each = each->behind) {
        lambda__names_release(each, false);
        if (each->outbox.commit == LAMBDA__DONE)
            lambda__names_distrust(each, 0);
    }
    line->troubled = true;
}

static void rewind_line(struct lambda__line *line)
{
    struct lambda__event *failed = NULL;
    enum sluice_status status = SLUICE_OK;
    for (struct lambda__event *event = line->first; event != line->runner; event = event->behind) {
        if (failed == NULL && (status = event->outbox.failure) != SLUICE_OK)
            failed = event;
        event->outbox.failure = SLUICE_OK;
        event->outbox.counted = false;
    }
    line->halted = false;
    line->walk = (struct lambda__walk){0};
    line->window = 1; /* or a write that always overtakes would have all behind it sent again and again */
    if (failed != NULL && status == SLUICE_CONFLICT) {
        lambda__names_distrust(failed, LAMBDA__DISTRUST_LOADS);
        discard_from(line, failed);
        lambda__conflicted(failed);
    } else if (failed != NULL && failed->state == LAMBDA__SENDING) {
        stall(line, failed, status);
    }
}

/* Of a feed that stops. False: the line is gone. */
static bool drop_events(struct lambda__line *line)
{
    if (line->results > 0 && line->in_flight == 0) {
        line->halted = false;
        line->walk = (struct lambda__walk){0};
        discard_from(line, line->first);
    }
    for (struct lambda__event *event = line->last, *ahead; event != NULL && !lambda__event_sends(event);
         event = ahead) {
        ahead = event->ahead;
        const bool is_last = line->first == line->last;
        /* A batch that is under way here finishes its events. Another node might never respond. */
        if (line->first != event && lambda__event_number(event) <= line->first->batch_end &&
            line->first->state != LAMBDA__QUEUED && line->first->state != LAMBDA__AWAY)
            break;
        if (event->state == LAMBDA__RUNNING || event->state == LAMBDA__LOOKING)
            continue;
        lambda__event_recall(event);
        lambda__event_discard(event);
        if (is_last)
            return false;
    }
    return true;
}

/* Its first result has more to send, but the line has passed it. A feed that stops starts again only if nothing is
 * under way. */
static void start_again(struct lambda__line *line)
{
    const bool is_quiet = !line->halted && line->in_flight == 0;
    line->halted = true;
    if (is_quiet)
        rewind_line(line);
}

/* A refusal counts only once the ledgers have it, because another node may be sending the write too. */
static void report_effects(struct lambda__line *line, struct lambda__event *event)
{
    struct lambda__outbox *outbox = &event->outbox;
    while (outbox->first != NULL && outbox->first->progress == LAMBDA__DONE && outbox->commit == LAMBDA__DONE) {
        struct lambda__effect *effect = outbox->first;
        if (effect->confirms || outbox->map_stamp == 0 || !lambda__refusal_kept(event, effect)) {
            lambda__effect_report(event);
            continue;
        }
        effect->confirms = true;
        effect->progress = LAMBDA__UNSENT;
        start_again(line);
    }
}

static void record_refusals(struct lambda__line *line, struct lambda__event *event)
{
    if (lambda__refusals_record(event)) {
        start_again(line);
        return;
    }
    event->outbox.failure = SLUICE_MEMORY;
    line->halted = true;
}

/* False: the line is gone. */
static bool finish_first(struct lambda__line *line)
{
    while (line->results > 0) {
        struct lambda__event *event = line->first;
        report_effects(line, event);
        if (event->outbox.first != NULL || event->outbox.commit != LAMBDA__DONE || event->state != LAMBDA__SENDING)
            break;
        if (event->outbox.refused != NULL) {
            record_refusals(line, event);
            break;
        }
        const bool ends = line->last == event || lambda__event_number(line->last) <= event->batch_end;
        line->walk.outboxes -= event->outbox.counted;
        lambda__event_finish(event);
        if (ends)
            return false;
    }
    return true;
}

bool lambda__line_send(struct lambda__line *line)
{
    const bool stops = lambda__feed_stopping(line->first->item.feed);
    if (!finish_first(line))
        return false;
    if (line->listed == LAMBDA__TOUCHED) /* by the results that have left */
        lambda__line_unlist(line);
    if (line->halted && line->in_flight == 0 && !stops)
        rewind_line(line);
    if (!line->halted && line->results > 0)
        send_commits(line);
    if (!line->halted && line->results > 0)
        send_writes(line);
    return !stops || drop_events(line);
}
