/* What the store's responses mean for the results that asked for them. */
#include <stdio.h>
#include <stdlib.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/calls__.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/outbox.h"

/* --- Looking back --- */

static void look_later(struct lambda__event *event, enum sluice_status status)
{
    lambda__outbox_clear(&event->outbox);
    lambda__stall_say(event->item.feed, "the commit of its run cannot be written: %s", sluice_status_text(status));
    lambda__event_wait(event, LAMBDA__FOR_RETRY, lambda__unsent_stall(event, status));
}

void lambda__look_back(struct lambda__event *event)
{
    struct lambda__request *request = lambda__look_request(event);
    if (request == NULL) {
        look_later(event, SLUICE_MEMORY);
        return;
    }
    lambda__event_become(event, LAMBDA__LOOKING);
    event->item.feed->looking++;
    lambda__request_send(request);
}

/* What is left of the earlier run becomes the event's result. */
static enum sluice_status adopt(struct lambda__event *event, const struct run_commit *commit)
{
    struct lambda__outbox *outbox = &event->outbox;
    const enum sluice_status status = lambda__outbox_read((struct slice){commit->outbox, commit->outbox_size}, outbox);
    size_t size = 0;
    const char *unlisted = outbox_unlisted(commit->outbox, commit->outbox_size, &size);
    if (status != SLUICE_OK || (unlisted != NULL && !lambda__outputs_adopt(event, unlisted, size)))
        return status != SLUICE_OK ? status : SLUICE_MEMORY;
    if (outbox->first != NULL)
        event->line->adopted = lambda__event_number(event);
    event->item.feed->adoptions++;
    outbox->kind = LAMBDA__ADOPTED;
    outbox->commit = LAMBDA__DONE;
    outbox->covered = commit->covered;
    outbox->since = lambda__result_since(event);
    if (outbox->map_stamp != 0)
        outbox->run = 1;
    for (struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        effect->shard = commit->outbox_shard;
    lambda__call_note(event, CALL_PRECEDED, "");
    lambda__result_take(event);
    return SLUICE_OK;
}

static void looked(struct lambda__event *event, const struct run_request *request)
{
    struct lambda_feed *feed = event->item.feed;
    const struct run_commit commit = request->commit;
    enum sluice_status status = request->status;
    feed->looking--;
    if (status == SLUICE_OK && feed->fresh == 0)
        lambda__lines_touch(feed);
    if (status == SLUICE_OK) {
        feed->fresh = commit.fresh;
        lambda__unsent_resume(event);
    }
    lambda__outbox_clear(&event->outbox);
    if (lambda__line_rejects(event)) {
        status = SLUICE_OK;
    } else if (status == SLUICE_OK && commit.preceded) {
        status = adopt(event, &commit);
    } else if (status == SLUICE_OK) {
        event->gates = LAMBDA__LOOKED;
        event->overtaken = lambda__event_number(event) < feed->fresh;
        event->route.stays |= event->replays; /* see joined__again_at */
        lambda__event_recall(event);
    }
    if (status != SLUICE_OK)
        look_later(event, status);
    free(commit.outbox);
}

/* --- Commits and writes --- */

/* `status` is OK if it only came out of turn. */
static void fail(struct lambda__event *event, enum sluice_status status)
{
    event->line->halted = true;
    if (event->outbox.failure == SLUICE_OK)
        event->outbox.failure = status;
}

static void written(struct lambda__event *event, struct lambda__effect *effect, const struct run_request *request)
{
    const enum sluice_status status = request->status;
    ASSERT(effect != NULL);
    effect->progress = LAMBDA__UNSENT;
    if (request->kind == RUN_REQUEST_WRITE && run_write_out_of_turn(&request->write, status)) {
        fail(event, SLUICE_OK);
    } else if (status != SLUICE_OK && !run_write_refused(status) && (!effect->trigger || status == SLUICE_AGAIN)) {
        fail(event, status);
    } else {
        effect->progress = LAMBDA__DONE;
        effect->status = status;
    }
}

static void committed(struct lambda__event *event, struct lambda__effect *first, const struct run_request *request)
{
    const struct run_commit *commit = &request->commit;
    struct lambda__outbox *outbox = &event->outbox;
    outbox->commit = request->status == SLUICE_OK ? LAMBDA__DONE : LAMBDA__UNSENT;
    if (first != NULL) {
        first->progress = request->status == SLUICE_OK && commit->first_sent ? LAMBDA__DONE : LAMBDA__UNSENT;
        first->status = commit->first_status;
    }
    if (request->status != SLUICE_OK) {
        const bool has_checks = commit->alone || commit->checks_first;
        const bool out_of_turn = request->status == SLUICE_CONFLICT && (commit->link.client != 0 || !has_checks);
        fail(event, out_of_turn ? SLUICE_OK : request->status);
        return;
    }
    if (first != NULL && !commit->first_sent) /* the run needed a commit of its own after all */
        fail(event, SLUICE_OK);
    if (lambda__outbox_direct(outbox)) {
        outbox->states->confirmed = first != NULL && first->made != 0;
        if (outbox->states->confirmed)
            outbox->states->new_version = first->made;
        return;
    }
    const struct run_state *state = commit->states;
    for (struct lambda__effect *entry = outbox->states; entry != NULL; entry = entry->next, state++) {
        entry->confirmed = state->version != RUN_VERSION_UNKNOWN;
        if (entry->confirmed)
            entry->new_version = state->version;
    }
}

void lambda__responded(struct lambda__request *request)
{
    struct lambda__event *event = request->event;
    if (event == NULL) {
        lambda__cursor_responded(request);
        return;
    }
    if (event->state == LAMBDA__LOOKING) {
        looked(event, &request->request);
        return;
    }
    struct lambda__line *line = event->line;
    struct lambda__slot *slot = event->item.feed->slot;
    ASSERT(event->state == LAMBDA__SENDING && line->in_flight > 0);
    line->in_flight--;
    line->writes_in_flight -= request->effect != NULL;
    slot->in_flight--;
    if (request == event->outbox.request)
        committed(event, request->effect, &request->request);
    else
        written(event, request->effect, &request->request);
    if (!line->halted) {
        event->stall.pause_ns = 0;
        line->window += line->window < LAMBDA__IN_FLIGHT_MAX;
    }
    if (slot->starved != NULL) /* first, because it has waited longer */
        lambda__line_touch(slot->starved);
    lambda__line_touch(line);
}

/* --- Telling what came of an effect --- */

static void report_record(struct lambda__event *event, const struct lambda__effect *effect)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__slot *slot = feed->slot;
    if (effect->purpose == LAMBDA__REFUSALS && effect->status != SLUICE_OK)
        lambda__warn(slot, "%s has lost the refused writes of %s, because their record was refused too: %s", slot->name,
                     lambda__event_label(event).text, sluice_status_text(effect->status));
    if (effect->purpose == LAMBDA__VALUE && !effect->remove && effect->status != SLUICE_OK)
        lambda__warn(slot, "%s has lost the value of a refused write of %s: %s", slot->name,
                     lambda__event_label(event).text, sluice_status_text(effect->status));
    if (effect->purpose != LAMBDA__PARK)
        return;
    event->lambda->trial.parked += !event->automatic;
    const uint64_t parked = slot->statistics.parked += !event->automatic;
    if (!event->automatic && (parked & (parked - 1)) == 0)
        lambda__warn(slot, "%s has parked an event, %llu so far; \"sluice lambda parked\" shows why", slot->name,
                     (unsigned long long)parked);
    uint64_t lowest = atomic_load(&feed->parked);
    while (!lambda__event_internal(event) && (lowest == 0 || event->revision < lowest) &&
           !atomic_compare_exchange_weak(&feed->parked, &lowest, event->revision))
        continue;
}

static void report_refusal(struct lambda__event *event, struct lambda__effect *effect)
{
    struct lambda__slot *slot = event->item.feed->slot;
    const bool kept = lambda__refusal_kept(event, effect);
    if (kept && event->outbox.refused == NULL)
        event->outbox.refused = effect;
    slot->statistics.refused++;
    if (!kept && !effect->remove && effect->flags == WIRE_OBJECT_TIME && effect->if_version > RUN_PUT_RACES &&
        lambda__event_revises(event)) /* the key is deleted or full, so the earlier result stays */
        lambda__delivery(event)->actions->needs_watermarks |= !atomic_exchange(&slot->outputs.is_outdated, true);
    lambda__say(slot, "%s %s, an effect of %s, was refused%s: %s", lambda__effect_verb(effect), effect->key,
                lambda__event_label(event).text, kept ? " and is parked" : "", lambda__refusal_reason(event, effect));
}

void lambda__effect_report(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    struct lambda__effect *effect = event->outbox.first;
    event->outbox.first = effect->next;
    lambda__call_wrote(event, effect, effect->status);
    if (effect->source != NULL && event->outbox.refused == NULL && lambda__effect_parked(effect))
        event->outbox.refused = effect;
    if (effect->purpose != LAMBDA__EFFECT) {
        report_record(event, effect);
    } else if (effect->status != SLUICE_OK) {
        report_refusal(event, effect);
    } else {
        slot->statistics.effects++;
        if (slot->arrival_count > 1)
            lambda__effect_arrived(event, effect);
        if (!effect->was_read || effect->made <= effect->read_version + 1)
            return;
        slot->statistics.stale_writes++;
        (void)snprintf(
            slot->last_failure, sizeof(slot->last_failure),
            "a run has overwritten another writer's version of %s, so an update may be lost; a total is safe from "
            "other writers only as the first write of runs without other totals or state",
            effect->key);
    }
}
