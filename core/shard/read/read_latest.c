/* For reads by the node's own reactor, which are answered at once or not at all. */
#include "core/shard/common/common__.h"
#include "core/versions/step.h"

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

enum sluice_status host_revision_after(struct host *self, uint32_t group, uint64_t time, uint64_t *out)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL)
        return SLUICE_NOT_FOUND;
    if (!versions_step_begin(replica->versions, replica->searching))
        return SLUICE_AGAIN;
    const enum sluice_status status = versions_revision_after(replica->versions, time, out);
    return versions_step_end(replica->versions, &replica->searching) ? status : SLUICE_AGAIN;
}
