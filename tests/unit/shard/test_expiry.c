/* Expiry and purges in a small cluster, in memory and over a store; and what a replica that was away makes of them. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/versions/versions__.h"
#include "protocol/query/layout__.h"
#include "protocol/release.h"
#include "tests/unit/shard/stalls.h"

#define VALUE_BYTES 872 /* counts as 1,000 */
#define COST        (VALUE_BYTES + MACHINE_VERSION_COST)

static const char value[8 * VALUE_BYTES];

static void open_cluster(uint32_t nodes, bool stores)
{
    small_open(nodes);
    small.options.retain_kept_ns = 100 * SMALL_MS;
    small.options.behind_max = 20;
    small.options.scan_keys_max = 7;
    for (uint16_t id = 1; id <= (uint16_t)nodes; id++) {
        char path[32], error[300] = "";
        (void)snprintf(path, sizeof(path), "/expiry-%u", id);
        const struct store_options options = {.path = path, .memory = true};
        if (stores)
            cr_assert_eq(store_open(&options, &small.stores[id], error, sizeof(error)), SLUICE_OK, "%s", error);
        small_start(id);
    }
    small_wait_leader();
}

static void close_cluster(void)
{
    struct store *stores[3] = {small.stores[1], small.stores[2], small.stores[3]};
    small_close();
    for (int i = 0; i < 3; i++)
        if (stores[i] != NULL)
            store_close(stores[i]);
}

TestSuite(expiry, .fini = close_cluster);
TestSuite(purge, .fini = close_cluster);

static void set_policy(struct host_retention wanted)
{
    for (uint16_t id = 1; id <= (uint16_t)small.count; id++)
        if (small.nodes[id].up)
            host_group_retain(small.nodes[id].host, 1, &wanted);
}

static const char *frame(unsigned number)
{
    static char key[16];
    (void)snprintf(key, sizeof(key), "frame%04u", number);
    return key;
}

static struct slice slice_of(const char *key)
{
    return (struct slice){key, strlen(key)};
}

static bool is_live(uint16_t id, const char *key)
{
    struct version version;
    if (versions_latest(small_replica(id)->versions, slice_of(key), false, &version) != SLUICE_OK)
        return false;
    version_release(&version);
    return (version.flags & VERSION_TOMBSTONE) == 0;
}

/* Whatever retention says, and not counting a store's cache. Number 0: any version. */
static bool is_stored(uint16_t id, const char *key, uint64_t number)
{
    struct versions *versions = small_replica(id)->versions;
    struct version version;
    enum sluice_status status = versions->stored == NULL ? SLUICE_OK : store__drain(versions->stored);
    cr_assert_eq(status, SLUICE_OK);
    if (versions->stored == NULL)
        status = versions_here(versions, slice_of(key), number, UINT64_MAX, &version);
    else if (number == 0)
        status = cold_latest(versions->cold, 1, slice_of(key), false, &version);
    else
        status = cold_by_version(versions->cold, 1, slice_of(key), number, false, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status == SLUICE_OK;
}

static enum sluice_status read_version(uint16_t id, const char *key, uint64_t number)
{
    struct version version;
    enum sluice_status status = versions_by_version(small_replica(id)->versions, slice_of(key), number, true, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status;
}

static enum sluice_status remove_key(const char *key, uint8_t flags)
{
    static struct small_link link;
    memset(&link, 0, sizeof(link));
    small_send_operation(small_wait_leader(), &link, key, (struct wire_operation){.kind = WIRE_DELETE, .flags = flags},
                         "", 0, 0);
    for (int i = 0; i < 1000 && link.replies == 0; i++)
        small_run(SMALL_MS);
    cr_assert_eq(link.replies, 1);
    return (enum sluice_status)link.header.status;
}

static uint64_t time_now(void)
{
    uint64_t time = 0;
    (void)versions_applied(small_replica(small_wait_leader())->versions, &time);
    return time;
}

/* ---- Expiry ---- */

Test(expiry, it_is_reported_as_stalled_while_its_deletes_cannot_commit)
{
    open_cluster(1, false);
    set_policy((struct host_retention){.ttl_ns = 500 * SMALL_MS, .map_epoch = 1});
    small_put("once", value, 1);
    cr_assert_not(small_stalls(1, ACTIVITY_EXPIRY, ""));
    small.nodes[1].stalled = true;
    small_run(600 * SMALL_MS);
    cr_assert(small_stalls(1, ACTIVITY_EXPIRY, "to commit its deletes"));
    small.nodes[1].stalled = false;
    cr_assert_not(small_stalls(1, ACTIVITY_EXPIRY, ""));
    cr_assert_not(is_live(1, "once"));
}

Test(expiry, the_ttl_counts_from_the_latest_write)
{
    open_cluster(3, false);
    set_policy((struct host_retention){.ttl_ns = 500 * SMALL_MS, .map_epoch = 1});
    small_put("once", value, 1);
    small_put("again", value, 1);
    small_run(400 * SMALL_MS);
    small_put("again", value, 1);
    cr_assert(is_live(small_leader(), "once"));
    small_run(300 * SMALL_MS);
    for (uint16_t id = 1; id <= 3; id++)
        cr_assert(!is_live(id, "once") && is_live(id, "again"));
    small_run(400 * SMALL_MS);
    cr_assert_not(is_live(small_leader(), "again"));
}

Test(expiry, a_write_that_overtakes_the_delete_stays_and_stops_no_other_delete)
{
    struct small_link link = {0};
    open_cluster(3, false);
    small_put("a", value, 1);
    small_put("b", value, 1);
    small_run(600 * SMALL_MS);
    small_send_write(small_leader(), &link, "a", value, 2, 0);
    set_policy((struct host_retention){.ttl_ns = 500 * SMALL_MS, .map_epoch = 1});
    small_run(100 * SMALL_MS);
    cr_assert(is_live(small_leader(), "a") && !is_live(small_leader(), "b"));
}

Test(expiry, a_stream_of_new_keys_runs_in_bounded_memory)
{
    open_cluster(1, false);
    set_policy((struct host_retention){.max_bytes = 20 * COST, .map_epoch = 1});
    uint64_t held[2] = {0};
    for (unsigned i = 0; i < 3000; i++) {
        small_put(frame(i), value, VALUE_BYTES);
        small_run(4 * SMALL_MS);
        uint64_t bytes = versions_hot_bytes(small_replica(1)->versions);
        held[i / 1500] = bytes > held[i / 1500] ? bytes : held[i / 1500];
    }
    small_run(50 * SMALL_MS);
    for (unsigned i = 0; i < 3000; i++)
        cr_assert_eq(is_live(1, frame(i)), i >= 2980, "%s", frame(i));
    cr_assert_lt(held[1], held[0] + held[0] / 10, "%lu bytes, then %lu", held[0], held[1]);
    cr_assert_not(is_stored(1, frame(2000), 0), "the tombstone is still there");
}

Test(expiry, overwriting_one_key_evicts_no_other)
{
    open_cluster(1, false);
    set_policy((struct host_retention){.max_bytes = 3 * COST, .map_epoch = 1});
    small_put("quiet", value, VALUE_BYTES);
    for (unsigned i = 0; i < 100; i++) {
        small_put("busy", value, VALUE_BYTES);
        small_run(5 * SMALL_MS);
    }
    cr_assert(is_live(1, "quiet"));
    cr_assert_eq(read_version(1, "busy", 1), SLUICE_GONE, "history did not give way");
}

Test(expiry, the_last_object_stays_even_if_it_exceeds_the_limit)
{
    open_cluster(1, false);
    set_policy((struct host_retention){.max_bytes = 2 * COST, .map_epoch = 1});
    small_put("small", value, 1);
    small_put("large", value, sizeof(value));
    small_run(2000 * SMALL_MS);
    cr_assert(!is_live(1, "small") && is_live(1, "large"));
    small_put("next", value, 1);
    small_run(50 * SMALL_MS);
    cr_assert(!is_live(1, "large") && is_live(1, "next"));
}

Test(expiry, a_limit_on_a_full_pool_keeps_the_newest_objects_across_a_failover)
{
    open_cluster(3, true);
    for (unsigned i = 0; i < 100; i++)
        small_put(frame(99 - i), value, VALUE_BYTES);
    set_policy((struct host_retention){.max_bytes = 30 * COST, .map_epoch = 1});
    small_run(200 * SMALL_MS);
    small_stop(small_leader());
    small_put("newest", value, VALUE_BYTES);
    small_run(200 * SMALL_MS);
    for (unsigned i = 0; i < 100; i++)
        cr_assert_eq(is_live(small_leader(), frame(i)), i < 29, "%s", frame(i));
}

Test(expiry, a_leader_with_an_old_map_does_not_apply_a_limit_that_was_lifted)
{
    const struct host_retention before = {.ttl_ns = 2000 * SMALL_MS, .map_epoch = 1};
    open_cluster(3, false);
    uint16_t leader = small_leader(), stale = (uint16_t)(leader % 3 + 1);
    set_policy(before);
    small_put("key", value, 1);
    host_group_retain(small.nodes[leader].host, 1, &(struct host_retention){.map_epoch = 2});
    small_run(50 * SMALL_MS);
    host_group_transfer(small.nodes[leader].host, 1, stale);
    small_run(4000 * SMALL_MS);
    cr_assert_eq(small_leader(), stale);
    cr_assert(is_live(stale, "key"));
}

Test(expiry, an_idle_pool_drops_its_last_tombstones_and_then_logs_nothing)
{
    open_cluster(1, false);
    set_policy((struct host_retention){.ttl_ns = 1000 * SMALL_MS, .age_ns = 100 * SMALL_MS, .map_epoch = 1});
    for (unsigned i = 0; i < 100; i++) {
        small_put(frame(i), value, 1);
        small_run(5 * SMALL_MS);
    }
    small_run(2000 * SMALL_MS);
    struct versions *versions = small_replica(1)->versions;
    struct version version;
    uint64_t applied = versions_applied(versions, NULL);
    cr_assert_eq(versions_latest(versions, slice_of(frame(99)), false, &version), SLUICE_NOT_FOUND);
    small_run(2000 * SMALL_MS);
    cr_assert_eq(versions_applied(versions, NULL), applied);
}

Test(expiry, clients_cannot_pose_as_expiry)
{
    open_cluster(1, false);
    small_put("key", value, 1);
    cr_assert_eq(remove_key("key", WIRE_EXPIRED), SLUICE_INVALID);
}

/* ---- A replica that was away while tombstones came and went ---- */

static uint16_t away;

static bool caught_up(void)
{
    uint16_t leader = small_leader();
    return leader != 0 && versions_applied(small_replica(away)->versions, NULL) == small_replica(leader)->paxos.stable;
}

static void run_until_unstored(uint16_t id, const char *key, uint64_t number)
{
    for (int i = 0; is_stored(id, key, number); i++) {
        cr_assert_lt(i, 5000, "%s is still stored on node %u", key, id);
        small_run(10 * SMALL_MS);
    }
}

static bool lose_heartbeats(struct small_frame *sent)
{
    struct peer_header header;
    memcpy(&header, sent->data, sizeof(header));
    return sent->from != away || header.kind != PEER_PAIRS;
}

/* `unheard`: the replica's first heartbeat comes late, to a leader that has had none since its own start. */
static void deleted_objects_stay_deleted(bool stores, bool unheard)
{
    open_cluster(3, stores);
    set_policy((struct host_retention){.age_ns = 100 * SMALL_MS, .map_epoch = 1});
    for (unsigned i = 0; i < 60; i++)
        small_put(frame(i), value, 10);
    small_run(50 * SMALL_MS);
    uint16_t leader = small_leader();
    away = (uint16_t)(leader % 3 + 1);
    small_cut_off(away);
    small.nodes[leader].host->cache.bytes_max = 1; /* the leader sends what its store has */
    for (unsigned i = 0; i < 60; i++)
        if (i % 6 != 0)
            cr_assert_eq(remove_key(frame(i), 0), SLUICE_OK);
    uint64_t deleted_at = time_now();
    for (unsigned i = 0; is_stored(leader, frame(59), 0); i++) {
        cr_assert_lt(i, 5000, "the tombstones stay while a replica is away");
        small_put("filler", value, 10);
        small_run(10 * SMALL_MS);
    }
    small_put(frame(1), value, 20);
    memset(small.cut, 0, sizeof(small.cut));
    if (unheard) {
        small.nodes[leader].host->peer_version[away] = 0;
        small.filter = lose_heartbeats;
        small_run(3000 * SMALL_MS);
        small.filter = NULL;
    }
    cr_assert(small_until(caught_up, 30000 * SMALL_MS));
    cr_assert_gt(small.nodes[away].installed, 0);
    for (unsigned i = 0; i < 60; i++)
        cr_assert_eq(is_live(away, frame(i)), i % 6 == 0 || i == 1, "%s", frame(i));
    struct version version;
    cr_assert_eq(read_version(away, frame(1), 1), SLUICE_GONE);
    cr_assert_neq(versions_by_time(small_replica(away)->versions, slice_of(frame(1)), deleted_at, false, &version),
                  SLUICE_OK);
    run_until_unstored(away, frame(59), 0);
}

Test(expiry, a_snapshot_brings_no_deleted_object_back_in_memory)
{
    deleted_objects_stay_deleted(false, false);
}

Test(expiry, a_snapshot_brings_no_deleted_object_back_over_a_store)
{
    deleted_objects_stay_deleted(true, false);
}

Test(expiry, a_snapshot_brings_no_deleted_object_back_before_the_first_heartbeat)
{
    deleted_objects_stay_deleted(true, true);
}

Test(expiry, a_malformed_page_of_survivors_is_refused)
{
    struct {
        struct survivors_head head;
        uint8_t keys[6];
    } page = {.head = {.safe_time = UINT64_MAX}, .keys = {1, 0, 'b', 1, 0, 'a'}};
    const size_t sizes[] = {0, sizeof(page.head) - 1, sizeof(page.head) + 1, sizeof(page.head) + 2,
                            sizeof(page.head) + sizeof(page.keys)};
    open_cluster(1, false);
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++)
        cr_assert_eq(survivors_take(small_replica(1)->versions, 1, (struct slice){&page, sizes[i]}, 10),
                     SLUICE_INVALID);
}

/* ---- Purges ---- */

static void versions_leave_every_replica(bool stores)
{
    open_cluster(3, stores);
    for (unsigned i = 0; i < 5; i++) {
        small_put("secret", value, VALUE_BYTES);
        small_put("other", value, VALUE_BYTES);
    }
    small_run(50 * SMALL_MS);
    away = (uint16_t)(small_leader() % 3 + 1);
    small_cut_off(away);
    small_put("secret", value, VALUE_BYTES);
    cr_assert_eq(remove_key("secret", WIRE_PURGE), SLUICE_OK);
    cr_assert_eq(read_version(small_leader(), "secret", 6), SLUICE_GONE);
    small_put("secret", value, 1);
    small_run(100 * SMALL_MS);
    memset(small.cut, 0, sizeof(small.cut));
    cr_assert(small_until(caught_up, 30000 * SMALL_MS));
    cr_assert_gt(small.nodes[away].installed, 0);
    for (uint16_t id = 1; id <= 3; id++) {
        for (uint64_t number = 1; number <= 8; number++)
            cr_assert_eq(read_version(id, "secret", number), number < 7 ? SLUICE_GONE : SLUICE_OK);
        cr_assert_eq(read_version(id, "other", 1), SLUICE_OK);
    }
    for (uint16_t id = 1; id <= 3; id++) {
        run_until_unstored(id, "secret", 5);
        cr_assert_not(is_stored(id, "secret", 1));
    }
}

Test(purge, versions_leave_every_replica_in_memory)
{
    versions_leave_every_replica(false);
}

Test(purge, versions_leave_every_replica_over_a_store)
{
    versions_leave_every_replica(true);
}

Test(purge, takes_a_deleted_key_but_not_an_unknown_one)
{
    open_cluster(1, false);
    small_put("key", value, 1);
    cr_assert_eq(remove_key("key", 0), SLUICE_OK);
    cr_assert_eq(remove_key("key", WIRE_PURGE), SLUICE_OK);
    cr_assert_eq(remove_key("key", WIRE_PURGE), SLUICE_OK);
    cr_assert_eq(read_version(1, "key", 1), SLUICE_GONE);
    cr_assert_eq(floors_count(small_replica(1)->versions), 1);
    cr_assert_eq(remove_key("unknown", WIRE_PURGE), SLUICE_NOT_FOUND);
}

Test(purge, is_refused_only_where_a_hold_keeps_a_value)
{
    open_cluster(1, false);
    small_put("held", value, 1);
    const uint64_t hold = time_now();
    set_policy((struct host_retention){.holds = &hold, .hold_count = 1, .map_epoch = 1});
    small_put("later", value, 1);
    cr_assert_eq(remove_key("held", WIRE_PURGE), SLUICE_CONFLICT);
    cr_assert(is_live(1, "held"));
    cr_assert_eq(remove_key("later", WIRE_PURGE), SLUICE_OK);
    set_policy((struct host_retention){.map_epoch = 2});
    cr_assert_eq(remove_key("held", WIRE_PURGE), SLUICE_OK);
}

Test(purge, has_a_limit_that_retention_lifts)
{
    open_cluster(1, false);
    small_put("key", value, 1);
    struct versions *versions = small_replica(1)->versions;
    for (unsigned i = 0; i < FLOORS_MAX; i++) {
        const struct floor_mark mark = {.number = 1, .revision = UINT32_MAX + (uint64_t)i, .time = time_now()};
        cr_assert_eq(floors_put(versions, slice_of(frame(i)), &mark), SLUICE_OK);
    }
    cr_assert_eq(remove_key("key", WIRE_PURGE), SLUICE_CONFLICT);
    cr_assert(is_live(1, "key"));
    set_policy((struct host_retention){.age_ns = 100 * SMALL_MS, .map_epoch = 1});
    small_run(500 * SMALL_MS);
    cr_assert_eq(remove_key("key", WIRE_PURGE), SLUICE_OK);
    cr_assert_eq(floors_count(versions), FLOORS_MAX);
}

static void start_watch(struct small_link *link, const char *key, uint64_t from, uint16_t operation)
{
    struct {
        struct wire_header header;
        struct wire_query query;
        char key[8];
    } request = {.header = {.magic = WIRE_MAGIC,
                            .version = WIRE_VERSION,
                            .type = WIRE_WATCH,
                            .body_size = (uint32_t)(sizeof(request.query) + strlen(key)),
                            .request_id = 1,
                            .shard = 1},
                 .query = {.version = 1,
                           .kind = WIRE_PATTERN_KEY,
                           .key_size = (uint16_t)strlen(key),
                           .from = from,
                           .operation = operation}};
    memcpy(request.key, key, strlen(key));
    host_client_message(small.nodes[1].host, link, &request, sizeof(request.header) + request.header.body_size);
    small_run(5 * SMALL_MS);
}

Test(purge, ends_only_the_watches_that_would_miss_an_event)
{
    static struct small_link live, slow, replay, resumed, unrelated;
    open_cluster(1, false);
    start_watch(&live, "secret", 0, 0);
    small_put("secret", value, 1);
    uint64_t revision = versions_applied(small_replica(1)->versions, NULL);
    small_run(5 * SMALL_MS);
    small.pending = UINT64_MAX;
    start_watch(&slow, "secret", revision, 0);
    cr_assert_eq(remove_key("secret", WIRE_PURGE), SLUICE_OK);
    small.pending = 0;
    start_watch(&replay, "secret", 1, 0);
    start_watch(&resumed, "secret", revision, 1);
    start_watch(&unrelated, "other", 1, 0);
    cr_assert(slow.replies == 1 && slow.header.status == SLUICE_GONE);
    cr_assert(replay.replies == 1 && replay.header.status == SLUICE_GONE);
    cr_assert(live.replies == 0 && resumed.replies == 0 && unrelated.replies == 0);
}
