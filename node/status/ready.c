/* Readiness. A node is ready when its disk responds and its replicas have caught up, and, once after its start, when
 * everybody who reaches its peers has reached it too. A rolling restart then cannot stop the next node while gateways
 * still resolve the old address of this one. Until then it is also a last choice as leader. For both, nodes tell each
 * other whom they are connected to. */
#include <string.h>

#include "core/shard/replication/peer.h"
#include "core/shard/retention/orphans.h"
#include "node/node__.h"
#include "protocol/map/barrier.h"

#define READY_EVERY_NS (500 * NS_PER_MS)
#define READY_SOON_NS  (10 * NS_PER_MS)
#define SILENT_NS      NS_PER_S /* the links of a frozen or cut-off node stay up, and nobody should wait for it */
/* Longer than DNS caches usually keep a name. A client that can never reach this node delays it by this much. */
#define REACH_WAIT_NS (60 * NS_PER_S)
#define UNREADY_BEHIND_BARRIER                                                                                         \
    "the upgrade is not finished: a member has not registered with release " BARRIER_RELEASE " or later"

static struct node__reach own_reach(struct node *self, uint64_t now)
{
    struct node__reach reach = {.rebuilding = participant_rebuilding(self->participant)};
    reach.loading = !barrier__holds(self) && lambdas__loading(self, now);
    for (size_t i = 0; i < self->member_count; i++)
        if (self->members[i].link != NULL && self->members[i].known && now < self->members[i].heard_ns + SILENT_NS)
            reach.nodes |= UINT64_C(1) << self->members[i].id;
    /* Every client connects to every node and subscribes to the map. */
    for (const struct node__subscriber *client = self->subscribers; client != NULL; client = client->next) {
        uint64_t id = fabric_link_peer(client->link)->incarnation;
        reach.clients[id / 64 % NODE_REACH_WORDS] |= UINT64_C(1) << id % 64;
    }
    return reach;
}

static void tell_peers(struct node *self, const struct node__reach *reach)
{
    bool changed = memcmp(reach, &self->reach, sizeof(*reach)) != 0;
    self->reach = *reach;
    for (size_t i = 0; i < self->member_count; i++) {
        struct node__member *member = &self->members[i];
        if (member->link == NULL || (member->reach_told && !changed))
            continue;
        member->reach_told = true;
        participant_send(self->participant, member->id, PEER_KIND_REACH, reach, sizeof(*reach));
    }
}

static bool lacks_clients(const struct node__reach *reach, const struct node__reach *other)
{
    for (size_t k = 0; k < NODE_REACH_WORDS; k++)
        if ((other->clients[k] & ~reach->clients[k]) != 0)
            return true;
    return false;
}

static const char *unreached(const struct node *self)
{
    uint64_t own = UINT64_C(1) << self->options.id;
    for (size_t i = 0; i < self->member_count; i++) {
        const struct node__member *member = &self->members[i];
        if (member->link == NULL || participant_checked(self->participant, member->id) == 0)
            continue;
        if (!member->reach_heard || (member->reach.nodes & ~self->reach.nodes & ~own) != 0)
            return "a running node has not connected to this one yet";
        if (lacks_clients(&self->reach, &member->reach))
            return "a gateway or client of the other nodes has not connected to this one yet";
    }
    return NULL;
}

/* A mask of the nodes that lack clients, if they have recently started or connected, and of the peers that lack lambdas
 * which this node has. */
static uint64_t last_choices(const struct node *self, uint64_t now)
{
    const bool starting = !self->reached && now < self->started_ns + REACH_WAIT_NS;
    uint64_t nodes = 0;
    for (size_t i = 0; i < self->member_count; i++) {
        const struct node__member *member = &self->members[i];
        if (member->link == NULL || !member->reach_heard)
            continue;
        if ((now < member->linked_ns + REACH_WAIT_NS && lacks_clients(&member->reach, &self->reach)) ||
            member->reach.loading > self->reach.loading)
            nodes |= UINT64_C(1) << member->id;
        if (starting && lacks_clients(&self->reach, &member->reach))
            nodes |= UINT64_C(1) << self->options.id;
    }
    return nodes;
}

bool ready__message(struct node *self, struct node__member *member, const void *data, size_t size)
{
    struct peer_header header;
    if (size != sizeof(header) + sizeof(member->reach))
        return false;
    memcpy(&header, data, sizeof(header));
    const uint8_t *body = (const uint8_t *)data + sizeof(header);
    if (header.kind != PEER_KIND_REACH || peer_header_check(&header, body, sizeof(member->reach)) != SLUICE_OK)
        return false;
    memcpy(&member->reach, body, sizeof(member->reach));
    member->reach_heard = true;
    host_set_unreached(self->host, last_choices(self, self->round_ns));
    return true;
}

void ready__look(struct node *self)
{
    uint64_t now = clock_monotonic_ns();
    if (now < self->ready_at_ns)
        return;
    const struct node__reach reach = own_reach(self, now);
    tell_peers(self, &reach);
    spread__look(self);
    if (barrier__holds(self))
        barrier__report(self, now);
    orphans_collect(self->host);
    host_set_unreached(self->host, last_choices(self, now));
    const char *why =
        barrier__holds(self) ? UNREADY_BEHIND_BARRIER : participant_unready(self->participant, node_ready(self));
    if (why == NULL)
        lambdas__ready(self);
    if (why == NULL && !self->reached) {
        why = unreached(self);
        if (why != NULL && now >= self->started_ns + REACH_WAIT_NS) {
            LOG_WARN("node", "ready, although %s; check this node's advertised address", why);
            why = NULL;
        }
        self->reached = why == NULL;
    }
    node_metrics_publish(self, now);
    if (self->metrics.disk.state == DISK_SPEED_HUNG)
        why = "the disk hangs";
    atomic_store(&self->unready, why);
    self->ready_at_ns = now + (why == NULL ? READY_EVERY_NS : READY_SOON_NS);
}
