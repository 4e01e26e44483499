/* Each storage node reports the sizes and the writes of its replicas to the map's replicas. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/cluster/balance/balance__.h"
#include "core/cluster/participant__.h"
#include "core/shard/refill/refill.h"
#include "protocol/map/barrier.h"

#define REPORT_EVERY_NS (30 * NS_PER_S)
#define REPEATS         10u /* after a change, because the measurement of sizes lags behind */
#define CHANGE_SHARE    64u /* of the stored bytes or of the free space */
#define CHANGE_BYTES    (UINT64_C(1) << 20)
#define LAG_MAX         1024u /* entries */

void balance_set_file_system(struct participant *self, uint64_t id)
{
    self->balance.file_system = id;
}

void usage__deinit(struct balance *self)
{
    for (size_t node = 0; node < TOPOLOGY_NODES_MAX; node++)
        free(self->reports[node]);
    free(self->shards);
}

void usage__message(struct participant *self, uint16_t from, const void *data, size_t size)
{
    struct usage_report *report = size < sizeof(*report) ? NULL : malloc(size);
    if (report != NULL)
        memcpy(report, data, size);
    if (report == NULL || report->count > size ||
        size != sizeof(*report) + report->count * sizeof(report->replicas[0])) {
        LOG_WARN("cluster", "dropped a usage report of %zu bytes from node %u", size, from);
        free(report);
        return;
    }
    free(self->balance.reports[from]);
    self->balance.reports[from] = report;
    self->balance.has_news = true;
}

struct reporting {
    struct participant *participant;
    const struct map *map;
    struct usage_report *report;
    uint64_t bytes;
    bool measured, unsettled;
};

static void add_replica(void *arg, const struct host_group_status *status)
{
    struct reporting *self = arg;
    const struct participant *node = self->participant;
    const struct map_shard *shard = map_shard_find(self->map, status->group);
    if (shard == NULL || shard->epoch != status->epoch)
        return;
    const bool votes = status->votes && (status->members & healing__bit(node->options.node)) != 0;
    const bool behind = !votes || status->installing != 0 || status->lag > LAG_MAX;
    ASSERT(self->report->count < self->map->shard_count);
    struct usage_replica *replica = &self->report->replicas[self->report->count++];
    *replica =
        (struct usage_replica){.shard = shard->id,
                               .flags = (votes ? USAGE_VOTES : 0U) |
                                        (behind && (status->led || status->installing != 0) ? USAGE_CATCHES_UP : 0U) |
                                        (strcmp(status->role, "leader") == 0 ? USAGE_LEADS : 0U),
                               .work = host_written_bytes(node->host, shard->id) + status->stable * USAGE_WRITE_COST};
    if (self->map->pools[shard->pool].kind == MAP_POOL_PERSISTENT)
        self->measured = self->measured && node->env.stored_bytes(node->env.arg, shard->id, &replica->bytes);
    self->bytes += replica->bytes;
    self->unsettled |= behind;
}

static bool replicas_can_move(const struct map *map)
{
    const uint32_t nodes = paxos_mask_count(replicas__usable(map));
    for (size_t i = 0; map->balancing && i < map->pool_count; i++)
        if (map->pools[i].kind == MAP_POOL_PERSISTENT && map->pools[i].replicas < nodes)
            return true;
    return false;
}

static bool has_changed(const struct balance *self, const struct map *map, uint64_t room)
{
    const uint64_t less = MIN(room, self->reported_room), change = MAX(room, self->reported_room) - less;
    return map->epoch != self->reported_epoch || (less == 0 && change != 0) ||
           change > MAX(CHANGE_BYTES, MIN(less, self->reported_bytes) / CHANGE_SHARE);
}

static void send_report(struct participant *self, const struct map *map, const struct usage_report *report)
{
    const size_t size = sizeof(*report) + report->count * sizeof(report->replicas[0]);
    for (uint16_t node = 1; node < TOPOLOGY_NODES_MAX; node++) {
        if (map_replica_find(&map->group, node) == NULL)
            continue;
        if (node == self->options.node)
            usage__message(self, node, report, size);
        else if (self->peers[node].up && self->peers[node].greeted)
            participant_send(self, node, EXCHANGE_USAGE, report, size);
    }
}

void usage__tick(struct participant *self, const struct map *map, uint64_t now)
{
    struct balance *balance = &self->balance;
    const uint64_t room = self->disk == PARTICIPANT_SOUND ? self->monitor.space.room_bytes : 0;
    if (balance->report_due_ns == 0)
        balance->report_due_ns = now + REPORT_EVERY_NS;
    if (barrier_holds(map) || self->options.compute || balance->file_system == 0 || self->disk == PARTICIPANT_DAMAGED ||
        paxos_mask_count(replicas__usable(map)) < 2)
        return;
    if (replicas_can_move(map) && has_changed(balance, map, room))
        balance->repeats = REPEATS;
    if (balance->repeats == 0 && now < balance->report_due_ns)
        return;
    struct usage_report *report = malloc(sizeof(*report) + map->shard_count * sizeof(report->replicas[0]));
    if (report == NULL)
        return;
    *report = (struct usage_report){map->epoch, now, balance->file_system, room, 0};
    struct reporting reporting = {.participant = self, .map = map, .report = report, .measured = true};
    host_each_group(self->host, add_replica, &reporting);
    if (reporting.measured) {
        send_report(self, map, report);
        balance->repeats = reporting.unsettled ? 1 : MAX(balance->repeats, 1) - 1;
        balance->report_due_ns = now + REPORT_EVERY_NS;
        balance->reported_epoch = map->epoch;
        balance->reported_room = room;
        balance->reported_bytes = reporting.bytes;
    }
    free(report);
}
