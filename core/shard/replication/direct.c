/* The direct path between two nodes, for all their volatile groups together: see core/consensus/direct.c for its rules.
 *
 * In: what a leader elsewhere placed here. A group that has to leave that leader has the path sealed, and takes in at
 * once what concerns itself; what concerns others is kept until the round ends, or until they need it, so that no group
 * waits for another. Out: what this node placed elsewhere, and which entries become accepted as that is reported. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"

/* ---- In ---- */

static void keep(struct host *self, uint16_t node, const void *data, size_t size)
{
    struct host__direct *direct = &self->directs[node];
    struct peer_header header;
    struct host__frame *frame = malloc(sizeof(*frame) + size);
    if (frame == NULL) {
        self->env.fatal(self->env.arg, SLUICE_MEMORY, "no memory for a message from the direct path");
        return;
    }
    memcpy(&header, data, sizeof(header));
    frame->next = NULL;
    frame->group = header.group;
    frame->size = size;
    memcpy(frame->data, data, size);
    if (direct->last != NULL)
        direct->last->next = frame;
    else
        direct->first = frame;
    direct->last = frame;
}

/* The first one that is kept of `group`; NULL: none. */
static struct host__frame *take(struct host__direct *direct, uint32_t group, bool any)
{
    struct host__frame *before = NULL, *frame = direct->first;
    while (frame != NULL && !any && frame->group != group) {
        before = frame;
        frame = frame->next;
    }
    if (frame == NULL)
        return NULL;
    if (before != NULL)
        before->next = frame->next;
    else
        direct->first = frame->next;
    if (direct->last == frame)
        direct->last = before;
    return frame;
}

void host_direct_message(struct host *self, uint16_t from, const void *data, size_t size)
{
    /* What is too short to be kept is found damaged at once. */
    if (self->sealing == from && from != 0 && size >= sizeof(struct peer_header))
        keep(self, from, data, size);
    else
        peers__direct_message(self, from, data, size);
}

static void seal(struct host *self, uint16_t node)
{
    struct host__direct *direct = &self->directs[node];
    self->pairs.peers[node].direct_in = 0;
    if (!direct->open)
        return;
    direct->open = false;
    self->sealed |= paxos_mask(node);
    self->sealing = node;
    self->env.seal_direct(self->env.arg, node);
    self->sealing = 0;
}

void direct__fence(struct replica *self, uint16_t node)
{
    struct host *host = self->host;
    struct host__frame *frame;
    seal(host, node);
    while ((frame = take(&host->directs[node], self->group, false)) != NULL) {
        peers__direct_message(host, node, frame->data, frame->size);
        free(frame);
    }
    struct paxos_event event = {.type = PAXOS_EVENT_FENCED, .node = node};
    replica__step(self, &event, NULL, NULL);
}

void direct__fence_before(struct replica *self, uint16_t node, struct paxos_event *event, struct entry *entries)
{
    struct host *host = self->host;
    /* Taking in what was placed uses the same places. */
    struct paxos_message message;
    struct entry kept[PAXOS_MESSAGE_ENTRIES_MAX];
    uint32_t count = event->message->entry_count;
    ASSERT(event->message == &host->message && entries == host->received);
    memcpy(&message, &host->message, offsetof(struct paxos_message, entries) + count * sizeof(message.entries[0]));
    memcpy(kept, host->received, count * sizeof(kept[0]));
    memset(host->received, 0, count * sizeof(kept[0]));
    direct__fence(self, node);
    memcpy(&host->message, &message, offsetof(struct paxos_message, entries) + count * sizeof(message.entries[0]));
    memcpy(host->received, kept, count * sizeof(kept[0]));
    replica__step(self, event, entries, NULL);
}

/* Nothing more comes: all groups may know. */
static void finish(struct host *self, uint16_t node)
{
    struct host__direct *direct = &self->directs[node];
    struct host__frame *frame;
    while ((frame = take(direct, 0, true)) != NULL) {
        peers__direct_message(self, node, frame->data, frame->size);
        free(frame);
    }
    self->sealed &= ~paxos_mask(node);
    for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        if (replica->paxos.granted == node) {
            struct paxos_event event = {.type = PAXOS_EVENT_FENCED, .node = node};
            replica__step(replica, &event, NULL, NULL);
        }
}

void direct__finish(struct host *self)
{
    while (self->sealed != 0)
        finish(self, (uint16_t)__builtin_ctzll(self->sealed));
}

void host_direct_in(struct host *self, uint16_t node, uint64_t incarnation, uint64_t session)
{
    struct pairs_peer *peer = &self->pairs.peers[node];
    seal(self, node);
    if ((self->sealed & paxos_mask(node)) != 0)
        finish(self, node);
    self->directs[node].open = true;
    peer->direct_in = session;
    peer->direct_in_incarnation = incarnation;
}

void host_direct_in_down(struct host *self, uint16_t node)
{
    struct host__direct *direct = &self->directs[node];
    if (!direct->open)
        return;
    direct->open = false;
    self->pairs.peers[node].direct_in = 0;
    finish(self, node);
}

bool host_direct_wanted(const struct host *self, uint16_t node)
{
    const struct replica *replica = self->volatile_count == 0 ? NULL : self->replicas;
    for (; replica != NULL; replica = replica->next)
        if (replica->memory_only && replica->paxos.role == PAXOS_LEADER &&
            (replica->paxos.members.voters & paxos_mask(node)) != 0)
            return true;
    return false;
}

/* ---- Out ---- */

static void forget_out(struct host *self, uint16_t node)
{
    struct host__direct *direct = &self->directs[node];
    self->pairs.peers[node].direct_out = 0;
    direct->placing_count = direct->placing_first = 0;
    direct->sent = 0;
}

void host_direct_out(struct host *self, uint16_t node, uint64_t session)
{
    forget_out(self, node);
    self->pairs.peers[node].direct_out = session;
}

static bool reserve(struct host__direct *direct)
{
    if (direct->placing_count < direct->placing_capacity)
        return true;
    uint32_t capacity = direct->placing_capacity == 0 ? 64 : direct->placing_capacity * 2;
    struct host__placing *grown = malloc(capacity * sizeof(*grown));
    if (grown == NULL)
        return false;
    for (uint32_t i = 0; i < direct->placing_count; i++)
        grown[i] = direct->placing[(direct->placing_first + i) & (direct->placing_capacity - 1)];
    free(direct->placing);
    direct->placing = grown;
    direct->placing_capacity = capacity;
    direct->placing_first = 0;
    return true;
}

bool direct__send(struct replica *self, uint16_t node, uint64_t ballot, uint64_t last, struct peer_header *header,
                  struct slice *parts, unsigned count)
{
    struct host *host = self->host;
    struct host__direct *direct = &host->directs[node];
    if (host->pairs.peers[node].direct_out == 0)
        return false;
    if (!reserve(direct) || !peers__send_direct(host, node, header, parts, count)) {
        /* A gap: what came behind it would count for nothing. */
        forget_out(host, node);
        return false;
    }
    uint32_t at = (direct->placing_first + direct->placing_count++) & (direct->placing_capacity - 1);
    direct->placing[at] = (struct host__placing){.number = ++direct->sent,
                                                 .group = self->group,
                                                 .placing = {.session = host->pairs.peers[node].direct_out,
                                                             .instance = self->paxos.followers[node].instance,
                                                             .ballot = ballot,
                                                             .index = last}};
    return true;
}

void host_direct_placed(struct host *self, uint16_t node, uint64_t count)
{
    struct host__direct *direct = &self->directs[node];
    while (direct->placing_count > 0 && direct->placing[direct->placing_first].number <= count) {
        const struct host__placing placed = direct->placing[direct->placing_first];
        direct->placing_first = (direct->placing_first + 1) & (direct->placing_capacity - 1);
        direct->placing_count--;
        struct replica *replica = host__replica(self, placed.group);
        if (replica == NULL || !paxos_placed(&replica->paxos, node, &placed.placing))
            continue;
        struct paxos_event event = {.type = PAXOS_EVENT_PLACED};
        replica__step(replica, &event, NULL, NULL);
    }
}

bool host_direct_placing(const struct host *self, uint16_t node)
{
    return self->directs[node].placing_count > 0;
}

void direct__destroy(struct host *self)
{
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        struct host__frame *frame;
        while ((frame = take(&self->directs[node], 0, true)) != NULL)
            free(frame);
        free(self->directs[node].placing);
    }
}
