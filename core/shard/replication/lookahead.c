#include "core/shard/replication/lookahead.h"

#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_lookahead.h"
#include "core/shard/write/write__.h"
#include "core/versions/step.h"

static bool reads_disk(const struct replica *self)
{
    return !self->memory_only && self->machine != NULL;
}

uint32_t lookahead__queued(struct replica *self, uint32_t first, uint32_t most, bool *corrupt)
{
    uint32_t ready = 0;
    if (!reads_disk(self) || self->paxos.role != PAXOS_LEADER)
        return most;
    if (!versions_step_begin(self->versions, self->lookahead))
        return 0;
    const bool alone = self->paxos.members.voters == paxos_mask(self->host->options.pairs.node);
    const uint64_t corrupt_reads = versions_corrupt_reads();
    for (uint32_t i = first; i < self->queued_count && i - first < most; i++) {
        if (self->queued[i].kind == ENTRY_COMMAND && self->queued[i].body != NULL)
            machine_look_ahead(self->machine, self->queued[i].body);
        if (alone && versions_corrupt_reads() != corrupt_reads) {
            *corrupt = i == first;
            most = ready;
            break;
        }
        ready += !versions_deferred(self->versions);
    }
    return versions_step_end(self->versions, &self->lookahead) ? most : ready;
}

void lookahead__refuse(struct replica *self, const struct host__queued *write)
{
    const struct wire_header request = {.request_id = write->who.request_id, .shard = self->group};
    /* Clients take CORRUPT for a transmission error, and would retry until their deadline. */
    if (write->who.link != NULL)
        serve__text(self->host, write->who.link, &request, SLUICE_UNPROCESSABLE,
                    "the index record of a key in this write is corrupt, and the shard has no other replica; this "
                    "request was not applied: use another key, or restore a backup");
    patch__gone(self, write->who.patch);
    if (self->bodies != NULL)
        refer__refusing(self, write->body);
    host__load_drop(self, write->body->size);
    buf_unref(write->body);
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
