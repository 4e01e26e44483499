/* How far a quorum holds the leader's log in memory. Such entries are not chosen yet, but a promise reports what is in
 * memory too: the next leader adopts them unless a replica that was counted here restarts before its disk has them. */
#include "core/consensus/paxos__.h"

static uint64_t received_by(const struct paxos *self, uint16_t node)
{
    const struct paxos_follower *follower = &self->followers[node];
    if (node == self->options.node)
        return self->match;
    if (!leader__counts(self, node))
        return 0;
    const struct pairs_peer *peer = &self->pairs->peers[node];
    bool ended = peer->dead || peer->incarnation > follower->incarnation;
    return ended ? follower->match : follower->received;
}

uint64_t paxos_received(const struct paxos *self)
{
    uint64_t received[PAXOS_NODES_MAX] = {0};
    /* Once the ballot has opened, a later leader that adopts an entry of it also adopts all entries before that. */
    if (!self->leading)
        return self->stable;
    for (uint64_t rest = self->members.voters; rest != 0; rest &= rest - 1)
        received[__builtin_ctzll(rest)] = received_by(self, (uint16_t)__builtin_ctzll(rest));
    uint64_t index = members__reached(self, received), pending = members__pending(self);
    if (pending != 0 && index > pending)
        index = pending;
    return index > self->stable ? index : self->stable;
}
