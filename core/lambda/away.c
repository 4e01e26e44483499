/* Runs on other replicas, seen from the leader. Its feed orders events, sends their effects and moves the cursor as
 * ever; only the callbacks run elsewhere. An event that is away waits here like one that is to be tried again: until
 * the answer comes, or that is overdue. Whatever became of it there, the next run is this node's own. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/lambda__.h"

#define AHEAD           2u                /* runs at one node, for each worker: it has the next one at hand */
#define SHUN_BUSY_NS    (100 * NS_PER_MS) /* who has enough to do is asked again after so long … */
#define SHUN_REFUSED_NS (1 * NS_PER_S)    /* … who is gone, or can't run it … */
#define SHUN_SILENT_NS  (10 * NS_PER_S)   /* … who has not answered */

/* --- Where to --------------------------------------------------------------------------------------------------------
 */

static bool is_peer(const struct lambda_feed *feed, uint16_t node)
{
    unsigned i = 0;
    while (i < feed->peer_count && feed->peers[i] != node)
        i++;
    return i < feed->peer_count;
}

/* What is at nodes that are no peers any more runs here: their answers may never come. */
static void call_back(struct lambda_feed *feed)
{
    struct lambda_host *host = feed->host;
    for (struct lambda__event **link = &host->waiting; *link != NULL;) {
        struct lambda__event *event = *link;
        if (event->item.feed != feed || event->node == 0 || is_peer(feed, event->node)) {
            link = &event->list_next;
            continue;
        }
        *link = event->list_next;
        lambda__away_over(event);
        lambda__event_ready(event);
        lambda__worker_wake(host);
    }
}

void lambda_feed_peers(struct lambda_feed *feed, uint16_t own, const uint16_t *nodes, size_t count)
{
    struct lambda_host *host = feed->host;
    bool spreads = feed->serving->placement == LAMBDA_SPREAD && host->options.env.run != NULL;
    ASSERT(count <= LAMBDA_PEERS_MAX && own < LAMBDA__NODES);
    pthread_mutex_lock(&host->lock);
    feed->own = own;
    feed->peer_count = spreads ? (unsigned)count : 0;
    for (unsigned i = 0; i < feed->peer_count; i++) {
        ASSERT(nodes[i] > 0 && nodes[i] < LAMBDA__NODES);
        feed->peers[i] = nodes[i];
    }
    call_back(feed);
    pthread_mutex_unlock(&host->lock);
}

/* Highest random weight: where a node comes or goes, only the keys move that are or were its own. */
static uint64_t weight(const struct lambda__event *event, uint16_t node)
{
    return lambda__mix(((uint64_t)event->hash << 16 | node) + UINT64_C(0x9e3779b97f4a7c15));
}

/* For its first run alone: whoever is asked knows of no others. */
static bool may_leave(const struct lambda__event *event)
{
    return event->item.feed->peer_count > 0 && event->attempts == 0 && !event->sending && !event->replays &&
           !event->stays && event->lambda->options.batch <= 1;
}

static bool has_room(const struct lambda *lambda, uint16_t node, uint64_t now)
{
    return lambda->away[node] < AHEAD * lambda->host->options.workers && now >= lambda->shunned_ns[node];
}

bool lambda__away_may_run(const struct lambda_host *host, const struct lambda *lambda)
{
    const struct lambda__event *event = lambda->ready_first;
    if (event == NULL || lambda->running >= 2 * host->options.workers)
        return false;
    if (event->sending || !may_leave(event))
        return event->sending;
    const struct lambda_feed *feed = event->item.feed;
    uint64_t now = clock_monotonic_ns();
    for (unsigned i = 0; i < feed->peer_count; i++)
        if (has_room(lambda, feed->peers[i], now))
            return true;
    return false;
}

void lambda__away_choose(struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    struct lambda *lambda = event->lambda;
    if (!may_leave(event))
        return;
    bool here = lambda->running < lambda->host->options.workers &&
                (!lambda->isolated || lambda->running < lambda->limits.processes) &&
                lambda->overdue < LAMBDA__OVERDUE_MAX;
    uint64_t now = clock_monotonic_ns(), most = here ? weight(event, feed->own) : 0;
    for (unsigned i = 0; i < feed->peer_count; i++) {
        uint64_t its = weight(event, feed->peers[i]);
        if (its <= most || !has_room(lambda, feed->peers[i], now))
            continue;
        most = its;
        event->node = feed->peers[i];
    }
    lambda->away[event->node] += event->node != 0;
}

/* --- There and back --------------------------------------------------------------------------------------------------
 */

void lambda__away_over(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    ASSERT(event->node != 0 && lambda->away[event->node] > 0);
    lambda->away[event->node]--;
    event->node = 0;
    event->ticket = 0;
    event->stays = true;
}

/* What the other one has not: the event's name, or all of an event that is stored nowhere. */
static uint8_t *request_make(const struct lambda__event *event, size_t *size)
{
    const struct lambda_feed *feed = event->item.feed;
    const char *name = feed->slot->name;
    size_t origin_size = atomic_load(&feed->host->level) >= RUN_LEVEL ? sizeof(event->origin) : 0;
    const struct wire_lambda_run head = {
        .reserved = origin_size > 0 ? WIRE_LAMBDA_RUN_ORIGIN : 0,
        .lambda = event->lambda->version,
        .epoch = feed->epoch,
        .revision = feed->triggers ? 0 : event->revision,
        .version = event->version,
        .time = event->time,
        .object_time = event->object_time,
        .operation = event->operation,
        .value_size = feed->triggers ? (uint32_t)event->value_size : 0,
        .name_size = (uint16_t)strlen(name),
        .key_size = (uint16_t)event->key_size,
        .content_type_size = feed->triggers ? (uint16_t)event->content_type_size : 0,
    };
    *size = sizeof(head) + head.name_size + head.key_size + head.content_type_size + head.value_size + origin_size;
    uint8_t *body = malloc(*size), *at = body;
    if (body == NULL)
        return NULL;
    memcpy(at, &head, sizeof(head));
    at += sizeof(head);
    memcpy(at, name, head.name_size);
    at += head.name_size;
    memcpy(at, lambda__event_key(event), head.key_size);
    at += head.key_size;
    memcpy(at, lambda__event_content_type(event), head.content_type_size);
    at += head.content_type_size;
    if (head.value_size > 0)
        memcpy(at, event->value, head.value_size);
    memcpy(at + head.value_size, &event->origin, origin_size);
    return body;
}

/* Under the lock: it never left. */
static void come_back(struct lambda_host *host, struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    lambda__away_over(event);
    if (!atomic_load(&feed->stopped)) {
        lambda__event_ready(event);
        return;
    }
    lambda__event_discard(event);
    lambda__garbage_add(host, event);
    lambda__feed_settle(feed);
}

void lambda__away_go(struct lambda_host *host, struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda_errand errand = {.node = event->node, .shard = feed->shard};
    uint8_t *body = request_make(event, &errand.size);
    bool asked = false;
    errand.body = body;
    const uint64_t own_ns = 3 * NS_PER_MS * event->lambda->options.limits.deadline_ms;
    const uint64_t away_ns = own_ns > host->options.away_ns ? own_ns : host->options.away_ns;
    errand.timeout_ms = (uint32_t)(away_ns / NS_PER_MS);
    pthread_mutex_lock(&host->lock);
    feed->held--;
    event->lambda->running--;
    host->held--;
    if (body == NULL || atomic_load(&feed->stopped) || !is_peer(feed, event->node)) {
        free(body);
        come_back(host, event);
        return;
    }
    errand.ticket = event->ticket = ++host->tickets;
    lambda__wait(host, event, clock_monotonic_ns() + away_ns);
    lambda__feed_settle(feed);
    pthread_mutex_unlock(&host->lock);
    /* The event may be anybody's from here on. */
    if (lambda__env_enter(host)) {
        asked = host->options.env.run(host->options.env.arg, &errand);
        lambda__env_leave(host);
    }
    free(body);
    if (!asked)
        lambda_host_ran(host, errand.ticket, SLUICE_UNAVAILABLE, NULL, 0);
    pthread_mutex_lock(&host->lock);
}

void lambda__away_overdue(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    lambda->shunned_ns[event->node] = clock_monotonic_ns() + SHUN_SILENT_NS;
    lambda__print(lambda->slot, "node %u has not answered for %s: it runs on this one", event->node,
                  lambda__event_label(event).text);
    lambda__away_over(event);
}

/* Under the lock. `outbox` is taken over where the run was good. */
static void answered(struct lambda_host *host, struct lambda__event *event, enum sluice_status status,
                     struct lambda__outbox *outbox, const char *words)
{
    struct lambda *lambda = event->lambda;
    uint16_t node = event->node;
    lambda__away_over(event);
    if (status == SLUICE_UNPROCESSABLE) {
        event->attempts++;
        lambda__run_failed(host, event, words);
        return;
    }
    if (status == SLUICE_OK) {
        event->attempts++;
        event->outbox = *outbox;
        memset(outbox, 0, sizeof(*outbox));
        event->sending = lambda__outbox_finish(event);
        if (!event->sending) { /* no memory: it runs again */
            event->attempts--;
            lambda__arena_free(&event->outbox.arena);
            memset(&event->outbox, 0, sizeof(event->outbox));
        }
    } else {
        lambda->shunned_ns[node] = clock_monotonic_ns() + (status == SLUICE_BUSY ? SHUN_BUSY_NS : SHUN_REFUSED_NS);
    }
    lambda__event_ready(event);
}

void lambda_host_ran(struct lambda_host *self, uint64_t ticket, enum sluice_status status, const void *body,
                     size_t size)
{
    struct sluice_context context = {.host = self};
    char words[LAMBDA__ERROR_BYTES];
    snprintf(words, sizeof(words), "%.*s", status == SLUICE_UNPROCESSABLE ? (int)size : 0,
             body == NULL ? "" : (const char *)body);
    uint64_t used = 0;
    for (uint64_t at = 0; status == SLUICE_OK && at < size; at += used)
        if (lambda__effect_take(&context, (const uint8_t *)body + at, size - at, &used) != 0)
            status = SLUICE_INTERNAL; /* what no node sends, or no memory */
    pthread_mutex_lock(&self->lock);
    struct lambda__event **link = &self->waiting;
    while (*link != NULL && (*link)->ticket != ticket)
        link = &(*link)->list_next;
    struct lambda__event *event = *link;
    /* Nobody waits for an answer that was overdue, or whose feed was stopped. */
    if (event != NULL) {
        struct sluice_event view;
        if (status == SLUICE_OK && lambda__event_trace(event) != NULL && !lambda__trace_begin(&context, event, &view))
            status = SLUICE_MEMORY;
        *link = event->list_next;
        answered(self, event, status, &context.outbox, words);
        lambda__worker_wake(self);
    }
    pthread_mutex_unlock(&self->lock);
    lambda__arena_free(&context.arena);
    lambda__arena_free(&context.outbox.arena);
}
