/* Leaders enforce quotas across shards and nodes, and keep the count through changes of leader and restarts. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/shard/write/quota.h"
#include "protocol/map/quota.h"
#include "small.h"

#define VALUE_BYTES   72u
#define VERSION_BYTES (VALUE_BYTES + METER_VERSION_BYTES)

static const char value[VALUE_BYTES];
static char root[] = "";
static uint32_t numbers[] = {1, 2};
static struct map_pool pool = {.prefix = root, .shards = numbers, .shard_count = 2};
static struct map_shard shards[] = {{.id = 1, .epoch = 1}, {.id = 2, .epoch = 1}};
static struct map_quota quotas[2];
static struct map map = {.pools = &pool, .pool_count = 1, .shards = shards, .shard_count = 2, .quotas = quotas};

/* Node 1 prefers to lead shard 1, and the last node shard 2. */
static void start(uint16_t id)
{
    struct host_group second = {.group = 2, .epoch = 1, .replica_count = small.count};
    for (uint16_t i = 0; i < (uint16_t)small.count; i++)
        second.replicas[i] = (uint16_t)(small.count - i);
    small_start(id);
    cr_assert_eq(quota_follow(small.nodes[id].host, &map), SLUICE_OK);
    cr_assert_eq(host_group_add(small.nodes[id].host, &second), SLUICE_OK);
}

static void open_cluster(uint16_t count)
{
    small_open(count);
    for (uint16_t id = 1; id <= count; id++)
        start(id);
    small_run(1000 * SMALL_MS);
}

static void set_quota(size_t at, const char *prefix, uint64_t bytes, uint64_t objects)
{
    quotas[at] = (struct map_quota){.prefix_size = strlen(prefix), .id = at + 1, .limits = {bytes, objects}};
    memcpy(quotas[at].prefix, prefix, strlen(prefix));
    map.quota_count = at + 1 > map.quota_count ? at + 1 : map.quota_count;
    for (uint16_t id = 1; id <= (uint16_t)small.count; id++)
        cr_assert_eq(quota_follow(small.nodes[id].host, &map), SLUICE_OK);
    small_run(100 * SMALL_MS);
}

static uint16_t leader_of(uint32_t shard)
{
    for (int tries = 0; tries < 5000; tries++, small_run(SMALL_MS))
        for (uint16_t id = 1; id <= (uint16_t)small.count; id++)
            if (small.nodes[id].up && host__replica(small.nodes[id].host, shard)->leading)
                return id;
    cr_assert_fail("shard %u has no leader", shard);
    return 0;
}

static struct small_link link;

/* Waits for the reply and for the next report. */
static enum sluice_status change(uint32_t shard, const char *key, enum wire_operation_kind kind)
{
    uint16_t leader = leader_of(shard);
    link = (struct small_link){0};
    small.shard = shard;
    small_send_operation(leader, &link, key, (struct wire_operation){.kind = (uint8_t)kind}, value,
                         kind == WIRE_PUT ? VALUE_BYTES : 0, 0);
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    bool quota = link.header.status == SLUICE_STORAGE_FULL && (link.header.flags & WIRE_FLAG_QUOTA) != 0;
    return quota ? SLUICE_QUOTA_EXCEEDED : (enum sluice_status)link.header.status;
}

static void expect_everywhere(uint64_t bytes, uint64_t objects)
{
    for (uint16_t id = 1; id <= (uint16_t)small.count; id++) {
        struct meter_usage usage;
        if (!small.nodes[id].up)
            continue;
        cr_assert(quota_usage(small.nodes[id].host, "farm", &usage), "node %u", id);
        cr_assert(usage.bytes == bytes && usage.objects == objects, "node %u: %llu bytes, %llu objects", id,
                  (unsigned long long)usage.bytes, (unsigned long long)usage.objects);
    }
}

Test(quota, bytes_are_summed_over_the_leaders_and_the_refusal_has_the_figures)
{
    open_cluster(3);
    cr_assert_neq(leader_of(1), leader_of(2));
    cr_assert_eq(change(1, "farm/earlier", WIRE_PUT), SLUICE_OK);
    set_quota(0, "farm", UINT64_C(3) * VERSION_BYTES, QUOTA_UNLIMITED);
    cr_assert_eq(change(2, "farm/a", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(2, "farm/a", WIRE_PUT), SLUICE_OK);
    uint64_t last = small_replica(leader_of(1))->paxos.last;
    cr_assert_eq(change(1, "farm/b", WIRE_PUT), SLUICE_QUOTA_EXCEEDED);
    cr_assert_not_null(strstr((char *)link.body, "farm allows 600 bytes; 600 are in use and this write needs 200"));
    cr_assert_eq(small_replica(leader_of(1))->paxos.last, last);
    cr_assert_eq(change(1, "farmland/b", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(1, "farm", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(2, "farm/a", WIRE_DELETE), SLUICE_OK);
    expect_everywhere(3 * VERSION_BYTES + METER_VERSION_BYTES, 1);
    small_close();
}

Test(quota, nested_limits_on_objects_all_apply_and_allow_overwriting)
{
    open_cluster(3);
    set_quota(0, "farm", QUOTA_UNLIMITED, 2);
    set_quota(1, "farm/barn", QUOTA_UNLIMITED, 1);
    cr_assert_eq(change(1, "farm/barn/a", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(2, "farm/barn/b", WIRE_PUT), SLUICE_QUOTA_EXCEEDED);
    cr_assert_eq(change(2, "farm/c", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(1, "farm/barn/a", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(1, "farm/barn/a", WIRE_DELETE), SLUICE_OK);
    cr_assert_eq(change(1, "farm/d", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(2, "farm/barn/b", WIRE_PUT), SLUICE_QUOTA_EXCEEDED);
    cr_assert_not_null(strstr((char *)link.body, "quota of farm allows 2 objects"));
    small_close();
}

Test(quota, writes_in_flight_on_one_node_never_exceed_the_limit)
{
    static struct small_link links[40];
    uint32_t accepted = 0;
    open_cluster(1);
    set_quota(0, "farm", UINT64_C(10) * VERSION_BYTES, QUOTA_UNLIMITED);
    for (uint32_t i = 0; i < 40; i++) {
        small.shard = 1 + i % 2;
        small.nodes[1].stalled = i >= 4;
        small_send_write(1, &links[i], "farm/a", value, sizeof(value), 0);
        small_run(i % 3 == 0 ? SMALL_MS : 0);
    }
    small.nodes[1].stalled = false;
    small_run(50 * SMALL_MS);
    for (uint32_t i = 0; i < 40; i++) {
        cr_assert(links[i].replies == 1 &&
                  (links[i].header.status == SLUICE_OK || links[i].header.status == SLUICE_BUSY));
        accepted += links[i].header.status == SLUICE_OK;
    }
    for (; change(1, "farm/a", WIRE_PUT) == SLUICE_OK; accepted++)
        cr_assert_lt(accepted, 10);
    cr_assert_eq(accepted, 10);
    small_close();
}

Test(quota, a_retry_of_the_write_that_filled_it_gets_its_first_response)
{
    open_cluster(1);
    set_quota(0, "farm", VERSION_BYTES, 1);
    small.client = 7;
    small.sequence = 1;
    cr_assert_eq(change(1, "farm/a", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(1, "farm/a", WIRE_PUT), SLUICE_OK);
    cr_assert(link.header.flags & WIRE_FLAG_REPLAYED);
    small.sequence = 2;
    cr_assert_eq(change(1, "farm/a", WIRE_PUT), SLUICE_QUOTA_EXCEEDED);
    expect_everywhere(VERSION_BYTES, 1);
    small_close();
}

Test(quota, the_count_survives_a_change_of_leader_and_a_restart_of_all_nodes)
{
    open_cluster(3);
    set_quota(0, "farm", UINT64_C(2) * VERSION_BYTES, QUOTA_UNLIMITED);
    cr_assert_eq(change(1, "farm/a", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(2, "farm/b", WIRE_PUT), SLUICE_OK);
    small_stop(leader_of(1));
    cr_assert_eq(change(1, "farm/c", WIRE_PUT), SLUICE_QUOTA_EXCEEDED);
    expect_everywhere(UINT64_C(2) * VERSION_BYTES, 2);

    for (uint16_t id = 1; id <= 3; id++)
        if (small.nodes[id].up)
            small_stop(id);
    for (uint16_t id = 1; id <= 3; id++)
        start(id);
    enum sluice_status status = SLUICE_BUSY;
    for (int tries = 0; tries < 100 && status == SLUICE_BUSY; tries++)
        status = change(1, "farm/c", WIRE_PUT);
    cr_assert_eq(status, SLUICE_QUOTA_EXCEEDED);
    expect_everywhere(UINT64_C(2) * VERSION_BYTES, 2);
    small_close();
}

Test(quota, a_shard_that_leaves_the_map_or_loses_its_epoch_no_longer_counts)
{
    struct meter_usage usage;
    open_cluster(3);
    set_quota(0, "farm", QUOTA_UNLIMITED, QUOTA_UNLIMITED);
    cr_assert_eq(change(1, "farm/a", WIRE_PUT), SLUICE_OK);
    cr_assert_eq(change(2, "farm/b", WIRE_PUT), SLUICE_OK);
    shards[1].epoch = 2;
    set_quota(0, "farm", QUOTA_UNLIMITED, QUOTA_UNLIMITED);
    cr_assert_not(quota_usage(small.nodes[1].host, "farm", &usage));
    cr_assert_eq(usage.objects, 1);
    map.shard_count = pool.shard_count = 1;
    set_quota(0, "farm", QUOTA_UNLIMITED, QUOTA_UNLIMITED);
    expect_everywhere(VERSION_BYTES, 1);
    small_close();
}

Test(quota, a_malformed_report_changes_nothing)
{
    const struct peer_quota reports[2] = {{.quota = 1, .epoch = 1, .bytes = 999, .shard = 2, .counted = 1},
                                          {.quota = 9, .epoch = 1, .bytes = 999, .shard = 2, .counted = 1}};
    open_cluster(3);
    set_quota(0, "farm", QUOTA_UNLIMITED, QUOTA_UNLIMITED);
    quota__heard(small.nodes[1].host, 3, reports, sizeof(reports[0]) + 1);
    quota__heard(small.nodes[1].host, 3, &reports[1], sizeof(reports[1]));
    expect_everywhere(0, 0);
    small_close();
}

Test(quota, a_large_quiet_prefix_is_counted_again_as_soon_as_retention_removes_a_version)
{
    struct versions_retention retention = {0};
    const uint64_t count = 4000;
    open_cluster(1);
    small.nodes[1].host->options.retain_kept_ns = SMALL_MS;
    small.shard = 1;
    for (uint64_t i = 0; i < count; i++) {
        small_send_write(1, &link, "farm/a", value, sizeof(value), 0);
        small_run(i % 50 == 49 ? SMALL_MS : 0);
    }
    set_quota(0, "farm", 2 * count * VERSION_BYTES, QUOTA_UNLIMITED);
    small_run(1100 * SMALL_MS);
    expect_everywhere(count * VERSION_BYTES, 1);
    versions_retention_rule(&retention, host_time(small.nodes[1].host), 1);
    versions_retain(small_replica(1)->versions, &retention);
    cr_assert_eq(change(1, "elsewhere", WIRE_PUT), SLUICE_OK);
    expect_everywhere(VERSION_BYTES, 1);
    small_close();
}
