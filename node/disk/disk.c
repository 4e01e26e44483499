/* Measures the free disk space, and tells the shards and the storage engine how short it is. */
#include "core/shard/write/disk.h"

#include <sys/param.h>

#include "client/large/collect.h"
#include "core/base/panic.h"
#include "core/cluster/healing/monitor.h"
#include "core/versions/usage/space.h"
#include "node/lambda/lambda_env.h"
#include "node/node__.h"

#define LOOK_EVERY_NS NS_PER_S
/* A fast writer can use this much within a second, so a busy node then measures more often. */
#define NEAR_BYTES    (UINT64_C(4) << 30)
#define NEAR_EVERY_NS (2 * NS_PER_MS)
/* The parts of the reserve that lambdas and replication may use, and what a flush of deletes needs. */
#define LAMBDA_BYTES      (12u << 20)
#define REPLICATION_BYTES (16u << 20)
#define DELETE_BYTES      (8u << 20)

static enum disk_pressure pressure_of(uint64_t free_bytes, uint64_t reserve, uint64_t minimum)
{
    if (free_bytes < DELETE_BYTES)
        return DISK_NO_DELETES;
    if (free_bytes + REPLICATION_BYTES < reserve)
        return DISK_NO_REPLICATION;
    if (free_bytes + LAMBDA_BYTES < MAX(reserve, minimum / 2))
        return DISK_NO_LAMBDAS;
    return free_bytes < MAX(reserve, minimum) ? DISK_NO_PUTS : DISK_FREE;
}

static void set_full(struct node *self, bool full, uint64_t needed_bytes)
{
    if (full && !self->storage_full)
        LOG_WARN("node",
                 "this node is read-only: %llu MiB of the disk are free, and it needs %llu MiB besides the next write; "
                 "free space, shorten retention or remove a pool",
                 (unsigned long long)(self->free_bytes >> 20), (unsigned long long)(needed_bytes >> 20));
    else if (!full && self->storage_full)
        LOG_WARN("node", "this node accepts writes again: %llu MiB of the disk are free",
                 (unsigned long long)(self->free_bytes >> 20));
    self->storage_full = full;
    store_want_space(self->store, full);
    if (self->lambdas != NULL && !self->lambdas->closed && self->lambdas->collector != NULL)
        large_collector_hurry(self->lambdas->collector, full, disk_blocks_puts(self->host));
}

void node__measure_disk(struct node *self, uint64_t now)
{
    const bool regular = now >= self->space_at_ns;
    if (!regular && now < self->space_early_ns)
        return;
    if (regular)
        self->space_at_ns = now + LOOK_EVERY_NS;
    self->space_early_ns = self->space_at_ns;
    uint64_t total = 0, free_bytes = store_free_bytes(self->options.data_path, &total);
    if (total == 0)
        return;
    self->free_bytes = free_bytes;
    self->total_bytes = total;
    const struct store_space space = store_space(self->store);
    const uint64_t minimum = total / 100 * self->options.free_percent_min, segment = wal_next_bytes(self->wal);
    const uint64_t reserve = space.reserve_bytes - MIN(space.reserve_bytes, space.compacting_bytes) + segment;
    free_bytes -= MIN(free_bytes, space.queued_bytes + disk_unapplied_bytes(self->host));
    if (free_bytes < MAX(reserve, minimum) + NEAR_BYTES)
        self->space_early_ns = now + NEAR_EVERY_NS;
    enum disk_pressure pressure = pressure_of(free_bytes, reserve, minimum);
    if (disk_too_small(self->host, free_bytes))
        pressure = MAX(pressure, DISK_NO_REPLICATION);
    /* Only a regular measurement ends the refusals, so that the state does not flicker. */
    if (pressure == DISK_FREE &&
        (space.low || wal_full(self->wal) || store_full(self->store) || (self->storage_full && !regular)))
        pressure = DISK_NO_PUTS;
    if (regular && pressure != DISK_FREE && segment != 0 && wal_has_old_segments(self->wal))
        store_flush(self->store); /* the WAL can then recycle a segment instead of creating one */
    set_full(self, pressure != DISK_FREE,
             MAX(MAX(reserve, space.reserve_bytes), minimum) + self->free_bytes - free_bytes);
    disk_report(self->host, pressure, free_bytes);
    ASSERT(pressure != DISK_FREE || free_bytes >= MAX(reserve, minimum));
    self->room_bytes = pressure == DISK_FREE ? free_bytes - MAX(reserve, minimum) : 0;
    if (self->participant != NULL)
        monitor_set_space(self->participant, (struct node_space){self->room_bytes, total});
}
