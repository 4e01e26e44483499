/* Wrong clocks in a shard: steps of the nodes' clocks, and object times in the future. */
#include <criterion/criterion.h>
#include <string.h>

#include "tests/unit/shard/small.h"

#define HOUR (3600 * NS_PER_S)
#define YEAR (8760 * HOUR)

static void start_node(uint16_t id, uint64_t count, uint64_t age_ns)
{
    small_start(id);
    host_group_retain(small.nodes[id].host, 1, &(struct host_retention){.count = count, .age_ns = age_ns});
}

static void start(uint32_t nodes, uint64_t count, uint64_t age_ns)
{
    small_open(nodes);
    small.options.retain_kept_ns = 100 * SMALL_MS;
    for (uint32_t id = 1; id <= nodes; id++)
        start_node((uint16_t)id, count, age_ns);
    small_wait_leader();
}

TestSuite(shard_clock, .fini = small_close);

static struct versions *versions(void)
{
    return small_replica(small_wait_leader())->versions;
}

static uint64_t now(void)
{
    return host_time(small.nodes[small_wait_leader()].host);
}

static enum sluice_status version_status(const char *key, uint64_t number)
{
    struct version version;
    enum sluice_status status =
        versions_by_version(versions(), (struct slice){key, strlen(key)}, number, false, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status;
}

Test(shard_clock, history_expires_at_its_real_age_across_a_step)
{
    for (uint32_t nodes = 1; nodes <= 3; nodes += 2) {
        start(nodes, 0, 12 * NS_PER_S);
        small_put("key", "1", 1);
        small_put("key", "2", 1);
        small.wall += YEAR;
        small_run(11 * NS_PER_S);
        cr_assert_geq(now(), small.wall + small.now, "the step was not followed");
        cr_assert_eq(version_status("key", 1), SLUICE_OK);
        small_run(2 * NS_PER_S);
        cr_assert_eq(version_status("key", 1), SLUICE_GONE);
        small_close();
    }
}

/* Sends the keyed write again, after enough others to expire its record if that is due. */
static bool still_remembered(void)
{
    struct small_link link = {0};
    small.keyed = false;
    small_put("other", "x", 1);
    small.keyed = true;
    small_send_write(small_wait_leader(), &link, "key", "1", 1, 0);
    small_run(50 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    return (link.header.flags & WIRE_FLAG_REPLAYED) != 0;
}

Test(shard_clock, an_idempotency_key_outlives_a_step_and_downtime_and_expires_later)
{
    start(1, 0, 0);
    small.keyed = true;
    small_put("key", "1", 1);
    small.wall += YEAR;
    small_run(STEADY_SETTLE_NS + NS_PER_S);
    cr_assert(still_remembered());
    const struct timeline timeline = host_steady(small.nodes[1].host)->timeline;
    small_stop(1);
    small.wall += YEAR;
    small.timeline = &timeline;
    start_node(1, 0, 0);
    cr_assert(still_remembered());
    small.now += MACHINE_ANSWER_KEPT_NS;
    cr_assert_not(still_remembered());
}

static uint64_t put_at(const char *key, uint64_t object_time)
{
    small.object_time = object_time;
    small_put(key, "x", 1);
    return object_time;
}

/* The number of the version at that object time; 0: there is none; UINT64_MAX: GONE. */
static uint64_t shown(const char *key, uint64_t at)
{
    struct version version;
    enum sluice_status status =
        versions_by_object_time(versions(), (struct slice){key, strlen(key)}, at, UINT64_MAX, false, &version);
    if (status != SLUICE_OK) {
        cr_assert(status == SLUICE_GONE || status == SLUICE_NOT_FOUND);
        return status == SLUICE_GONE ? UINT64_MAX : 0;
    }
    uint64_t number = version.version;
    version_release(&version);
    return number;
}

static void put_sound_readings(const char *key)
{
    for (unsigned i = 0; i < 4; i++) {
        put_at(key, now() - SMALL_MS);
        small_run(300 * SMALL_MS);
    }
}

Test(shard_clock, a_future_object_time_hides_only_the_times_at_which_it_would_show)
{
    const uint64_t leads[] = {10 * YEAR, HOUR, 5 * NS_PER_S};
    for (size_t i = 0; i < sizeof(leads) / sizeof(leads[0]); i++) {
        start(3, 2, 0);
        uint64_t stray = put_at("broken", now() + leads[i]);
        put_sound_readings("broken");
        put_sound_readings("sound");
        cr_assert_eq(version_status("broken", 1), SLUICE_GONE);
        cr_assert_eq(shown("sound", now()), 4);
        cr_assert_eq(shown("sound", stray), 4);
        cr_assert_eq(shown("absent", now()), 0);
        cr_assert_eq(shown("broken", now()), 5);
        cr_assert_eq(shown("broken", stray), UINT64_MAX, "the dropped version was the answer");
        small_close();
    }
}

static bool count_key(void *arg, const struct version *version)
{
    (void)version;
    ++*(unsigned *)arg;
    return true;
}

Test(shard_clock, a_sensor_that_stays_ahead_is_left_out_of_provisional_listings_and_fails_final_ones)
{
    start(1, 2, 0);
    for (unsigned i = 0; i < 4; i++)
        put_at("broken", now() + YEAR);
    put_sound_readings("sound");
    struct versions_range range = {.at = now(), .by_object_time = true, .known = UINT64_MAX};
    unsigned count = 0;
    cr_assert_eq(versions_list(versions(), &range, count_key, &count), SLUICE_GONE);
    range.provisional = true;
    cr_assert_eq(versions_list(versions(), &range, count_key, &count), SLUICE_OK);
    cr_assert_eq(count, 1);
}

Test(shard_clock, with_future_object_times_a_read_gives_the_right_version_or_gone)
{
    enum { PUTS = 40, KEYS = 3 };
    static const char *const keys[KEYS] = {"a", "b", "c"};
    unsigned found = 0, gone = 0;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct random random;
        uint64_t times[KEYS][PUTS + 1] = {{0}}, counts[KEYS] = {0};
        random_seed(&random, seed);
        start(1, 3, 0);
        for (unsigned i = 0; i < PUTS; i++) {
            uint64_t key = random_below(&random, KEYS), lead = 0;
            if (key > 0 && random_below(&random, 4) == 0)
                lead = random_below(&random, UINT64_C(1) << (20 + random_below(&random, 20)));
            times[key][++counts[key]] = put_at(keys[key], now() + lead - (lead == 0 ? SMALL_MS : 0));
            small_run(random_below(&random, 200) * SMALL_MS);
            for (uint64_t probe = 1; probe <= counts[key]; probe++) {
                /* NOLINTNEXTLINE(clang-analyzer-core.uninitialized.Assign): the whole array is zeroed above */
                uint64_t at = times[key][probe], expected = probe, got = shown(keys[key], at);
                for (uint64_t later = probe + 1; later <= counts[key]; later++)
                    expected = times[key][later] == at ? later : expected;
                cr_assert(got == expected || got == UINT64_MAX, "seed %lu: version %lu, not %lu", seed, got, expected);
                found += got == expected;
                gone += got == UINT64_MAX;
            }
            cr_assert_eq(shown("a", now()), counts[0], "seed %lu: the sound key is affected", seed);
        }
        small_close();
    }
    cr_assert(found > 100 && gone > 100);
}
