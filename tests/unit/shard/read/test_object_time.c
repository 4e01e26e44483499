/* The object clock of a shard: which versions are late, and from when on an answer is fixed. */
#include <criterion/criterion.h>
#include <string.h>

#include "protocol/map/map.h"
#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

#define LATENESS (100 * SMALL_MS)

static void start(void)
{
    small_open(3);
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_wait_leader();
}

TestSuite(object_time, .init = start, .fini = small_close);

/* As the cluster map would. */
static void tell(uint64_t lateness)
{
    for (uint16_t id = 1; id <= 3; id++)
        if (small.nodes[id].up)
            host_group_lateness(small.nodes[id].host, 1,
                                &(struct map_pool){.prefix = (char[]){""}, .lateness_ns = lateness});
    small_run(50 * SMALL_MS);
}

static uint64_t now(void)
{
    return host_time(small.nodes[small_wait_leader()].host);
}

static void put_at(uint64_t object_time)
{
    small.object_time = object_time;
    small_put("cam", "frame", 5);
    small.object_time = 0;
    small_run(50 * SMALL_MS);
}

/* What the newest version is taken for, by every replica alike. */
static bool newest_is_late(void)
{
    uint32_t flags = 0;
    for (uint16_t id = 1; id <= 3; id++) {
        struct version version;
        if (!small.nodes[id].up)
            continue;
        cr_assert_eq(versions_latest(small_replica(id)->versions, (struct slice){"cam", 3}, false, &version),
                     SLUICE_OK);
        cr_assert(flags == 0 || flags == version.flags, "node %u has other flags: %x", id, version.flags);
        flags = version.flags;
        version_release(&version);
    }
    cr_assert(flags & VERSION_OBJECT_TIME);
    return (flags & VERSION_LATE) != 0;
}

/* The version that is shown at an object time; 0: none. */
static uint64_t shown(uint64_t at, bool *fixed)
{
    struct {
        struct wire_header header;
        struct wire_query query;
        [[gnu::nonstring]] char key[3];
    } message = {.header = {.magic = WIRE_MAGIC,
                            .version = WIRE_VERSION,
                            .type = WIRE_GET,
                            .body_size = sizeof(struct wire_query) + 3,
                            .request_id = 7,
                            .shard = 1},
                 .query = {.version = 1,
                           .flags = WIRE_QUERY_AT | WIRE_QUERY_OBJECT_CLOCK,
                           .key_size = 3,
                           .at = at,
                           .to = UINT64_MAX,
                           .length = UINT64_MAX},
                 .key = "cam"};
    static struct small_link link;
    memset(&link, 0, sizeof(link));
    host_client_message(small.nodes[small_wait_leader()].host, &link, &message,
                        sizeof(message.header) + message.header.body_size);
    small_run(400 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    *fixed = (link.header.flags & WIRE_FLAG_CLOSED) != 0;
    if (link.header.status == SLUICE_NOT_FOUND)
        return 0;
    cr_assert_eq(link.header.status, SLUICE_OK);
    return ((const struct wire_record *)(const void *)link.body)->version;
}

Test(object_time, without_a_lateness_nothing_is_late_and_nothing_fixed)
{
    bool fixed;
    put_at(now() - 3600 * 1000 * SMALL_MS);
    cr_assert_not(newest_is_late());
    cr_assert_eq(shown(now() - 1000 * SMALL_MS, &fixed), 1);
    cr_assert_not(fixed);
}

Test(object_time, every_replica_takes_the_same_versions_for_late)
{
    tell(LATENESS);
    put_at(now() - LATENESS / 2);
    cr_assert_not(newest_is_late());
    put_at(now() - LATENESS * 2);
    cr_assert(newest_is_late());
    put_at(now() + LATENESS);
    cr_assert_not(newest_is_late());
    /* Another leader, and a process that has read its state anew, go on in the same way. */
    uint16_t leader = small_wait_leader();
    small_stop(leader);
    small_run(1000 * SMALL_MS);
    put_at(now() - LATENESS * 2);
    cr_assert(newest_is_late());
    small_start(leader);
    small_run(1000 * SMALL_MS);
    cr_assert(newest_is_late());
}

Test(object_time, an_answer_is_fixed_once_the_lateness_has_passed_and_not_before)
{
    bool fixed;
    tell(LATENESS);
    uint64_t seen = now();
    put_at(seen);
    cr_assert_eq(shown(now() + 10 * LATENESS, &fixed), 1);
    cr_assert_not(fixed);
    small_run(LATENESS);
    cr_assert_eq(shown(seen, &fixed), 1);
    cr_assert(fixed);
    cr_assert_eq(shown(seen - 1, &fixed), 0);
    cr_assert(fixed, "that nothing was there is as fixed as what was");
}

Test(object_time, what_was_fixed_stays_though_the_pool_becomes_more_patient)
{
    bool fixed;
    tell(LATENESS);
    uint64_t seen = now();
    put_at(seen);
    small_run(2 * LATENESS);
    cr_assert_eq(shown(seen + 1, &fixed), 1);
    cr_assert(fixed);
    tell(100 * LATENESS);
    put_at(seen + 1);
    cr_assert(newest_is_late(), "an answer that was fixed would change");
    cr_assert_eq(shown(seen + 1, &fixed), 1);
    cr_assert(fixed);
    uint64_t later = now();
    small_run(5 * LATENESS);
    put_at(later);
    cr_assert_not(newest_is_late(), "the new lateness does not hold");
    cr_assert_eq(shown(later, &fixed), 3);
    cr_assert_not(fixed);
}
