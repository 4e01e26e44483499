/* The direct path (Mu, OSDI 2020; Velos, 2021), for groups that keep their entries in memory: the leader places ACCEPTs
 * in a follower's memory, and an entry that is placed counts as accepted, before the follower's processor has looked at
 * it. docs/design/consensus.md argues why that is right; it rests on these rules:
 *
 * - A follower grants the path with an ACCEPTED: to the owner of the ballot that it has promised, for a session that
 *   both know, and only while it has a memory to vote with.
 * - It promises no other ballot before the path is sealed, so that nothing more can be placed, and all that was placed
 *   has been taken in under the old ballot (`direct__fenced`, `granted`). Nor another one of the same owner: that may
 *   end before it has proposed anew what it counted, and then nobody else would know of it.
 * - What lies in the memory of a process counts only as long as no later one has spoken for its node: that one may be
 *   told any moment that it holds everything, and have a vote again (`paxos_placed`). Nor does what was sent to a
 *   replica count for the next one that the same process opens, in the same session, after the group left and came
 * back.
 * - What comes by the path is taken in whoever sent it, dead or alive, in order and without a gap: the leader sends by
 *   it only what continues what the follower said that it holds, or what was sent by it before (`direct_next`).
 * - The follower always has room: what a leader sends lies within a window of the stable index told with it. */
#include "core/consensus/paxos__.h"

bool direct__fenced(struct step *step, uint64_t ballot)
{
    struct paxos *self = step->self;
    if (self->granted == 0)
        return true;
    /* What comes by the path itself comes behind everything that was placed under the ballot before. */
    if (step->event->direct && self->granted == paxos_ballot_node(ballot))
        return true;
    step->effects->fence = self->granted;
    return false;
}

uint64_t direct__grant(struct paxos *self)
{
    const struct pairs_peer *leader = &self->pairs->peers[self->leader];
    if (!self->options.memory_only || self->options.amnesiac || leader->direct_in == 0 ||
        leader->direct_in_incarnation != self->leader_incarnation || self->ballot != self->promised)
        return 0;
    self->granted = self->leader;
    return leader->direct_in;
}

void direct__answered(struct paxos *self, const struct paxos_message *message, bool newcomer)
{
    struct paxos_follower *follower = &self->followers[message->from];
    uint64_t next = (message->received < self->last ? message->received : self->last) + 1;
    bool open = message->direct != 0 && message->direct == self->pairs->peers[message->from].direct_out &&
                message->peer_incarnation == self->pairs->options.incarnation && !message->learner;
    if (newcomer || message->learner)
        follower->direct = 0;
    if (!open || !message->granted)
        return;
    if (follower->direct != message->direct || next > follower->direct_next)
        follower->direct_next = next;
    follower->direct = message->direct;
    /* What is on its way otherwise may come behind what is placed, so it goes by the direct path once more. */
    next = follower->direct_next > follower->match ? follower->direct_next : follower->match + 1;
    if (!follower->snapshot && !follower->probing && follower->next > next)
        follower->next = next;
}

/* Another process than the one that granted the path speaks for the node by now. */
static bool is_former(const struct paxos *self, uint16_t node)
{
    return self->followers[node].incarnation < self->pairs->peers[node].incarnation;
}

bool direct__takes(struct paxos *self, uint16_t node, uint64_t first, uint64_t end)
{
    struct paxos_follower *follower = &self->followers[node];
    /* A probe wants an answer. */
    if (follower->direct == 0 || follower->direct != self->pairs->peers[node].direct_out || follower->probing ||
        first > follower->direct_next || is_former(self, node))
        return false;
    if (end > follower->direct_next)
        follower->direct_next = end;
    return true;
}

bool paxos_places(const struct paxos *self, uint16_t node, uint64_t first)
{
    return first <= self->followers[node].direct_next;
}

bool paxos_placed(struct paxos *self, uint16_t node, const struct paxos_placing *placing)
{
    struct paxos_follower *follower = &self->followers[node];
    uint64_t index = placing->index;
    if (self->role != PAXOS_LEADER || placing->ballot != self->ballot || follower->direct == 0 ||
        placing->session != follower->direct || placing->instance != follower->instance || is_former(self, node) ||
        index <= follower->match || index >= follower->direct_next)
        return false;
    follower->match = index;
    if (follower->received < index)
        follower->received = index;
    follower->unanswered = 0;
    return index > self->stable;
}

void direct__after_fence(struct step *step)
{
    struct paxos *self = step->self;
    if (self->granted != step->event->node)
        return;
    self->granted = 0;
    if (!self->stands)
        return;
    self->stands = false;
    election__stand(step);
}
