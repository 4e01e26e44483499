/* Verifies the leader's entries before it removes a voter:
 *
 * 1. Start from the first revision for each new ballot or move. The end is the last revision applied by then.
 * 2. Read the entries in paced steps, or have survivor.c verify them on the disk.
 * 3. At a corrupt entry, wait for its repair, or until no voter can have a good copy.
 * 4. Permit the removal once the end is passed.
 *
 * Invariants: a step never moves back. A running check is on the host's busy list, by which the pauses are sized. */
#include "core/shard/scrub/shrink.h"

#include "core/base/audit.h"
#include "core/shard/replication/repair.h"
#include "core/shard/replication/replication__.h"
#include "core/shard/scrub/scrub.h"
#include "core/shard/scrub/survivor.h"

#define STEP_NS     (500 * NS_PER_US)
#define PAUSE_TIMES 3u /* as long as the step took */
#define RETRY_NS    (20 * NS_PER_MS)
#define REREAD_NS   (250 * NS_PER_MS) /* after the disk has failed a read */

void host_group_shrinking(struct host *self, uint32_t group, bool shrinking)
{
    struct replica *replica = host__replica(self, group);
    if (replica != NULL)
        replica->shrink.wanted = shrinking;
}

bool shrink__permits(struct replica *self, uint64_t voters)
{
    struct shrink *shrink = &self->shrink;
    if (!shrink->wanted || (self->paxos.members.voters & ~voters & ~self->paxos.wanted) == 0)
        return true;
    if (shrink->ballot != self->paxos.ballot || shrink->moving != self->moving) {
        shrink->ballot = self->paxos.ballot;
        shrink->moving = self->moving;
        shrink->next = 1;
        shrink->end = versions_applied(self->versions, NULL);
        shrink->running = true;
        shrink->awaited = 0;
        if (survivor__has_disk(self))
            survivor__begin(self);
        host__busy(self);
    }
    return shrink->next > shrink->end;
}

/* A voter that is silent, or has returned since the entry was declared lost, may have a good copy. An operator gives up
 * a silent one by removing its node. */
static uint16_t awaited_voter(const struct replica *self, uint64_t revision, uint64_t now)
{
    const uint64_t unheard = repair__unheard(self, revision);
    const struct host *host = self->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    for (uint64_t rest = self->paxos.members.voters; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        const struct map_node *member = map == NULL ? NULL : map_node_find(map, node);
        const bool expected = member == NULL || member->state == MAP_NODE_UP;
        if (pairs_alive(&host->pairs, node, 0, now) ? (unheard & paxos_mask(node)) != 0 : expected)
            return node;
    }
    return 0;
}

static enum sluice_status check_next(struct replica *self, uint64_t now)
{
    struct shrink *shrink = &self->shrink;
    struct entry entry;
    uint64_t found = 0;
    enum sluice_status status = versions_next(self->versions, shrink->next, &found);
    if (status == SLUICE_NOT_FOUND) {
        shrink->next = shrink->end + 1;
        return SLUICE_OK;
    }
    if (status != SLUICE_OK)
        return status;
    AUDIT(found >= shrink->next);
    shrink->next = found;
    status = repair__entry(self, found, &entry);
    if (status == SLUICE_OK)
        buf_unref(entry.body);
    const bool corrupt = status == SLUICE_CORRUPT || (status == SLUICE_OK && entry.lost);
    shrink->awaited = corrupt ? awaited_voter(self, found, now) : 0;
    if (shrink->awaited != 0)
        return SLUICE_CORRUPT;
    if (status != SLUICE_OK && status != SLUICE_GONE)
        return status;
    shrink->next++;
    return SLUICE_OK;
}

/* Returns the time until the next step. A repaired entry counts only once it has been read back. */
static uint64_t check_disk(struct replica *self, uint64_t now)
{
    struct shrink *shrink = &self->shrink;
    if (repair__pending(self, shrink->next)) {
        shrink->awaited = awaited_voter(self, shrink->next, now);
        return RETRY_NS;
    }
    const enum sluice_status status = survivor__verify(self);
    if (status == SLUICE_OK)
        return RETRY_NS;
    if (status != SLUICE_CORRUPT || scrub__rewrite(self, shrink->next))
        return REREAD_NS;
    const bool lost = repair__lost(self, shrink->next);
    shrink->awaited = awaited_voter(self, shrink->next, now);
    if (lost && shrink->awaited == 0)
        shrink->next++;
    return shrink->awaited == 0 ? RETRY_NS : REREAD_NS;
}

void shrink__pump(struct replica *self, uint64_t now)
{
    struct shrink *shrink = &self->shrink;
    if (!shrink->wanted || !self->leading || shrink->next > shrink->end) {
        versions_fetch_release(shrink->fetch);
        shrink->fetch = NULL;
        shrink->running = false;
        self->stepped = true;
        return;
    }
    if (now < shrink__next_ns(self))
        return;
    if (survivor__has_disk(self)) {
        shrink->due_ns = now + check_disk(self, now);
        return;
    }
    const uint64_t began_ns = host__now(self->host);
    enum sluice_status status = SLUICE_OK;
    versions_read_as(self->versions, &versions_patient);
    do
        status = check_next(self, now);
    while (status == SLUICE_OK && shrink->next <= shrink->end && host__now(self->host) < began_ns + STEP_NS);
    versions_read_as(self->versions, NULL);
    if (status == SLUICE_AGAIN || shrink->fetch != NULL)
        versions_await(self->versions, &shrink->fetch, status != SLUICE_AGAIN);
    uint32_t checks = 0; /* they share the time */
    for (const struct replica *each = self->host->busy; each != NULL; each = each->busy_next)
        checks += each->shrink.running;
    AUDIT(checks > 0);
    const uint64_t ended_ns = host__now(self->host);
    const bool failed = status != SLUICE_OK && status != SLUICE_AGAIN;
    shrink->due_ns = ended_ns + (failed ? RETRY_NS : (ended_ns - began_ns) * PAUSE_TIMES * checks);
}

uint64_t shrink__next_ns(const struct replica *self)
{
    return versions_fetch_done(self->shrink.fetch) ? self->shrink.due_ns : UINT64_MAX;
}

void shrink__sample(const struct replica *self, struct activities *out)
{
    const struct shrink *shrink = &self->shrink;
    const uint64_t shared = shrink->awaited == 0 && survivor__has_disk(self) ? survivor__position(self) : 0;
    const struct activity_sample sample = {
        .kind = ACTIVITY_SHRINK, .shard = self->group, .part = shrink->moving, .position = shrink->next + shared};
    if (shrink->running && shrink->awaited != 0)
        activities_note(out, sample, "node %u, which may have the only good copy of revision %llu", shrink->awaited,
                        (unsigned long long)shrink->next);
    else if (shrink->running && survivor__has_disk(self) && survivor__awaits_tables(self))
        activities_note(out, sample, "the node's tables to be verified, before it drops a replica");
    else if (shrink->running)
        activities_note(out, sample, "revision %llu of %llu to be verified, before it drops a replica",
                        (unsigned long long)shrink->next, (unsigned long long)shrink->end);
}
