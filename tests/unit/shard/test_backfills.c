/* Retention keeps a backfill's pinned version for longer than it waits for other reads of lambdas. */
#include <criterion/criterion.h>

#include "core/shard/retention/backfills.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "tests/unit/shard/small.h"

static char root[] = "", name[] = "detect", leader[] = "leader", cursor[MAP_LAMBDA_NAME_BYTES_MAX + 1];
static struct map_watch watch = {.kind = WIRE_PATTERN_KEY, .pattern = name};
static struct map_lambda entry = {.name = name, .placement = leader, .watches = &watch, .watch_count = 1, .from_ns = 1};
static struct map_shard shard = {.id = 1};
static struct map_pool pool = {.prefix = root, .state = MAP_POOL_LIVE};
static const struct map map = {
    .pools = &pool, .pool_count = 1, .shards = &shard, .shard_count = 1, .lambdas = &entry, .lambda_count = 1};

static const struct map *get_map(void *arg)
{
    (void)arg;
    return &map;
}

static const struct pattern *no_pattern(void *arg, size_t number)
{
    (void)arg;
    (void)number;
    return NULL;
}

static uint64_t unreadable; /* a version number */

enum sluice_status __real_versions_by_version(struct versions *self, struct slice key, uint64_t number, bool with_value,
                                              struct version *out);
enum sluice_status __wrap_versions_by_version(struct versions *self, struct slice key, uint64_t number, bool with_value,
                                              struct version *out)
{
    return unreadable != 0 && number == unreadable ? SLUICE_CORRUPT
                                                   : __real_versions_by_version(self, key, number, with_value, out);
}

/* 0: it is gone. */
static uint64_t time_of(const char *key, uint64_t number)
{
    struct version version;
    if (versions_by_version(small_replica(1)->versions, (struct slice){key, strlen(key)}, number, false, &version) !=
        SLUICE_OK)
        return 0;
    const uint64_t time = version.time;
    version_release(&version);
    return time;
}

/* For eight seconds, while another shard's leader reports a backlog from `origin` on. */
static void overwrite(const char *key, uint64_t origin)
{
    const struct backlog report = {author_feed(cursor, 0, 0), origin};
    for (int i = 0; i < 40; i++) {
        backlog__heard(small.nodes[1].host, 2, &report, sizeof(report));
        small_put(key, "x", 1);
        small_run(200 * SMALL_MS);
    }
}

static void setup(void)
{
    small_open(1);
    small.options.retain_kept_ns = 100 * SMALL_MS;
    small.options.retain_lambda_ns = 500 * SMALL_MS;
    small_start(1);
    small_wait_leader();
    struct host *host = small.nodes[1].host;
    for (int i = 0; i < 2; i++) {
        small_put("model", "x", 1);
        small_run(20 * SMALL_MS);
    }
    const struct lambda_pin pin = {.version = 2, .time = time_of("model", 2), .size = 1};
    entry.pins = json_pack("{s:o}", "model", lambda_pin_json(&pin));
    entry.registered_ns = host_time(host);
    map_cursor_name(name, entry.from_ns, entry.registered_ns, cursor);
    host->env.map = get_map;
    host_group_retain(host, 1, &(struct host_retention){.count = 1, .map_epoch = 1, .lambdas = 1});
}

static void teardown(void)
{
    small_run(5 * SMALL_MS);
    small_close();
    json_decref(entry.pins);
}

TestSuite(backfills, .init = setup, .fini = teardown);

Test(backfills, keep_a_replaced_version_until_the_old_events_are_done)
{
    struct host_feed *feed;
    const struct host_feed_options options = {
        .group = 1, .epoch = small_replica(1)->epoch, .pattern = no_pattern, .lambda = cursor};
    cr_assert_eq(host_feed_start(small.nodes[1].host, &options, &feed), SLUICE_OK);
    overwrite("frame", 1);
    cr_assert_eq(time_of("frame", 20), 0, "the newest version holds nothing back");
    overwrite("model", 1);
    cr_assert(time_of("model", 1) == 0 && time_of("model", 2) != 0);
    overwrite("model", entry.registered_ns + 1);
    cr_assert_eq(time_of("model", 2), 0);
    host_feed_stop(feed);
}

Test(backfills, keep_it_for_a_disabled_lambda_for_a_limited_time)
{
    overwrite("model", UINT64_MAX);
    cr_assert_neq(time_of("model", 2), 0);
    entry.registered_ns -= BACKFILLS_KEEP_NS;
    overwrite("model", UINT64_MAX);
    cr_assert_eq(time_of("model", 2), 0);
}

Test(backfills, keep_it_while_it_or_its_successor_cannot_be_read)
{
    for (uint64_t number = 2; number <= 3; number++) {
        unreadable = number;
        overwrite("model", UINT64_MAX);
        unreadable = 0;
        cr_assert_neq(time_of("model", 2), 0);
    }
}

Test(backfills, give_it_up_when_the_disk_stays_full)
{
    overwrite("model", UINT64_MAX);
    cr_assert_neq(time_of("model", 2), 0);
    for (int i = 0; i < 30; i++) {
        disk_report(small.nodes[1].host, DISK_NO_PUTS, 1 << 20);
        small_run(500 * SMALL_MS);
    }
    cr_assert_eq(time_of("model", 2), 0);
}
