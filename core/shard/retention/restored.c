#include "core/shard/retention/restored.h"

#include <sys/param.h>

#include "core/shard/host__.h"
#include "core/shard/machine/machine_scopes.h"

uint64_t host_group_restored_time(const struct host *self, uint32_t group)
{
    const struct replica *replica = host__replica(self, group);
    if (replica == NULL || replica->machine == NULL)
        return 0;
    const struct machine_restored *restored = machine_restored(replica->machine);
    return MAX(restored->time, restored->cut);
}

uint64_t host_group_restored_cut(const struct host *self, uint32_t group, uint64_t scopes)
{
    const struct replica *replica = host__replica(self, group);
    return replica == NULL || replica->machine == NULL ? 0 : machine_restored_cut(replica->machine, scopes);
}
