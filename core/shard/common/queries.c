/* Queries about a host's groups, peers and entries. They change nothing. */
#include <string.h>

#include "core/shard/common/common__.h"

/* In an idle group nothing turns a precandidate whose leader is back into a follower. */
bool replica__follows(const struct replica *self, uint64_t now)
{
    const struct paxos *paxos = &self->paxos;
    return paxos->role <= PAXOS_PRECANDIDATE &&
           pairs_alive(&self->host->pairs, paxos->leader, paxos->leader_incarnation, now);
}

bool host_group_has(const struct host *self, uint32_t group, uint64_t *epoch)
{
    const struct replica *replica = host__replica(self, group);
    if (replica != NULL && epoch != NULL)
        *epoch = replica->epoch;
    return replica != NULL;
}

uint64_t host_group_since(const struct host *self, uint32_t group)
{
    const struct replica *replica = host__replica(self, group);
    return replica == NULL ? 0 : replica->paxos.options.since;
}

uint64_t host_group_members(const struct host *self, uint32_t group)
{
    const struct replica *replica = host__replica(self, group);
    return replica == NULL ? 0 : replica->paxos.members.voters;
}

uint32_t host_leads(const struct host *self)
{
    uint32_t count = 0;
    for (const struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        count += replica->paxos.role == PAXOS_LEADER;
    return count;
}

struct versions *host_group_versions(const struct host *self, uint32_t group)
{
    const struct replica *replica = host__replica(self, group);
    return replica == NULL ? NULL : replica->versions;
}

uint64_t host_cursor(const struct host *self, uint32_t group, const char *lambda)
{
    const struct replica *replica = host__replica(self, group);
    return replica == NULL || replica->machine == NULL ? 0 : machine_cursor(replica->machine, lambda, strlen(lambda));
}

bool host_peer_alive(const struct host *self, uint16_t node)
{
    return pairs_alive(&self->pairs, node, 0, host__now(self));
}

bool host_unreached(const struct host *self, uint16_t node)
{
    return (self->pairs.unreached & paxos_mask(node)) != 0;
}

bool host_unsound(const struct host *self)
{
    return self->figures.unreadable > 0;
}

const struct wire_command *watch__command(const struct entry *entry)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    if (entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        command->kind != WIRE_COMMAND_WRITE)
        return NULL;
    return command;
}

uint8_t host_peer_version(const struct host *self, uint16_t node)
{
    return node >= PAIRS_NODES_MAX || self->peer_version[node] == PEER_SPEECHLESS ? 0 : self->peer_version[node];
}

uint64_t host_peer_incarnation(const struct host *self, uint16_t node)
{
    return self->pairs.peers[node].incarnation;
}
