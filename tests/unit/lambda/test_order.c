/* Which events of a lambda may be at work at the same time: by key, by shard, or as they come. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/random.h"
#include "core/lambda/workers/workers__.h"
#include "fake.h"
#include "tests/unit/seed.h"

#define KEYS     8u
#define EVENTS   8192u
#define VERSIONS 7u
#define TRIES    5u

/* One bed a test: criterion gives each a process of its own. */
static struct {
    struct fake *fake;
    struct lambda_host *host;
    struct lambda_feed *feed;
    uint64_t revision;
    const char *orders[VERSIONS + 1]; /* of versions */
    uint64_t registered_ns;
    atomic_ulong held, held_too; /* runs on these revisions do not return */
    pthread_mutex_t lock;
    unsigned keys[EVENTS]; /* by revision */
    unsigned runs[EVENTS], handled[EVENTS];
    bool over[EVENTS], running[EVENTS]; /* handled, or parked; in a callback */
    uint64_t version[EVENTS];
    unsigned fails[EVENTS]; /* so many tries */
    unsigned most;          /* runs at the same time */
    unsigned early;         /* runs that began before it was their turn */
    bool slow;
} bed;

/* Under the lock: has everything happened that the version's order puts before this event? */
static bool in_turn(uint64_t version, uint64_t revision)
{
    const char *order = bed.orders[version];
    bool shard = strcmp(order, "shard") == 0, key = strcmp(order, "key") == 0;
    for (uint64_t other = 1; other <= bed.revision; other++) {
        bool related = shard || (key && bed.keys[other] == bed.keys[revision]);
        /* A next version without an order waits for no run, not even one that has yet to enter its callback. */
        if (other > revision && bed.version[other] > version && strcmp(bed.orders[bed.version[other]], "free") == 0)
            continue;
        if (related && other != revision && (bed.running[other] || (other < revision && !bed.over[other])))
            return false;
    }
    return true;
}

static int handle(const struct sluice_host *host, struct sluice_context *context, const struct sluice_event *event,
                  void *closure)
{
    uint64_t revision = event->object.revision, version = (uint64_t)(uintptr_t)closure;
    unsigned running = 0;
    pthread_mutex_lock(&bed.lock);
    bed.early += !in_turn(version, revision);
    bed.running[revision] = true;
    bed.version[revision] = version;
    for (uint64_t other = 1; other <= bed.revision; other++)
        running += bed.running[other];
    bed.most = running > bed.most ? running : bed.most;
    bool fails = bed.runs[revision]++ < bed.fails[revision];
    pthread_mutex_unlock(&bed.lock);
    if (bed.slow)
        usleep(300);
    while (atomic_load(&bed.held) == revision || atomic_load(&bed.held_too) == revision)
        usleep(500);
    int result = fails ? 1 : host->put(context, event->object.key + 3, "x", 1, "text/plain");
    pthread_mutex_lock(&bed.lock);
    bed.running[revision] = false;
    bed.over[revision] = !fails || event->attempt == TRIES;
    bed.handled[revision] += !fails;
    pthread_mutex_unlock(&bed.lock);
    return result;
}

/* What the node does in each round. */
static void follow(void *arg, struct lambda *lambda)
{
    uint64_t *version = arg;
    struct lambda *canary;
    uint32_t share;
    (void)lambda_canary(lambda, &canary, &share);
    *version = lambda_version(lambda) + (canary == NULL ? 0 : 10 * lambda_version(canary));
    if (bed.feed != NULL)
        lambda_feed_serve(bed.feed, lambda, canary, share, lambda_upcoming(lambda));
}

static uint64_t in_service(void)
{
    uint64_t version = 0;
    lambda_host_each(bed.host, follow, &version);
    return version;
}

static void apply(uint64_t version, uint64_t canary)
{
    const struct fake_lambda of[] = {
        {"probe", version, SLUICE_PREFIX, "in/", handle, (void *)(uintptr_t)version, false},
        {"probe", canary, SLUICE_PREFIX, "in/", handle, (void *)(uintptr_t)canary, false}};
    struct map *map = fake_map(bed.fake, of, 1), *trial = fake_map(bed.fake, of + 1, 1);
    map->lambdas[0].order = (char *)(uintptr_t)bed.orders[version];
    trial->lambdas[0].order = (char *)(uintptr_t)bed.orders[canary];
    map->lambdas[0].registered_ns = trial->lambdas[0].registered_ns = bed.registered_ns;
    trial->lambdas[0].share = MAP_SHARE_WHOLE / 2;
    map->lambdas[0].canary = canary == 0 ? NULL : &trial->lambdas[0];
    cr_assert_eq(lambda_host_apply_map(bed.host, map), SLUICE_OK);
    fake_map_free(map);
    fake_map_free(trial);
}

static void change(uint64_t version, uint64_t canary)
{
    apply(version, canary);
    EVENTUALLY(in_service() == version + 10 * canary, "%s", lambda_host_status(bed.host, NULL));
}

static void open_bed(const char *first, const char *second)
{
    struct lambda_host_options options;
    char error[256];
    pthread_mutex_init(&bed.lock, NULL);
    bed.orders[0] = "key";
    bed.orders[1] = first;
    bed.orders[2] = second;
    bed.fake = fake_create();
    options = fake_options(bed.fake);
    options.tries = TRIES;
    options.deadline_ns = 100 * NS_PER_S; /* even a busy machine does not miss it */
    cr_assert_eq(lambda_host_create(&options, &bed.host, error, sizeof(error)), SLUICE_OK, "%s", error);
    change(1, 0);
    struct lambda *lambda = fake_lambda(bed.host, "probe");
    cr_assert_eq(lambda_feed_start(bed.host, lambda, 1, 1, 1, 0, &bed.feed), SLUICE_OK);
    lambda_unref(lambda);
}

/* `fails`: so many of its tries. */
static void offer(unsigned key, unsigned fails)
{
    char name[32];
    snprintf(name, sizeof(name), "in/%u", key);
    pthread_mutex_lock(&bed.lock);
    uint64_t revision = ++bed.revision;
    cr_assert_lt(revision, EVENTS);
    bed.keys[revision] = key;
    bed.fails[revision] = fails;
    pthread_mutex_unlock(&bed.lock);
    while (!fake_offer(bed.feed, name, revision, 0, "x"))
        usleep(200);
    lambda_feed_passed(bed.feed, revision);
}

static bool is_over(uint64_t revision)
{
    pthread_mutex_lock(&bed.lock);
    bool over = bed.over[revision];
    pthread_mutex_unlock(&bed.lock);
    return over;
}

static bool is_running(uint64_t revision)
{
    pthread_mutex_lock(&bed.lock);
    bool running = bed.running[revision];
    pthread_mutex_unlock(&bed.lock);
    return running;
}

static void clear_bed(void)
{
    lambda_feed_stop(bed.feed);
    lambda_host_destroy(bed.host);
    fake_destroy(bed.fake);
}

/* Each event was handled once, or parked, and none before its turn. */
static void close_bed(void)
{
    EVENTUALLY(fake_cursor(bed.fake, 1) == bed.revision, "the cursor is at %llu of %llu",
               (unsigned long long)fake_cursor(bed.fake, 1), (unsigned long long)bed.revision);
    unsigned handled = 0;
    for (uint64_t revision = 1; revision <= bed.revision; revision++) {
        cr_assert_eq(bed.handled[revision], bed.fails[revision] < TRIES ? 1u : 0u, "revision %llu was handled %u times",
                     (unsigned long long)revision, bed.handled[revision]);
        handled += bed.handled[revision];
    }
    cr_assert_eq(bed.early, 0u, "%u runs began before it was their turn", bed.early);
    cr_assert_eq(fake_write_count(bed.fake), handled, "each has its effect once");
    clear_bed();
}

Test(order, without_one_events_of_a_key_run_side_by_side_and_overtake_each_other)
{
    open_bed("free", NULL);
    atomic_store(&bed.held, 1);
    offer(1, 0);
    EVENTUALLY(is_running(1), "1 does not begin");
    for (unsigned i = 0; i < 100; i++)
        offer(1, i % 10 == 0 ? 2 : 0);
    for (uint64_t revision = 2; revision <= 101; revision++)
        EVENTUALLY(is_over(revision), "%llu waits for 1", (unsigned long long)revision);
    cr_assert(is_running(1) && bed.most > 1);
    cr_assert_eq(fake_cursor(bed.fake, 1), 0u, "the cursor waits for the oldest one");
    atomic_store(&bed.held, 0);
    close_bed();
}

Test(order, by_shard_one_event_is_at_work_and_a_failed_one_holds_back_the_others)
{
    open_bed("shard", NULL);
    for (unsigned i = 0; i < 200; i++)
        offer(i % KEYS, i % 20 == 0 ? 2 : i == 150 ? TRIES : 0);
    close_bed();
    cr_assert_eq(bed.most, 1u);
}

Test(order, by_key_is_what_a_lambda_has_that_asks_for_nothing)
{
    open_bed("key", NULL);
    atomic_store(&bed.held, 1);
    offer(1, 0);
    offer(1, 0);
    offer(2, 0);
    EVENTUALLY(is_over(3), "another key waits");
    usleep(20000);
    cr_assert_not(is_running(2) || is_over(2));
    atomic_store(&bed.held, 0);
    close_bed();
}

/* What is queued does not wait in the order of the version before. */
Test(order, the_next_version_gives_its_order_to_what_is_queued)
{
    open_bed("shard", "free");
    atomic_store(&bed.held, 1);
    for (unsigned i = 0; i < 50; i++)
        offer(i % KEYS, 0);
    EVENTUALLY(is_running(1), "it does not begin");
    change(2, 0);
    for (uint64_t revision = 2; revision <= 50; revision++)
        EVENTUALLY(is_over(revision), "%llu waits for 1", (unsigned long long)revision);
    cr_assert(is_running(1));
    atomic_store(&bed.held, 0);
    close_bed();
}

static void begins_after(const char *before, const char *order)
{
    open_bed(before, order);
    atomic_store(&bed.held, 2);
    offer(1, 0);
    offer(2, 0);
    EVENTUALLY(is_over(1) && is_running(2), "it does not begin");
    change(2, 0);
    offer(2, 0);
    usleep(20000);
    cr_assert_not(is_running(3) || is_over(3));
    atomic_store(&bed.held, 0);
    close_bed();
}

Test(order, by_shard_begins_when_the_version_before_is_at_nothing)
{
    begins_after("key", "shard");
}

Test(order, by_key_begins_when_the_version_before_is_at_nothing)
{
    begins_after("free", "key");
}

static void count_returns(void *arg, uint64_t number, uint64_t time_ns, const char *line, size_t size)
{
    static const char words[] = "has returned";
    (void)number;
    (void)time_ns;
    if (memmem(line, size, words, sizeof(words) - 1) != NULL)
        atomic_fetch_add((atomic_uint *)arg, 1);
}

static void set_deadline(uint64_t deadline_ns)
{
    pthread_mutex_lock(&bed.host->lock);
    bed.host->options.deadline_ns = bed.host->delivery.options.deadline_ns = deadline_ns;
    lambda__step(bed.host, &(struct delivery_input){.fact = DELIVERY_TIME});
    lambda__unlock(bed.host);
}

/* The run that hangs is given up, by the next version too, and then parked. */
Test(order, by_shard_begins_though_a_run_of_the_version_before_hangs)
{
    struct lambda_log_subscription *log;
    atomic_uint returned = 0;
    open_bed("key", "shard");
    cr_assert_eq(lambda_host_log_subscribe(bed.host, "probe", count_returns, &returned, &log), SLUICE_OK);
    atomic_store(&bed.held, 1);
    offer(1, 0);
    EVENTUALLY(is_running(1), "it does not begin");
    change(2, 0);
    set_deadline(100 * NS_PER_MS); /* only now, or a slow load would leave no next version to hand it to */
    offer(1, 0);
    offer(2, 0);
    EVENTUALLY(fake_cursor(bed.fake, 1) == 3, "the cursor is at %llu", (unsigned long long)fake_cursor(bed.fake, 1));
    cr_assert(is_running(1) && is_over(2) && is_over(3));
    atomic_store(&bed.held, 0);
    EVENTUALLY(atomic_load(&returned) >= 2, "%u have returned", atomic_load(&returned));
    lambda_log_unsubscribe(log);
    clear_bed();
}

/* Its feed is about to be stopped; what it does until then it does as ever. */
Test(order, what_a_removed_lambda_has_left_does_not_follow_the_next_one_of_its_name)
{
    open_bed("key", "free");
    atomic_store(&bed.held, 1);
    offer(1, 0);
    offer(1, 0);
    EVENTUALLY(is_running(1), "it does not begin");
    bed.registered_ns = 7;
    change(2, 0);
    usleep(20000);
    cr_assert_not(is_running(2) || is_over(2));
    atomic_store(&bed.held, 0);
    close_bed();
}

Test(order, by_shard_holds_over_both_versions_while_one_is_on_trial)
{
    open_bed("shard", "shard");
    change(1, 2);
    for (unsigned i = 0; i < 200; i++)
        offer(i, i % 20 == 0 ? 1 : 0);
    close_bed();
    unsigned trial = 0;
    for (uint64_t revision = 1; revision <= bed.revision; revision++)
        trial += bed.version[revision] == 2;
    cr_assert(trial > 0 && trial < bed.revision, "%u events are the canary's", trial);
    cr_assert_eq(bed.most, 1u);
}

/* Under load, from each order to each other one, while events fail. */
Test(order, a_stricter_one_waits_for_the_run_of_a_later_event)
{
    open_bed("key", "shard");
    atomic_store(&bed.held, 1);
    atomic_store(&bed.held_too, 3);
    offer(0, 0);
    offer(0, 0);
    offer(1, 0);
    EVENTUALLY(is_running(1) && is_running(3), "both keys run");
    change(2, 0);
    atomic_store(&bed.held, 0);
    EVENTUALLY(fake_write_count(bed.fake) >= 1, "the first event is finished");
    usleep(50000);
    cr_assert_not(is_over(2));
    atomic_store(&bed.held_too, 0);
    close_bed();
}

Test(order, changes_while_events_are_queued_at_work_and_waiting_for_their_next_try)
{
    static const char *const orders[] = {"key", "shard", "free", "key", "free", "shard", "key"};
    struct random random;
    random_seed(&random, next_seed());
    open_bed(orders[0], NULL);
    bed.slow = true;
    for (uint64_t version = 1; version <= VERSIONS; version++) {
        bed.orders[version] = orders[version - 1];
        change(version, 0);
        for (unsigned i = 0; i < 250; i++)
            offer((unsigned)random_below(&random, KEYS), random_below(&random, 10) == 0 ? 1 : 0);
    }
    close_bed();
    cr_assert_gt(bed.most, 1u);
}
