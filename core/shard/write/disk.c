/* Gives up work in steps as a disk fills (docs/design/storage.md, "Full disks"). A node tells its peers its step, and:
 *
 * 1. refuses puts, and transfers leadership if a quorum has space;
 * 2. also refuses the writes of lambdas;
 * 3. as a follower, accepts no more values and falls behind, and rebuilds a replica that retention has passed;
 * 4. also refuses deletes. */
#include "core/shard/write/disk.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/replication/repair.h"
#include "core/shard/write/quota__.h"
#include "core/versions/step.h"
#include "core/versions/usage/space.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/run.h"
#include "protocol/large.h"
#include "protocol/map/map.h"

#define TELL_EVERY_NS    (500 * NS_PER_MS)
#define HEARD_NS         (5 * NS_PER_S)
#define DECLINE_PAUSE_NS (500 * NS_PER_MS) /* each response makes the leader send the entries again */
#define PATIENCE_NS_MIN  (10 * NS_PER_S)
#define REBUILT_PATIENCE 5u              /* times as long, for a replica whose rebuild did not fit either */
#define OUTDATED_BYTES   (4u << 20)      /* a smaller replica is not worth erasing */
#define WRITE_COPIES     2u              /* in the WAL and in the storage engine */
#define WRITE_SPARE      (24u << 20)     /* a large write leaves this much for the work that frees space */
#define QUOTA_SPARE      16u             /* a quota counts as used up within this part of its limit */
#define BACKLOG_PATIENCE 3u              /* times as long, for mirrors and backups, which depend on a network */
#define REFUSED_NS       (10 * NS_PER_S) /* a blocked lambda retries more often */
#define CHECK_PAUSE_NS   (10 * NS_PER_MS)
#define CHECK_VALID_NS   (60 * NS_PER_S) /* after the last snapshot that waited for it */

/* ---- The state of the nodes ---- */

static void note(struct host *self, uint16_t node, uint8_t pressure)
{
    struct disk__host *disk = &self->disk;
    disk->pressure[node] = pressure;
    disk->told_ns[node] = host__now(self);
    disk->full = pressure == DISK_FREE ? disk->full & ~paxos_mask(node) : disk->full | paxos_mask(node);
}

static enum disk_pressure own_pressure(const struct host *self)
{
    return (enum disk_pressure)self->disk.pressure[self->options.pairs.node];
}

void disk_report(struct host *self, enum disk_pressure pressure, uint64_t free_bytes)
{
    struct disk__host *disk = &self->disk;
    const uint16_t own = self->options.pairs.node;
    const uint64_t now = host__now(self), body = pressure;
    const bool tells =
        pressure != own_pressure(self) || (pressure != DISK_FREE && now >= disk->told_ns[own] + TELL_EVERY_NS);
    disk->free_bytes = free_bytes;
    if (tells)
        note(self, own, (uint8_t)pressure);
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        struct peer_header header = {.kind = PEER_DISK};
        struct slice parts[2] = {[1] = {&body, sizeof(body)}};
        if (node == own || !self->peer_added[node])
            continue;
        if (tells)
            peers__send(self, node, &header, parts, 2);
        if (disk->pressure[node] != DISK_FREE && now >= disk->told_ns[node] + HEARD_NS)
            note(self, node, DISK_FREE);
    }
}

uint64_t disk_unapplied_bytes(const struct host *self)
{
    return self->load_bytes - self->budget.load_bytes;
}

void disk__heard(struct host *self, uint16_t from, const void *data, size_t size)
{
    uint64_t pressure = UINT64_MAX;
    if (size == sizeof(pressure))
        memcpy(&pressure, data, size);
    if (pressure <= DISK_NO_DELETES)
        note(self, from, (uint8_t)pressure);
    else
        LOG_WARN("shard", "node %u sent a malformed disk report", from);
}

bool disk__pressed(const struct replica *self)
{
    const uint64_t nodes = self->paxos.members.voters | paxos_mask(self->host->options.pairs.node);
    return !self->memory_only && (self->host->disk.full & nodes) != 0;
}

/* The voters that are up, and whose pressure is below `limit`. */
static uint64_t voters_below(const struct replica *self, enum disk_pressure limit)
{
    const struct host *host = self->host;
    uint64_t found = 0;
    for (uint64_t rest = self->paxos.members.voters; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (host->disk.pressure[node] < limit &&
            (node == host->options.pairs.node || pairs_alive(&host->pairs, node, 0, host__now(host))))
            found |= paxos_mask(node);
    }
    return found;
}

static bool quorum_below(const struct replica *self, enum disk_pressure limit)
{
    return paxos_mask_count(voters_below(self, limit)) >= quorum_size(paxos_mask_count(self->paxos.members.voters));
}

/* How long space must stay short before a shard gives up data for it. */
static uint64_t patience_ns(const struct replica *self)
{
    return MAX(self->host->options.retain_kept_ns, PATIENCE_NS_MIN);
}

/* ---- Leaders ---- */

static bool key_starts_with(const struct wire_operation_view *view, const char *prefix)
{
    return view->operation->key_size > strlen(prefix) && memcmp(view->key, prefix, strlen(prefix)) == 0;
}

/* The collector of large objects updates an upload's record before it deletes the chunks. */
static bool frees_space(const struct wire_operation_view *view)
{
    struct large_record record;
    return view->operation->kind == WIRE_DELETE ||
           (key_starts_with(view, LARGE_POOL_PREFIX) && (view->operation->flags & WIRE_IF_VERSION) != 0 &&
            large_record_read(view->value, view->operation->value_size, &record));
}

/* The pressure from which a command that makes versions is refused. Lambdas outlast clients, since retention waits for
 * them. */
static enum disk_pressure limit_of(const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (wire_operation_next(command, &offset, &view))
        if (!frees_space(&view))
            return wire_run_of(command) != NULL || key_starts_with(&view, PARKED_PREFIX) ? DISK_NO_LAMBDAS
                                                                                         : DISK_NO_PUTS;
    return DISK_NO_DELETES;
}

static uint64_t space_for(uint64_t bytes)
{
    return WRITE_COPIES * bytes + MIN(bytes, WRITE_SPARE);
}

static bool fits(const struct host *self, uint64_t bytes)
{
    return self->disk.free_bytes == 0 || space_for(bytes) <= self->disk.free_bytes;
}

bool disk__has_spare(const struct replica *self, uint64_t bytes)
{
    return own_pressure(self->host) == DISK_FREE && fits(self->host, bytes + disk_unapplied_bytes(self->host));
}

/* Holds never yield to a full disk, so the operator must learn of them. */
static const char *explain(struct host *self, const char *cause)
{
    const struct map *map = self->env.map == NULL ? NULL : self->env.map(self->env.arg);
    if (map == NULL || map->hold_count == 0)
        return cause;
    (void)snprintf(self->disk.refusal, sizeof(self->disk.refusal),
                   "%s; the hold \"%s\"%s keeps old versions, see `sluice hold ls`", cause, map->holds[0].name,
                   map->hold_count > 1 ? ", among others," : "");
    return self->disk.refusal;
}

const char *disk__refusal(const struct replica *self, const struct wire_command *command)
{
    if (self->memory_only || (!disk__pressed(self) && fits(self->host, command->size)) ||
        !machine_makes_versions(command))
        return NULL;
    const enum disk_pressure limit = limit_of(command);
    /* A retry must get its first response. It is logged, so it needs some space. */
    if (own_pressure(self->host) < DISK_NO_DELETES && fits(self->host, command->size) &&
        machine_answered(self->machine, command))
        return NULL;
    if (own_pressure(self->host) >= limit || !fits(self->host, command->size))
        return explain(self->host,
                       "the leader's disk is nearly full, so it refuses writes; free space or drop history");
    if (quorum_below(self, limit))
        return NULL;
    return explain(self->host,
                   "too many replicas of this shard are down or have a nearly full disk; free space or drop history");
}

/* ---- Followers ---- */

static bool is_data(const struct replica *self)
{
    return !self->memory_only && self->machine != NULL;
}

static bool brings_values(const struct entry *entry)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    return entry->kind == ENTRY_COMMAND && entry->body != NULL &&
           wire_command_read(entry->body->data, entry->body->size, &command, &why) == SLUICE_OK &&
           machine_makes_versions(command) && limit_of(command) != DISK_NO_DELETES;
}

bool disk_too_small(const struct host *self, uint64_t free_bytes)
{
    return space_for(self->disk.declined_bytes) > free_bytes && host__now(self) < self->disk.declined_until_ns;
}

/* One large value can use up the whole reserve. The node then counts as full for long enough to erase the replica. */
static bool has_space(const struct replica *self, uint64_t bytes)
{
    struct host *host = self->host;
    if (fits(host, bytes))
        return own_pressure(host) < DISK_NO_REPLICATION;
    host->disk.declined_bytes = bytes;
    host->disk.declined_until_ns = host__now(host) + 2 * patience_ns(self);
    return false;
}

static uint64_t bytes_after(uint64_t held, const struct paxos_message *message, const struct entry *entries)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < message->entry_count; i++)
        if (message->first + i > held && entries[i].body != NULL)
            bytes += entries[i].body->size;
    return bytes;
}

bool disk__trim_accept(struct replica *self, struct paxos_message *message, const struct entry *entries)
{
    const bool same_leader = message->ballot == self->paxos.ballot;
    const uint64_t held = same_leader ? self->paxos.match : self->paxos.stable;
    if (!is_data(self) || has_space(self, bytes_after(held, message, entries))) {
        self->disk.declined_ns = self->disk.outdated_ns = 0;
        return true;
    }
    const uint64_t now = host__turn(self->host);
    if (same_leader && self->disk.declined_ns != 0 && now < self->disk.declined_ns + DECLINE_PAUSE_NS)
        return false;
    /* An entry that cannot commit without this follower would block the deletes behind it. Its leader takes no more. */
    const bool needed = !quorum_below(self, DISK_NO_REPLICATION);
    for (uint32_t i = 0; i < message->entry_count; i++) {
        const uint64_t index = message->first + i;
        if (index <= held || (needed && index > message->stable) || !brings_values(&entries[i]))
            continue;
        if (self->disk.declined_ns == 0)
            LOG_WARN("shard", "group=%u the disk is full: this replica falls behind until there is free space",
                     self->group);
        self->disk.declined_ns = now;
        message->entry_count = i;
    }
    return true;
}

/* The deletes that would free this replica's space lie behind values that it cannot store, and a snapshot needs space
 * beside the data that it replaces. Only erasing the replica ends that, and only while all the others are healthy. */
static void consider_erasing(struct replica *self, uint64_t leader_whole_from)
{
    struct host *host = self->host;
    const uint64_t now = host__turn(host);
    if (leader_whole_from <= versions_applied(self->versions, NULL) + 1) {
        self->disk.outdated_ns = 0;
        return;
    }
    if (self->disk.outdated_ns == 0)
        self->disk.outdated_ns = now;
    const uint64_t wait_ns = patience_ns(self) * (self->paxos.options.amnesiac ? REBUILT_PATIENCE : 1);
    if (now < self->disk.outdated_ns + wait_ns || host->disk.outdated != 0)
        return;
    self->disk.outdated_ns = now;
    if (versions_stores_at_least(self->versions, OUTDATED_BYTES))
        host->disk.outdated = self->group + 1;
}

bool disk__declines_snapshot(struct replica *self, const struct peer_snapshot *snapshot, size_t size)
{
    if (!is_data(self) || has_space(self, size)) {
        self->disk.outdated_ns = 0;
        return false;
    }
    if (snapshot->type == PEER_SNAPSHOT_BEGIN)
        consider_erasing(self, snapshot->upto);
    return true;
}

static bool awaits_check(const struct replica *self, uint16_t receiver)
{
    return self->leading && is_data(self) && self->host->disk.pressure[receiver] >= DISK_NO_REPLICATION;
}

static bool check_is_current(const struct replica *self)
{
    return self->disk.check_ns > self->led_ns && host__turn(self->host) < self->disk.check_ns + CHECK_VALID_NS;
}

static bool is_checked(const struct replica *self)
{
    return check_is_current(self) && self->disk.check_next > self->disk.check_end;
}

void disk__check_entries(struct replica *self, uint16_t receiver, struct versions_fetch **fetch)
{
    struct disk__replica *disk = &self->disk;
    const uint64_t now = host__turn(self->host);
    if (!awaits_check(self, receiver) || now < disk->check_ns + CHECK_PAUSE_NS)
        return;
    if (!check_is_current(self)) {
        disk->check_next = 1;
        disk->check_end = versions_applied(self->versions, NULL);
    }
    disk->check_ns = now;
    const uint64_t until_ns = host__now(self->host) + HOST__PAGE_NS;
    while (disk->check_next <= disk->check_end && host__now(self->host) < until_ns &&
           versions_step_begin(self->versions, *fetch)) {
        struct entry entry;
        uint64_t found = 0;
        enum sluice_status status = versions_next(self->versions, disk->check_next, &found);
        if (status == SLUICE_NOT_FOUND)
            disk->check_next = disk->check_end + 1;
        if (status == SLUICE_OK)
            status = repair__entry(self, found, &entry);
        (void)versions_step_end(self->versions, fetch);
        if (status == SLUICE_OK)
            buf_unref(entry.body);
        else if (status != SLUICE_GONE)
            return;
        disk->check_next = found + 1;
    }
}

uint64_t disk__check_next_ns(const struct replica *self, uint16_t receiver)
{
    return awaits_check(self, receiver) && !is_checked(self) ? self->disk.check_ns + CHECK_PAUSE_NS : UINT64_MAX;
}

uint64_t disk__outdated_before(const struct replica *self, uint16_t receiver)
{
    const struct paxos *paxos = &self->paxos;
    const uint64_t whole_from = versions_whole_from(self->versions);
    const uint64_t others = paxos->members.voters & ~paxos_mask(receiver);
    if (!self->leading || paxos_mask_count(others) < 2 || (voters_below(self, DISK_NO_PUTS) & others) != others)
        return 0;
    if (!is_checked(self))
        return 0;
    uint32_t copies = 1; /* of the committed log, without the receiver's */
    for (uint64_t rest = others & ~paxos_mask(paxos->options.node); rest != 0; rest &= rest - 1) {
        const struct paxos_follower *follower = &paxos->followers[__builtin_ctzll(rest)];
        if (follower->learner || follower->match + 1 < whole_from)
            return 0;
        copies += follower->match >= paxos->stable;
    }
    return copies >= quorum_size(paxos_mask_count(paxos->members.voters)) ? whole_from : 0;
}

bool disk_take_outdated(struct host *self, uint32_t *group)
{
    if (self->disk.outdated == 0)
        return false;
    *group = self->disk.outdated - 1;
    self->disk.outdated = 0;
    return true;
}

/* ---- Retention ---- */

static bool disks_are_full(const struct replica *self)
{
    return disk__pressed(self) && !quorum_below(self, DISK_NO_PUTS);
}

bool disk_blocks_puts(struct host *self)
{
    const struct replica *replica = self->disk.full != 0 ? self->replicas : NULL;
    while (replica != NULL && !disks_are_full(replica))
        replica = replica->next;
    if (replica == NULL || self->disk.blocked_ns == 0)
        self->disk.blocked_ns = replica == NULL ? 0 : host__now(self);
    return replica != NULL && host__now(self) >= self->disk.blocked_ns + patience_ns(replica);
}

struct disk__shortage disk__shortage(const struct replica *self)
{
    struct host *host = self->host;
    struct disk__shortage found = {.disks = disks_are_full(self)};
    const struct map *map = host->quotas == NULL || host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    const struct map_shard *shard = map == NULL ? NULL : map_shard_find(map, self->group);
    for (size_t i = 0; shard != NULL && i < host->quotas->count; i++) {
        const struct quota__account *account = &host->quotas->accounts[i];
        const struct quota__part *part = quota__part_of(account, self->group);
        const uint64_t limit = account->quota.limits[QUOTA_BYTES];
        struct meter_usage used;
        if (limit == QUOTA_UNLIMITED || part == NULL || part->reported.bytes == 0)
            continue;
        const bool refused =
            host__turn(host) < account->lambda_refused_ns + REFUSED_NS && account->lambda_refused_ns != 0;
        const bool used_up = quota__sum(account, &used) && used.bytes >= limit - limit / QUOTA_SPARE;
        found.lambda_refused |= refused;
        found.any_quota |= refused || used_up;
        found.pool_quota |= used_up && strlen(map->pools[shard->pool].prefix) >= account->quota.prefix_size;
    }
    return found;
}

/* For how long the reader has stood still under this leader while space was short. */
static uint64_t stalled_ns(const struct replica *self, struct disk__hold *hold, uint64_t position, bool is_short)
{
    const uint64_t now = host__turn(self->host);
    if (!is_short || hold->since_ns == 0 || hold->since_ns < self->led_ns || hold->position != position)
        *hold = (struct disk__hold){.position = position, .since_ns = is_short ? now : 0};
    return is_short ? now - hold->since_ns : 0;
}

bool disk__overrules(const struct replica *self, struct disk__hold *hold, uint64_t position, bool is_short)
{
    return stalled_ns(self, hold, position, is_short) >= patience_ns(self);
}

/* A reader that has yielded before gets no second wait, so a long outage stops the writers only once. */
bool disk__shortens(const struct replica *self, struct disk__backlog *backlog, uint64_t position)
{
    const uint64_t now = host__turn(self->host);
    const bool full = disks_are_full(self);
    if (backlog->hold.position != position)
        *backlog = (struct disk__backlog){0};
    const bool waited = stalled_ns(self, &backlog->hold, position, full) >= BACKLOG_PATIENCE * patience_ns(self);
    if (!full || !(backlog->step_ns == 0 ? waited : now >= backlog->step_ns + patience_ns(self) / 2))
        return false;
    backlog->step_ns = now;
    return true;
}
