#include "core/shard/disk.h"

#include <string.h>
#include <sys/param.h>

#include "core/shard/quota__.h"
#include "core/versions/space.h"
#include "protocol/large.h"
#include "protocol/map.h"
#include "protocol/parked.h"
#include "protocol/run.h"

#define TELL_EVERY_NS    (500 * NS_PER_MS)
#define HEARD_NS         (5 * NS_PER_S)
#define DECLINE_PAUSE_NS (500 * NS_PER_MS) /* each response makes the leader send the entries again */
#define PATIENCE_NS_MIN  (10 * NS_PER_S)
#define REBUILT_PATIENCE 5u         /* times as long, for a replica whose rebuild did not fit either */
#define OUTDATED_BYTES   (4u << 20) /* a smaller replica is not worth erasing */
#define WRITE_COPIES     2u         /* in the WAL and in the storage engine */
#define QUOTA_SPARE      16u        /* a quota counts as used up within this part of its limit */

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
        if (tells && host_peer_version(self, node) >= PEER_VERSION_DISK)
            peers__send(self, node, &header, parts, 2);
        if (disk->pressure[node] != DISK_FREE && now >= disk->told_ns[node] + HEARD_NS)
            note(self, node, DISK_FREE);
    }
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

static bool fits(const struct host *self, uint64_t bytes)
{
    return self->disk.free_bytes == 0 || WRITE_COPIES * bytes <= self->disk.free_bytes;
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
        return "the leader's disk is nearly full, so that it takes no writes; free space or drop history";
    return quorum_below(self, limit) ? NULL
                                     : "too many replicas of this shard are down or have a nearly full disk; free "
                                       "space or drop history";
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

bool disk__trim_accept(struct replica *self, struct paxos_message *message, const struct entry *entries)
{
    if (own_pressure(self->host) < DISK_NO_REPLICATION || !is_data(self)) {
        self->disk.declined_ns = self->disk.outdated_ns = 0;
        return true;
    }
    const uint64_t now = host__turn(self->host);
    const bool same_leader = message->ballot == self->paxos.ballot;
    if (same_leader && self->disk.declined_ns != 0 && now < self->disk.declined_ns + DECLINE_PAUSE_NS)
        return false;
    /* An entry that cannot commit without this follower would block the deletes behind it. Its leader takes no more. */
    const bool needed = !quorum_below(self, DISK_NO_REPLICATION);
    const uint64_t held = same_leader ? self->paxos.match : self->paxos.stable;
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

bool disk__declines_snapshot(struct replica *self, const struct peer_snapshot *snapshot)
{
    if (own_pressure(self->host) < DISK_NO_REPLICATION || !is_data(self)) {
        self->disk.outdated_ns = 0;
        return false;
    }
    if (snapshot->type == PEER_SNAPSHOT_BEGIN)
        consider_erasing(self, snapshot->upto);
    return true;
}

uint64_t disk__outdated_before(const struct replica *self, uint16_t receiver)
{
    const struct paxos *paxos = &self->paxos;
    const uint64_t whole_from = versions_whole_from(self->versions);
    const uint64_t others = paxos->members.voters & ~paxos_mask(receiver);
    if (!self->leading || host_peer_version(self->host, receiver) < PEER_VERSION_DISK || paxos_mask_count(others) < 2 ||
        (voters_below(self, DISK_NO_PUTS) & others) != others)
        return 0;
    for (uint64_t rest = others & ~paxos_mask(paxos->options.node); rest != 0; rest &= rest - 1) {
        const struct paxos_follower *follower = &paxos->followers[__builtin_ctzll(rest)];
        if (follower->learner || follower->match + 1 < whole_from)
            return 0;
    }
    return whole_from;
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

/* Only a quota over the whole pool counts, so that one team cannot cost another its events. */
static bool quota_used_up(const struct replica *self)
{
    const struct host *host = self->host;
    const struct map *map = host->quotas == NULL || host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    const struct map_shard *shard = map == NULL ? NULL : map_shard_find(map, self->group);
    for (size_t i = 0; shard != NULL && i < host->quotas->count; i++) {
        const struct quota__account *account = &host->quotas->accounts[i];
        const uint64_t limit = account->quota.limits[QUOTA_BYTES];
        struct meter_usage used;
        if (limit != QUOTA_UNLIMITED && quota__part_of(account, self->group) != NULL &&
            strlen(map->pools[shard->pool].prefix) >= account->quota.prefix_size && quota__sum(account, &used) &&
            used.bytes >= limit - limit / QUOTA_SPARE)
            return true;
    }
    return false;
}

bool disk__overrules_lambdas(struct replica *self, struct disk__hold *hold, uint64_t time)
{
    const uint64_t now = host__turn(self->host);
    if (!(disk__pressed(self) && !quorum_below(self, DISK_NO_PUTS)) && !(time != 0 && quota_used_up(self))) {
        hold->since_ns = 0;
        return false;
    }
    if (hold->since_ns == 0 || hold->time != time) {
        hold->time = time;
        hold->since_ns = now;
    }
    return now >= hold->since_ns + patience_ns(self);
}
