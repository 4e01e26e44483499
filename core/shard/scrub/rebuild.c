/* Erases a replica that disagrees with all others, so that they refill it.
 *
 * 1. Ask all other voters for their consent.
 * 2. Give up leadership.
 * 3. Compare again to cover newer writes, and repeat the request.
 * 4. Erase the replica, which rejoins without a vote.
 *
 * Each of the others must have verified its own copy, and found all its versions on a majority. An outvoted replica
 * never consents, so two cannot erase themselves at once. Passes take shards in the same order, so no waits form a
 * cycle. */
#include "core/shard/scrub/scrub__.h"

#define VERIFIED_NS (3600 * NS_PER_S) /* how long a finished pass counts */
#define CONSENT_NS  (3 * NS_PER_S)    /* how long a consent counts */

static bool is_settled(const struct replica *replica)
{
    const struct host *host = replica->host;
    return replica->moving == 0 && paxos_settled(&replica->paxos) && !replica->paxos.options.amnesiac &&
           (replica->paxos.members.voters & paxos_mask(host->options.pairs.node)) != 0 && !disk__pressed(replica);
}

enum scrub_message_type scrub__consent(struct scrub *self, const struct replica *replica, uint16_t from,
                                       uint64_t revision)
{
    if (!is_settled(replica) || replica->repair_count > 0 || host_unsound(self->host) ||
        (self->options.store != NULL && store_damaged(self->options.store)) ||
        (self->visit.replica == replica && self->visit.flawed))
        return SCRUB_REFUSED;
    if (self->now.pass.number == 0 && (self->steps == 0 || host__turn(self->host) >= self->waiting_ns + VERIFIED_NS)) {
        LOG_INFO("scrub", "group=%u starting a pass, because node %u needs to rebuild its replica", replica->group,
                 from);
        scrub__begin(self);
    }
    if (self->now.pass.number != 0 && self->now.group <= replica->group) {
        self->hurries = true;
        return SCRUB_WORKING;
    }
    if (!replica->scrubbed)
        return SCRUB_REFUSED;
    return scrub__applied(replica) >= revision ? SCRUB_AGREED : SCRUB_WORKING;
}

/* NULL: nothing speaks against the rebuild. */
static const char *obstacle(const struct scrub *self)
{
    const struct scrub__visit *visit = &self->visit;
    const struct replica *replica = visit->replica;
    if (replica->memory_only)
        return "its pool is volatile";
    if (paxos_mask_count(visit->voters) < 3)
        return "the shard has fewer than three replicas";
    if (visit->needed)
        return "it may hold the only copy of a write, or the other replicas differ too";
    if (visit->incomplete || (visit->peers | paxos_mask(self->host->options.pairs.node)) != visit->voters)
        return "not all other replicas are verified and healthy";
    if (!is_settled(replica) || replica->paxos.members.voters != visit->voters)
        return "the shard is moving, or a disk is full";
    return self->rebuilt == replica->group + UINT64_C(1) ? "this pass has rebuilt it already" : NULL;
}

static bool keeps_replica(struct scrub *self, const char *reason)
{
    if (reason == NULL)
        return false;
    LOG_ERROR("scrub", "group=%u this replica differs from the others, and is not rebuilt: %s",
              self->visit.replica->group, reason);
    scrub__end_visit(self);
    return true;
}

static void ask_consent(struct scrub *self)
{
    ASSERT(self->visit.outvoted && self->visit.flawed); /* so it refuses its own consent meanwhile */
    self->request.type = SCRUB_CONSENT;
    self->request.revision = scrub__applied(self->visit.replica);
    self->visit.asked_ns = host__turn(self->host);
    scrub__ask(self, STEP_CONSENT);
}

void scrub__conclude(struct scrub *self)
{
    if (!self->visit.outvoted)
        scrub__end_visit(self);
    else if (!keeps_replica(self, obstacle(self)))
        ask_consent(self);
}

void scrub__await_consent(struct scrub *self, struct verify_job *job)
{
    struct scrub__visit *visit = &self->visit;
    struct replica *replica = visit->replica;
    (void)job;
    if (!scrub__gather(self) || keeps_replica(self, obstacle(self)))
        return;
    if (replica->paxos.role == PAXOS_LEADER) {
        host_group_transfer(self->host, replica->group, 0);
        (void)keeps_replica(self, scrub__gives_up(self, 0) ? "no other replica takes over its leadership" : NULL);
    } else if (!visit->consented) {
        scrub__roll_back(self);
        self->corrupt.size = 0;
        self->hurries = visit->consented = true;
        visit->outvoted = false;
        visit->repairing = 0;
        visit->upto = scrub__applied(replica);
        scrub__enter(self, STEP_STORED);
    } else if (host__turn(self->host) > visit->asked_ns + CONSENT_NS) {
        ask_consent(self);
    } else {
        ASSERT(visit->outvoted && !visit->needed && !replica->memory_only);
        ASSERT(visit->awaited == 0 && paxos_mask_count(visit->peers) >= 2);
        LOG_WARN("scrub", "group=%u this replica differs from all others, which are verified", replica->group);
        self->rebuilt = replica->group + UINT64_C(1);
        self->host->disk.outdated = replica->group + 1;
        scrub__enter(self, STEP_ERASE);
    }
}

/* The erasure follows in the same round and ends the visit, unless the cluster map has changed. */
void scrub__await_erasure(struct scrub *self, struct verify_job *job)
{
    (void)job;
    if (self->host->disk.outdated == 0)
        (void)keeps_replica(self, "the cluster map is changing");
}
