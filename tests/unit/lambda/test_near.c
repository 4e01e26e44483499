/* The worker that is woken where the reactor was; the test's thread is the reactor. */
#include <criterion/criterion.h>
#include <dlfcn.h>
#include <sched.h>
#include <semaphore.h>
#include <unistd.h>

#include "core/lambda/run/run__.h"
#include "fake.h"

/* Libraries that are checked while they run need one that starts threads. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define SINGLE false
#else
#define SINGLE true
#endif

static struct {
    struct fake *fake;
    struct lambda_host *host;
    struct lambda_feed *feed;
    uint64_t revision;
    int processors;         /* there are */
    atomic_int ran, seen;   /* the processor of the last run, and on how many it could have run at its end */
    atomic_uint done;       /* runs */
    atomic_bool wait_freed; /* runs last until they may go anywhere */
} bed;

static int processors(void)
{
    cpu_set_t allowed;
    return sched_getaffinity(0, sizeof(allowed), &allowed) == 0 ? CPU_COUNT(&allowed) : -1;
}

static int handle(const struct sluice_host *host, struct sluice_context *context, const struct sluice_event *event,
                  void *closure)
{
    (void)host;
    (void)context;
    (void)event;
    (void)closure;
    uint64_t until = clock_monotonic_ns() + 4 * NS_PER_S;
    atomic_store(&bed.ran, sched_getcpu());
    while (atomic_load(&bed.wait_freed) && processors() < bed.processors && clock_monotonic_ns() < until)
        continue;
    atomic_store(&bed.seen, processors());
    atomic_fetch_add(&bed.done, 1);
    return 0;
}

static void open_bed(void)
{
    char error[256];
    const struct fake_lambda lambda = {"near", 1, SLUICE_PREFIX, "in/", handle, NULL, false};
    bed.fake = fake_create();
    bed.processors = processors();
    struct lambda_host_options options = fake_options(bed.fake);
    options.gathers = true;
    options.workers = 2;
    cr_assert_eq(lambda_host_create(&options, &bed.host, error, sizeof(error)), SLUICE_OK, "%s", error);
    fake_load(bed.host, bed.fake, &lambda, 1);
    struct lambda *loaded = fake_lambda(bed.host, "near");
    cr_assert_eq(lambda_feed_start(bed.host, loaded, 1, 1, 1, 0, &bed.feed), SLUICE_OK);
    lambda_unref(loaded);
}

static void close_bed(void)
{
    lambda_feed_stop(bed.feed);
    lambda_host_call(bed.host);
    lambda_host_destroy(bed.host);
    fake_destroy(bed.fake);
}

static void offer(void)
{
    cr_assert(fake_offer(bed.feed, "in/a", ++bed.revision, 0, "x"));
}

/* Sleeps as the reactor does, until the events are handled. */
static void sleep_until_done(void)
{
    uint64_t timeout_ns = 100 * NS_PER_MS, until = clock_monotonic_ns() + 20 * NS_PER_S;
    while (atomic_load(&bed.done) < bed.revision && clock_monotonic_ns() < until) {
        timeout_ns = 100 * NS_PER_MS;
        (void)lambda_host_rest(bed.host, &timeout_ns);
        usleep((useconds_t)(timeout_ns / 1000));
        lambda_host_rise(bed.host);
    }
    cr_assert_eq(atomic_load(&bed.done), bed.revision);
}

Test(near, nobody_is_woken_before_the_reactor_is_through, .init = open_bed, .fini = close_bed)
{
    sleep_until_done();
    usleep(20000); /* whoever was still awake sleeps now */
    offer();
    usleep(20000);
    cr_assert_eq(atomic_load(&bed.done), 0u);
    lambda_host_call(bed.host);
    EVENTUALLY(atomic_load(&bed.done) == 1, "it is not handled");
}

Test(near, events_run_where_the_reactor_went_to_sleep, .init = open_bed, .fini = close_bed)
{
    unsigned same = 0;
    for (unsigned i = 0; i < 100; i++) {
        usleep(2000);
        int own = sched_getcpu();
        offer();
        sleep_until_done();
        same += atomic_load(&bed.ran) == own && atomic_load(&bed.seen) == (SINGLE ? 1 : bed.processors);
    }
    cr_assert_gt(same, 5u, "%u of 100, on a busy machine some", same);
}

Test(near, a_run_that_lasts_may_go_anywhere, .init = open_bed, .fini = close_bed)
{
    atomic_store(&bed.wait_freed, true);
    for (unsigned i = 0; i < 5; i++) {
        usleep(2000);
        offer();
        sleep_until_done();
        cr_assert_eq(atomic_load(&bed.seen), bed.processors);
    }
}

/* It is in the way itself then, and another worker is asked. The test keeps the one that was called asleep. */
Test(near, a_reactor_that_goes_on_after_all_does_not_hold_the_event_up, .init = open_bed, .fini = close_bed)
{
    sem_t *wake = &bed.host->near.wake;
    bool kept = false;
    for (unsigned i = 0; i < 200 && !kept; i++) {
        uint64_t timeout_ns = NS_PER_S;
        EVENTUALLY(atomic_load(&bed.host->sleepers) == 1 && atomic_load(&bed.host->near.asleep), "both sleep");
        offer();
        cr_assert(lambda_host_rest(bed.host, &timeout_ns));
        kept = sem_trywait(wake) == 0; /* else it was up at once */
        lambda_host_rise(bed.host);
        EVENTUALLY(atomic_load(&bed.done) == bed.revision, "it is not handled");
    }
    cr_assert(kept);
    sem_post(wake);
}

Test(near, libraries_that_start_threads_are_told_apart)
{
    static const struct {
        const char *name;
        bool single;
    } cases[] = {{"empty", SINGLE}, {"hostile", false}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        void *handle = dlopen(fixture(cases[i].name), RTLD_NOW | RTLD_LOCAL);
        cr_assert_not_null(handle, "%s", dlerror());
        cr_expect_eq(lambda__single_threaded(handle), cases[i].single, "%s", cases[i].name);
        dlclose(handle);
    }
    void *python = dlopen(fixture("../../../../lambdas/python"), RTLD_NOW | RTLD_LOCAL);
    cr_assert_not_null(python, "%s", dlerror());
    cr_assert_not(lambda__single_threaded(python), "what a library needs is looked at too");
}
