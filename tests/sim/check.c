/* What must hold: agreement, rising times, closed time, one lease, and linearizable histories. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/common/common__.h"
#include "core/versions/rules/trimmed.h"
#include "tests/check/check.h"
#include "tests/sim/images/images.h"
#include "tests/sim/results/results.h"
#include "tests/sim/sim.h"
#include "tests/sim/workloads/bulk.h"
#include "tests/sim/workloads/cuts.h"
#include "tests/sim/workloads/delivered.h"
#include "tests/sim/workloads/frames.h"

static void check_entry(struct sim_node *node, uint32_t group, struct versions *versions, const struct entry *entry)
{
    struct sim_log *log = &sim.logs[group];
    const struct sim_chosen chosen = {.time = entry->time,
                                      .crc = entry->body == NULL ? 0 : crc32c(entry->body->data, entry->body->size),
                                      .kind = entry->kind};
    sim_frames_check(node, entry);
    if (entry->index <= log->count) {
        const struct sim_chosen *known = &log->entries[entry->index - 1];
        const bool trimmed = trim_is_trimmed(entry) && entry->index <= versions_gaps(versions); /* from a snapshot */
        if (known->time != chosen.time || (known->crc != chosen.crc && !trimmed) || known->kind != chosen.kind)
            sim_fail("agreement: node %u applied another entry at revision %llu of group %u", node->id,
                     (unsigned long long)entry->index, group);
        return;
    }
    if (entry->index != log->count + 1)
        sim_fail("node %u applied revision %llu of group %u before %llu was", node->id,
                 (unsigned long long)entry->index, group, (unsigned long long)log->count + 1);
    if (log->count > 0 && chosen.time <= log->entries[log->count - 1].time)
        sim_fail("time does not rise at revision %llu of group %u", (unsigned long long)entry->index, group);
    if (entry->index > log->closed_index && chosen.time <= log->closed_time)
        sim_fail("closed time: revision %llu of group %u has a time that was closed at revision %llu",
                 (unsigned long long)entry->index, group, (unsigned long long)log->closed_index);
    if (log->count == log->capacity) {
        log->capacity = log->capacity == 0 ? 256 : log->capacity * 2;
        log->entries = realloc(log->entries, log->capacity * sizeof(*log->entries));
    }
    log->entries[log->count++] = chosen;
    if (sim.results_run)
        sim_results_take(versions, entry);
    if (sim.images_run) {
        log->entries[log->count - 1].entry = *entry;
        if (entry->body != NULL)
            buf_ref(entry->body);
    }
    if (!sim.restoring)
        sim_model_take(versions, entry);
    if (entry->kind == ENTRY_MEMBERS) {
        struct entry_members body;
        if (!peer_members(entry, &body))
            sim_fail("revision %llu of group %u names members and is malformed", (unsigned long long)entry->index,
                     group);
        sim_members_chosen(group, body.voters);
    }
}

static void check_closed(struct sim_node *node, const struct replica *replica)
{
    struct sim_log *log = &sim.logs[replica->group];
    const struct paxos *paxos = &replica->paxos;
    if (paxos->closed_time <= log->closed_time)
        return;
    for (uint64_t index = paxos->closed_index + 1; index <= log->count; index++)
        if (log->entries[index - 1].time <= paxos->closed_time)
            sim_fail("closed time: node %u closed a time of group %u that revision %llu already has", node->id,
                     replica->group, (unsigned long long)index);
    log->closed_time = paxos->closed_time;
    log->closed_index = paxos->closed_index;
}

struct replica *sim_replica(const struct sim_node *node, uint32_t group)
{
    const bool is_discarded = group != MAP_GROUP && host_group_since(node->host, group) < sim.discarded;
    return is_discarded ? NULL : host__replica(node->host, group);
}

/* A node that has kept its promises never leads twice under one ballot. */
static void check_kept_apart(const struct sim_node *node, const struct replica *replica)
{
    const struct sim_node *other = &sim.nodes[replica->paxos.leader];
    if (!other->up || other->restores <= node->restores || other->life != 0 || replica->group == MAP_GROUP)
        return;
    const struct replica *leader = host__replica(other->host, replica->group);
    if (leader != NULL && leader->paxos.role == PAXOS_LEADER && leader->paxos.ballot == replica->paxos.ballot)
        sim_fail("restore: node %u has the discarded group %u, and follows the leader of the restored one", node->id,
                 replica->group);
}

void sim_check_node(struct sim_node *node)
{
    sim_delivered_look(node, false);
    for (const struct replica *each = node->host->replicas; sim.discarded != 0 && each != NULL; each = each->next)
        check_kept_apart(node, each);
    sim.looking = true;
    for (uint32_t group = 0; group <= sim.group_count; group++) {
        struct replica *replica = sim_replica(node, group);
        if (replica == NULL)
            continue;
        uint64_t applied = versions_applied(replica->versions, NULL);
        if (applied < node->checked[group])
            sim_fail("the stable prefix of node %u in group %u went back", node->id, group);
        for (uint64_t index = node->checked[group] + 1; index <= applied; index++) {
            struct entry entry;
            enum sluice_status status = versions_entry(replica->versions, index, &entry);
            /* A snapshot leaves out what carries no version; only what was chosen before can be in it. */
            if (status == SLUICE_GONE && (sim.behind_max != 0 || sim.retains || sim.is_target) &&
                index <= sim.logs[group].count)
                continue;
            if (status != SLUICE_OK)
                sim_fail("node %u has lost revision %llu of group %u: %s", node->id, (unsigned long long)index, group,
                         sluice_status_text(status));
            check_entry(node, group, replica->versions, &entry);
            buf_unref(entry.body);
        }
        if (node->checked[group] == 0 && applied > 0 && sim.discarded != 0 && group != MAP_GROUP)
            sim_reference_check(replica);
        node->checked[group] = applied;
        check_closed(node, replica);
        uint64_t closed = replica__closed_time(replica);
        if (closed < node->closed[group])
            sim_fail("the closed time of node %u in group %u went back", node->id, group);
        node->closed[group] = closed;
    }
    sim.looking = false;
}

enum sluice_status __real_versions_compact(struct versions *self, uint64_t upto);
enum sluice_status __wrap_versions_compact(struct versions *self, uint64_t upto);
/* What goes has been seen: a volatile pool with little memory may apply and drop entries within one round. */
enum sluice_status __wrap_versions_compact(struct versions *self, uint64_t upto)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        for (uint32_t group = 0; sim.nodes[id].up && group <= sim.group_count; group++) {
            const struct replica *replica = host__replica(sim.nodes[id].host, group);
            if (replica != NULL && replica->versions == self)
                sim_check_node(&sim.nodes[id]);
        }
    return __real_versions_compact(self, upto);
}

void sim_check_leases(void)
{
    if (sim.leases_off)
        return;
    for (uint32_t group = 0; group <= sim.group_count; group++) {
        uint32_t holder = 0;
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            const struct sim_node *node = &sim.nodes[id];
            const struct replica *replica = node->up ? sim_replica(node, group) : NULL;
            if (replica == NULL || sim.now < node->paused_until ||
                !paxos_lease_valid(&replica->paxos, sim_monotonic(node)))
                continue;
            if (holder != 0)
                sim_fail("nodes %u and %u hold the lease of group %u at once", holder, id, group);
            holder = id;
        }
    }
}

/* ---- Histories ---- */

static void add(struct check_history *history, const struct sim_operation *operation)
{
    static const enum check_kind kinds[] = {
        [SIM_PUT] = CHECK_PUT,       [SIM_PUT_IF] = CHECK_PUT_IF, [SIM_PUT_ABSENT] = CHECK_PUT_ABSENT,
        [SIM_DELETE] = CHECK_DELETE, [SIM_GET] = CHECK_GET,       [SIM_GET_AT] = CHECK_GET_AT};
    const struct check_operation item = {
        .kind = kinds[operation->kind],
        .outcome = operation->ended == 0 ? CHECK_UNKNOWN
                   : operation->failed   ? CHECK_FAILED
                                         : CHECK_OK,
        .key = operation->key,
        .client = operation->client,
        .line = history->count + 1,
        .start = operation->started,
        .end = operation->ended,
        .value = operation->value,
        .version = operation->ended == 0 ? 0 : operation->version,
        .seen = operation->ended != 0 && operation->seen && (operation->kind >= SIM_GET || operation->failed),
        .deleted = operation->deleted,
        .condition = operation->kind == SIM_PUT_IF ? operation->condition : 0,
        .at = operation->at,
        .time = operation->failed || operation->ended == 0 ? 0 : operation->time,
    };
    check_history_add(history, &item);
}

void sim_check_history(void)
{
    struct check_history history;
    struct check_result result;
    check_history_init(&history);
    for (size_t i = 0; i < sim.history_count; i++)
        add(&history, &sim.history[i]);
    for (uint32_t i = 0; i < SIM_CLIENTS_MAX; i++)
        if (sim.clients[i].now != NULL)
            add(&history, sim.clients[i].now);
    for (uint32_t i = 0; i < sim.user_count; i++)
        for (int k = 0; k < 2; k++) {
            const struct sim_operation *now = k == 0 ? sim.users[i].now : sim.users[i].pair;
            if (now != NULL)
                add(&history, now);
        }
    check_linearizable(&history, CHECK_STEPS_MAX, &result);
    if (result.verdict != CHECK_GOOD)
        sim_fail("the history is not good: %s (lines are those of --verbose)", result.text);
    sim.totals.operations = history.count;
    for (size_t i = 0; i < history.count; i++)
        sim.totals.unknown += history.operations[i].outcome == CHECK_UNKNOWN;
    check_history_free(&history);
}

static void check_temporal_read(struct versions *versions, const struct sim_operation *read)
{
    struct version version;
    char key[16];
    size_t size = sim_key_name(read->key, key);
    enum sluice_status status = versions_by_time(versions, (struct slice){key, size}, read->at, false, &version);
    if (status == SLUICE_GONE && sim.retains && read->at != sim.hold_time)
        return; /* retention may drop it, and never shows another one */
    uint64_t now = status == SLUICE_OK ? version.version : 0;
    if (status == SLUICE_OK)
        version_release(&version);
    if (now != read->version)
        sim_fail("key %u at one past time was version %llu when client %u asked, and is version %llu now", read->key,
                 (unsigned long long)read->version, read->client, (unsigned long long)now);
}

static void check_written(struct versions *versions, const struct sim_operation *write)
{
    struct version version;
    char key[16];
    size_t size = sim_key_name(write->key, key);
    enum sluice_status status =
        versions_by_version(versions, (struct slice){key, size}, write->version, true, &version);
    if (status == SLUICE_GONE && sim.retains)
        return;
    if (status != SLUICE_OK)
        sim_fail("durability: version %llu of key %u was acknowledged and is lost", (unsigned long long)write->version,
                 write->key);
    bool deleted = (version.flags & VERSION_TOMBSTONE) != 0;
    if (deleted != (write->kind == SIM_DELETE) ||
        (!deleted && sim_meaning(version.value, version.value_size) != write->value))
        sim_fail("durability: version %llu of key %u is not what was acknowledged", (unsigned long long)write->version,
                 write->key);
    version_release(&version);
}

static bool look(void *arg, const struct version *version)
{
    ++*(uint64_t *)arg;
    return version->value != NULL || (version->flags & VERSION_TOMBSTONE) != 0;
}

/* Whatever a replica shows in a key's history it has whole: nobody has dropped what a patch builds on. */
static void check_readable(const struct sim_node *node, uint32_t number)
{
    char key[16];
    uint64_t versions = 0;
    size_t size = sim_key_name(number, key);
    uint32_t group = sim_group_of(key, size);
    const struct versions_span span = {.version_to = UINT64_MAX, .time_to = UINT64_MAX, .values = true};
    if (!(sim_wanted(group) >> node->id & 1))
        return;
    enum sluice_status status =
        versions_history(host_group_versions(node->host, group), (struct slice){key, size}, &span, look, &versions);
    if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
        sim_fail("node %u shows a history of key %u that can't be read behind its %llu versions: %s", node->id, number,
                 (unsigned long long)versions, sluice_status_text(status));
}

/* A queued or retried write can commit long after the users have stopped. Its response and its watch events get this
 * long to arrive. The wait does not depend on what the watches have seen, so one that stalls still fails.
 * The map gets as long to record the end of a move. */
#define DELIVERY_NS (500 * NS_PER_MS)

static bool is_registered(uint32_t id)
{
    const struct map_node *node = map_node_find(sim.map, (uint16_t)id);
    return node->state == MAP_NODE_GONE ||
           (node->state == MAP_NODE_UP && node->incarnation == sim.nodes[id].incarnation);
}

bool sim_at_rest(void)
{
    for (uint32_t group = 0; group <= sim.group_count; group++)
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            if (sim.nodes[id].host == NULL)
                sim_fail("liveness: node %u has stopped by itself, long after the last fault", id);
            const struct replica *replica = host__replica(sim.nodes[id].host, group);
            if ((sim_wanted(group) >> id & 1) &&
                (replica == NULL || versions_applied(replica->versions, NULL) != sim.logs[group].count))
                return false;
        }
    /* A run of images ends so soon after its faults that a node's last pause can have delayed its registration. */
    for (uint32_t id = 1; sim.images_run && id <= sim.node_count; id++)
        if (!is_registered(id) || sim.nodes[id].map_seen != sim.map->epoch)
            return false;
    for (uint32_t group = 0; group <= sim.group_count; group++)
        if (sim_moving(group) || sim.now < sim.placement[group].changed_at + DELIVERY_NS)
            return false;
    return sim.now >= sim_model_changed_at() + DELIVERY_NS;
}

/* Everything that moved has arrived, everybody knows, and nobody holds what is another's. */
static void check_map_end(void)
{
    for (uint32_t group = 0; group <= sim.group_count; group++) {
        if (sim_moving(group))
            sim_fail("liveness: group %u is on its way still, long after the last fault: members %llx, wanted %llx",
                     group, (unsigned long long)sim.placement[group].members, (unsigned long long)sim_wanted(group));
        for (uint32_t id = 1; id <= sim.node_count; id++)
            if (!(sim_wanted(group) >> id & 1) && host_group_has(sim.nodes[id].host, group, NULL))
                sim_fail("liveness: node %u holds group %u still, long after it was to leave it", id, group);
    }
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct map_node *node = map_node_find(sim.map, (uint16_t)id);
        if (sim.nodes[id].map_seen != sim.map->epoch)
            sim_fail("liveness: node %u knows map %llu of %llu, long after the last fault", id,
                     (unsigned long long)sim.nodes[id].map_seen, (unsigned long long)sim.map->epoch);
        if (!is_registered(id))
            sim_fail("liveness: the map knows node %u as %s, start %llu of %llu", id, map_node_state_name(node->state),
                     (unsigned long long)node->incarnation, (unsigned long long)sim.nodes[id].incarnation);
    }
    if (sim.map->level != MAP_LEVEL)
        sim_fail("liveness: the cluster works at level %u, and all nodes understand %u", sim.map->level, MAP_LEVEL);
}

void sim_check_end(void)
{
    sim.looking = true; /* to the end of the run */
    if (sim_rollback_unnoticed())
        sim_fail("a node still votes from a rolled-back disk, long after the last fault");
    check_map_end();
    for (uint32_t group = 0; group <= sim.group_count; group++)
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            if (!(sim_wanted(group) >> id & 1))
                continue;
            if (!host_group_has(sim.nodes[id].host, group, NULL))
                sim_fail("node %u has not joined group %u", id, group);
            uint64_t applied = versions_applied(host__replica(sim.nodes[id].host, group)->versions, NULL);
            if (applied != sim.logs[group].count)
                sim_fail("liveness: node %u stands at revision %llu of %llu in group %u, long after the last fault", id,
                         (unsigned long long)applied, (unsigned long long)sim.logs[group].count, group);
        }
    for (uint32_t id = 1; id <= sim.node_count; id++)
        for (uint32_t key = 0; key < SIM_KEYS; key++)
            check_readable(&sim.nodes[id], key);
    sim_bulk_check_end();
    for (size_t i = 0; i < sim.history_count; i++) {
        const struct sim_operation *operation = &sim.history[i];
        if (operation->ended == 0 || operation->failed)
            continue;
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            struct versions *versions = host_group_versions(sim.nodes[id].host, operation->group);
            if (!(sim_wanted(operation->group) >> id & 1))
                continue;
            if (operation->kind <= SIM_DELETE)
                check_written(versions, operation);
            else if (operation->kind == SIM_GET_AT)
                check_temporal_read(versions, operation);
        }
    }
}
