/* Changing a group's members to those that the cluster map wants. */
#include "core/base/crc.h"
#include "core/shard/replication/replication__.h"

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
