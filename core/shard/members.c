/* Changing a group's members to those that the cluster map wants. */
#include "core/shard/members.h"

#include "core/base/crc.h"
#include "core/shard/refill/refill.h"
#include "core/shard/replication/replication__.h"

#define PAUSE_NS_MAX NS_PER_S   /* after the last commit */
#define NEAR_BYTES   (8u << 20) /* writes do not wait for a replica that lacks more */

void host_group_admit(struct host *self, uint32_t group)
{
    struct replica *replica = host__replica(self, group);
    struct paxos_event event = {.type = PAXOS_EVENT_ADMIT};
    if (replica != NULL)
        replica__step(replica, &event, NULL, NULL);
}

void host_group_want(struct host *self, uint32_t group, const struct host_wanted *nodes, uint32_t count,
                     uint64_t map_epoch, uint64_t moving)
{
    struct replica *replica = host__replica(self, group);
    uint64_t wanted = 0, since[PAXOS_NODES_MAX] = {0};
    for (uint32_t i = 0; i < count; i++)
        if (nodes[i].node > 0 && nodes[i].node < PAXOS_NODES_MAX) {
            wanted |= paxos_mask(nodes[i].node);
            since[nodes[i].node] = nodes[i].since;
        }
    if (replica == NULL)
        return;
    bool waited = replica->members_map > replica->wanted_map;
    bool news = paxos_set_wanted(&replica->paxos, wanted, since) || replica->moving != moving || waited;
    replica->wanted_map = map_epoch;
    replica->moving = moving;
    if (!news)
        return;
    replica->due_ns = 0;
    host__due(self, 0);
}

void host_group_lost(struct host *self, uint32_t group, uint64_t nodes, uint64_t incarnation)
{
    struct replica *replica = host__replica(self, group);
    if (replica != NULL)
        paxos_set_lost(&replica->paxos, nodes, incarnation << PAXOS_INSTANCE_BITS);
}

/* Are the members those that are wanted, and the log does not say yet that this wish is known? A leader that knows only
 * an earlier one could still change them. */
static bool unconfirmed(const struct replica *self)
{
    const struct paxos *paxos = &self->paxos;
    return self->members_map < self->moving && paxos->role == PAXOS_LEADER && paxos->leading &&
           paxos->transfer_to == 0 && paxos->members.voters == paxos->wanted && paxos_settled(paxos);
}

/* A full replica declines committed values. If the new quorum needed one that lacks some, nothing could commit again,
 * not even its removal. With an odd number of new voters, the quorum that commits the change includes a new quorum. */
static bool needs_whole_log(const struct replica *self, uint64_t voters)
{
    const struct paxos *paxos = &self->paxos;
    const uint64_t removed = paxos->members.voters & ~voters;
    if (self->memory_only || self->machine == NULL || paxos_mask_count(voters) % 2 != 0)
        return false;
    if (removed == 0)
        return voters != paxos->members.voters;
    /* A voter that has lost its data is in no quorum anyway. */
    const uint16_t node = (uint16_t)__builtin_ctzll(removed);
    const bool given_up =
        (removed & paxos->lost_nodes) != 0 && paxos_members_instance(&paxos->members, node) < paxos->lost_below;
    return !given_up && !paxos->followers[node].learner && !paxos->followers[node].lost;
}

static bool has_whole_log(const struct replica *self, uint16_t node)
{
    return self->paxos.followers[node].match == self->paxos.last;
}

static bool is_near(const struct replica *self, uint16_t node)
{
    const struct paxos_follower *follower = &self->paxos.followers[node];
    if (has_whole_log(self, node))
        return true;
    return follower->acknowledged && !follower->snapshot && !follower->paced &&
           self->host->disk.pressure[node] < DISK_NO_REPLICATION &&
           (follower->next > self->paxos.stable || progress__left_bytes(self, node) <= NEAR_BYTES);
}

static bool holds_for_quorum(const struct replica *self, uint64_t voters,
                             bool (*holds)(const struct replica *self, uint16_t node))
{
    uint32_t count = 0;
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        count += node == self->paxos.options.node ||
                 (pairs_alive(&self->host->pairs, node, 0, host__turn(self->host)) && holds(self, node));
    }
    return count >= quorum_size(paxos_mask_count(voters));
}

bool replica__pauses_for_members(struct replica *self)
{
    const uint64_t until_ns = self->paxos.waiting_ns + PAUSE_NS_MAX;
    uint64_t voters, instance;
    if (self->members_map > self->wanted_map || !paxos_next_members(&self->paxos, &voters, &instance) ||
        !needs_whole_log(self, voters) || host__turn(self->host) >= until_ns ||
        !holds_for_quorum(self, voters, is_near) || !shrink__permits(self, voters))
        return false;
    self->stepped = true;
    host__due(self->host, until_ns);
    return true;
}

void replica__propose_members(struct replica *self)
{
    struct host *host = self->host;
    uint64_t voters, instance;
    if (!self->stepped)
        return;
    self->stepped = false;
    if (self->members_map > self->wanted_map)
        return; /* the members follow a later map than this node knows */
    if (!paxos_next_members(&self->paxos, &voters, &instance)) {
        if (!unconfirmed(self))
            return;
        voters = self->paxos.members.voters;
    }
    if (!shrink__permits(self, voters))
        return;
    if (needs_whole_log(self, voters) && !holds_for_quorum(self, voters, has_whole_log))
        return;
    const struct entry_members change = {.voters = voters, .instance = instance, .map_epoch = self->wanted_map};
    uint32_t size = self->wanted_map == 0 ? ENTRY_MEMBERS_BYTES_MIN : sizeof(change);
    struct buf *body = buf_dup(&change, size);
    if (body == NULL)
        return;
    hlc_merge(&host->clock, paxos_time_floor(&self->paxos));
    uint64_t time = host_time(host);
    struct entry entry = {.index = self->paxos.last + 1,
                          .ballot = self->paxos.ballot,
                          .time = time,
                          .epoch = self->epoch,
                          .opened = self->paxos.ballot,
                          .group = self->group,
                          .kind = ENTRY_MEMBERS,
                          .body_crc = crc32c(&change, size),
                          .body = body};
    const struct paxos_proposal proposal = {
        .time = time, .size = size, .flags = ENTRY_MEMBERS, .members = voters, .members_instance = instance};
    const struct host__pending nobody = {0};
    struct paxos_event event = {.type = PAXOS_EVENT_PROPOSE, .proposals = &proposal, .proposal_count = 1};
    replica__step(self, &event, &entry, &nobody);
    buf_unref(entry.body);
}
