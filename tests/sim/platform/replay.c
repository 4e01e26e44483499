#include "tests/sim/platform/replay.h"

#include <stdlib.h>

#include "core/shard/replication/replication__.h"
#include "tests/sim/sim.h"

void sim_replay_init(struct sim_replay *self, uint32_t group)
{
    *self = (struct sim_replay){.members.voters = sim.placement[group].founders};
    if (versions_create(&(struct versions_options){.group = group, .epoch = 1}, &self->versions) != SLUICE_OK ||
        (group == MAP_GROUP ? cluster_create(self->versions, &self->cluster)
                            : machine_create(self->versions, &self->machine)) != SLUICE_OK)
        sim_fail("no memory");
}

void sim_replay_apply(struct sim_replay *self, const struct entry *entry)
{
    struct machine_outcome outcome;
    char *reply = nullptr;
    enum sluice_status status;
    struct entry noop = *entry;
    noop.kind = ENTRY_NOOP;
    if (entry->kind == SIM_ENTRY_FOUNDING)
        status = versions_apply(self->versions, &noop, nullptr, 0, nullptr, 0);
    else if (entry->kind == ENTRY_MEMBERS)
        status = replica__members_apply(self->versions, &self->members, &self->members_map, entry);
    else if (self->cluster != nullptr)
        status = cluster_apply(self->cluster, entry, self->versions, &outcome, &reply);
    else
        status = machine_apply(self->machine, entry, &outcome);
    free(reply);
    if (status != SLUICE_OK)
        sim_fail("revision %llu of group %u cannot be applied again: %s", (unsigned long long)entry->index,
                 entry->group, sluice_status_text(status));
}

struct versions *sim_replay_finish(struct sim_replay *self)
{
    struct versions *versions = self->versions;
    machine_destroy(self->machine);
    if (self->cluster != nullptr)
        cluster_destroy(self->cluster);
    *self = (struct sim_replay){0};
    return versions;
}
