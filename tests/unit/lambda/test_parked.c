/* Events that are parked: the note that is left of them, and what happens when they are handled again. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/lambda__.h"
#include "fake.h"

#define NOTE "_sluice/parked/probe/1.1.1.0"
#define TEXT                                                                                                           \
    "{\"key\":\"in/a\",\"version\":1,\"shard\":1,\"revision\":1,\"time_ns\":10,\"origin\":\"10 0 "                     \
    "0\",\"error\":\"%s\"}"

struct bench {
    struct fake *fake;
    struct lambda_host *host;
    struct lambda *lambda;
    struct lambda_feed *feed;
    atomic_bool fixed; /* the lambda is */
    atomic_uint runs;
};

/* Copies what it is given, with what else it sees at that time. */
static int copy(const struct sluice_host *host, struct sluice_context *context, const struct sluice_event *event,
                void *closure)
{
    struct bench *bench = closure;
    struct sluice_lambda_object other = {0};
    char text[64];
    atomic_fetch_add(&bench->runs, 1);
    if (!atomic_load(&bench->fixed)) {
        host->fail(context, "broken\x01");
        return 1;
    }
    int result = host->get(context, "other", &other);
    snprintf(text, sizeof(text), "%s %llu.%llu %.*s", event->object.key, (unsigned long long)event->object.version,
             (unsigned long long)event->object.revision, result == 0 ? (int)other.size : 0, (const char *)other.value);
    host->put(context, "out/first", text, strlen(text), NULL);
    return host->put(context, "out/second", event->object.value, event->object.size, NULL);
}

static void feed_start(struct bench *self, uint64_t from, uint64_t inherited)
{
    cr_assert_eq(lambda_feed_start(self->host, self->lambda, 1, 1, from, 1, &self->feed), SLUICE_OK);
    lambda_feed_inherits(self->feed, inherited);
}

static unsigned feed_count(struct lambda_host *host)
{
    pthread_mutex_lock(&host->lock);
    const unsigned count = host->delivery.feed_count;
    pthread_mutex_unlock(&host->lock);
    return count;
}

/* Until it is gone, a stopped feed tells its successor on the same node what it has finished. A dead leader cannot. */
static void feed_die(struct bench *self)
{
    EVENTUALLY(feed_count(self->host) == 1, "the feed starts");
    lambda_feed_stop(self->feed);
    EVENTUALLY(feed_count(self->host) == 0, "the feed ends");
}

static void bench_open(struct bench *self)
{
    char error[256];
    self->fake = fake_create();
    struct lambda_host_options options = fake_options(self->fake);
    cr_assert_eq(lambda_host_create(&options, &self->host, error, sizeof(error)), SLUICE_OK, "%s", error);
    const struct fake_lambda lambda = {"probe", 1, SLUICE_GLOB, "in/**", copy, self, false};
    fake_load(self->host, self->fake, &lambda, 1);
    self->lambda = fake_lambda(self->host, "probe");
    feed_start(self, 1, 0);
}

static void bench_close(struct bench *self)
{
    lambda_feed_stop(self->feed);
    lambda_unref(self->lambda);
    lambda_host_destroy(self->host);
    fake_destroy(self->fake);
}

static void done(struct bench *self, uint64_t revision)
{
    lambda_feed_passed(self->feed, revision);
    EVENTUALLY(fake_cursor(self->fake, 1) >= revision, "revision %llu is not done: %s", (unsigned long long)revision,
               lambda_host_status(self->host, "probe"));
}

static void park(struct bench *self)
{
    cr_assert(fake_offer(self->feed, "in/a", 1, 0, "milk"));
    done(self, 1);
    char text[200];
    snprintf(text, sizeof(text), TEXT, "broken");
    cr_assert_str_eq(fake_note(self->fake, NOTE).value, text);
    cr_assert_eq(fake_write_count(self->fake), 0u);
}

Test(parked, the_cursor_passes_an_event_only_when_its_note_is_there)
{
    struct bench bench = {0};
    bench_open(&bench);
    atomic_store(&bench.fake->unavailable, 1000000);
    cr_assert(fake_offer(bench.feed, "in/a", 1, 0, "milk"));
    lambda_feed_passed(bench.feed, 1);
    EVENTUALLY(atomic_load(&bench.fake->unavailable) < 999998, "the note is sent again");
    cr_assert_eq(fake_cursor(bench.fake, 1), 0u);
    cr_assert_eq(fake_status(bench.host, "probe", "parked"), 0);
    atomic_store(&bench.fake->unavailable, 0);
    done(&bench, 1);
    cr_assert_eq(fake_status(bench.host, "probe", "parked"), 1);
    cr_assert_eq(atomic_load(&bench.runs), 5u, "nothing is run for the note's sake");
    bench_close(&bench);
}

Test(parked, an_event_whose_value_is_lost_is_parked_without_a_run)
{
    struct bench bench = {.fixed = true};
    const struct version lost = {.key = "in/a",
                                 .key_size = 4,
                                 .flags = VERSION_LOST,
                                 .value_size = 9999,
                                 .version = 1,
                                 .revision = 1,
                                 .time = 10};
    bench_open(&bench);
    cr_assert(lambda_feed_offer(bench.feed, &lost, &(struct run_origin){.id = 1}));
    cr_assert(fake_offer(bench.feed, "in/a", 2, 0, "milk"));
    done(&bench, 2);
    cr_assert_not_null(strstr(fake_note(bench.fake, NOTE).value, "the value of in/a version 1 is corrupt"));
    cr_assert_eq(atomic_load(&bench.runs), 1u);
    cr_assert_str_eq(fake_write_at(bench.fake, 1).value, "milk");
    bench_close(&bench);
}

Test(parked, a_replay_reads_as_of_the_events_time_and_takes_the_note_away)
{
    struct bench bench = {0};
    bench_open(&bench);
    fake_object_add(bench.fake, "in/a", 1, 10, "milk");
    fake_object_add(bench.fake, "other", 1, 5, "then");
    fake_object_add(bench.fake, "other", 2, 15, "now");
    park(&bench);
    atomic_store(&bench.fixed, true);
    cr_assert(fake_replay(bench.feed, NOTE, 7, fake_note(bench.fake, NOTE).value));
    done(&bench, 7);
    cr_assert_eq(fake_write_count(bench.fake), 2u);
    cr_assert_str_eq(fake_write_at(bench.fake, 0).value, "in/a 1.1 then");
    cr_assert_str_eq(fake_write_at(bench.fake, 1).value, "milk");
    cr_assert_eq(fake_write_at(bench.fake, 1).sequence, UINT64_C(7) << 20 | 1,
                 "the request's identity, not the event's");
    cr_assert(fake_note(bench.fake, NOTE).remove, "it is off the list");
    bench_close(&bench);
}

struct heard {
    atomic_uint own, notes;
};

static void hear(void *arg, uint64_t number, uint64_t time_ns, const char *text, size_t size)
{
    struct heard *heard = arg;
    (void)number;
    (void)time_ns;
    cr_assert_eq(strlen(text), size);
    heard->own += strncmp(text, "run on in/a version 1 failed, try ", 34) == 0;
    heard->notes += strstr(text, "_sluice/") != NULL;
}

Test(parked, a_replay_that_fails_is_called_by_the_events_own_key)
{
    struct bench bench = {0};
    struct heard heard = {0};
    struct lambda_log_subscription *log = NULL;
    bench_open(&bench);
    fake_object_add(bench.fake, "in/a", 1, 10, "milk");
    park(&bench);
    cr_assert_eq(lambda_host_log_subscribe(bench.host, "probe", hear, &heard, &log), SLUICE_OK);
    heard.own = 0;
    cr_assert(fake_replay(bench.feed, NOTE, 7, fake_note(bench.fake, NOTE).value));
    done(&bench, 7);
    cr_assert_eq(heard.own, 5u);
    cr_assert_eq(heard.notes, 0u);
    lambda_log_unsubscribe(log);
    bench_close(&bench);
}

Test(parked, a_replay_goes_on_with_the_events_trace)
{
    static const struct sluice_trace trace = {.id = {0x4b}, .parent = {0x0f}};
    struct bench bench = {0};
    bench_open(&bench);
    fake_object_add(bench.fake, "in/a", 1, 10, "milk");
    cr_assert(fake_offer_traced(bench.feed, "in/a", 1, "milk", &trace));
    done(&bench, 1);
    atomic_store(&bench.fixed, true);
    cr_assert(fake_replay(bench.feed, NOTE, 7, fake_note(bench.fake, NOTE).value));
    cr_assert(fake_offer(bench.feed, "in/b", 8, 0, "hay"));
    done(&bench, 8);
    cr_assert_eq(fake_write_count(bench.fake), 4u);
    for (size_t i = 0; i < 4; i++) {
        const struct fake_write write = fake_write_at(bench.fake, i);
        bool replayed = write.sequence >> 20 == 7;
        cr_expect_eq(write.traced, replayed, "%s of %llu", write.key, (unsigned long long)write.sequence >> 20);
        cr_expect(!replayed || memcmp(write.trace.id, trace.id, sizeof(trace.id)) == 0);
        cr_expect(!replayed || memcmp(write.trace.parent, trace.parent, sizeof(trace.parent)) != 0);
    }
    bench_close(&bench);
}

Test(parked, what_can_not_be_replayed_is_parked_again_and_says_why)
{
    static const struct {
        const char *note, *words;
    } cases[] = {
        {"{\"key\":\"in/a\",\"version\":1,\"time_ns\":10}", "version 1 of in/a is no longer retained"},
        {"{\"key\":\"in/b\",\"version\":1,\"time_ns\":10}", "version 1 of in/b is no longer retained"},
        {"{\"key\":\"away\",\"version\":1,\"time_ns\":10}", "does not watch away"},
        {"{\"key\":\"in/a\",\"version\":0,\"time_ns\":10}", "names no version"},
        {"{\"key\":7}", "names no version"},
        {"[]", "names no version"},
        {"", "names no version"},
    };
    struct bench bench = {.fixed = true};
    bench_open(&bench);
    fake_object_add(bench.fake, "in/b", 1, 11, "another one: the pool has begun again");
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert(fake_replay(bench.feed, NOTE, i + 1, cases[i].note));
        done(&bench, i + 1);
        cr_expect(strstr(fake_note(bench.fake, NOTE).value, cases[i].words) != NULL, "%s: %s", cases[i].note,
                  fake_note(bench.fake, NOTE).value);
    }
    cr_assert_eq(fake_write_count(bench.fake), 0u);
    cr_assert_eq(atomic_load(&bench.runs), 0u);
    bench_close(&bench);
}

Test(parked, a_lambda_hears_of_nothing_else_below_sluice)
{
    struct bench bench = {.fixed = true};
    bench_open(&bench);
    cr_assert(fake_offer(bench.feed, NOTE, 1, 0, "{}"), "a note");
    cr_assert(fake_offer(bench.feed, "_sluice/lambdas/probe", 2, 0, "file"));
    cr_assert(fake_replay(bench.feed, "_sluice/parked/other/1.1.1.0", 3, "{}"), "of another lambda");
    cr_assert(fake_offer(bench.feed, "in/a", 4, 0, "milk"));
    done(&bench, 4);
    cr_assert_eq(fake_status(bench.host, "probe", "events"), 1);
    cr_assert_eq(atomic_load(&bench.runs), 1u);
    bench_close(&bench);
}

/* Whatever gets lost or is answered late, a replay counts once. */
Test(parked, a_replay_that_is_begun_again_by_the_next_leader_counts_once)
{
    struct bench bench = {0};
    bench_open(&bench);
    fake_object_add(bench.fake, "in/a", 1, 10, "milk");
    park(&bench);
    char note[400];
    snprintf(note, sizeof(note), "%s", fake_note(bench.fake, NOTE).value);
    atomic_store(&bench.fixed, true);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert(fake_replay(bench.feed, NOTE, 7, note));
        done(&bench, 7);
        EVENTUALLY(atomic_load(&bench.runs) == 6 + i, "run %u", i);
        EVENTUALLY(fake_note(bench.fake, NOTE).remove, "the note goes");
        feed_die(&bench);
        feed_start(&bench, 2, 100);
    }
    cr_assert_eq(fake_write_count(bench.fake), 2u);
    bench_close(&bench);
}
