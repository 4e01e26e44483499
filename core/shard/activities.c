#include "core/shard/activities.h"

#include "core/shard/read/read__.h"
#include "core/shard/scrub/scrub.h"

/* A node that is down is reported as such, and not once for each of its replicas. */
static void sample_followers(const struct replica *self, uint64_t now, struct activities *out)
{
    const struct paxos *paxos = &self->paxos;
    uint64_t others = (paxos->members.voters | paxos_learners(paxos)) & ~paxos_mask(paxos->options.node);
    for (; others != 0; others &= others - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(others);
        const struct paxos_follower *follower = &paxos->followers[node];
        if (follower->match >= paxos->stable || !pairs_alive(&self->host->pairs, node, 0, now))
            continue;
        const uint64_t sent = snapshot__position(self, node);
        /* Each stored entry begins a new part. Within one, only a snapshot can advance. */
        const struct activity_sample sample = {.kind = ACTIVITY_CATCH_UP,
                                               .shard = self->group,
                                               .part = follower->match * PAIRS_NODES_MAX + node,
                                               .position = sent};
        if (!follower->snapshot)
            activities_note(out, sample, "node %u to store revision %llu", node,
                            (unsigned long long)follower->match + 1);
        else if (self->repair_count > 0)
            activities_note(out, sample, "a corrupt entry that the snapshot for node %u may need", node);
        else
            activities_note(out, sample, "node %u to take a snapshot", node);
    }
}

void host_sample_activities(struct host *self, struct activities *out)
{
    const uint64_t now = host__now(self);
    progress__sample(self);
    for (const struct replica *replica = self->replicas; replica != NULL; replica = replica->next) {
        if (replica->leading)
            sample_followers(replica, now, out);
        retain__sample(replica, out);
        repair__sample(replica, out);
        shrink__sample(replica, out);
    }
    if (self->scrub != NULL)
        scrub__sample(self, out);
}

uint64_t host_feed_unread(const struct host_feed *feed)
{
    const struct host__reader *reader = (const void *)feed;
    if (reader->asleep || reader->blocked || reader->dead || reader->replica->triggers)
        return 0;
    return reader->next_revision <= versions_applied(reader->replica->versions, NULL) ? reader->next_revision : 0;
}
