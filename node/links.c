/* Links to peers and clients. Of two nodes, the one with the higher number dials the other. The lower one dials too
 * after a while, since it may have moved to an address that the other does not know. */
#include <stdio.h>
#include <string.h>

#include "core/base/log/repeat.h"
#include "core/base/memory/shared.h"
#include "node/node__.h"

#define DIAL_BACKOFF_MIN_NS (10 * NS_PER_MS)
#define DIAL_BACKOFF_MAX_NS (500 * NS_PER_MS)
#define DIAL_LATE_NS        NS_PER_S
#define ALIVE_NS            (400 * NS_PER_MS) /* several idle heartbeats */
#define SPLIT_PARTS_MAX     12u
#define SPLIT_BYTES_MAX     (12u << 10) /* the fabric takes 16 KiB before a payload in bulk */

enum sluice_status links__open_fabric(const struct node *self, const struct fabric_identity *identity,
                                      struct fabric **out, char *error, size_t error_size)
{
    const struct node_options *given = &self->options;
    struct fabric_options options = {
        .size = sizeof(options),
        .identity = *identity,
        .spin_ns = UINT32_MAX,
        .trust_verbs_network = given->trust_verbs_network,
        .verbs_traffic_class = (uint8_t)given->verbs_traffic_class,
        .nodes_expected = (uint32_t)self->member_count,
    };
    enum sluice_status status =
        fabric_tls_create(given->tls_ca, given->tls_certificate, given->tls_key, &options.tls, error, error_size);
    if (status != SLUICE_OK)
        return status;
    status = fabric_create(&options, out);
    fabric_tls_destroy(options.tls);
    if (status != SLUICE_OK)
        snprintf(error, error_size, "the fabric cannot be opened: %s", sluice_status_text(status));
    for (size_t i = 0; status == SLUICE_OK && identity->role == FABRIC_ROLE_NODE && i < given->listen_count; i++)
        status = fabric_listen(*out, given->listen[i], error, error_size);
    return status;
}

bool links__alone(const struct node *self)
{
    for (size_t i = 0; i < self->member_count; i++)
        if (self->members[i].link != NULL)
            return false;
    return true;
}

static bool dials(const struct node *self, const struct node__member *member)
{
    return member->link == NULL && member->known && member->id != self->options.id && member->address_count > 0 &&
           member->dialing == NULL;
}

static uint64_t dial_at(const struct node *self, const struct node__member *member)
{
    if (member->id < self->options.id)
        return member->dial_at_ns;
    return (member->dial_at_ns > self->started_ns ? member->dial_at_ns : self->started_ns) + DIAL_LATE_NS;
}

/* A node that reaches nobody also tries the addresses of --join, whoever answers there: all may have moved. */
static const char *next_address(const struct node *self, struct node__member *member)
{
    const char *candidates[NODE_CANDIDATES_MAX];
    size_t count = members__candidates(self, member, candidates);
    size_t turn = member->next_address++ % (count + (links__alone(self) ? self->options.join_count : 0));
    return turn < count ? candidates[turn] : self->options.join[turn - count];
}

void links__dial(struct node *self, uint64_t now)
{
    for (size_t i = 0; i < self->member_count; i++) {
        struct node__member *member = &self->members[i];
        if (!dials(self, member) || now < dial_at(self, member))
            continue;
        const char *address = next_address(self, member);
        enum sluice_status status = fabric_connect(self->fabric, address, member, &member->dialing);
        if (status != SLUICE_OK) {
            LOG_WARN_ONCE("node", "cannot dial node %u at %s: %s", member->id, address, sluice_status_text(status));
            member->dialing = NULL;
        }
        member->dial_backoff_ns = member->dial_backoff_ns == 0 ? DIAL_BACKOFF_MIN_NS : member->dial_backoff_ns * 2;
        if (member->dial_backoff_ns > DIAL_BACKOFF_MAX_NS)
            member->dial_backoff_ns = DIAL_BACKOFF_MAX_NS;
        member->dial_at_ns = now + member->dial_backoff_ns;
    }
}

uint64_t links__next_ns(const struct node *self)
{
    uint64_t next = UINT64_MAX;
    for (size_t i = 0; i < self->member_count; i++) {
        const struct node__member *member = &self->members[i];
        if (dials(self, member) && dial_at(self, member) < next)
            next = dial_at(self, member);
    }
    return next;
}

static void client_gone(struct node *self, struct fabric_link *link)
{
    host_client_down(self->host, link);
    control__link_down(self, link);
    lambdas__link_down(self, link);
    for (unsigned i = 0; i < self->closing_count; i++)
        if (self->closing[i] == link)
            self->closing[i] = self->closing[--self->closing_count];
}

void links__close_marked(struct node *self)
{
    while (self->closing_count > 0) {
        struct fabric_link *link = self->closing[0];
        LOG_WARN("node", "a client that does not read its answers was cut off");
        client_gone(self, link);
        fabric_link_close(link);
    }
}

/* Said once, not with every try. */
static void complain(const struct node__member *member, const char *what, const char *why)
{
    if (repeat_is_new(clock_monotonic_ns(), "%u %u %s %s", member->id, member->losses, what, why))
        LOG_WARN("node", "node %u %s: %s", member->id, what, why);
}

static bool admits(const struct node *self, struct node__member *member, const struct fabric_identity *peer)
{
    if (member == NULL || peer->node == self->options.id) {
        LOG_WARN_ONCE("node", "node %u is not a known member of this cluster; its link was refused", peer->node);
        return false;
    }
    if ((peer->features & NODE_FEATURE_DIRECTORY) == 0) { /* the first release */
        LOG_WARN_ONCE("node", "node %u " PARTICIPANT_TOO_OLD, peer->node);
        return false;
    }
    /* Two dials have crossed. If both nodes kept the later link, each would close the one that the other has kept. */
    if (member->link != NULL && member->heard_ns == 0 && member->id < self->options.id &&
        fabric_link_peer(member->link)->incarnation == peer->incarnation)
        return false;
    if (member->link == NULL || member->heard_ns == 0 || self->round_ns > member->heard_ns + ALIVE_NS)
        return true;
    if (fabric_link_peer(member->link)->incarnation != peer->incarnation)
        complain(member, "is connected already", "a second process with its number was refused; is that a clone?");
    return false;
}

static void peer_up(struct node *self, struct fabric_link *link)
{
    const struct fabric_identity *peer = fabric_link_peer(link);
    struct node__member *member = members__find(self, peer->node), *dialed = fabric_link_context(link);
    if (dialed != NULL)
        dialed->dialing = NULL;
    if (!admits(self, member, peer)) {
        fabric_link_close(link);
        return;
    }
    if (member->link != NULL)
        fabric_link_close(member->link); /* the newer one is of the living process */
    if (member->dialing != NULL)
        fabric_link_close(member->dialing); /* it would pin memory only to displace this link */
    member->dialing = NULL;
    member->link = link;
    member->heard_ns = 0;
    member->linked_ns = self->round_ns;
    member->reach_heard = member->reach_told = false;
    self->ready_at_ns = 0;
    fabric_link_set_context(link, member);
    if (repeat_is_new(self->round_ns, "%u %u connected %llu", member->id, member->losses,
                      (unsigned long long)peer->incarnation))
        LOG_INFO("node", "node %u is connected (start %llu)", member->id, (unsigned long long)peer->incarnation);
    participant_link_up_checked(self->participant, member->id);
    host_peer_up(self->host, member->id, !fabric_link_within_host(link));
    lambdas__peers_changed(self);
}

static void link_down(struct node *self, const struct fabric_event *event)
{
    struct node__member *member = fabric_link_context(event->link);
    if (member == NULL) {
        client_gone(self, event->link);
        return;
    }
    if (member->dialing == event->link) {
        member->dialing = NULL;
        complain(member, "cannot be reached", event->text);
        return;
    }
    if (member->link == event->link) {
        member->link = NULL;
        /* A peer that closes the link without a message has refused this process, and is not dialled again at once. */
        if (member->heard_ns != 0) {
            member->dial_backoff_ns = 0;
            member->dial_at_ns = self->round_ns;
            member->losses++;
            LOG_INFO("node", "node %u is gone: %s", member->id, event->text == NULL ? "" : event->text);
        } else {
            complain(member, "closed the link at once", "is another process running with this node's number?");
        }
        participant_link_down(self->participant, member->id);
        lambdas__peers_changed(self);
        host_peer_down(self->host, member->id, fabric_link_peer(event->link)->incarnation,
                       event->reason == FABRIC_DOWN_DEAD);
    }
}

void links__event(void *arg, const struct fabric_event *event)
{
    struct node *self = arg;
    if (lanes__event(self, event))
        return;
    switch (event->type) {
    case FABRIC_LINK_UP:
        if (fabric_link_peer(event->link)->role == FABRIC_ROLE_NODE)
            peer_up(self, event->link);
        break;
    case FABRIC_LINK_DOWN:
        link_down(self, event);
        break;
    case FABRIC_MESSAGE: {
        struct node__member *member = fabric_link_context(event->link);
        if (member != NULL)
            member->heard_ns = self->round_ns;
        if (member != NULL && (ready__message(self, member, event->data, event->size) ||
                               participant_message(self->participant, member->id, event->data, event->size) ||
                               self->failed || participant_refuses(self->participant, member->id)))
            break;
        if (member == NULL && (barrier__refuses(self, event) || old_clients__refuse(self, event)))
            break;
        if (member != NULL && event->payload != NULL)
            host_peer_payload(self->host, member->id, event->data, event->size, event->payload);
        else if (member != NULL)
            host_peer_message(self->host, member->id, event->data, event->size);
        else if (event->payload != NULL)
            host_client_payload(self->host, event->link, event->data, event->size, event->payload);
        else
            host_client_message(self->host, event->link, event->data, event->size);
        break;
    }
    case FABRIC_WRITABLE:
        if (fabric_link_context(event->link) == NULL)
            host_client_writable(self->host, event->link);
        break;
    }
}

void links__send_node(void *arg, uint16_t node, const struct slice *parts, unsigned count)
{
    struct node *self = arg;
    struct node__member *member = members__find(self, node);
    if (member == NULL || member->link == NULL)
        return;
    enum sluice_status status = fabric_send(member->link, parts, count, NULL, 0, 0);
    if (status != SLUICE_OK && status != SLUICE_CLOSED)
        LOG_DEBUG("node", "a message to node %u was dropped: %s", node, sluice_status_text(status));
}

void links__send_peer(void *arg, uint16_t node, const struct slice *parts, unsigned count)
{
    const struct node *self = arg;
    if (self->participant != NULL && !participant_withholds(self->participant, node))
        links__send_node(arg, node, parts, count);
}

void links__send_peer_stream(void *arg, uint16_t node, uint64_t stream, const struct slice *parts, unsigned count,
                             struct buf *payload)
{
    struct node *self = arg;
    struct node__member *member = members__find(self, node);
    if (member == NULL || member->link == NULL || participant_withholds(self->participant, node))
        return;
    size_t head = 0;
    for (unsigned i = 0; payload != NULL && i < count; i++)
        head += parts[i].size;
    /* With the value apart, the follower receives it as a shared value too, and entries that hand it on need no copy.
     */
    struct slice split[SPLIT_PARTS_MAX];
    struct buf *value = shared_tail(payload);
    if (value != NULL && value->size >= FABRIC_BULK_BYTES_MIN && count < SPLIT_PARTS_MAX &&
        head + payload->size - value->size <= SPLIT_BYTES_MAX) {
        parts = memcpy(split, parts, count * sizeof(*parts));
        split[count++] = (struct slice){payload->data, payload->size - value->size};
        payload = value;
    }
    enum sluice_status status = fabric_send_stream(member->link, stream, (uint32_t)head, parts, count, payload, 0,
                                                   payload == NULL ? 0 : payload->size);
    if (status != SLUICE_OK && status != SLUICE_CLOSED)
        LOG_DEBUG("node", "a large message to node %u was dropped: %s", node, sluice_status_text(status));
}

uint64_t links__client_pending(void *arg, void *link)
{
    (void)arg;
    return fabric_pending(link);
}
