/* Heartbeats. A link stays open while its node is frozen or cut off from its peers, so readiness is measured: every
 * node is asked for the time of the map group, which only a leader with a quorum can give. */
#include <stdlib.h>

#include "client/client__.h"
#include "client/level.h"

#define NODES_MAX         64
#define PERIOD_NS         NS_PER_S
#define PERIOD_UNREADY_NS (50 * NS_PER_MS)
#define TIMEOUT_NS        NS_PER_S
#define FRESH_NS          (3 * NS_PER_S) /* longer than an election */
#define LEVEL_WAIT_NS     (3 * NS_PER_S) /* a missing initial member delays readiness by this much */

struct heartbeat {
    struct ask ask;
    bool pending;
};

struct liveness {
    struct sluice_client *client;
    struct timer timer;
    uint64_t quorum_ns; /* when the map group's leader last responded; 0: never */
    uint64_t first_quorum_ns;
    struct heartbeat heartbeats[NODES_MAX]; /* by node number */
};

static bool is_fresh(uint64_t time_ns)
{
    return time_ns != 0 && clock_monotonic_ns() < time_ns + FRESH_NS;
}

static void on_response(struct ask *ask, const struct reply *reply)
{
    struct liveness *self = ask->owner;
    LIST__OF(ask, struct heartbeat, ask)->pending = false;
    if (reply->status != SLUICE_OK)
        return;
    const uint64_t now = clock_monotonic_ns();
    if (self->first_quorum_ns == 0)
        self->first_quorum_ns = now;
    /* Defaults depend on the cluster level, so readiness first waits for nodes that start together to report theirs. */
    const bool known = self->client->map != NULL && !sluice__level_pending(self->client);
    if (self->quorum_ns != 0 || known || now >= self->first_quorum_ns + LEVEL_WAIT_NS)
        self->quorum_ns = now;
}

static void send_heartbeats(struct timer *timer)
{
    struct liveness *self = LIST__OF(timer, struct liveness, timer);
    struct sluice_client *client = self->client;
    uint64_t now = clock_monotonic_ns();
    for (struct list *item = client->peers.next; item != &client->peers; item = item->next) {
        const struct peer *peer = LIST__OF(item, struct peer, link_of_client);
        if (peer->link == NULL || peer->node >= NODES_MAX || self->heartbeats[peer->node].pending)
            continue;
        self->heartbeats[peer->node] = (struct heartbeat){.pending = true,
                                                          .ask = {.client = client,
                                                                  .type = WIRE_TIME,
                                                                  .target = ASK_NODE,
                                                                  .node = peer->node,
                                                                  .shard = MAP_GROUP,
                                                                  .once = true,
                                                                  .deadline_ns = now + TIMEOUT_NS,
                                                                  .done = on_response,
                                                                  .owner = self}};
        ask__start(&self->heartbeats[peer->node].ask);
    }
    timer__set(&client->timers, timer, now + (sluice_ready(client) ? PERIOD_NS : PERIOD_UNREADY_NS));
}

enum sluice_status sluice_monitor(struct sluice_client *client)
{
    if (client->liveness != NULL)
        return SLUICE_OK;
    client->liveness = calloc(1, sizeof(*client->liveness));
    if (client->liveness == NULL)
        return SLUICE_MEMORY;
    client->liveness->client = client;
    client->liveness->timer.fire = send_heartbeats;
    timer__set(&client->timers, &client->liveness->timer, clock_monotonic_ns());
    return SLUICE_OK;
}

void liveness__stop(struct sluice_client *client)
{
    struct liveness *self = client->liveness;
    if (self == NULL)
        return;
    timer__stop(&client->timers, &self->timer);
    for (size_t i = 0; i < NODES_MAX; i++)
        ask__cancel(&self->heartbeats[i].ask);
    free(self);
    client->liveness = NULL;
}

static size_t live_peers(const struct sluice_client *client)
{
    size_t count = 0;
    for (const struct list *item = client->peers.next; item != &client->peers; item = item->next) {
        const struct peer *peer = LIST__OF(item, const struct peer, link_of_client);
        count += peer->link != NULL && (client->liveness == NULL || is_fresh(peer->heard_ns));
    }
    return count;
}

bool sluice_reachable(const struct sluice_client *client)
{
    return live_peers(client) > 0;
}

bool sluice_ready(const struct sluice_client *client)
{
    if (client->map == NULL || barrier_awaits_upgrade(client->map) ||
        (client->liveness != NULL && !is_fresh(client->liveness->quorum_ns)))
        return false;
    size_t members = 0;
    for (size_t i = 0; i < client->map->node_count; i++)
        members += client->map->nodes[i].state == MAP_NODE_UP || client->map->nodes[i].state == MAP_NODE_DRAINING;
    return live_peers(client) > members / 2;
}
