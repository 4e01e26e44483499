/* Lanes between nodes: a link of its own in each direction that is of use, by which the leader of volatile groups
 * places entries in the other's memory (host_direct_*). What ends a lane costs its groups nothing but a round trip:
 * they go on over the link that carries everything else, until the next lane is up. */
#include "core/base/log/repeat.h"
#include "node/node__.h"

#define LOOK_NS        (100 * NS_PER_MS)
#define BACKOFF_MIN_NS (10 * NS_PER_MS)
#define BACKOFF_MAX_NS NS_PER_S

static bool wanted(const struct node *self, const struct node__member *member)
{
    return member->link != NULL && member->lane_out == NULL && member->lane_dialing == NULL &&
           fabric_link_places(member->link) && !self->failed;
}

static const char *address_of(struct node__member *member)
{
    for (size_t i = 0; i < member->address_count; i++) {
        const char *address = member->addresses[member->lane_address++ % member->address_count];
        if (fabric_places(address))
            return address;
    }
    return NULL;
}

static void dial(struct node *self, struct node__member *member, uint64_t now)
{
    const char *address = address_of(member);
    member->lane_at_ns = now + LOOK_NS;
    if (address == NULL || !host_direct_wanted(self->host, member->id))
        return;
    enum sluice_status status =
        fabric_connect_lane(self->fabric, address, ++self->lanes_made, member, &member->lane_dialing);
    if (status != SLUICE_OK) {
        LOG_WARN_ONCE("node", "cannot open the direct path to node %u at %s: %s", member->id, address,
                      sluice_status_text(status));
        member->lane_dialing = NULL;
    }
    member->lane_backoff_ns = member->lane_backoff_ns == 0 ? BACKOFF_MIN_NS : member->lane_backoff_ns * 2;
    if (member->lane_backoff_ns > BACKOFF_MAX_NS)
        member->lane_backoff_ns = BACKOFF_MAX_NS;
    member->lane_at_ns = now + member->lane_backoff_ns;
}

void lanes__dial(struct node *self, uint64_t now)
{
    for (size_t i = 0; i < self->member_count; i++)
        if (now >= self->members[i].lane_at_ns && wanted(self, &self->members[i]))
            dial(self, &self->members[i], now);
}

static void refuse(struct fabric_link *link)
{
    LOG_INFO("node", "the direct path from node %u was refused: it is not connected as the same process",
             fabric_link_peer(link)->node);
    fabric_link_close(link);
}

static void up(struct node *self, struct fabric_link *link)
{
    const struct fabric_identity *peer = fabric_link_peer(link);
    struct node__member *member = fabric_link_context(link);
    if (member != NULL) {
        /* Ours. It reaches whoever listens there by now. */
        member->lane_dialing = NULL;
        if (member->link == NULL || peer->node != member->id ||
            fabric_link_peer(member->link)->incarnation != peer->incarnation) {
            fabric_link_close(link);
            return;
        }
        member->lane_out = link;
        member->lane_placed = 0;
        member->lane_backoff_ns = 0;
        host_direct_out(self->host, member->id, fabric_link_lane(link));
        LOG_INFO("node", "entries of volatile pools are placed directly in the memory of node %u", member->id);
        return;
    }
    member = peer->role == FABRIC_ROLE_NODE ? members__find(self, peer->node) : NULL;
    if (member == NULL || member->link == NULL || fabric_link_peer(member->link)->incarnation != peer->incarnation ||
        participant_withholds(self->participant, member->id)) {
        refuse(link);
        return;
    }
    host_direct_in(self->host, member->id, peer->incarnation, fabric_link_lane(link)); /* seals the former one */
    member->lane_in = link;
    fabric_link_set_context(link, member);
}

bool lanes__event(struct node *self, const struct fabric_event *event)
{
    struct node__member *member = fabric_link_context(event->link);
    if (fabric_link_lane(event->link) == 0)
        return false;
    if (event->type == FABRIC_LINK_UP) {
        up(self, event->link);
    } else if (member == NULL) {
        /* Refused, or of a stranger: nothing counts on it. */
    } else if (event->type == FABRIC_MESSAGE && member->lane_in == event->link) {
        host_direct_message(self->host, member->id, event->data, event->size);
    } else if (event->type == FABRIC_LINK_DOWN) {
        if (member->lane_dialing == event->link)
            member->lane_dialing = NULL;
        if (member->lane_out == event->link) {
            member->lane_out = NULL;
            host_direct_out(self->host, member->id, 0);
        }
        if (member->lane_in == event->link) {
            member->lane_in = NULL;
            if (event->status != SLUICE_OK)
                node__fail(self, event->status, "cannot read the entries that another node wrote by the direct path");
            host_direct_in_down(self->host, member->id);
        }
    }
    return true;
}

bool lanes__send(void *arg, uint16_t node, const struct slice *parts, unsigned count)
{
    struct node *self = arg;
    struct node__member *member = members__find(self, node);
    if (member == NULL || member->lane_out == NULL)
        return false;
    if (fabric_send(member->lane_out, parts, count, NULL, 0, 0) == SLUICE_OK)
        return true;
    fabric_link_close(member->lane_out);
    member->lane_out = NULL;
    return false;
}

static void sealed_message(void *arg, const struct fabric_event *event)
{
    struct node *self = arg;
    const struct node__member *member = fabric_link_context(event->link);
    host_direct_message(self->host, member->id, event->data, event->size);
}

void lanes__seal(void *arg, uint16_t node)
{
    struct node *self = arg;
    struct node__member *member = members__find(self, node);
    if (member == NULL || member->lane_in == NULL)
        return;
    enum sluice_status status = fabric_link_seal(member->lane_in, sealed_message, self);
    member->lane_in = NULL;
    if (status != SLUICE_OK)
        node__fail(self, status, "cannot read the entries that another node wrote by the direct path");
}

bool lanes__placed(struct node *self)
{
    bool news = false;
    for (size_t i = 0; i < self->member_count; i++) {
        struct node__member *member = &self->members[i];
        if (member->lane_out == NULL || !host_direct_placing(self->host, member->id))
            continue;
        uint64_t placed = fabric_placed(member->lane_out);
        if (placed == member->lane_placed)
            continue;
        member->lane_placed = placed;
        host_direct_placed(self->host, member->id, placed);
        news = true;
    }
    return news;
}
