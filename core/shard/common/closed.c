/* Closed time: the timestamp up to which a replica's history is complete. */
#include "core/shard/common/common__.h"

uint64_t replica__closed_time(struct replica *self)
{
    uint64_t time = 0;
    uint64_t applied = versions_applied(self->versions, &time);
    /* Times rise strictly along the log, so what is applied closes everything up to its own time. */
    if (self->paxos.closed_index <= applied && self->paxos.closed_time > time)
        time = self->paxos.closed_time;
    /* A later word of the leader's may close more, behind entries that are not here yet: what was known stays so. */
    if (time > self->closed_time)
        self->closed_time = time;
    return self->closed_time;
}

void replica__want_ceiling(struct replica *self, uint64_t time, uint64_t wall)
{
    struct host *host = self->host;
    uint64_t wanted = host->pairs.ceiling_wanted;
    pairs_want_ceiling(&host->pairs, time, wall);
    if (host->pairs.ceiling_wanted != wanted)
        host->next_tick_ns = 0; /* not at the next beat: where there are no peers, there is none */
}

/* Followers hear of it a little later, and can serve that time without a leader. */
static void tell_closed(struct replica *self)
{
    uint64_t due = paxos_next_tick_ns(&self->paxos);
    if (due < self->due_ns)
        self->due_ns = due;
    host__due(self->host, self->due_ns);
}

bool replica__closed(struct replica *self, uint64_t time)
{
    if (time <= replica__closed_time(self))
        return true;
    if (!self->leading)
        return false;
    struct host *host = self->host;
    uint64_t wall = clock__read(host), now = hlc_now(&host->clock, wall);
    /* Queued values have no time yet; theirs will be above what is closed now. */
    (void)paxos_close_time(&self->paxos, now);
    tell_closed(self);
    /* Never for a time to come: a ceiling is durable, and the next leader's times begin above it. Who asks for the year
     * 2100 waits, and nobody else. What is near is asked for before the last ceiling is reached, so that only the first
     * read after a while waits for a disk. */
    if (time < now + host->options.pairs.ceiling_ahead_ns)
        replica__want_ceiling(self, now, wall);
    return time <= replica__closed_time(self);
}
