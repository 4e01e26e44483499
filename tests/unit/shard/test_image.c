/* A node during and after the restore of an image: writes that race with its start, and the age of restored data. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/image/image.h"
#include "protocol/backup/image.h"
#include "tests/unit/shard/small.h"

constexpr uint64_t S = NS_PER_S;

TestSuite(shard_image, .fini = small_close);

static uint16_t start(uint16_t count)
{
    small_open(count);
    for (uint16_t id = 1; id <= count; id++)
        small_start(id);
    return small_wait_leader();
}

static void follow(uint16_t id, struct map_image image)
{
    (void)image_follow(small.nodes[id].host, &(struct map){.epoch = 2, .image = image});
}

static void close_store(uint16_t id)
{
    follow(id, (struct map_image){.phase = MAP_IMAGE_CLOSED, .since = 2});
}

/* The node's response to a restore that has closed the store, and asks whether it is empty. */
static enum sluice_status check(uint16_t id)
{
    struct small_link link = {0};
    const struct {
        struct wire_header header;
        struct image_order order;
    } request = {{.magic = WIRE_MAGIC,
                  .version = WIRE_VERSION,
                  .type = WIRE_IMAGE_LOAD,
                  .flags = WIRE_FLAG_ADMIN,
                  .map_epoch = 2,
                  .body_size = sizeof(request.order)},
                 {.step = IMAGE_CHECK}};
    host_client_message(small.nodes[id].host, &link, &request, sizeof(request));
    cr_assert_eq(link.replies, 1);
    return link.header.status;
}

Test(shard_image, a_write_after_the_store_has_closed_is_refused)
{
    struct small_link link = {0};
    const uint16_t leader = start(3);
    cr_assert_eq(check(leader), SLUICE_AGAIN, "the node does not have the map yet");
    close_store(leader);
    small_send_write(leader, &link, "key", "1", 1, 0);
    small_run(50 * SMALL_MS);
    cr_assert_eq(link.header.status, SLUICE_BUSY);
    cr_assert_eq(check(leader), SLUICE_OK);
}

Test(shard_image, a_write_that_is_under_way_as_the_store_closes_refuses_the_restore)
{
    struct small_link link = {0};
    const uint16_t leader = start(3);
    for (uint16_t id = 1; id <= 3; id++)
        small.nodes[id].stalled = true;
    small_send_write(leader, &link, "key", "1", 1, 0);
    close_store(leader);
    cr_assert_eq(check(leader), SLUICE_AGAIN, "it is queued");
    small_run(10 * SMALL_MS);
    cr_assert_eq(link.replies, 0);
    cr_assert_eq(check(leader), SLUICE_AGAIN, "it is in the log");
    for (uint16_t id = 1; id <= 3; id++)
        small.nodes[id].stalled = false;
    small_run(10 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    cr_assert_eq(check(leader), SLUICE_CONFLICT);
}

/* The original ran for 100 s, was down for 100 s, and ran for 50 s up to its image, a day before the present. */
static struct map_image image_of_yesterday(void)
{
    const uint64_t at = small.wall - 86'400 * S;
    return (struct map_image){
        .since = 2, .at_ns = at, .span_count = 2, .spans = {{at - 250 * S, at - 150 * S}, {at - 50 * S, at}}};
}

Test(shard_image, nothing_ages_between_the_image_and_the_end_of_its_restore)
{
    struct host *host = small.nodes[start(1)].host;
    struct map_image image = image_of_yesterday();
    image.phase = MAP_IMAGE_PAUSED;
    follow(1, image);
    small_run(5 * S);
    cr_assert_eq(clock__before(host, 10 * S), image.at_ns - 10 * S);
    cr_assert_eq(clock__before(host, 60 * S), image.at_ns - 160 * S, "the original's downtime still is no age");
    cr_assert_eq(clock__before(host, 200 * S), image.at_ns - 300 * S);
}

static bool oldest_is_deleted(void)
{
    struct version latest;
    cr_assert_eq(versions_latest(small_replica(1)->versions, (struct slice){"0", 1}, false, &latest), SLUICE_OK);
    const bool deleted = (latest.flags & VERSION_TOMBSTONE) != 0;
    version_release(&latest);
    return deleted;
}

Test(shard_image, a_size_limit_deletes_no_object_until_the_restore_has_ended)
{
    static const char value[1000];
    struct host *host = small.nodes[start(1)].host;
    for (char key[] = "0"; key[0] < '5'; key[0]++)
        small_put(key, value, sizeof(value));
    follow(1, (struct map_image){.phase = MAP_IMAGE_PAUSED, .since = 2});
    host_group_retain(host, 1, &(struct host_retention){.max_bytes = 3 * sizeof(value), .map_epoch = 2});
    small_run(5 * S);
    cr_assert_not(oldest_is_deleted());
    follow(1, (struct map_image){.since = 2});
    cr_assert(small_until(oldest_is_deleted, 5 * S));
}

Test(shard_image, ages_go_on_from_the_image_once_the_store_runs)
{
    struct host *host = small.nodes[start(1)].host;
    struct map_image image = image_of_yesterday();
    small_run(5 * S);
    image.resumed_ns = host_time(host);
    follow(1, image);
    small_run(4 * S);
    cr_assert_float_eq((double)(clock__before(host, S) - image.resumed_ns), 3e9, 1e7);
    cr_assert_float_eq((double)(image.at_ns - clock__before(host, 10 * S)), 6e9, 1e7);
}

Test(shard_image, an_idempotency_key_outlives_the_downtime_of_a_restore)
{
    struct small_link link = {0};
    start(1);
    small.keyed = true;
    small_put("key", "1", 1);
    const uint64_t at = host_time(small.nodes[1].host);
    small_stop(1);
    small.wall += 86'400 * S;
    small_start(1);
    small_wait_leader();
    follow(1, (struct map_image){.since = 2, .at_ns = at, .resumed_ns = host_time(small.nodes[1].host)});
    small.keyed = false;
    small_put("other", "x", 1);
    small.keyed = true;
    small_send_write(1, &link, "key", "1", 1, 0);
    small_run(50 * SMALL_MS);
    cr_assert(link.replies == 1 && (link.header.flags & WIRE_FLAG_REPLAYED) != 0);
}

Test(shard_image, a_replica_takes_no_entry_from_the_other_side_of_a_restore)
{
    const uint16_t other = (uint16_t)(start(3) % 3 + 1);
    small_run(100 * SMALL_MS);
    const uint64_t last = small_replica(other)->paxos.last;
    small.nodes[other].host->restores = 1;
    small_put("key", "1", 1);
    small_run(S);
    cr_assert_eq(small_replica(other)->paxos.last, last);
    small.nodes[other].host->restores = 0;
    small_put("key", "2", 1);
    small_run(S);
    cr_assert_geq(small_replica(other)->paxos.last, last + 2);
}

static bool is_forgotten(uint32_t group)
{
    const struct small_node *node = &small.nodes[1];
    for (size_t i = 0; i < node->record_count; i++)
        if (node->records[i].type == WAL_FORGET && node->records[i].group == group)
            return true;
    return false;
}

Test(shard_image, a_wal_that_has_lost_the_record_of_a_restore_brings_no_discarded_entry_back)
{
    const struct map_image restored = {.since = 2, .restores = 1};
    struct store *store = NULL;
    char error[256] = "";
    cr_assert_eq(store_open(&(struct store_options){.path = "/image", .memory = true}, &store, error, sizeof(error)),
                 SLUICE_OK, "%s", error);
    small_open(1);
    small.stores[1] = store;
    small_start(1);
    const struct host_group other = {.group = 2, .epoch = 1, .replicas = {1}, .replica_count = 1};
    cr_assert_eq(host_group_add(small.nodes[1].host, &other), SLUICE_OK);
    small_run(1000 * SMALL_MS);
    for (int i = 0; i < 3; i++)
        small_put("key", "old", 3);
    const size_t before = small.nodes[1].record_count;
    follow(1, restored);
    cr_assert(small_replica(1) == NULL && store_restores(store) == 1 && is_forgotten(1) && is_forgotten(2));

    small_stop(1);
    small.nodes[1].record_count = before;
    small_start(1);
    cr_assert_eq(small_replica(1)->paxos.last, 0);
    follow(1, restored);
    cr_assert(is_forgotten(2), "the WAL would keep the entries of a shard that is not opened");
    cr_assert(image_follow(small.nodes[1].host, &(struct map){.epoch = 1}), "an older map opens no shard");
    small_stop(1);
    store_close(store);
}
