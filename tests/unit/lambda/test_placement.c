/* Lambdas that run elsewhere than where their shard is led. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/run/run__.h"
#include "fake.h"

static struct lambda_host *open_host(const struct lambda_host_options *options)
{
    struct lambda_host *host;
    char error[256];
    cr_assert_eq(lambda_host_create(options, &host, error, sizeof(error)), SLUICE_OK, "%s", error);
    return host;
}

static struct lambda *place(struct lambda_host *host, struct fake *fake, const char *placement, fake_callback callback,
                            void *closure)
{
    const struct fake_lambda one = {"probe", 1, SLUICE_PREFIX, "in/", callback, closure, false};
    struct map *map = fake_map(fake, &one, 1);
    map->lambdas[0].placement = (char *)(uintptr_t)placement;
    cr_assert_eq(lambda_host_apply_map(host, map), SLUICE_OK);
    fake_map_free(map);
    EVENTUALLY(fake_status_says(host, "probe", "\"state\":\"active\""), "%s", lambda_host_status(host, "probe"));
    return fake_lambda(host, "probe");
}

/* --- On every replica -----------------------------------------------------------------------------------------------
 */

static int does_as_told(const struct sluice_host *host, struct sluice_context *context,
                        const struct sluice_event *event, void *closure)
{
    atomic_uint *runs = closure;
    const char *told = event->object.value;
    atomic_fetch_add(runs, 1);
    if (strcmp(told, "trigger") == 0)
        return host->trigger(context, "alarm", "x", 1, NULL);
    if (strcmp(told, "put") == 0)
        return host->put(context, "out", "x", 1, NULL);
    if (strcmp(told, "ignore") == 0) /* what the calls return */
        (void)(host->trigger(context, "alarm", "y", 1, NULL) + host->remove(context, "out"));
    return 0;
}

static void until(struct lambda_feed *feed, uint64_t revision)
{
    lambda_feed_passed(feed, revision);
    EVENTUALLY(lambda_feed_settled(feed) == revision, "it gets to %llu", (unsigned long long)revision);
}

Test(placement, on_every_replica_a_lambda_looks_and_tells_and_changes_nothing)
{
    struct fake *fake = fake_create();
    atomic_uint runs = 0;
    struct lambda_host_options options = fake_options(fake);
    options.tries = 2;
    struct lambda_host *host = open_host(&options);
    struct lambda *lambda = place(host, fake, "all", does_as_told, &runs);
    cr_assert_eq(lambda_placement(lambda), LAMBDA_ALL);
    cr_assert_null(lambda_pattern(lambda, 1), "nothing is parked that could be asked for again");
    struct lambda_feed *feed;
    cr_assert_eq(lambda_feed_start(host, lambda, 3, 1, 5, 0, &feed), SLUICE_OK);
    cr_assert(fake_offer(feed, "in/a", 5, 0, "trigger"));
    until(feed, 6);
    cr_assert_eq(fake_write_count(fake), 1u);
    cr_assert(fake_write_at(fake, 0).trigger);

    static const char *const refused[] = {"put", "ignore"};
    for (unsigned i = 0; i < 2; i++) {
        atomic_store(&runs, 0);
        cr_assert(fake_offer(feed, "in/a", 7 + 2 * i, 0, refused[i]));
        cr_assert(fake_offer(feed, "in/a", 8 + 2 * i, 0, "look"));
        until(feed, 8 + 2 * i);
        cr_expect_eq(atomic_load(&runs), 3u, "%s: two tries, and the next event has its turn", refused[i]);
        cr_expect_eq(fake_status(host, "probe", "failures"), 2 * (i + 1));
        cr_expect(fake_status_says(host, "probe",
                                   i == 0 ? "put out: a lambda with the placement"
                                          : "remove out: a lambda with the placement"),
                  "%s", lambda_host_status(host, "probe"));
    }
    cr_expect_eq(fake_write_count(fake), 1u);
    cr_expect_eq(fake->word_count, 0u, "no note that others could read");
    cr_expect_eq(fake_cursor_calls(fake), 0u, "its cursor is nobody else's business");
    fake_finish(fake, host, lambda, feed);
}
