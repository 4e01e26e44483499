#include <criterion/criterion.h>

#include "node/disk/disk_speed.h"

static struct disk_speed disk;
static struct latency syncs;

static enum disk_speed_state after_syncs(unsigned count, uint64_t each_ms)
{
    for (unsigned i = 0; i < count; i++) {
        latency_add(&syncs, each_ms * NS_PER_MS);
        disk_speed_update(&disk, &syncs, 0, 0);
    }
    return disk.state;
}

Test(disk_speed, a_pause_counts_while_it_lasts_and_slowness_while_it_is_typical)
{
    cr_assert_eq(after_syncs(10, 99), DISK_SPEED_OK);
    disk_speed_update(&disk, &syncs, DISK_HUNG_NS - 1, 0);
    cr_assert_eq(disk.state, DISK_SPEED_SLOW);
    disk_speed_update(&disk, &syncs, DISK_HUNG_NS, 0);
    cr_assert_eq(disk.state, DISK_SPEED_HUNG);
    cr_assert_eq(after_syncs(1, 10000), DISK_SPEED_OK);
    cr_assert_eq(after_syncs(4, 250), DISK_SPEED_SLOW);
    cr_assert_eq(disk.sync_ns, 250 * NS_PER_MS);
    cr_assert_eq(after_syncs(4, 1), DISK_SPEED_OK);
}

Test(disk_speed, an_idle_node_forgets_slow_syncs)
{
    cr_assert_eq(after_syncs(4, 250), DISK_SPEED_SLOW);
    disk_speed_update(&disk, &syncs, 0, DISK_FORGET_NS);
    cr_assert_eq(disk.state, DISK_SPEED_OK);
}
