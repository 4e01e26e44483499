/* The node enforces permissions by itself, whatever the client has checked and whatever it is offered. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <string.h>
#include <unistd.h>

#include "fake.h"

static struct fake *fake;
static struct lambda_host *host;
static atomic_uint calls;

/* Reads or writes the key in the event's value, ignores the result, and reports it. */
static int obey(const struct sluice_host *store, struct sluice_context *context, const struct sluice_event *event,
                void *closure)
{
    char key[32] = "";
    struct sluice_lambda_object object;
    (void)closure;
    atomic_fetch_add(&calls, 1);
    memcpy(key, event->object.value, event->object.size);
    int result = strcmp(event->object.key, "in/get") == 0 ? store->get(context, key, &object)
                                                          : store->put(context, key, "x", 1, NULL);
    return store->put(context, result == SLUICE_LAMBDA_FORBIDDEN ? "out/denied" : "out/done", "x", 1, NULL);
}

static void start(const char *watch)
{
    char error[256];
    fake = fake_create();
    struct lambda_host_options options = fake_options(fake);
    options.tries = 1;
    cr_assert_eq(lambda_host_create(&options, &host, error, sizeof(error)), SLUICE_OK, "%s", error);
    const struct fake_lambda one = {
        .name = "one", .version = 1, .kind = SLUICE_PREFIX, .pattern = watch, .callback = obey};
    struct map *map = fake_map(fake, &one, 1);
    json_t *permissions = json_pack("{s:[s], s:[s]}", "read", "in/", "write", "out/");
    map->lambdas[0].permissions = permissions;
    cr_assert_eq(lambda_host_apply_map(host, map), SLUICE_OK);
    fake_map_free(map);
    json_decref(permissions);
}

static void stop(void)
{
    lambda_host_destroy(host);
    fake_destroy(fake);
}

static void handle(const char *key, const char *value)
{
    struct lambda_feed *feed;
    EVENTUALLY(fake_status_says(host, "one", "\"state\":\"active\""), "it is not loaded");
    struct lambda *lambda = fake_lambda(host, "one");
    cr_assert_eq(lambda_feed_start(host, lambda, 1, 1, 1, 0, &feed), SLUICE_OK);
    cr_assert(fake_offer(feed, key, 1, 0, value));
    lambda_feed_passed(feed, 1);
    EVENTUALLY(fake_cursor(fake, 1) == 1, "the event is not finished");
    lambda_feed_stop(feed);
    lambda_unref(lambda);
    cr_assert_eq(fake_status(host, "one", "denied"), 1);
}

Test(permit, a_lambda_that_watches_too_much_is_not_loaded, .fini = stop)
{
    start("in");
    EVENTUALLY(fake_status_says(host, "one", "\"state\":\"failed\""), "it does not fail");
    cr_assert(fake_status_says(host, "one", "its permissions do not cover"));
}

Test(permit, a_foreign_event_never_reaches_the_handler, .fini = stop)
{
    start("in/");
    handle("other/x", "out/x");
    cr_assert(atomic_load(&calls) == 0 && fake_status(host, "one", "parked") == 1);
}

Test(permit, a_denied_read_asks_nothing_of_the_store_and_the_run_goes_on, .fini = stop)
{
    start("in/");
    handle("in/get", "other/x");
    cr_assert(atomic_load(&fake->reads) == 0 && fake_write_count(fake) == 1);
    cr_assert_str_eq(fake_write_at(fake, 0).key, "out/denied");
    cr_assert(fake_status_says(host, "one", "do not allow reading \\\"other/x"));
}

Test(permit, a_denied_write_fails_the_run_even_if_the_handler_ignores_it, .fini = stop)
{
    start("in/");
    handle("in/put", "in/x");
    cr_assert(fake_write_count(fake) == 0 && fake_status(host, "one", "parked") == 1);
    cr_assert(fake_status_says(host, "one", "do not allow writing \\\"in/x"));
}
