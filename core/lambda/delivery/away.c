/* Runs on other nodes, seen from the leader. Its feed orders events, sends their effects and moves the cursor as ever;
 * only the callbacks run elsewhere. An event that is away waits here like one that is to be tried again: until the
 * answer comes, or that is overdue. dispatch/route.c has chosen the node. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/run/run__.h"

#define TICKET_REPORTS  UINT64_C(1)       /* its request has terms, so the response has a report */
#define SHUN_BUSY_NS    (100 * NS_PER_MS) /* who has enough to do is asked again after so long … */
#define SHUN_REFUSED_NS (1 * NS_PER_S)    /* … who is gone, or can't run it … */
#define SHUN_SILENT_NS  (10 * NS_PER_S)   /* … who has not answered */
#define SHUN_NEEDED_NS  (250 * NS_PER_MS) /* a selected node, whatever the reason: there may be no other */

/* --- Where to --------------------------------------------------------------------------------------------------------
 */

static bool is_candidate(const struct lambda__event *event, uint16_t node)
{
    return (lambda__route_peers(event) >> node & 1) != 0;
}

/* What is at nodes that cannot be asked any more runs elsewhere: their answers may never come. */
static void call_back(struct lambda_host *host, uint64_t lost)
{
    for (struct lambda__routes *routes = host->routes, *next; routes != NULL; routes = next) {
        next = routes->next;
        lambda__routes_redo(routes, lost);
    }
    for (struct lambda__event **link = &host->waiting; *link != NULL;) {
        struct lambda__event *event = *link;
        if (event->node == 0 || is_candidate(event, event->node)) {
            link = &event->list_next;
            continue;
        }
        *link = event->list_next;
        lambda__away_over(event);
        lambda__event_ready(event);
        lambda__worker_wake(host);
    }
}

void lambda_feed_peers(struct lambda_feed *feed, uint64_t nodes)
{
    struct lambda_host *host = feed->host;
    pthread_mutex_lock(&host->lock);
    const uint64_t before = feed->peers;
    feed->peers = feed->serving->routes != NULL && host->options.env.run != NULL ? nodes : 0;
    feed->slot->has_peers |= feed->peers != 0;
    if (feed->peers != before) {
        call_back(host, before & ~feed->peers);
        lambda__keeper_wake(host);
    }
    pthread_mutex_unlock(&host->lock);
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
    for (struct lambda__slot *slot = self->slots; slot != NULL; slot = slot->next) {
        struct lambda *const versions[] = {slot->current, slot->upcoming, slot->canary, slot->canary_upcoming};
        for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++)
            changed |= reach(versions[i], map, reachable);
    }
    /* A version that was replaced may still have events away. */
    for (struct lambda__event *event = self->waiting; event != NULL; event = event->list_next)
        if (event->node != 0 && !lambda_active(event->lambda))
            changed |= reach(event->lambda, map, reachable);
    if (changed != 0) {
        call_back(self, changed);
        lambda__worker_wake(self);
        lambda__keeper_wake(self);
    }
    pthread_mutex_unlock(&self->lock);
}

unsigned lambda__away_stranded(const struct lambda *lambda)
{
    return lambda != NULL && lambda->absent && lambda->selected == 0 ? lambda->ready : 0;
}

/* On this node, a version that was replaced finishes the events that its successor does not watch. Elsewhere it can't.
 */
void lambda__away_park_orphan(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    if (event->sending || event->lost || lambda_active(event->lambda) || !lambda__event_stays(event))
        return;
    (void)snprintf(slot->last_failure, sizeof(slot->last_failure),
                   "%s is parked: version %llu was replaced before a selected node ran it, and the new version does "
                   "not watch the key",
                   lambda__event_label(event).text, (unsigned long long)event->lambda->version);
    lambda__print(slot, "%s", slot->last_failure);
    event->parked = event->sending = lambda__park(event, slot->last_failure, &event->outbox);
}

/* --- There and back --------------------------------------------------------------------------------------------------
 */

void lambda__away_over(struct lambda__event *event)
{
    struct balance_peer *peer = &lambda__routes_of(event)->balance.peers[event->node];
    ASSERT(event->node != 0 && peer->sent > 0);
    peer->sent--;
    event->node = 0;
    event->ticket = 0;
}

/* Under the lock: it never left. */
static void come_back(struct lambda_host *host, struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    if (event->node != 0)
        lambda__away_over(event);
    if (atomic_load(&feed->stopped)) {
        lambda__event_discard(event);
        lambda__garbage_add(host, event);
    } else if (event->lambda->absent) {
        lambda__wait(host, event, clock_monotonic_ns() + LAMBDA__TICK_NS);
    } else {
        event->stays = true;
        lambda__event_ready(event);
    }
    lambda__feed_settle(feed);
}

/* Until the run is overdue. The node may first have to start a process and load a model, and its silence is
 * noticed by other means. */
static uint64_t patience_ns(const struct lambda *lambda)
{
    /* The limits in effect have the defaults, but also this node's caps, which need not be the callee's. */
    const struct lambda_limits *wanted = &lambda->options.limits;
    const uint64_t deadline_ns = NS_PER_MS * MAX(wanted->deadline_ms, lambda->limits.deadline_ms);
    const uint64_t load_ns = NS_PER_MS * MAX(wanted->load_timeout_ms, lambda->limits.load_timeout_ms);
    const uint64_t own_ns =
        wanted->deadline_ms != 0 || deadline_ns > lambda->host->options.deadline_ns ? 3 * deadline_ns : 0;
    return MAX(own_ns, lambda->host->options.away_ns) +
           (lambda__sends_events(lambda) ? LAMBDA__ERRAND_WAIT_NS + 2 * load_ns : 0);
}

void lambda__away_go(struct lambda_host *host, struct lambda__event *event, struct lambda__batch *batch)
{
    struct lambda_feed *feed = event->item.feed;
    const uint64_t away_ns = patience_ns(event->lambda);
    const size_t terms_size = atomic_load(&host->level) >= RUN_LOAD_LEVEL ? sizeof(struct wire_run_terms) : 0;
    struct lambda_errand errand = {.node = event->node,
                                   .shard = feed->shard,
                                   .timeout_ms = (uint32_t)(away_ns / NS_PER_MS),
                                   .request = event->node == 0 ? NULL : lambda__request_make(event, batch, terms_size)};
    bool asked = false;
    lambda__batch_unref(batch);
    pthread_mutex_lock(&host->lock);
    feed->held--;
    event->lambda->running--;
    host->held--;
    if (errand.request == NULL || atomic_load(&feed->stopped) || !is_candidate(event, event->node)) {
        buf_unref(errand.request);
        come_back(host, event);
        return;
    }
    if (terms_size > 0) {
        const struct wire_run_terms terms = lambda__route_terms(event);
        run_terms_write(&terms, errand.request->data, errand.request->size);
    }
    errand.ticket = event->ticket = ++host->tickets << 1 | (terms_size > 0 ? TICKET_REPORTS : 0);
    lambda__wait(host, event, clock_monotonic_ns() + away_ns);
    lambda__feed_settle(feed);
    pthread_mutex_unlock(&host->lock);
    /* The event may be anybody's from here on. */
    if (lambda__env_enter(host)) {
        asked = host->options.env.run(host->options.env.arg, &errand);
        lambda__env_leave(host);
    }
    buf_unref(errand.request);
    if (!asked)
        lambda_host_ran(host, errand.ticket, SLUICE_UNAVAILABLE, NULL, 0);
    pthread_mutex_lock(&host->lock);
}

/* The node has not run the event, which is no try. With a selector the event may have to wait, and the status says why.
 */
static void declined(struct lambda__event *event, uint16_t node, uint64_t shun_ns, const char *why)
{
    struct lambda_feed *feed = event->item.feed;
    uint64_t now = clock_monotonic_ns();
    lambda__routes_of(event)->balance.peers[node].shunned_ns =
        now + (event->lambda->selects ? SHUN_NEEDED_NS : shun_ns);
    lambda__routes_redo(lambda__routes_of(event), UINT64_C(1) << node);
    event->stays = !event->lambda->selects;
    if (!event->lambda->selects)
        return;
    event->stalled_ns = event->stalled_ns == 0 ? now : event->stalled_ns;
    (void)snprintf(feed->stall, sizeof(feed->stall), "node %u does not run it: %.1000s", node, why);
    lambda__keeper_wake(feed->host);
}

void lambda__away_overdue(struct lambda__event *event)
{
    declined(event, event->node, SHUN_SILENT_NS, "it has not answered");
    lambda__print(event->lambda->slot, "node %u has not answered for %s: it runs %s", event->node,
                  lambda__event_label(event).text, event->lambda->selects ? "again" : "on this one");
    lambda__away_over(event);
}

/* Under the lock. `outbox` is taken over. */
static void succeeded(struct lambda__event *event, struct lambda__outbox *outbox)
{
    event->attempts++;
    event->outbox = *outbox;
    memset(outbox, 0, sizeof(*outbox));
    event->sending = lambda__outbox_finish(event);
    if (!event->sending) { /* no memory: it runs again */
        event->attempts--;
        lambda__arena_free(&event->outbox.arena);
        memset(&event->outbox, 0, sizeof(event->outbox));
    }
    lambda__event_ready(event);
}

/* Under the lock. */
static void answered(struct lambda_host *host, struct lambda__event *event, enum sluice_status status,
                     struct lambda__outbox *outbox, const struct wire_run_report *report, const char *words)
{
    const bool selects = event->lambda->selects, any_run = lambda__sends_events(event->lambda);
    const bool refused = status == SLUICE_BUSY && report->magic != 0 && report->returned == 0;
    const uint16_t node = event->node;
    const uint64_t stalled_ns = event->stalled_ns;
    event->stalled_ns = 0;
    if (report->magic != 0)
        lambda__route_heard(event, report, refused);
    if (status == SLUICE_OK || status == SLUICE_UNPROCESSABLE || (status == SLUICE_CONFLICT && any_run))
        lambda__route_ran_there(event, report);
    lambda__away_over(event);
    if (status == SLUICE_OK) {
        succeeded(event, outbox);
    } else if (status == SLUICE_BUSY && report->magic != 0) { /* neither a failure nor a stall */
        event->refusals = refused ? (uint8_t)(event->refusals + 1) : 0;
        lambda__event_ready(event);
    } else if (status == SLUICE_CONFLICT && any_run) {
        event->attempts++;
        lambda__run_again(host, event);
    } else if (status == SLUICE_GONE && any_run && event->batch_end == 0) { /* another try would cost another thread */
        event->attempts = host->options.tries;
        event->retry_end_ns = 0;
        lambda__run_failed(host, event, words);
    } else if (status == SLUICE_UNPROCESSABLE || (status == SLUICE_GONE && any_run) ||
               (status == SLUICE_TOO_LARGE && selects)) {
        event->attempts++;
        event->stays = event->attempts > 1; /* the node may be at fault */
        lambda__run_failed(host, event, words);
    } else {
        event->stalled_ns = stalled_ns;
        declined(event, node, status == SLUICE_BUSY ? SHUN_BUSY_NS : SHUN_REFUSED_NS,
                 status == SLUICE_NOT_FOUND ? "it has not loaded this version" : words);
        lambda__event_ready(event);
    }
}

void lambda_host_ran(struct lambda_host *self, uint64_t ticket, enum sluice_status status, const void *body,
                     size_t size)
{
    struct sluice_context context = {.host = self};
    struct wire_run_report report = {0};
    if ((ticket & TICKET_REPORTS) != 0 && (status == SLUICE_OK || status == SLUICE_BUSY) &&
        !run_report_take(body, &size, &report) && status == SLUICE_OK) {
        status = SLUICE_INTERNAL;
        size = 0;
    }
    char words[LAMBDA__ERROR_BYTES];
    snprintf(words, sizeof(words), "%.*s", status != SLUICE_OK ? (int)size : 0, body == NULL ? "" : (const char *)body);
    uint64_t used = 0;
    for (uint64_t at = 0; status == SLUICE_OK && at < size; at += used) {
        int result = lambda__effect_take(&context, (const uint8_t *)body + at, size - at, &used);
        if (result != 0) /* what no node sends, or no memory */
            status = result == SLUICE_LAMBDA_MEMORY ? SLUICE_TOO_LARGE : SLUICE_INTERNAL;
    }
    if (status == SLUICE_TOO_LARGE)
        snprintf(words, sizeof(words), "its writes are too large to pass between nodes; the limit is %u MiB together",
                 LAMBDA_RUN_BYTES_MAX >> 20);
    else if (status != SLUICE_OK && words[0] == '\0')
        snprintf(words, sizeof(words), "%s", sluice_status_text(status));
    pthread_mutex_lock(&self->lock);
    struct lambda__event **link = &self->waiting;
    while (*link != NULL && (*link)->ticket != ticket)
        link = &(*link)->list_next;
    struct lambda__event *event = *link;
    /* Nobody waits for an answer that was overdue, or whose feed was stopped. */
    if (event != NULL) {
        struct sluice_event view;
        if (status == SLUICE_OK && (event->replays || lambda__event_trace(event) != NULL) &&
            !lambda__trace_begin(&context, event, &view))
            status = SLUICE_MEMORY;
        *link = event->list_next;
        answered(self, event, status, &context.outbox, &report, words);
        lambda__worker_wake(self);
    }
    pthread_mutex_unlock(&self->lock);
    lambda__arena_free(&context.arena);
    lambda__arena_free(&context.outbox.arena);
}
