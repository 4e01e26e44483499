/* Estimates what lagging replicas have yet to get, and how long that takes. Nothing records the size of a range of
 * revisions, so the entries that were sent stand for those to come. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/host__.h"

#define FADE 0.9 /* the weight of the earlier samples in a rate */

struct refill__follower {
    struct refill__follower *next;
    uint16_t node;
    uint64_t position; /* the last revision that was sent */
    uint64_t entries, bytes;
    uint64_t thinned_revisions, thinned_entries; /* of the part of the log that retention has passed */
    uint64_t stable, written_bytes;              /* the shard's, at the last sample */
};

static struct refill__follower *find(const struct replica *self, uint16_t node)
{
    struct refill__follower *follower = self->refill.followers;
    while (follower != NULL && follower->node != node)
        follower = follower->next;
    return follower;
}

void progress__sent(struct replica *self, uint16_t node, uint64_t first, uint64_t next, uint32_t entries,
                    uint64_t bytes)
{
    struct refill__peer *peer = &self->host->refill.peers[node];
    struct refill__follower *follower = find(self, node);
    AUDIT(first + entries <= next);
    if (follower == NULL) {
        follower = malloc(sizeof(*follower));
        if (follower == NULL)
            return;
        *follower = (struct refill__follower){.next = self->refill.followers,
                                              .node = node,
                                              .stable = self->paxos.stable,
                                              .written_bytes = self->refill.written_bytes};
        self->refill.followers = follower;
    }
    const bool repeated = next <= follower->position + 1;
    follower->position = next - 1;
    if (repeated)
        return;
    follower->entries += entries;
    follower->bytes += bytes;
    if (next <= versions_whole_from(self->versions)) {
        follower->thinned_revisions += next - first;
        follower->thinned_entries += entries;
    }
    peer->sent_bytes += bytes;
    if (peer->began_ns == 0)
        peer->began_ns = host__turn(self->host);
}

uint64_t progress__left_bytes(const struct replica *self, uint16_t node)
{
    const struct refill__follower *follower = find(self, node);
    if (follower == NULL || follower->entries == 0)
        return 0;
    const uint64_t end = self->paxos.stable + 1, whole_from = versions_whole_from(self->versions);
    const uint64_t next = MIN(MAX(follower->position, self->paxos.followers[node].match) + 1, end);
    const uint64_t dense = MIN(MAX(next, whole_from), end);
    const double density = (double)(follower->thinned_entries + 1) / (double)(follower->thinned_revisions + 1);
    const double entries = (double)(dense - next) * density + (double)(end - dense);
    return (uint64_t)(entries * (double)follower->bytes / (double)follower->entries);
}

static bool is_behind(const struct replica *self, const struct refill__follower *follower)
{
    const struct paxos *paxos = &self->paxos;
    return paxos->role == PAXOS_LEADER &&
           ((paxos->members.voters | paxos_learners(paxos)) & paxos_mask(follower->node)) != 0 &&
           paxos->followers[follower->node].match < follower->stable;
}

static void sample_followers(struct replica *self)
{
    for (struct refill__follower **at = &self->refill.followers; *at != NULL;) {
        struct refill__follower *follower = *at;
        struct refill__peer *peer = &self->host->refill.peers[follower->node];
        if (!is_behind(self, follower)) {
            *at = follower->next;
            free(follower);
            continue;
        }
        peer->report.shards++;
        peer->report.left_bytes += progress__left_bytes(self, follower->node);
        peer->written += (double)(self->refill.written_bytes - follower->written_bytes);
        follower->written_bytes = self->refill.written_bytes;
        follower->stable = self->paxos.stable;
        at = &follower->next;
    }
}

static void sample_peer(struct refill__peer *peer, uint64_t passed_ns)
{
    struct refill_report *report = &peer->report;
    report->sent_bytes += peer->sent_bytes;
    peer->sent += (double)peer->sent_bytes;
    peer->sent_bytes = 0;
    peer->seconds += (double)MAX(passed_ns, NS_PER_MS) / NS_PER_S;
    const double gain = (peer->sent - peer->written) / peer->seconds;
    report->rate = (uint64_t)(peer->sent / peer->seconds);
    report->seconds_left = gain < 1 ? REFILL_UNKNOWN : (uint64_t)((double)report->left_bytes / gain) + 1;
    peer->sent *= FADE;
    peer->written *= FADE;
    peer->seconds *= FADE;
}

void progress__sample(struct host *self)
{
    struct refill__peer *peers = self->refill.peers;
    const uint64_t now = host__now(self);
    for (size_t node = 0; node < PAIRS_NODES_MAX; node++)
        peers[node].report = (struct refill_report){.sent_bytes = peers[node].report.sent_bytes};
    for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        sample_followers(replica);
    for (size_t node = 0; node < PAIRS_NODES_MAX; node++)
        if (peers[node].report.shards == 0)
            peers[node] = (struct refill__peer){0};
        else
            sample_peer(&peers[node], now - MAX(self->refill.sampled_ns, peers[node].began_ns));
    self->refill.sampled_ns = now;
}

void progress__forget(struct replica *self)
{
    while (self->refill.followers != NULL) {
        struct refill__follower *next = self->refill.followers->next;
        free(self->refill.followers);
        self->refill.followers = next;
    }
}

struct refill_report host_refill(const struct host *self, uint16_t node)
{
    return host_peer_alive(self, node) ? self->refill.peers[node].report : (struct refill_report){0};
}
