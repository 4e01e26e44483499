#include "core/shard/survey.h"

#include <stdio.h>

#include "core/shard/common/common__.h"

/* An election is over by then. A replica that has just started gives its peers longer to connect. */
#define OUTAGE_AFTER_NS       NS_PER_S
#define FIRST_OUTAGE_AFTER_NS (5 * NS_PER_S)
#define NAMED_MAX             8u
#define TEXT_BYTES            320u /* holds all node numbers */

/* The groups that one log line is about. */
struct groups {
    uint32_t count;
    uint32_t lowest[NAMED_MAX]; /* in rising order */
};

struct news {
    struct groups taken_from[PAIRS_NODES_MAX]; /* by former leader; 0: none is known */
    struct groups no_quorum, no_leader, regained;
    uint64_t missing;   /* a mask: the voters that `no_quorum` lacks */
    uint64_t outage_ns; /* the longest of `regained` */
};

static void groups_add(struct groups *self, uint32_t group)
{
    uint32_t at = self->count < NAMED_MAX ? self->count : NAMED_MAX;
    for (; at > 0 && self->lowest[at - 1] > group; at--)
        if (at < NAMED_MAX)
            self->lowest[at] = self->lowest[at - 1];
    if (at < NAMED_MAX)
        self->lowest[at] = group;
    self->count++;
}

/* "shard 3", "shards 0, 1, 2" or "shards 1, 2, 3, 4, 5, 6, 7, 8 and 9 more". */
static const char *groups_text(const struct groups *self, char out[TEXT_BYTES])
{
    size_t size = (size_t)snprintf(out, TEXT_BYTES, "shard%s", self->count == 1 ? "" : "s");
    for (uint32_t i = 0; i < self->count && i < NAMED_MAX; i++)
        size += (size_t)snprintf(out + size, TEXT_BYTES - size, "%s %u", i == 0 ? "" : ",", self->lowest[i]);
    if (self->count > NAMED_MAX)
        (void)snprintf(out + size, TEXT_BYTES - size, " and %u more", self->count - NAMED_MAX);
    return out;
}

static const char *nodes_text(uint64_t mask, char out[TEXT_BYTES])
{
    size_t size = (size_t)snprintf(out, TEXT_BYTES, "node%s", paxos_mask_count(mask) == 1 ? "" : "s");
    for (uint64_t rest = mask; rest != 0; rest &= rest - 1)
        size +=
            (size_t)snprintf(out + size, TEXT_BYTES - size, "%s %d", rest == mask ? "" : ",", __builtin_ctzll(rest));
    return out;
}

static void log_news(const struct news *news)
{
    char groups[TEXT_BYTES], nodes[TEXT_BYTES];
    if (news->no_quorum.count > 0)
        LOG_WARN("shard", "lost quorum for %s: no heartbeats from %s", groups_text(&news->no_quorum, groups),
                 nodes_text(news->missing, nodes));
    if (news->no_leader.count > 0)
        LOG_WARN("shard", "no leader for %s, although a majority of the replicas is running",
                 groups_text(&news->no_leader, groups));
    if (news->regained.count > 0)
        LOG_WARN("shard", "regained quorum and a leader for %s after %.1f s", groups_text(&news->regained, groups),
                 (double)news->outage_ns / NS_PER_S);
    if (news->taken_from[0].count > 0)
        LOG_INFO("shard", "this node now leads %s", groups_text(&news->taken_from[0], groups));
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++)
        if (news->taken_from[node].count > 0)
            LOG_INFO("shard", "this node now leads %s, which node %u led before",
                     groups_text(&news->taken_from[node], groups), node);
}

static void survey_followers(const struct replica *replica, struct survey_report *out)
{
    const struct paxos *paxos = &replica->paxos;
    const uint64_t own = paxos_mask(paxos->options.node);
    uint32_t sound = (paxos->members.voters & own) != 0;
    for (uint64_t rest = paxos->members.voters & ~own; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        const struct paxos_follower *follower = &paxos->followers[node];
        sound += (out->alive & paxos_mask(node)) != 0 && !follower->learner && !follower->lost;
        if (follower->acknowledged && paxos->stable > follower->match)
            out->peer_lag[node] += paxos->stable - follower->match;
    }
    out->led++;
    out->under_replicated += sound < paxos_mask_count(paxos->wanted != 0 ? paxos->wanted : paxos->members.voters);
}

/* A follower is not told when its leader steps down for want of a quorum, so it counts the voters itself. */
static enum host__outage outage_of(const struct replica *replica, uint64_t alive, uint64_t now)
{
    const struct paxos *paxos = &replica->paxos;
    const uint64_t voters = paxos->members.voters;
    if (replica->leading || (voters & paxos_mask(paxos->options.node)) == 0)
        return HOST__OUTAGE_NONE;
    if (paxos_mask_count(voters & alive) < quorum_size(paxos_mask_count(voters)))
        return HOST__OUTAGE_NO_QUORUM;
    return replica__follows(replica, now) ? HOST__OUTAGE_NONE : HOST__OUTAGE_NO_LEADER;
}

static void note_outage(struct replica *replica, enum host__outage outage, uint64_t alive, uint64_t now,
                        struct news *news)
{
    struct host__surveyed *seen = &replica->surveyed;
    if (outage == HOST__OUTAGE_NONE) {
        if (seen->logged != HOST__OUTAGE_NONE) {
            groups_add(&news->regained, replica->group);
            if (now - seen->outage_ns > news->outage_ns)
                news->outage_ns = now - seen->outage_ns;
        }
        seen->logged = HOST__OUTAGE_NONE;
        seen->outage_ns = 0;
        return;
    }
    if (seen->outage_ns == 0)
        seen->outage_ns = now;
    if (outage <= seen->logged || now - seen->outage_ns < (seen->leader == 0 ? FIRST_OUTAGE_AFTER_NS : OUTAGE_AFTER_NS))
        return;
    seen->logged = outage;
    groups_add(outage == HOST__OUTAGE_NO_QUORUM ? &news->no_quorum : &news->no_leader, replica->group);
    if (outage == HOST__OUTAGE_NO_QUORUM)
        news->missing |= replica->paxos.members.voters & ~alive;
}

void survey_take(struct host *host, struct survey_report *out)
{
    const uint64_t now = host__now(host);
    struct news news = {0};
    *out = (struct survey_report){.counters = host->counters,
                                  .cache = {host->cache.bytes, host->cache.bytes_max},
                                  .volatile_pools = {host->budget.own.bytes, host->options.volatile_bytes_max},
                                  .requests = {host->load_bytes, host->options.waiting_bytes_max}};
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++)
        if (pairs_alive(&host->pairs, node, 0, now))
            out->alive |= paxos_mask(node);
    for (struct replica *replica = host->replicas; replica != NULL; replica = replica->next) {
        const struct paxos *paxos = &replica->paxos;
        const enum host__outage outage = outage_of(replica, out->alive, now);
        out->replicas++;
        out->leaderless += outage != HOST__OUTAGE_NONE;
        out->without_quorum += outage == HOST__OUTAGE_NO_QUORUM;
        if (replica->leading)
            survey_followers(replica, out);
        else if (replica__follows(replica, now) && paxos->leader_stable > paxos->stable)
            out->lag += paxos->leader_stable - paxos->stable;
        note_outage(replica, outage, out->alive, now, &news);
        if (replica->surveyed.took_over)
            groups_add(&news.taken_from[replica->surveyed.taken_from], replica->group);
        replica->surveyed.took_over = false;
    }
    log_news(&news);
}
