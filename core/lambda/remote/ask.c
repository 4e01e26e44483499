/* The leader's side of a run on another node: whom it may ask, the request, and the response. */
#include <stdio.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/remote/nodes__.h"
#include "core/lambda/run/parked__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/workers/workers__.h"

void lambda_feed_peers(struct lambda_feed *feed, uint64_t nodes)
{
    struct lambda_host *host = feed->host;
    nodes = feed->serving->routes != NULL && host->options.env.run != NULL ? nodes : 0;
    if (nodes != 0 && lambda__keeps_to_leader(feed->serving)) {
        pthread_mutex_lock(&host->lock);
        nodes = feed->serving->absent ? nodes : 0;
        pthread_mutex_unlock(&host->lock);
    }
    if (nodes == feed->peers) /* only this thread changes it */
        return;
    pthread_mutex_lock(&host->lock);
    const uint64_t lost = feed->peers & ~nodes;
    feed->peers = nodes;
    feed->slot->has_peers |= nodes != 0;
    lambda__step(host, &(struct delivery_input){.fact = DELIVERY_PEERS, .nodes = lost});
    lambda__unlock(host);
}

/* Returns the nodes that the lambda has gained or lost. */
static uint64_t reach(struct lambda *lambda, const struct map *map, uint64_t reachable)
{
    if (lambda == NULL || !lambda->selects)
        return 0;
    uint64_t before = lambda->selected;
    lambda->selected = reachable & map_loaders(map, lambda->options.selector);
    lambda->slot->has_peers |= lambda->selected != 0;
    return lambda->selected ^ before;
}

void lambda_host_reach(struct lambda_host *self, const struct map *map, uint64_t reachable)
{
    uint64_t changed = 0;
    pthread_mutex_lock(&self->lock);
    for (struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next) {
        struct lambda *const versions[] = {slot->current, slot->upcoming, slot->canary, slot->canary_upcoming};
        for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++)
            changed |= reach(versions[i], map, reachable);
    }
    /* A version that was replaced may still have events away. */
    for (struct lambda__event *event = self->delivery.away; event != NULL; event = event->next)
        if (!lambda_active(event->lambda))
            changed |= reach(event->lambda, map, reachable);
    if (changed != 0)
        lambda__step(self, &(struct delivery_input){.fact = DELIVERY_PEERS, .nodes = changed});
    lambda__unlock(self);
}

void lambda__ask(struct lambda_host *host, struct lambda__run *run)
{
    const size_t terms_size = run_terms_size(&run->join);
    struct lambda_errand errand = {.node = run->event->route.node,
                                   .shard = run->feed->shard,
                                   .request = lambda__request_make(run->event, run->batch, terms_size)};
    bool asked = false;
    lambda__batch_unref(run->batch);
    run->outcome = errand.request != NULL ? OUTCOME_DONE : OUTCOME_NOWHERE;
    run->asked.ticket = run->ended_ns = 0;
    pthread_mutex_lock(&host->lock);
    lambda__step(host, &(struct delivery_input){.fact = DELIVERY_RAN, .run = run});
    lambda__release(host);
    /* The event may be anybody's from here on. */
    errand.ticket = run->asked.ticket;
    if (errand.request != NULL && errand.ticket != 0 && lambda__env_enter(host)) {
        errand.timeout_ms = (uint32_t)(run->asked.timeout_ns / NS_PER_MS);
        run->asked.terms.join = run->join;
        run_terms_write(&run->asked.terms, errand.request->data, errand.request->size);
        asked = host->options.env.run(host->options.env.arg, &errand);
        lambda__env_leave(host);
    }
    buf_unref(errand.request);
    if (errand.ticket != 0 && !asked)
        lambda_host_ran(host, errand.ticket, SLUICE_UNAVAILABLE, NULL, 0);
    pthread_mutex_lock(&host->lock);
}

/* Under the lock: adds what the leader knows to the effects. False: no memory. */
static bool complete(struct sluice_context *context, const struct lambda__event *event)
{
    struct sluice_event view;
    if (((event->replays || lambda__event_trace(event) != NULL) && !lambda__trace_begin(context, event, &view)) ||
        !lambda__outbox_finish(event, &context->outbox))
        return false;
    context->outbox.kind = LAMBDA__RAN_ELSEWHERE;
    lambda__outbox_locate(context->host, &context->outbox);
    return true;
}

/* Several records are those of a batch's events. */
static bool take_evidence(struct lambda__outbox *outbox, const uint8_t *const *records, unsigned count)
{
    if (count < 2)
        return count == 0 || lambda__outbox_attest(outbox, records[0]);
    outbox->member_evidence = lambda__arena_take(&outbox->arena, count * sizeof(*records));
    while (outbox->member_evidence != NULL && outbox->member_count < count &&
           lambda__outbox_attest(outbox, records[outbox->member_count]))
        outbox->member_evidence[outbox->member_count++] = outbox->evidence;
    outbox->evidence = NULL;
    return outbox->member_count == count;
}

/* Returns the bytes that it has used. */
static uint64_t take_unlisted(struct lambda__outbox *outbox, const uint8_t *body, size_t size)
{
    struct wire_lambda_effect head = {0};
    if (body != NULL && size >= sizeof(head))
        memcpy(&head, body, sizeof(head));
    if (head.key_size != WIRE_EFFECT_UNLISTED || head.value_size > size - sizeof(head))
        return 0;
    outbox->unlisted = lambda__arena_text(&outbox->arena, (const char *)body + sizeof(head), head.value_size);
    return sizeof(head) + head.value_size;
}

/* The evidence is copied last, so that it does not count toward the limit of the run's writes. */
static enum sluice_status take_result(struct sluice_context *context, const uint8_t *body, size_t size)
{
    const uint8_t *records[LAMBDA_BATCH_MAX];
    unsigned count = 0;
    uint64_t at = take_unlisted(&context->outbox, body, size);
    for (struct wire_lambda_effect head; body != NULL && size - at >= sizeof(head);
         at += evidence_size(records[count++])) {
        memcpy(&head, body + at, sizeof(head));
        if (head.key_size != WIRE_EFFECT_EVIDENCE)
            break;
        at += sizeof(head);
        if (count == LAMBDA_BATCH_MAX || !evidence_fits(body + at, size - at))
            return SLUICE_INTERNAL;
        records[count] = body + at;
    }
    for (uint64_t used = 0; body != NULL && at < size; at += used) {
        const int result = lambda__effect_take(context, body + at, size - at, &used);
        if (result != 0) /* what no node sends, or no memory */
            return result == SLUICE_LAMBDA_MEMORY ? SLUICE_TOO_LARGE : SLUICE_INTERNAL;
    }
    return take_evidence(&context->outbox, records, count) ? SLUICE_OK : SLUICE_MEMORY;
}

void lambda_host_ran(struct lambda_host *self, uint64_t ticket, enum sluice_status status, const void *body,
                     size_t size)
{
    struct sluice_context context = {.host = self};
    struct wire_run_report report = {0};
    if ((status == SLUICE_OK || status == SLUICE_BUSY) && !run_report_take(body, &size, &report) &&
        status == SLUICE_OK) {
        status = SLUICE_INTERNAL;
        size = 0;
    }
    char words[LAMBDA__ERROR_BYTES];
    snprintf(words, sizeof(words), "%.*s", status != SLUICE_OK ? (int)size : 0, body == NULL ? "" : (const char *)body);
    if (status == SLUICE_OK)
        status = take_result(&context, body, size);
    if (status == SLUICE_TOO_LARGE)
        snprintf(words, sizeof(words), "its writes are too large to pass between nodes; the limit is %u MiB together",
                 LAMBDA_RUN_BYTES_MAX >> 20);
    else if (status != SLUICE_OK && words[0] == '\0')
        snprintf(words, sizeof(words), "%s", sluice_status_text(status));
    pthread_mutex_lock(&self->lock);
    const struct lambda__event *event = delivery_away(&self->delivery, ticket);
    if (event != NULL && status == SLUICE_OK && !complete(&context, event))
        status = SLUICE_MEMORY;
    const struct delivery_return returned = {
        .ticket = ticket, .status = status, .outbox = &context.outbox, .report = report, .words = words};
    lambda__step(self, &(struct delivery_input){.fact = DELIVERY_RETURNED, .returned = &returned});
    lambda__unlock(self);
    lambda__arena_free(&context.arena);
    lambda__arena_free(&context.outbox.arena);
}
