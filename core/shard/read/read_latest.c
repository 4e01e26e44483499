/* For reads by the node's own reactor, which are answered at once or not at all. */
#include "core/shard/replication/replication__.h"

bool host_close_time(struct host *self, uint32_t group, struct slice key, uint64_t time, struct host_closed *out)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL || !replica->leading || machine_restorable(replica->machine, time) ||
        machine_prefix_closed(replica->machine, key.data, key.size))
        return false;
    (void)replica__closed(replica, time);
    out->closed_time = replica__closed_time(replica);
    (void)versions_applied(replica->versions, &out->applied_time);
    return true;
}
