/* Compares a replica with the other voters, one range of its index at a time.
 *
 * 1. Send the sum of the range's digests. A peer with another sum responds with each digest and its applied revision.
 * 2. Wait until this replica has applied that revision.
 * 3. Read each version that a peer lacks, as a client would.
 * 4. After the last range, read the corrupt entries without a key once more, and conclude (rebuild.c).
 *
 * Replicas drop versions at different times, so unequal digests prove nothing. But a version never becomes readable
 * again once the log has removed it. If a peer lacks a version, and this replica can still read it after applying all
 * that the peer had applied, the two have diverged. Each peer's own pass checks the other direction. */
#include <stdlib.h>
#include <string.h>

#include "core/base/audit.h"
#include "core/shard/scrub/scrub__.h"

#define RANGE_VERSIONS           (SCRUB_DIGESTS_MAX / 2)
#define RANGE_VERSIONS_IN_MEMORY 256u /* the reactor lists these */
#define LOOKUPS_MAX              4u   /* in one round */

uint32_t scrub__range_versions(const struct scrub *self, const struct replica *replica)
{
    if (self->options.range_versions != 0)
        return self->options.range_versions;
    return replica->memory_only ? RANGE_VERSIONS_IN_MEMORY : RANGE_VERSIONS;
}

static void list_from(struct scrub *self, const struct verify_place *from)
{
    struct verify_job *job = verifier_job(self->verifier);
    job->from = *from;
    job->to.key_size = 0;
    job->last = self->visit.upto;
    job->rows_max = scrub__range_versions(self, self->visit.replica);
    scrub__read(self, VERIFY_INDEX, STEP_INDEX);
}

static bool is_ascending(const struct bytes *list)
{
    const uint64_t *items = (const void *)list->data;
    for (size_t i = 1; i < list->size / sizeof(*items); i++)
        if (items[i - 1] >= items[i])
            return false;
    return true;
}

void scrub__compare(struct scrub *self)
{
    struct scrub__visit *visit = &self->visit;
    AUDIT(is_ascending(&self->corrupt));
    visit->voters = visit->replica->paxos.members.voters;
    visit->peers = visit->replica->machine == NULL ? 0 : visit->voters & ~paxos_mask(self->host->options.pairs.node);
    list_from(self, &(const struct verify_place){0});
}

void scrub__take_index(struct scrub *self, struct verify_job *job)
{
    self->visit.row = 0;
    self->request.type = SCRUB_COMPARE;
    self->request.revision = job->last;
    self->request.sum = job->sum;
    self->request.from = job->from;
    self->request.to = job->to;
    if (verify_row_count(job) > 0)
        scrub__ask(self, STEP_DIGESTS);
    else
        scrub__enter(self, STEP_JUDGE);
}

void scrub__await_digests(struct scrub *self, struct verify_job *job)
{
    const uint64_t missing = self->visit.awaited;
    const bool complete = scrub__gather(self);
    const uint64_t dropped = missing & ~self->visit.peers & self->visit.replica->paxos.members.voters;
    if (dropped != 0)
        scrub__note_incomplete(self, dropped);
    if (!complete)
        return;
    scrub__enter(self, STEP_JUDGE);
    scrub__judge(self, job);
}

/* The item of the ascending list that equals the number, apart from its lowest `ignored_bits`; or NULL. */
static uint64_t *find(const struct bytes *list, uint64_t number, unsigned ignored_bits)
{
    uint64_t *items = (uint64_t *)(void *)list->data;
    for (size_t low = 0, high = list->size / sizeof(*items); low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (items[middle] >> ignored_bits == number >> ignored_bits)
            return &items[middle];
        if (items[middle] < number)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static uint64_t peers_without(const struct scrub *self, const struct verify_row *row, unsigned ignored_bits)
{
    uint64_t found = 0;
    for (uint64_t rest = self->visit.differing; rest != 0; rest &= rest - 1)
        if (find(&self->peers[__builtin_ctzll(rest)].digests, row->digest, ignored_bits) == NULL)
            found |= rest & -rest;
    return found;
}

static enum sluice_status look_up(struct scrub__visit *visit, struct slice key, const struct verify_row *row)
{
    struct versions *versions = visit->replica->versions;
    struct version version;
    versions_read_as(versions, &versions_patient);
    const enum sluice_status status = versions_by_version(versions, key, row->number, false, &version);
    versions_read_as(versions, NULL);
    versions_await(versions, &visit->fetch, status != SLUICE_AGAIN);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    version_release(&version);
    return version.revision == row->revision ? SLUICE_OK : SLUICE_GONE;
}

static void diverges(struct scrub *self, struct slice key, const struct verify_row *row, uint64_t lacking)
{
    struct scrub__visit *visit = &self->visit;
    ASSERT(lacking != 0 && scrub__applied(visit->replica) >= visit->peers_applied);
    const bool renumbered = peers_without(self, row, VERIFY_DETAIL_BITS) == 0;
    const bool maybe_deleted = verify_may_be_deleted(visit->replica->versions, key, row);
    const bool in_majority =
        paxos_mask_count(visit->peers & ~lacking) + 1 >= quorum_size(paxos_mask_count(visit->voters));
    /* Even a majority can have missed a delete, and must not overrule the replica that has applied it. */
    visit->flawed |= !in_majority || (maybe_deleted && !renumbered);
    visit->outvoted |= lacking == visit->peers;
    visit->needed |= lacking != visit->peers || !(renumbered || maybe_deleted);
    if (!in_majority || !renumbered) /* else the minority reports its own variant */
        scrub__note_divergent(self, key, row->number, lacking);
}

static bool same_key(struct slice a, struct slice b)
{
    return a.size == b.size && memcmp(a.data, b.data, a.size) == 0;
}

/* AGAIN: rows are left. */
static enum sluice_status judge_rows(struct scrub *self, const struct verify_job *job)
{
    struct scrub__visit *visit = &self->visit;
    struct slice removed = {"", 0}; /* the key whose older versions are gone too, unless a hold keeps them */
    for (uint32_t lookups = 0; visit->row < verify_row_count(job); visit->row++, self->now.pass.versions++) {
        const struct verify_row *row = verify_row(job, visit->row);
        const struct slice key = verify_key(job, row);
        if (visit->differing != 0 && !verify_is_before(key, row->number, &self->request.to))
            break;
        const uint64_t lacking = peers_without(self, row, 0);
        uint64_t *corrupt = find(&self->corrupt, row->revision << 1, 1);
        const bool suspect = lacking != 0 && (visit->consented || !same_key(key, removed));
        if ((suspect || corrupt != NULL) && lookups++ == LOOKUPS_MAX)
            return SLUICE_AGAIN;
        const enum sluice_status status = suspect ? look_up(visit, key, row) : SLUICE_NOT_FOUND;
        if (status == SLUICE_OK)
            diverges(self, key, row, lacking);
        else if (status == SLUICE_GONE)
            removed = key;
        else if (suspect)
            return status;
        if (corrupt != NULL) {
            *corrupt |= SCRUB_NAMED;
            scrub__note_corrupt(self, key, row->number);
        }
    }
    return SLUICE_OK;
}

/* Reads the corrupt entries that no version has named again, since retention may have removed them meanwhile. */
static void next_unnamed(struct scrub *self, struct verify_job *job)
{
    while (self->corrupt.size > 0) {
        uint64_t item;
        self->corrupt.size -= sizeof(item);
        memcpy(&item, self->corrupt.data + self->corrupt.size, sizeof(item));
        if ((item & SCRUB_NAMED) == 0) {
            job->next = job->last = item >> 1;
            scrub__read(self, VERIFY_ENTRIES, STEP_UNNAMED);
            return;
        }
    }
    scrub__conclude(self);
}

void scrub__take_unnamed(struct scrub *self, struct verify_job *job)
{
    if (job->status == SLUICE_CORRUPT)
        scrub__note_corrupt_entry(self, job->next);
    next_unnamed(self, job);
}

void scrub__judge(struct scrub *self, struct verify_job *job)
{
    struct scrub__visit *visit = &self->visit;
    const uint64_t applied = scrub__applied(visit->replica), own = paxos_mask(self->host->options.pairs.node);
    if (visit->differing != 0 && applied < visit->peers_applied) {
        if (!scrub__gives_up(self, applied + visit->replica->install.position))
            return;
        scrub__note_incomplete(self, own);
        visit->peers = visit->differing = 0;
    }
    if (!versions_fetch_done(visit->fetch))
        return;
    const enum sluice_status status = judge_rows(self, job);
    if (status == SLUICE_AGAIN) {
        scrub__enter(self, STEP_JUDGE);
    } else if (status != SLUICE_OK) {
        scrub__note_incomplete(self, own);
        scrub__end_visit(self);
    } else if (self->request.to.key_size > 0) {
        list_from(self, &self->request.to);
    } else {
        next_unnamed(self, job);
    }
}
