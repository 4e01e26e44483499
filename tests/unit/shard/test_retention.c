/* What retention leaves for lambdas: it waits for one that is not done, for so long and so much, then says what it has
 * passed. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/shard/background.h"
#include "tests/unit/shard/small.h"

#define VALUE_BYTES 1000

/* A lambda as the shard sees it. */
static struct {
    struct host_feed *feed;
    uint64_t room, offered, settled; /* it takes so many; has taken so many; is done up to this revision */
    uint64_t refused;                /* the revision that waits */
    uint64_t from, upto, told;
    uint64_t missed, missed_at_most;
} lambda;

static const struct pattern *pattern(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? small_key_pattern("cow") : NULL;
}

static bool offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    (void)arg;
    (void)origin;
    if (lambda.offered == lambda.room) {
        lambda.refused = version->revision;
        return false;
    }
    lambda.offered++;
    return true;
}

static uint64_t settled(void *arg, bool ask)
{
    (void)ask;
    (void)arg;
    return lambda.settled;
}

static void behind(void *arg, uint64_t from, uint64_t upto)
{
    (void)arg;
    cr_assert(from <= upto && (lambda.told == 0 || from == lambda.upto + 1), "from %llu to %llu after %llu",
              (unsigned long long)from, (unsigned long long)upto, (unsigned long long)lambda.upto);
    lambda.from = lambda.told++ == 0 ? from : lambda.from;
    lambda.upto = upto;
}

static void missed(void *arg, uint64_t count, bool exact)
{
    (void)arg;
    *(exact ? &lambda.missed : &lambda.missed_at_most) += count;
}

static void feed_named(uint64_t room, const char *name)
{
    memset(&lambda, 0, sizeof(lambda));
    lambda.room = room;
    lambda.settled = UINT64_MAX;
    const struct host_feed_options options = {
        .group = 1,
        .epoch = small_replica(1)->epoch,
        .pattern = pattern,
        .offer = offer,
        .settled = settled,
        .behind = name == NULL ? behind : NULL, /* which expects a feed that stands still */
        .missed = missed,
        .lambda = name};
    cr_assert_eq(host_feed_start(small.nodes[1].host, &options, &lambda.feed), SLUICE_OK);
}

static void feed(uint64_t room)
{
    feed_named(room, NULL);
}

static void put_for(uint64_t ns)
{
    static char value[VALUE_BYTES];
    for (uint64_t end = small.now + ns; small.now < end; small_run(20 * SMALL_MS))
        small_put("cow", value, sizeof(value));
}

static uint64_t whole_from(void)
{
    return versions_whole_from(small_replica(1)->versions);
}

static void setup(void)
{
    small_open(1);
    small.options.retain_kept_ns = 100 * SMALL_MS;
    small.options.retain_lambda_ns = 5000 * SMALL_MS;
    small.options.retain_lambda_bytes = 1 << 30;
    small_start(1);
    small_wait_leader();
    const struct host_retention wanted = {.age_ns = 200 * SMALL_MS, .map_epoch = 1, .lambdas = 1};
    host_group_retain(small.nodes[1].host, 1, &wanted);
}

static void teardown(void)
{
    if (lambda.feed != NULL)
        host_feed_stop(lambda.feed);
    lambda.feed = NULL;
    small_run(5 * SMALL_MS);
    small_close();
}

TestSuite(retention, .init = setup, .fini = teardown);

Test(retention, follows_a_lambda_that_keeps_up)
{
    feed(UINT64_MAX);
    put_for(1000 * SMALL_MS);
    cr_assert_gt(whole_from(), 20);
    cr_assert_eq(lambda.told, 0);
}

Test(retention, goes_on_where_nothing_else_happens)
{
    const struct host_retention wanted = {.age_ns = 200 * SMALL_MS, .map_epoch = 2};
    host_group_retain(small.nodes[1].host, 1, &wanted);
    put_for(300 * SMALL_MS);
    uint64_t newest = versions_applied(small_replica(1)->versions, NULL);
    small_run(3000 * SMALL_MS);
    /* When each version was superseded is known roughly. */
    cr_assert_gt(whole_from() + 5, newest, "of %llu revisions all is there from %llu on", (unsigned long long)newest,
                 (unsigned long long)whole_from());
}

/* They are few, so that a follower may lag by all of them. */
Test(retention, gives_the_room_of_large_values_back_where_nothing_else_happens)
{
    static char value[100 * VALUE_BYTES];
    small.nodes[1].host->options.retain_tail_bytes = sizeof(value);
    const struct host_retention wanted = {.bytes = 1, .map_epoch = 2};
    host_group_retain(small.nodes[1].host, 1, &wanted);
    for (int i = 0; i < 12; i++)
        small_put(i % 2 == 0 ? "cow" : "calf", value, sizeof(value));
    small_run(3000 * SMALL_MS);
    uint64_t held = versions_hot_bytes(small_replica(1)->versions);
    cr_assert_gt(held, 2 * sizeof(value));
    cr_assert_lt(held, 3 * sizeof(value), "%llu bytes are still held", (unsigned long long)held);
}

/* The sizes of entries are unknown after a restart too. */
Test(retention, frees_large_values_from_before_its_start_that_small_ones_replace)
{
    static char value[100 * VALUE_BYTES];
    const char *const keys[] = {"a", "b", "c", "d", "e", "f"};
    small.nodes[1].host->options.retain_tail_bytes = sizeof(value);
    for (size_t i = 0; i < 6; i++)
        small_put(keys[i], value, sizeof(value));
    host_group_retain(small.nodes[1].host, 1, &(struct host_retention){.count = 1, .map_epoch = 2});
    retain__count_anew(small_replica(1));
    for (size_t i = 0; i < 6; i++)
        small_put(keys[i], value, 1);
    small_run(3000 * SMALL_MS);
    uint64_t held = versions_hot_bytes(small_replica(1)->versions);
    cr_assert_lt(held, sizeof(value), "%llu bytes are still held", (unsigned long long)held);
}

static unsigned waiting_entry_reads;
static bool headers_fail, index_fails;

enum sluice_status __real_versions_next(struct versions *self, uint64_t revision, uint64_t *next);
enum sluice_status __wrap_versions_next(struct versions *self, uint64_t revision, uint64_t *next)
{
    return index_fails && revision == lambda.refused ? SLUICE_CORRUPT : __real_versions_next(self, revision, next);
}

enum sluice_status __real_versions_header(struct versions *self, uint64_t revision, struct entry *out);
enum sluice_status __wrap_versions_header(struct versions *self, uint64_t revision, struct entry *out)
{
    if (lambda.refused != 0 && revision == lambda.refused)
        waiting_entry_reads++;
    return headers_fail ? SLUICE_MEMORY : __real_versions_header(self, revision, out);
}

static void waits_within_its_limit(void)
{
    feed(3);
    put_for(2000 * SMALL_MS);
    cr_assert_leq(whole_from(), lambda.refused);
    put_for(6000 * SMALL_MS);
    cr_assert_gt(whole_from(), 20);
}

Test(retention, waits_for_a_lambda_whose_entry_cannot_be_read)
{
    headers_fail = true;
    waits_within_its_limit();
}

Test(retention, waits_for_a_lambda_whose_entry_cannot_be_found)
{
    index_fails = true;
    waits_within_its_limit();
}

Test(retention, reads_the_entry_at_which_a_lambda_waits_only_once)
{
    feed(3);
    put_for(2000 * SMALL_MS);
    cr_assert_eq(waiting_entry_reads, 1, "%u reads", waiting_entry_reads);
}

Test(retention, waits_for_a_lambda_and_then_says_what_it_has_passed)
{
    feed(3);
    put_for(2000 * SMALL_MS);
    cr_assert_eq(lambda.offered, 3);
    uint64_t held = whole_from();
    cr_assert_leq(held, lambda.refused, "the fourth event's history is gone");
    cr_assert_eq(lambda.told, 0);
    put_for(5000 * SMALL_MS);
    cr_assert_gt(whole_from(), held + 20, "it waits for longer than it should");
    cr_assert_eq(lambda.upto, whole_from() - 1);
    /* It goes on with what is left, and is behind no more. */
    lambda.room = UINT64_MAX;
    host_feed_kick(lambda.feed);
    put_for(1000 * SMALL_MS);
    uint64_t told = lambda.told;
    cr_assert_gt(lambda.offered, 100);
    put_for(1000 * SMALL_MS);
    cr_assert_eq(lambda.told, told);
}

Test(retention, waits_for_what_was_offered_and_is_not_done)
{
    feed(UINT64_MAX);
    lambda.settled = 7;
    put_for(2000 * SMALL_MS);
    cr_assert_leq(whole_from(), 8, "a new leader would begin behind 7");
    lambda.settled = UINT64_MAX;
    put_for(200 * SMALL_MS);
    cr_assert_gt(whole_from(), 50);
    cr_assert_eq(lambda.told, 0);
}

Test(retention, waits_where_a_lambda_has_no_feed_yet)
{
    put_for(2000 * SMALL_MS);
    cr_assert_leq(whole_from(), 1);
    feed(UINT64_MAX);
    put_for(200 * SMALL_MS);
    cr_assert_gt(whole_from(), 50);
    cr_assert_eq(lambda.told, 0, "nothing was missed");
}

Test(retention, holds_back_so_many_bytes_at_most)
{
    teardown();
    setup();
    small.nodes[1].host->options.retain_lambda_bytes = 30 * VALUE_BYTES;
    feed(3);
    put_for(3000 * SMALL_MS);
    cr_assert_gt(lambda.told, 0);
    uint64_t applied = versions_applied(small_replica(1)->versions, NULL);
    cr_assert_gt(whole_from(), applied - 70, "%llu of %llu", (unsigned long long)whole_from(),
                 (unsigned long long)applied);
    cr_assert_lt(whole_from(), applied - 20);
}

/* The lambda takes one event for every three, and the count keeps some versions that retention has passed. */
Test(retention, counts_each_version_as_offered_or_missed)
{
    static char value[VALUE_BYTES];
    const struct host_retention wanted = {.count = 7, .map_epoch = 2, .lambdas = 1};
    host_group_retain(small.nodes[1].host, 1, &wanted);
    small.nodes[1].host->options.retain_lambda_bytes = 10 * VALUE_BYTES;
    feed_named(0, "slow");
    for (unsigned i = 0; i < 600; i++) {
        small_put("cow", value, sizeof(value));
        small_put("calf", value, 1);
        /* It also stands still for longer than a tally has spans. */
        lambda.room += i % 3 == 0 && (i < 200 || i > 400);
        host_feed_kick(lambda.feed);
        small_run(20 * SMALL_MS);
    }
    cr_assert_gt(lambda.missed, 400, "they are reported while it is still behind");
    lambda.room = UINT64_MAX;
    host_feed_kick(lambda.feed);
    small_run(100 * SMALL_MS);
    cr_assert_eq(lambda.offered + lambda.missed, 600, "%llu offered, %llu missed", (unsigned long long)lambda.offered,
                 (unsigned long long)lambda.missed);
    cr_assert_eq(lambda.missed_at_most, 0);
}

Test(retention, gives_an_upper_bound_for_what_went_without_a_tally)
{
    small.nodes[1].host->options.retain_lambda_bytes = 10 * VALUE_BYTES;
    put_for(2000 * SMALL_MS);
    feed_named(UINT64_MAX, "late");
    small_run(100 * SMALL_MS);
    cr_assert_eq(lambda.missed, 0);
    cr_assert_lt(lambda.offered, 50);
    cr_assert_geq(lambda.offered + lambda.missed_at_most, 100);
}

/* The shard learns of the lambda only after retention has passed its start. The log still has all entries. */
static void start_late(unsigned watched_versions)
{
    const struct host_retention wanted = {.count = 1, .map_epoch = 2};
    host_group_retain(small.nodes[1].host, 1, &wanted);
    for (unsigned i = 0; i < 5; i++) {
        if (i < watched_versions)
            small_put("cow", "x", 1);
        small_put("calf", "x", 1);
        small_run(20 * SMALL_MS);
    }
    small_run(500 * SMALL_MS);
    cr_assert_gt(whole_from(), 5 + watched_versions);
    cr_assert_eq(versions_gaps(small_replica(1)->versions), 0);
    feed_named(UINT64_MAX, "late");
    small_run(100 * SMALL_MS);
}

Test(retention, reports_no_loss_for_other_keys_and_its_own_entries)
{
    start_late(0);
    cr_assert_eq(lambda.missed + lambda.missed_at_most, 0);
}

Test(retention, reports_no_loss_for_a_version_that_it_kept)
{
    start_late(4);
    cr_assert_eq(lambda.offered, 1);
    cr_assert_eq(lambda.missed + lambda.missed_at_most, 3);
}

/* Fewer values fill its memory than followers may lag by. */
Test(retention, a_volatile_pool_of_large_values_takes_writes_whatever_a_lambda_does)
{
    static char value[8 * VALUE_BYTES];
    teardown();
    small_open(1);
    small.memory_only = true;
    small.options.window = 1024;
    small.options.retain_kept_ns = 500 * SMALL_MS;
    small.options.volatile_bytes_max = 400 * sizeof(value);
    small_start(1);
    small_wait_leader();
    const struct host_retention wanted = {.map_epoch = 1, .lambdas = 1};
    host_group_retain(small.nodes[1].host, 1, &wanted);
    for (int i = 0; i < 2000; i++) {
        small_put(i % 2 == 0 ? "cow" : "calf", value, sizeof(value));
        small_run(5 * SMALL_MS);
    }
    cr_assert_gt(whole_from(), 1500);
}

/* What was counted is kept with the shard: else history would grow by the limit with each start. */
Test(retention_of_bytes, goes_on_where_all_nodes_begin_anew)
{
    static const char value[VALUE_BYTES];
    const struct host_retention wanted = {.bytes = 20 * VALUE_BYTES, .map_epoch = 1};
    const struct slice key = {"key", 3};
    struct version version;
    small_open(3);
    small.options.retain_kept_ns = 200 * SMALL_MS;
    for (int round = 0; round < 3; round++) {
        for (uint16_t id = 1; id <= 3; id++)
            small_start(id);
        small_wait_leader();
        for (uint16_t id = 1; id <= 3; id++)
            host_group_retain(small.nodes[id].host, 1, &wanted);
        for (int i = 0; i < 15; i++) {
            small_put("key", value, sizeof(value));
            small_run(250 * SMALL_MS);
        }
        for (uint16_t id = 1; id <= 3 && round < 2; id++)
            small_stop(id);
    }
    struct versions *versions = small_replica(small_wait_leader())->versions;
    cr_assert_eq(versions_by_version(versions, key, 15, false, &version), SLUICE_GONE);
    cr_assert_eq(versions_by_version(versions, key, 45 - 12, false, &version), SLUICE_OK, "more went than had to");
    version_release(&version);
    small_close();
}

#define FITTING 20U /* superseded versions */

static void start_all(bool limited)
{
    const struct host_retention wanted = {.bytes = (uint64_t)FITTING * (VALUE_BYTES + MACHINE_VERSION_COST),
                                          .map_epoch = 1};
    for (uint16_t id = 1; id <= 3; id++)
        if (!small.nodes[id].up)
            small_start(id);
    small_wait_leader();
    for (uint16_t id = 1; id <= 3 && limited; id++)
        host_group_retain(small.nodes[id].host, 1, &wanted);
}

static void put_versions(unsigned count, uint64_t pause_ns)
{
    static const char value[VALUE_BYTES];
    for (unsigned i = 0; i < count; i++) {
        small_put("key", value, sizeof(value));
        small_run(pause_ns);
    }
}

static void keeps_exactly_what_fits(uint64_t latest)
{
    const struct slice key = {"key", 3};
    struct version version;
    small_run(5000 * SMALL_MS);
    struct versions *versions = small_replica(small_wait_leader())->versions;
    cr_assert_eq(versions_by_version(versions, key, latest - FITTING, false, &version), SLUICE_OK, "too much went");
    version_release(&version);
    cr_assert_eq(versions_by_version(versions, key, latest - FITTING - 1, false, &version), SLUICE_GONE);
}

static void open_three(void)
{
    small_open(3);
    small.options.retain_kept_ns = 2000 * SMALL_MS;
}

TestSuite(exact_bytes, .init = open_three, .fini = small_close);

Test(exact_bytes, of_writes_that_are_faster_than_the_samples)
{
    start_all(true);
    for (unsigned round = 1; round <= 4; round++) {
        put_versions(53, SMALL_MS);
        keeps_exactly_what_fits(53 * (uint64_t)round);
    }
}

Test(exact_bytes, of_history_from_before_the_limit)
{
    start_all(false);
    put_versions(53, SMALL_MS);
    start_all(true);
    keeps_exactly_what_fits(53);
}

Test(exact_bytes, of_history_from_before_a_restart)
{
    start_all(true);
    put_versions(53, 130 * SMALL_MS);
    for (uint16_t id = 1; id <= 3; id++)
        small_stop(id);
    start_all(true);
    for (uint64_t latest = 63; latest < 70; latest++) {
        put_versions(latest == 63 ? 10 : 1, SMALL_MS);
        keeps_exactly_what_fits(latest);
    }
}
