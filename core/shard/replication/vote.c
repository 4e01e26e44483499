/* The WAL records that say from which instance on a replica may vote. */
#include "core/shard/replication/replication__.h"

/* From this replica on nothing was forgotten, which is on disk before any entry of it is. */
enum sluice_status group__note_whole_from(struct replica *self)
{
    struct host *host = self->host;
    self->paxos.options.whole_from = self->paxos.options.instance;
    const struct wal_record record = {.type = WAL_PROMISE,
                                      .group = self->group | LOST_GROUP,
                                      .epoch = self->paxos.options.since,
                                      .ballot = self->paxos.options.instance};
    if (self->memory_only)
        return SLUICE_OK;
    self->placement_ticket = UINT64_MAX;
    self->dirty = true;
    host__busy(self);
    return host->env.persist(host->env.arg, &record);
}

enum sluice_status group__note_lost(struct replica *self)
{
    LOG_ERROR("shard",
              "group=%u this replica has lost part of its log; it does not vote until it has caught up and rejoined "
              "the shard's members",
              self->group);
    return group__note_whole_from(self);
}
