/* Schedules and paces a pass (docs/design/scrub.md, "Verification"), which:
 *
 * 1. flushes the WAL's entries, drops the blob files from the caches, and verifies the tables;
 * 2. verifies each replica's replicated state and entries;
 * 3. rewrites a corrupt entry from memory or from a replica, and reads it back;
 * 4. verifies the replica's index, and compares it with the other voters (compare.c).
 *
 * Invariant: a pass visits a replica exactly in the steps from STEP_STATE to STEP_ERASE. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/replication/replication__.h"
#include "core/shard/scrub/scrub__.h"

#define FIRST_PASS_NS   (600 * NS_PER_S)   /* after the node's start */
#define RETRY_NS        (86400 * NS_PER_S) /* the longest interval after a pass that left problems */
#define RECENT_NS       (60 * NS_PER_S)    /* a requested pass may leave out writes that are this new */
#define LOOK_NS         (250 * NS_PER_MS)
#define STEP_PAUSE_NS   NS_PER_MS
#define REPAIR_PAUSE_NS (100 * NS_PER_MS) /* the reactor waits for the flush of each repair */
#define BUSY_NS         NS_PER_S
#define IDLE_READS      16u   /* within that time: gateways and collectors poll */
#define BUSY_FACTOR     19u   /* beside clients, a pass works a twentieth of the time */
#define GENTLE_FACTOR   2500u /* a scheduled pass takes this part of a processor, */
#define GENTLE_PART     4u    /* for this part of the interval */

static uint64_t since(struct scrub *self, uint64_t time)
{
    const uint64_t now = clock__read(self->host);
    return now > time ? now - time : time - now; /* a clock that was set back must not end the scrubs */
}

static bool is_gentle(struct scrub *self)
{
    return !self->now.pass.requested && !self->hurries &&
           since(self, self->now.pass.started_ns) < self->options.interval_ns / GENTLE_PART;
}

static bool is_busy(const struct scrub *self)
{
    return host__turn(self->host) < self->load.busy_until_ns;
}

static void measure_load(struct scrub *self, uint64_t now)
{
    const struct host_figures *figures = &self->host->figures;
    if (figures->applied != self->load.applied || figures->reads > self->load.reads + IDLE_READS)
        self->load.busy_until_ns = now + BUSY_NS;
    else if (now < self->load.counted_ns + BUSY_NS)
        return;
    self->load.applied = figures->applied;
    self->load.reads = figures->reads;
    self->load.counted_ns = now;
}

/* In a comparison, each peer does as much work as this node. */
static void set_pace(struct scrub *self)
{
    const uint32_t factor = is_busy(self) ? BUSY_FACTOR : 0, nodes = 1 + paxos_mask_count(self->visit.peers);
    const struct verify_pace pace = {.bytes_per_second = self->options.bytes_per_second,
                                     .wall_factor = factor,
                                     .cpu_factor = nodes * (is_gentle(self) ? GENTLE_FACTOR : factor)};
    verifier_set_pace(self->verifier, pace);
}

void scrub__enter(struct scrub *self, enum scrub__step step)
{
    ASSERT((self->visit.replica != NULL) == (step >= STEP_STATE && step <= STEP_ERASE));
    self->step = step;
    self->steps++;
    self->waiting_ns = host__turn(self->host);
    self->due_ns = self->waiting_ns + (is_gentle(self) ? LOOK_NS : STEP_PAUSE_NS);
}

void scrub__read(struct scrub *self, enum verify_kind kind, enum scrub__step step)
{
    verifier_job(self->verifier)->kind = kind;
    verifier_start(self->verifier, self->visit.replica == NULL ? NULL : self->visit.replica->versions);
    scrub__enter(self, step);
    self->reading = verifier_job(self->verifier) == NULL;
    if (self->reading)
        self->due_ns = self->waiting_ns + LOOK_NS;
}

bool scrub__gives_up(struct scrub *self, uint64_t position)
{
    if (position != self->watched) {
        self->watched = position;
        self->waiting_ns = host__turn(self->host);
        self->steps++;
    }
    return host__turn(self->host) >= self->waiting_ns + SCRUB_PATIENCE_NS;
}

/* ---- A pass ---- */

static void leave_replica(struct scrub *self)
{
    verifier_cancel(self->verifier);
    versions_fetch_release(self->visit.fetch);
    self->visit = (struct scrub__visit){0};
    bytes_free(&self->corrupt);
    for (size_t node = 0; node < PAIRS_NODES_MAX; node++)
        bytes_free(&self->peers[node].digests);
}

void scrub__begin(struct scrub *self)
{
    leave_replica(self);
    json_array_clear(self->findings);
    self->now =
        (struct scrub__progress){.pass = {.number = self->last.number + 1, .started_ns = clock__read(self->host)}};
    self->checkpoint = self->now;
    self->rebuilt = 0;
    self->hurries = false;
    for (struct replica *replica = self->host->replicas; replica != NULL; replica = replica->next)
        replica->scrubbed = false;
    scrub__enter(self, STEP_BEGIN);
}

void scrub_request(struct host *host)
{
    struct scrub *self = host->scrub;
    if (!self->now.pass.requested)
        scrub__begin(self);
    self->now.pass.requested = self->checkpoint.pass.requested = true;
}

static bool has_problems(const struct scrub_pass *pass)
{
    return pass->database_corrupt ||
           pass->corrupt_versions + pass->divergent_versions + pass->incomplete_shards + pass->unreadable_tables > 0;
}

static bool is_damaged(const struct scrub *self)
{
    return self->options.store != NULL && store_damaged(self->options.store);
}

static bool is_due(struct scrub *self, uint64_t now)
{
    const uint64_t interval = self->options.interval_ns;
    if (interval == 0)
        return false;
    if (self->last.number == 0)
        return now >= self->enabled_ns + MIN(interval, FIRST_PASS_NS);
    return since(self, self->last.started_ns) >= interval || (self->last.database_corrupt && !is_damaged(self)) ||
           (has_problems(&self->last) && since(self, self->last.ended_ns) >= RETRY_NS);
}

static void end_pass(struct scrub *self)
{
    json_t *spare = self->last_findings;
    self->last = self->now.pass;
    self->last.ended_ns = clock__read(self->host);
    self->last_findings = self->findings;
    self->findings = spare;
    json_array_clear(spare);
    self->now = self->checkpoint = (struct scrub__progress){0};
    log_write(has_problems(&self->last) ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, "scrub",
              "pass %llu verified %llu MiB and repaired %llu entries%s", (unsigned long long)self->last.number,
              (unsigned long long)(self->last.bytes >> 20), (unsigned long long)self->last.repaired_entries,
              has_problems(&self->last) ? "; `sluice cluster scrub --status` lists the remaining problems" : "");
}

static void begin_reading(struct scrub *self, struct verify_job *job)
{
    (void)job;
    if (self->options.store == NULL) {
        scrub__enter(self, STEP_OPEN);
        return;
    }
    for (struct replica *replica = self->host->replicas; replica != NULL; replica = replica->next)
        replica->scrub_flushed = replica->paxos.options.amnesiac ? 0 : scrub__applied(replica);
    store_flush(self->options.store); /* what only the WAL has had for long is written anew */
    scrub__read(self, VERIFY_EVICT, STEP_EVICT);
}

static void next_table(struct scrub *self, struct verify_job *job)
{
    if (self->step == STEP_EVICT)
        job->next = self->now.table;
    self->now.table = job->next > job->last ? SCRUB_TABLES_DONE : job->next;
    self->checkpoint = self->now;
    if (job->next > job->last)
        scrub__enter(self, STEP_OPEN);
    else
        scrub__read(self, VERIFY_TABLE, STEP_TABLE);
}

/* A node that can rebuild its database restarts meanwhile, and resumes the pass. */
static void await_restart(struct scrub *self, struct verify_job *job)
{
    const struct replica *map = host__replica(self->host, MAP_GROUP);
    (void)job;
    if (!scrub__gives_up(self, 0) && (map == NULL || paxos_mask_count(map->paxos.members.voters) > 1))
        return;
    self->now.pass.database_corrupt = true;
    end_pass(self);
}

/* ---- A replica ---- */

void scrub__end_visit(struct scrub *self)
{
    self->visit.replica->scrubbed =
        !self->visit.flawed && !self->visit.incomplete && self->now.pass.unreadable_tables == 0;
    leave_replica(self);
    self->now.pass.shards_done++;
    self->now.group++;
    self->now.revision = 0;
    self->checkpoint = self->now;
    scrub__enter(self, STEP_OPEN);
}

void scrub__forget(struct replica *replica)
{
    struct scrub *self = replica->host->scrub;
    scrub__drop_requests(self, replica);
    if (self->survivors.owner == replica)
        self->survivors.owner = NULL;
    if (self->visit.replica != replica)
        return;
    scrub__roll_back(self);
    self->now.pass.rebuilt_replicas += self->step == STEP_ERASE;
    self->now.revision = 0;
    self->checkpoint = self->now;
    leave_replica(self);
    scrub__enter(self, STEP_OPEN);
}

/* Newer writes would make a short pass wait at each shard, until every voter's storage engine has taken them. */
static uint64_t last_to_cover(struct scrub *self, const struct replica *replica)
{
    const bool recent = self->now.pass.requested && since(self, self->now.pass.started_ns) < RECENT_NS;
    const uint64_t applied = scrub__applied(replica);
    return recent && replica->scrub_flushed != 0 ? MIN(replica->scrub_flushed, applied) : applied;
}

static void open_replica(struct scrub *self, struct verify_job *job)
{
    const struct host *host = self->host;
    (void)job;
    if (host->map_epoch == 0 && !scrub__gives_up(self, 0))
        return;
    for (; self->now.group < host->table_size && host->table[self->now.group] == NULL; self->now.group++)
        self->now.revision = 0;
    if (self->now.group >= host->table_size) {
        end_pass(self);
        return;
    }
    struct replica *replica = host->table[self->now.group];
    const bool fills = replica->paxos.options.amnesiac;
    if (fills && !scrub__gives_up(self, replica->install.position + MIN(scrub__applied(replica), replica->installing)))
        return;
    if (self->now.epoch != replica->epoch || self->now.revision == 0)
        self->now.revision = 1;
    self->now.epoch = replica->epoch;
    self->visit = (struct scrub__visit){.replica = replica, .upto = last_to_cover(self, replica)};
    if (fills)
        scrub__note_incomplete(self, paxos_mask(host->options.pairs.node));
    scrub__read(self, VERIFY_STATE, STEP_STATE);
}

static void next_entries(struct scrub *self, struct verify_job *job)
{
    const struct scrub__visit *visit = &self->visit;
    job->next = self->now.revision;
    job->last = MIN(visit->upto, verify_reach(visit->replica->versions));
    if (self->corrupt.size == 0 && !visit->incomplete)
        self->checkpoint = self->now;
    if (job->next <= job->last && !visit->replica->memory_only)
        scrub__read(self, VERIFY_ENTRIES, STEP_ENTRIES);
    else if (job->last == visit->upto)
        scrub__compare(self);
    else if (self->step != STEP_STORED)
        scrub__enter(self, STEP_STORED);
}

bool scrub__rewrite(struct replica *replica, uint64_t revision)
{
    struct entry cached;
    if (versions_on_disk_only(replica->versions, revision) ||
        versions_entry(replica->versions, revision, &cached) != SLUICE_OK)
        return false;
    LOG_WARN("scrub", "group=%u revision %llu is corrupt on disk; rewriting it from memory", replica->group,
             (unsigned long long)revision);
    replica->host->figures.repairs += versions_repair(replica->versions, &cached) == SLUICE_OK;
    buf_unref(cached.body);
    return true;
}

static void start_repair(struct replica *replica, uint64_t revision)
{
    const struct host *host = replica->host;
    if (host->disk.pressure[host->options.pairs.node] >= DISK_NO_LAMBDAS) {
        LOG_ERROR("scrub", "group=%u revision %llu is corrupt, and the disk is too full to repair it", replica->group,
                  (unsigned long long)revision);
    } else if (!scrub__rewrite(replica, revision)) {
        (void)repair__want(replica, revision);
    }
}

/* An entry counts as repaired only once it has been read back. */
static void take_entries(struct scrub *self, struct verify_job *job)
{
    struct scrub__visit *visit = &self->visit;
    self->now.pass.repaired_entries += visit->repairing == self->now.revision && job->next > visit->repairing;
    self->now.revision = job->next;
    if (job->status == SLUICE_CORRUPT && visit->repairing != job->next) {
        visit->repairing = job->next;
        start_repair(visit->replica, job->next);
        scrub__enter(self, STEP_REPAIR);
        self->due_ns = host__now(self->host) + (is_busy(self) ? REPAIR_PAUSE_NS : 0);
        return;
    }
    if (job->status == SLUICE_CORRUPT) {
        const uint64_t unnamed = job->next << 1;
        if (bytes_append(&self->corrupt, &unnamed, sizeof(unnamed)) != SLUICE_OK)
            scrub__note_incomplete(self, paxos_mask(self->host->options.pairs.node));
        self->now.revision++;
    }
    next_entries(self, job);
}

static void await_repair(struct scrub *self, struct verify_job *job)
{
    if (!repair__pending(self->visit.replica, self->visit.repairing) || scrub__gives_up(self, 0))
        next_entries(self, job);
}

/* ---- The host's calls ---- */

static const struct {
    void (*run)(struct scrub *self, struct verify_job *job);
    const char *waits_for;
    bool takes_results;
} steps[] = {
    [STEP_BEGIN] = {begin_reading, "the node to finish starting", false},
    [STEP_EVICT] = {next_table, "the disk, to verify the tables", true},
    [STEP_TABLE] = {next_table, "the disk, to verify the tables", true},
    [STEP_OPEN] = {open_replica, "the replica to catch up", false},
    [STEP_STATE] = {next_entries, "the disk, to verify the replicated state", true},
    [STEP_STORED] = {next_entries, "the storage engine to take recent writes", false},
    [STEP_ENTRIES] = {take_entries, "the disk, to verify values", true},
    [STEP_REPAIR] = {await_repair, "another replica's copy of a corrupt entry", false},
    [STEP_INDEX] = {scrub__take_index, "the disk, to verify the index", true},
    [STEP_DIGESTS] = {scrub__await_digests, "the digests of the other replicas", false},
    [STEP_JUDGE] = {scrub__judge, "the replica to catch up", false},
    [STEP_UNNAMED] = {scrub__take_unnamed, "the disk, to verify values", true},
    [STEP_CONSENT] = {scrub__await_consent, "the other replicas to be verified, before it rebuilds this one", false},
    [STEP_ERASE] = {scrub__await_erasure, "the divergent replica to be erased", false},
    [STEP_DATABASE] = {await_restart, "the rebuild of the corrupt database", false},
};

static void skip_unreadable(struct scrub *self, struct verify_job *job)
{
    LOG_ERROR("scrub", "skipping data that cannot be read now: %s", sluice_status_text(job->status));
    if (self->visit.replica != NULL) {
        scrub__note_incomplete(self, paxos_mask(self->host->options.pairs.node));
        scrub__end_visit(self);
        return;
    }
    self->now.pass.unreadable_tables++;
    if (self->step == STEP_TABLE)
        next_table(self, job);
    else
        scrub__enter(self, STEP_OPEN);
}

void scrub__turn(struct host *host, uint64_t now)
{
    struct scrub *self = host->scrub;
    if (self->requests != NULL)
        scrub__respond(self);
    if (now < self->due_ns && !(self->reading && verifier_job(self->verifier) != NULL))
        return;
    self->due_ns = now + LOOK_NS;
    measure_load(self, now);
    if (self->now.pass.number == 0 && is_due(self, now))
        scrub__begin(self);
    if (self->now.pass.number == 0 || now < self->enabled_ns + self->options.start_ns)
        return;
    struct verify_job *job = verifier_job(self->verifier);
    self->now.pass.bytes += verifier_take_bytes(self->verifier);
    self->reading = job == NULL;
    set_pace(self);
    if (job == NULL)
        return;
    self->due_ns = now + SCRUB_POLL_NS;
    if (is_damaged(self) && self->step != STEP_DATABASE) {
        leave_replica(self);
        scrub__enter(self, STEP_DATABASE);
    } else if (steps[self->step].takes_results && job->status != SLUICE_OK && job->status != SLUICE_CORRUPT) {
        skip_unreadable(self, job);
    } else {
        steps[self->step].run(self, job);
    }
}

/* Between passes and during a job, the host's regular ticks are enough. */
uint64_t scrub__next_ns(const struct host *host)
{
    return host->scrub->now.pass.number != 0 && !host->scrub->reading ? host->scrub->due_ns : UINT64_MAX;
}

void scrub__sample(const struct host *host, struct activities *out)
{
    const struct scrub *self = host->scrub;
    const bool in_shard = self->step >= STEP_OPEN && self->step != STEP_DATABASE;
    const struct activity_sample sample = {.kind = ACTIVITY_SCRUB,
                                           .shard = in_shard ? (uint32_t)self->now.group : ACTIVITY_NO_SHARD,
                                           .part = self->now.pass.started_ns,
                                           .position = self->steps + self->now.pass.bytes,
                                           .patience_ns = 2 * SCRUB_PATIENCE_NS};
    if (self->now.pass.number != 0)
        activities_note(out, sample, "%s", steps[self->step].waits_for);
}

enum sluice_status scrub_enable(struct host *host, const struct scrub_options *options, const json_t *saved)
{
    struct scrub *self = host->scrub = malloc(sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    *self = (struct scrub){.host = host,
                           .options = *options,
                           .enabled_ns = host__now(host),
                           .request.id = host->options.seed,
                           .findings = json_array(),
                           .last_findings = json_array(),
                           .verifier = verifier_create(options->store),
                           .survivors.verifier = verifier_create(options->store),
                           .responder = verifier_create(options->store)};
    if (self->findings == NULL || self->last_findings == NULL || self->verifier == NULL || self->responder == NULL ||
        self->survivors.verifier == NULL) {
        scrub__destroy(host);
        return SLUICE_MEMORY;
    }
    scrub__restore(self, saved);
    return SLUICE_OK;
}

void scrub__destroy(struct host *host)
{
    struct scrub *self = host->scrub;
    if (self->visit.replica != NULL)
        leave_replica(self);
    scrub__drop_requests(self, NULL);
    verifier_destroy(self->verifier);
    verifier_destroy(self->responder);
    verifier_destroy(self->survivors.verifier);
    json_decref(self->findings);
    json_decref(self->last_findings);
    free(self);
    host->scrub = NULL;
}
