#include "core/shard/replication/lookahead.h"

#include "core/shard/machine/machine_lookahead.h"
#include "core/versions/step.h"

static bool reads_disk(const struct replica *self)
{
    return !self->memory_only && self->machine != NULL;
}

uint32_t lookahead__queued(struct replica *self, uint32_t first, uint32_t most)
{
    uint32_t ready = 0;
    if (!reads_disk(self) || self->paxos.role != PAXOS_LEADER)
        return most;
    if (!versions_step_begin(self->versions, self->lookahead))
        return 0;
    for (uint32_t i = first; i < self->queued_count && i - first < most; i++) {
        if (self->queued[i].kind == ENTRY_COMMAND && self->queued[i].body != NULL)
            machine_look_ahead(self->machine, self->queued[i].body);
        ready += !versions_deferred(self->versions);
    }
    return versions_step_end(self->versions, &self->lookahead) ? most : ready;
}

bool lookahead__received(struct replica *self, const struct entry *entries, uint32_t count)
{
    if (!reads_disk(self) || count == 0)
        return true;
    if (!versions_step_begin(self->versions, self->lookahead))
        return false;
    for (uint32_t i = 0; i < count; i++)
        if (entries[i].kind == ENTRY_COMMAND && entries[i].body != NULL)
            machine_look_ahead(self->machine, entries[i].body);
    return versions_step_end(self->versions, &self->lookahead);
}
