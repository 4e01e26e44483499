/* Applies a group's entries to fresh versions with the real state machines, outside any node. */
#ifndef TESTS_SIM_REPLAY_H
#define TESTS_SIM_REPLAY_H

#include "core/cluster/cluster.h"
#include "core/consensus/paxos.h"

/* The kind of the revision with which a restore founds a shard. No replica has an entry for it. */
constexpr uint16_t SIM_ENTRY_FOUNDING = UINT16_MAX;

struct sim_replay {
    struct versions *versions;
    struct machine *machine; /* of a shard */
    struct cluster *cluster; /* of the map group */
    struct paxos_members members;
    uint64_t members_map;
};

void sim_replay_init(struct sim_replay *self, uint32_t group);
void sim_replay_apply(struct sim_replay *self, const struct entry *entry);
/* Frees the state machines, and gives the versions to the caller. A zeroed replay gives NULL. */
struct versions *sim_replay_finish(struct sim_replay *self);

#endif
