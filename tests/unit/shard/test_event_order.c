/* Reads by event time under retention, against a model that remembers the removed versions. */
#include <criterion/criterion.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_order.h"
#include "protocol/map/map.h"
#include "tests/unit/shard/small.h"

#define WRITES 150U
#define KEPT   3U

static const struct slice key = {"key", 3};

static void start_node(uint16_t id)
{
    small_start(id);
    host_group_retain(small.nodes[id].host, 1, &(struct host_retention){.count = KEPT});
}

static void start(void)
{
    small_open(3);
    small.options.retain_kept_ns = 20 * SMALL_MS;
    small.options.window = 16;
    for (uint16_t id = 1; id <= 3; id++)
        start_node(id);
    small_wait_leader();
}

TestSuite(event_order, .fini = small_close);

static void put_at(uint64_t time)
{
    small.object_time = time;
    small_put("key", "x", 1);
    small_run(100 * SMALL_MS);
}

/* The version at an event time; 0: it is gone. */
static uint64_t read_at(uint16_t node, uint64_t time)
{
    struct version version;
    enum sluice_status status =
        versions_by_object_time(small_replica(node)->versions, key, time, UINT64_MAX, false, &version);
    if (status == SLUICE_GONE)
        return 0;
    cr_assert_eq(status, SLUICE_OK);
    uint64_t number = version.version;
    version_release(&version);
    return number;
}

static bool count_version(void *arg, const struct version *version)
{
    (void)version;
    ++*(uint64_t *)arg;
    return true;
}

static void check(uint16_t node, const uint64_t *times, uint64_t count, uint64_t time)
{
    uint64_t right = 0, from_then = 0, found = 0;
    for (uint64_t number = 1; number <= count; number++) {
        right = times[number] <= time && times[number] >= times[right] ? number : right;
        from_then += times[number] >= time;
    }
    bool certain = right + KEPT > count;
    for (uint64_t number = 1; number < right; number++)
        certain = certain && times[number] <= times[right];
    uint64_t got = read_at(node, time);
    cr_assert(got == right || (got == 0 && !certain), "at %lu of %lu versions: %lu, not %lu", time, count, got, right);
    const struct versions_timeline span = {.from = time, .to = UINT64_MAX};
    enum sluice_status status =
        versions_object_history(small_replica(node)->versions, key, &span, count_version, &found);
    cr_assert(status == SLUICE_OK ? found == from_then : status == SLUICE_GONE && !(certain && times[right] < time));
}

Test(event_order, a_read_is_never_wrong_and_a_kept_version_that_came_in_order_is_never_gone)
{
    uint64_t times[WRITES + 1] = {0}, highest = 100, seed = 7;
    start();
    const uint16_t absent = (uint16_t)(small_wait_leader() % 3 + 1);
    small_stop(absent);
    for (uint64_t count = 1; count <= WRITES; count++) {
        seed = seed * 6364136223846793005U + 1;
        /* At most two in a row are out of order. */
        times[count] = count % 3 == 1 ? highest + (seed >> 33) % 3 : highest - 3 + (seed >> 33) % 7;
        highest = times[count] > highest ? times[count] : highest;
        put_at(times[count]);
        for (uint64_t time = highest - 8; count > KEPT && time <= highest + 1; time++)
            check(small_wait_leader(), times, count, time);
    }
    start_node(absent);
    small_run(2000 * SMALL_MS);
    cr_assert_gt(small.nodes[absent].installed, 0);
    for (uint64_t time = highest - 8; time <= highest + 1; time++)
        check(absent, times, WRITES, time);
}

Test(event_order, the_order_is_recorded_only_once_the_log_says_so)
{
    /* Earlier releases logged this command, which does not start the order. */
    static const struct {
        struct wire_command command;
        struct wire_operation operation;
        [[gnu::nonstring]] char key[8];
    } old = {.command = {.version = 1, .kind = WIRE_COMMAND_CLOCK, .operation_count = 1, .size = sizeof(old)},
             .operation = {.kind = WIRE_PUT, .key_size = sizeof(old.key), .size = sizeof(old) - sizeof(old.command)},
             .key = "timeline"};
    small_open(3); /* without retention, which has entries of its own */
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    put_at(0);
    struct replica *leader = small_replica(small_wait_leader());
    cr_assert(replica__queue_own(leader, &old, sizeof(old), ENTRY_COMMAND));
    put_at(0);
    cr_assert(leader->machine->tracks_ahead && machine_order(leader->machine) == ORDER_UNTRACKED);
    put_at(1);
    for (uint16_t id = 1; id <= 3; id++)
        cr_assert_neq(machine_order(small_replica(id)->machine), ORDER_UNTRACKED);
    const uint64_t before = versions_applied(leader->versions, NULL);
    put_at(2);
    cr_assert_eq(versions_applied(leader->versions, NULL), before + 1, "the switch is logged once");
}

Test(event_order, the_leader_alone_counts_each_late_write)
{
    start();
    const uint16_t leader = small_wait_leader();
    host_group_lateness(small.nodes[leader].host, 1,
                        &(struct map_pool){.prefix = (char[]){""}, .lateness_ns = 1000 * SMALL_MS});
    put_at(host_time(small.nodes[leader].host));
    put_at(1);
    put_at(2);
    for (uint16_t id = 1; id <= 3; id++)
        cr_assert_eq(small.nodes[id].host->figures.late_writes, id == leader ? 2 : 0);
}
