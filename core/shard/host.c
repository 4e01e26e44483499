#include "core/shard/host.h"

#include <stdlib.h>

#include "core/base/crc.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/image/image__.h"
#include "core/shard/members.h"
#include "core/shard/read/range_walks.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/watch/unfinished.h"
#include "core/shard/replication/replication__.h"
#include "core/shard/retention/retention__.h"
#include "core/shard/scrub/scrub.h"
#include "core/shard/write/delivered.h"
#include "core/shard/write/quota.h"
#include "core/shard/write/write__.h"
#include "core/versions/floors.h"
#include "core/versions/replication/export.h"
#include "core/versions/replication/trimmed_log.h"
#include "protocol/map/backlog_defaults.h"

#define TICK_ALL_NS    (250 * NS_PER_MS)
#define WALK_BYTES_MIN (16u << 20)

void host_begin(struct host *self)
{
    self->turn_ns = host__now(self);
    clock__begin(self);
}

struct hlc *host_clock(struct host *self)
{
    return &self->clock;
}

void host_set_map_epoch(struct host *self, uint64_t epoch)
{
    self->map_epoch = epoch;
}

void host_set_level(struct host *self, uint32_t level)
{
    if (level <= self->level)
        return;
    self->level = level;
    for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        if (replica->leading)
            clock__leads(replica);
}

enum sluice_status host_create(const struct host_options *options, const struct host_env *env, struct host **out)
{
    struct host *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->env = *env;
    self->options = *options;
    if (self->options.election_ns == 0)
        self->options.election_ns = 150 * NS_PER_MS;
    if (self->options.resend_ns == 0)
        self->options.resend_ns = 50 * NS_PER_MS;
    if (self->options.window == 0)
        self->options.window = 1024;
    if (self->options.progress_ns == 0)
        self->options.progress_ns = NS_PER_S;
    if (self->options.cache_bytes == 0)
        self->options.cache_bytes = 64u << 20;
    self->cache.bytes_max = self->options.cache_bytes;
    self->walk_budget.bytes_max = WALK_BYTES_MIN + self->options.cache_bytes / 8;
    if (self->options.volatile_bytes_max == 0)
        self->options.volatile_bytes_max = 256u << 20;
    if (self->options.dedup_from == 0)
        self->options.dedup_from = 256;
    if (self->options.scan_keys_max == 0)
        self->options.scan_keys_max = 16384;
    if (self->options.behind_max == 0)
        self->options.behind_max = 65536;
    if (self->options.compact_tail < self->options.behind_max)
        self->options.compact_tail = self->options.behind_max;
    if (self->options.compact_tail < self->options.window)
        self->options.compact_tail = self->options.window;
    if (self->options.snapshot_chunk == 0)
        self->options.snapshot_chunk = 1u << 20;
    if (self->options.requests_max == 0)
        self->options.requests_max = 16384;
    if (self->options.large_bytes == 0)
        self->options.large_bytes = 256u << 10;
    if (self->options.waiting_bytes_max == 0)
        self->options.waiting_bytes_max = 256u << 20;
    if (self->options.retain_kept_ns == 0)
        self->options.retain_kept_ns = 60 * NS_PER_S;
    if (self->options.retain_lambda_ns == 0)
        self->options.retain_lambda_ns = DEFAULT_BACKLOG_NS;
    if (self->options.retain_lambda_bytes == 0)
        self->options.retain_lambda_bytes = DEFAULT_BACKLOG_SHARD_BYTES;
    if (self->options.retain_tail_bytes == 0)
        self->options.retain_tail_bytes = 16u << 20;
    random_seed(&self->random, options->seed);
    self->restores = self->options.store != NULL ? store_restores(self->options.store) : 0;
    const enum sluice_status status = group__list_stored(self);
    if (status != SLUICE_OK) {
        host_destroy(self);
        return status;
    }
    *out = self;
    return SLUICE_OK;
}

void host_set_incarnation(struct host *self, uint64_t incarnation)
{
    ASSERT(!self->started);
    self->options.pairs.incarnation = incarnation;
}

void host_start(struct host *self)
{
    pairs_init(&self->pairs, &self->options.pairs, host__now(self), self->ceilings_max);
    hlc_merge(&self->clock, self->ceilings_max);
    self->started = true;
}

void host_destroy(struct host *self)
{
    if (self == NULL)
        return;
    if (self->scrub != NULL)
        scrub__destroy(self);
    image__link_down(self, NULL);
    while (self->replicas != NULL) {
        struct replica *next = self->replicas->next;
        group__destroy(self->replicas);
        self->replicas = next;
    }
    image__destroy(self);
    while (self->recovered != NULL) {
        struct host__recovered *next = self->recovered->next;
        group__recovered_clear(self->recovered);
        free(self->recovered->entries);
        free(self->recovered);
        self->recovered = next;
    }
    trash_release_some(&self->trash, INT64_MAX);
    exporter_destroy(self->refill.exporter);
    direct__destroy(self);
    quota__destroy(self);
    free(self->mirrored);
    bytes_free(&self->relay_own);
    bytes_free(&self->stored_groups);
    free(self->table);
    free(self);
}

/* ---- Disk, time, rounds ---- */

void host_persisted(struct host *self, uint64_t ticket)
{
    uint64_t sequence = 0;
    while (self->ceiling_ticket_count > 0 && self->ceiling_tickets[self->ceiling_ticket_first].ticket <= ticket) {
        sequence = self->ceiling_tickets[self->ceiling_ticket_first].sequence;
        self->ceiling_ticket_first = (self->ceiling_ticket_first + 1) % 64;
        self->ceiling_ticket_count--;
    }
    if (self->marks.ticket != 0 && self->marks.ticket <= ticket)
        marks__persisted(self);
    if (self->erasing.ticket != 0 && self->erasing.ticket <= ticket)
        group__erase_noted(self);
    if (sequence != 0) {
        pairs_persisted(&self->pairs, sequence);
        self->next_tick_ns = 0; /* the acknowledgement of a ceiling is a beat's business */
    }
    for (struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next)
        replica__persisted(replica, ticket);
}

void host_progressed(struct host *self, const struct wal_progress *progress)
{
    host_persisted(self, progress->all);
    if (progress->others == progress->all)
        return;
    for (struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next)
        if (!wal_is_behind(progress, replica->group))
            replica__persisted(replica, progress->others);
}

void host_indexed(struct host *self, uint32_t group, uint64_t revision)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL) {
        image__indexed(self, group, revision);
        return;
    }
    versions_indexed(replica->versions, revision);
    if (trim_compact_upto(replica->versions) > replica->compacted)
        host__busy(replica);
}

static uint64_t heard_nodes(const struct host *self, uint64_t now)
{
    uint64_t heard = 0;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        const struct pairs_peer *peer = &self->pairs.peers[node];
        if (!self->peer_added[node])
            continue;
        if (pairs_alive(&self->pairs, node, peer->incarnation, now))
            heard ^= UINT64_C(0x9e3779b97f4a7c15) * (2u * node);
        if (pairs_answers(&self->pairs, node, now))
            heard ^= UINT64_C(0x9e3779b97f4a7c15) * (2u * node + 1);
    }
    return heard;
}

void host__beats_sent(struct host *self)
{
    if (self->next_tick_ns != self->beats_due_ns)
        return; /* it waits for something else */
    uint64_t due = self->groups_due_ns < self->all_due_ns ? self->groups_due_ns : self->all_due_ns;
    self->beats_due_ns = pairs_due_ns(&self->pairs);
    self->next_tick_ns = self->beats_due_ns < due ? self->beats_due_ns : due;
}

static void log_timeout(struct host *self)
{
    uint64_t timeout = self->pairs.timeout_ns, logged = self->timeout_logged_ns;
    if (logged != 0 && timeout < 2 * logged && 2 * timeout > logged)
        return;
    self->timeout_logged_ns = timeout;
    if (logged != 0)
        LOG_INFO("shard", "the peer timeout is now %llu ms; heartbeats were recently delayed by %llu ms",
                 (unsigned long long)(timeout / NS_PER_MS),
                 (unsigned long long)(self->pairs.delays.estimate_ns / NS_PER_MS));
}

void host_tick(struct host *self)
{
    clock__tick(self);
    if (host__turn(self) < self->next_tick_ns)
        return;
    uint64_t now = host__now(self), next = UINT64_MAX;
    pairs_tick(&self->pairs, now, host_time(self), &self->pairs_effects, &next);
    self->next_tick_ns = self->beats_due_ns = next;
    log_timeout(self);
    peers__carry_out(self);
    /* Groups watch each other through the beats of their nodes, so that a thousand idle ones need no timers: all are
     * looked at when a node has fallen silent, spoken again, or its leases have changed, and otherwise seldom. */
    uint64_t heard = heard_nodes(self, now);
    if (heard != self->heard || now >= self->all_due_ns) {
        self->heard = heard;
        self->all_due_ns = now + TICK_ALL_NS;
        for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
            range_walks__expire(replica, now);
        group__tick_all(self);
        return;
    }
    uint64_t due = self->groups_due_ns;
    if (due <= now)
        self->groups_due_ns = UINT64_MAX;
    for (struct replica *replica = due <= now ? self->replicas : NULL; replica != NULL; replica = replica->next) {
        if (replica->due_ns <= now)
            replica__tick(replica);
        retain__turn(replica, now);
        host__due(self, replica->due_ns);
    }
    host__due(self, self->groups_due_ns);
}

/* Stable indexes ride along in group commits, so that a restart applies what was chosen without asking anybody. */
static void note_stable(struct replica *self)
{
    uint64_t stable = self->paxos.stable;
    if (self->memory_only || stable == self->stable_noted)
        return;
    const struct wal_record record = {.type = WAL_STABLE, .group = self->group, .epoch = self->epoch, .ballot = stable};
    enum sluice_status status = self->host->env.persist(self->host->env.arg, &record);
    if (status != SLUICE_OK)
        self->host->env.fatal(self->host->env.arg, status, "cannot write the commit index to the WAL");
    self->stable_noted = stable;
}

uint64_t host__submit(struct host *self)
{
    bool dirty = self->ceilings_dirty || self->noted;
    for (struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next)
        if (replica->dirty) {
            dirty = true;
            note_stable(replica);
        }
    if (!dirty)
        return 0;
    self->noted = false;
    uint64_t ticket = self->env.persist_submit(self->env.arg);
    if (self->marks.ticket == HOST_MARKS_UNSUBMITTED)
        self->marks.ticket = ticket;
    for (struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next)
        if (replica->dirty)
            replica__submitted(replica, ticket);
    if (self->ceilings_dirty) {
        self->ceilings_dirty = false;
        if (self->ceiling_ticket_count == 64) {
            /* More group commits are under way than there is room for: the last one answers for this one too. */
            uint32_t last = (self->ceiling_ticket_first + 63) % 64;
            self->ceiling_tickets[last] = (struct host__ticket){.ticket = ticket, .sequence = self->ceiling_sequence};
        } else {
            uint32_t at = (self->ceiling_ticket_first + self->ceiling_ticket_count++) % 64;
            self->ceiling_tickets[at] = (struct host__ticket){.ticket = ticket, .sequence = self->ceiling_sequence};
        }
    }
    return ticket;
}

/* A follower that needs a lost entry gets a snapshot, as if the entry had been compacted. */
static void stop_replicating(struct replica *self, uint64_t revision)
{
    struct paxos_event event = {.type = PAXOS_EVENT_COMPACT, .index = revision};
    if (revision > self->paxos.compacted && revision <= self->paxos.stable)
        replica__step(self, &event, NULL, NULL);
}

/* Does it have nothing to propose but entries that may wait? Not where it should rather finish with its log. */
static bool can_wait(const struct replica *self)
{
    return self->queued_unhurried == self->queued_count && self->paxos.role == PAXOS_LEADER &&
           self->paxos.wanted == self->paxos.members.voters && paxos_room(&self->paxos) > 2 * self->queued_count;
}

static bool unhurried_are_due(const struct host *self, uint64_t now)
{
    const struct replica *replica = now < self->unhurried_due_ns ? self->busy : NULL;
    while (replica != NULL && (replica->memory_only || replica->queued_count == replica->queued_unhurried))
        replica = replica->busy_next;
    return replica != NULL || now >= self->unhurried_due_ns;
}

/* A ceiling that this round's entries have raised shares their sync, here and on the followers. At the next tick it
 * would get one of its own, for which the following entries would wait. */
static void announce_ceiling(struct host *self)
{
    uint64_t next = UINT64_MAX; /* a tick is due anyway */
    if (self->pairs.ceiling_wanted <= self->pairs.ceiling_own_pending)
        return;
    pairs_tick(&self->pairs, host__now(self), host_time(self), &self->pairs_effects, &next);
    peers__carry_out(self);
}

void host_flush(struct host *self)
{
    uint64_t now = host__turn(self);
    direct__finish(self);
    backlog__turn(self, now);
    if (self->scrub != NULL)
        scrub__turn(self, now);
    if (self->unhurried_due_ns != 0 && unhurried_are_due(self, now)) {
        self->unhurried_due_ns = 0;
        self->noted = self->noted || self->marks.ticket == HOST_MARKS_UNSUBMITTED;
    }
    for (struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next) {
        if (replica->bodies != NULL)
            bodies__pump(replica);
        if (replica->patches != NULL)
            patch__pump(replica);
        if (replica->queued_count > 0 && (self->unhurried_due_ns == 0 || !can_wait(replica)) &&
            (replica->paxos.wanted == replica->paxos.members.voters || !replica__pauses_for_members(replica)))
            replica__propose(replica);
        if (replica->shrink.running)
            shrink__pump(replica, now);
        if (replica->stepped)
            replica__propose_members(replica);
        if (replica->delivered != NULL)
            delivered__pump(replica);
    }
    if (self->refill.turns != NULL)
        snapshot__pump(self, now);
    if (self->image.readers != NULL)
        image__pump(self);
    for (struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next) {
        if (replica->waiting != NULL)
            read__waiting(replica, now);
        if (replica->readers != NULL)
            watch__pump(replica, now);
        if (replica->install.asker != 0 || replica->install.owed != 0)
            install__pump(replica);
        if (replica->repairs != NULL)
            stop_replicating(replica, repair__pump(replica, now));
        if (replica->gifts != NULL)
            repair__give(replica);
        if (replica->late != NULL)
            send__late(replica);
    }
    announce_ceiling(self);
    host__submit(self);
    for (struct replica **at = &self->busy; *at != NULL;) {
        struct replica *replica = *at;
        replica__compact(replica);
        retain__turn(replica, now);
        replica->busy = replica->queued_count > 0 || replica->waiting != NULL || replica->readers != NULL ||
                        replica->dirty || replica->ticket_count > 0 || replica->sendings != NULL ||
                        replica->repairs != NULL || replica->gifts != NULL || replica->late != NULL ||
                        replica->install.asker != 0 || replica->install.owed != 0 || patch__waiting(replica) ||
                        replica->delivered != NULL || replica->shrink.running ||
                        (replica->bodies != NULL && bodies__busy(replica)) || retain__next_ns(replica) != UINT64_MAX;
        if (replica->busy)
            at = &replica->busy_next;
        else
            *at = replica->busy_next;
    }
    if (self->quotas != NULL)
        quota__turn(self, now);
    trash_release_some(&self->trash, HOST__TRASH_STEPS);
}

uint64_t host_next_ns(const struct host *self)
{
    uint64_t next = trash_is_empty(&self->trash) ? self->next_tick_ns : 0;
    if (self->unhurried_due_ns != 0 && self->unhurried_due_ns < next)
        next = self->unhurried_due_ns;
    if (unfinished__next_ns(self) < next)
        next = unfinished__next_ns(self);
    if (self->quotas != NULL && quota__next_ns(self) < next)
        next = quota__next_ns(self);
    if (self->scrub != NULL && scrub__next_ns(self) < next)
        next = scrub__next_ns(self);
    if (self->image.readers != NULL && image__next_ns(self) < next)
        next = image__next_ns(self);
    for (const struct replica *replica = self->busy; replica != NULL; replica = replica->busy_next) {
        uint64_t watch = watch__next_ns(replica), snapshot = snapshot__next_ns(replica);
        if (replica->install.asker != 0)
            return 0;
        if (snapshot < next)
            next = snapshot;
        if (retain__next_ns(replica) < next)
            next = retain__next_ns(replica);
        if (replica->repairs != NULL && repair__next_ns(replica) < next)
            next = repair__next_ns(replica);
        if (replica->bodies != NULL && bodies__next_ns(replica) < next)
            next = bodies__next_ns(replica);
        if (replica->shrink.running && shrink__next_ns(replica) < next)
            next = shrink__next_ns(replica);
        if (watch < next)
            next = watch;
        /* What waits is looked at again whenever something happens; this bounds how late a deadline is noticed. */
        if (replica->waiting != NULL && next > host__now(self) + 5 * NS_PER_MS)
            next = host__now(self) + 5 * NS_PER_MS;
    }
    return next;
}

void host_each_group(const struct host *self, void (*each)(void *arg, const struct host_group_status *status),
                     void *arg)
{
    for (const struct replica *replica = self->replicas; replica != NULL; replica = replica->next) {
        struct host_group_status status = {
            .group = replica->group,
            .epoch = replica->epoch,
            .role = replica->paxos.role == PAXOS_LEADER     ? "leader"
                    : replica->paxos.role == PAXOS_FOLLOWER ? "follower"
                                                            : "candidate",
            .leader = replica->paxos.leader,
            .ballot = replica->paxos.promised,
            .stable = replica->paxos.stable,
            .last = replica->paxos.last,
            .purged_keys = floors_count(replica->versions),
        };
        status.members = replica->paxos.members.voters;
        status.settled = paxos_settled(&replica->paxos) && replica->members_map >= replica->moving;
        status.votes = !replica->paxos.options.amnesiac;
        const struct paxos *paxos = &replica->paxos;
        bool follows = replica__follows(replica, host__now(self));
        status.led = follows || replica->leading;
        status.lag = follows && paxos->leader_stable > paxos->stable ? paxos->leader_stable - paxos->stable : 0;
        status.learners = replica->paxos.role == PAXOS_LEADER ? paxos_learners(&replica->paxos) : 0;
        status.snapshot_to = snapshot__receivers(replica);
        status.applied = versions_applied(replica->versions, &status.time);
        if (replica->installing > status.applied && host__now(self) - replica->installing_ns < 5 * NS_PER_S) {
            status.installing = replica->installing;
            status.ingested = replica->install.begun && replica->install.position > status.applied
                                  ? replica->install.position
                                  : status.applied;
        }
        for (const struct host__reader *reader = replica->readers; reader != NULL; reader = reader->next)
            status.watches += !reader->is_feed;
        each(arg, &status);
    }
}

void host_figures(const struct host *self, struct host_figures *out)
{
    *out = self->figures;
    out->cache_hits = self->cache.hits;
    out->cache_misses = self->cache.misses;
    out->peer_timeout_ns = self->pairs.timeout_ns;
    out->volatile_bytes = self->budget.own.bytes;
}
