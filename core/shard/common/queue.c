/* The values that a leader will propose at the end of the round, and the limits on them. */
#include <stdlib.h>

#include "core/base/crc.h"
#include "core/shard/common/common__.h"

enum sluice_status replica__queue(struct replica *self, struct buf *body, uint32_t crc, uint16_t kind,
                                  const struct host__pending *who)
{
    if (self->queued_count == self->queued_capacity) {
        uint32_t capacity = self->queued_capacity == 0 ? 64 : self->queued_capacity * 2;
        struct host__queued *grown = realloc(self->queued, capacity * sizeof(*grown));
        if (grown == NULL)
            return SLUICE_MEMORY;
        self->queued = grown;
        self->queued_capacity = capacity;
    }
    host__load_add(self, body == NULL ? 0 : body->size);
    host__busy(self);
    self->queued[self->queued_count++] =
        (struct host__queued){.body = body, .body_crc = crc, .kind = kind, .who = *who};
    return SLUICE_OK;
}

bool replica__queue_own(struct replica *self, const void *body, size_t size, uint16_t kind)
{
    static const struct host__pending nobody;
    struct buf *copy = buf_dup(body, (uint32_t)size);
    if (copy != NULL && replica__queue(self, copy, crc32c(body, size), kind, &nobody) == SLUICE_OK)
        return true;
    buf_unref(copy);
    return false;
}

void host__unhurried(struct host *self, uint64_t wait_ns)
{
    const uint64_t due_ns = host__turn(self) + wait_ns;
    if (self->unhurried_due_ns == 0 || due_ns < self->unhurried_due_ns)
        self->unhurried_due_ns = due_ns;
}

void replica__defer_last(struct replica *self, uint64_t wait_ns)
{
    if (self->memory_only)
        return;
    self->queued_unhurried++;
    host__unhurried(self->host, wait_ns);
}

bool replica__takes_writes(const struct replica *self)
{
    uint32_t room = paxos_room(&self->paxos);
    /* Nothing can be proposed while the members change or the lead is handed over. That lasts for a round trip or two:
     * what comes meanwhile waits, and is not refused. */
    if (room == 0 && self->paxos.last - self->paxos.stable < self->host->options.window / 2)
        room = self->host->options.window / 2;
    return self->queued_count < room;
}

void host__drained(struct replica *self, uint64_t bytes)
{
    drain_done(&self->drain, host__turn(self->host), bytes);
}

/* One group can use up half of what there is, so that one that has lost its quorum does not stop the others. A single
 * request is always taken: values may be larger than any bound. */
bool host__load_room(const struct replica *self, uint64_t bytes)
{
    uint64_t most = self->host->options.waiting_bytes_max;
    return self->load_bytes == 0 || (self->load_bytes + bytes <= most / 2 && self->host->load_bytes + bytes <= most);
}
