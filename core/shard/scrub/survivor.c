/* Reads a replica that stays from the disk (docs/design/scrub.md, "Dropping a replica"):
 *
 * 1. Verify the node's tables, which hold the index and the short values, in a round that begins after the check did.
 * 2. Verify the replica's own values, and stop at a corrupt one for shrink.c to repair.
 *
 * Invariant: a node's checks share one verifier, which serves one round or one replica at a time. */
#include "core/shard/scrub/survivor.h"

#include <sys/param.h>

#include "core/shard/scrub/scrub__.h"

#define PAUSE_FACTOR   3u
#define TABLE_RETRY_NS (5 * NS_PER_S)

bool survivor__has_disk(const struct replica *replica)
{
    const struct scrub *scrub = replica->host->scrub;
    return scrub != NULL && scrub->options.store != NULL && !replica->memory_only;
}

void survivor__begin(struct replica *replica)
{
    struct scrub__survivors *self = &replica->host->scrub->survivors;
    replica->shrink.round = self->rounds_begun + 1;
    replica->shrink.result = SLUICE_OK;
    if (self->owner == replica)
        self->owner = NULL;
}

bool survivor__awaits_tables(const struct replica *replica)
{
    const struct scrub *scrub = replica->host->scrub;
    return scrub->survivors.rounds_done < replica->shrink.round || store_damaged(scrub->options.store);
}

uint64_t survivor__position(const struct replica *replica)
{
    return replica->host->scrub->survivors.position;
}

static void begin_round(struct scrub *scrub, struct verify_job *job)
{
    struct scrub__survivors *self = &scrub->survivors;
    const struct verify_pace pace = {.bytes_per_second = scrub->options.bytes_per_second, .wall_factor = PAUSE_FACTOR};
    ASSERT(self->rounds_done == self->rounds_begun && self->owner == NULL);
    self->rounds_begun++;
    job->kind = VERIFY_EVICT;
    job->next = self->table = 0;
    store_flush(scrub->options.store);
    verifier_set_pace(self->verifier, pace);
    verifier_start(self->verifier, NULL);
}

static void continue_round(struct scrub__survivors *self, struct verify_job *job, uint64_t now)
{
    ASSERT(self->rounds_done + 1 == self->rounds_begun && self->owner == NULL);
    if (job->status == SLUICE_OK) {
        self->position++;
        self->table = job->next;
        job->kind = VERIFY_TABLE;
    } else if (now >= self->retry_ns) {
        self->retry_ns = now + TABLE_RETRY_NS;
        job->next = self->table;
    } else {
        return;
    }
    if (job->next > job->last)
        self->rounds_done++;
    else
        verifier_start(self->verifier, NULL);
}

static void take_entries(struct scrub__survivors *self, const struct verify_job *job)
{
    struct shrink *shrink = &self->owner->shrink;
    if (job->next > shrink->next) {
        self->position++;
        shrink->awaited = 0;
    }
    shrink->next = job->next;
    shrink->result = job->status;
    self->owner = NULL;
}

enum sluice_status survivor__verify(struct replica *replica)
{
    struct scrub *scrub = replica->host->scrub;
    struct scrub__survivors *self = &scrub->survivors;
    struct shrink *shrink = &replica->shrink;
    struct verify_job *job = verifier_job(self->verifier);
    if (job == NULL || store_damaged(scrub->options.store))
        return SLUICE_OK;
    if (self->owner != NULL)
        take_entries(self, job);
    const enum sluice_status result = shrink->result;
    const uint64_t last = MIN(shrink->end, verify_reach(replica->versions));
    if (result != SLUICE_OK) {
        shrink->result = SLUICE_OK;
    } else if (self->rounds_done < self->rounds_begun) {
        continue_round(self, job, host__turn(replica->host));
    } else if (self->rounds_done < shrink->round) {
        begin_round(scrub, job);
    } else if (shrink->next <= last) {
        self->owner = replica;
        job->kind = VERIFY_ENTRIES;
        job->next = shrink->next;
        job->last = last;
        verifier_start(self->verifier, replica->versions);
    }
    return result;
}
