/* Who watches gets what the pattern says, whether it was asleep or reading. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/shard/read/read__.h"
#include "core/versions/memory.h"
#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

#define WATCHES 300u

static struct watch {
    struct small_link link;
    struct pattern *pattern;
    bool stopped;
} watches[WATCHES];

static void start(void)
{
    small_open(3);
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_put("first", "value", 5);
}

TestSuite(watch, .init = start, .fini = small_close);

static void send(struct watch *self, uint8_t type, const struct wire_query *query, const char *text)
{
    uint8_t data[sizeof(struct wire_header) + sizeof(*query) + 64] __attribute__((aligned(8))) = {0};
    size_t size = query == NULL ? 0 : sizeof(*query) + query->key_size + query->after_size;
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = type,
                                       .body_size = (uint32_t)size,
                                       .request_id = 1 + (uint64_t)(self - watches),
                                       .shard = 1};
    memcpy(data, &header, sizeof(header));
    if (query != NULL) {
        memcpy(data + sizeof(header), query, sizeof(*query));
        memcpy(data + sizeof(header) + sizeof(*query), text, query->key_size + query->after_size);
    }
    host_client_message(small.nodes[small_wait_leader()].host, &self->link, data, sizeof(header) + size);
}

static void start_watch(struct watch *self, uint64_t from)
{
    static const char *const forms[] = {"cow%u", "cow%u", "*w%u", "(cow|calf)%u.*", "**/gate%u", "[a-z]+"};
    static const uint8_t kinds[] = {1, 2, 3, 4, 3, 4};
    char text[32], error[256];
    size_t number = (size_t)(self - watches), form = number % 6;
    snprintf(text, sizeof(text), forms[form], (unsigned)number % 50);
    const struct wire_query query = {
        .version = 1, .kind = kinds[form], .key_size = (uint16_t)strlen(text), .from = from};
    cr_assert_eq(pattern_compile(kinds[form], text, strlen(text), &self->pattern, error, sizeof(error)), SLUICE_OK);
    send(self, WIRE_WATCH, &query, text);
}

static uint64_t delivered(void)
{
    struct host_figures figures;
    host_figures(small.nodes[small_wait_leader()].host, &figures);
    return figures.watch_events;
}

/* Puts a key; every watch that wants it gets one event, and nobody else gets any. */
static unsigned put_and_compare(const char *key)
{
    uint64_t before = delivered();
    uint32_t events[WATCHES];
    unsigned expected = 0;
    for (size_t i = 0; i < WATCHES; i++) {
        events[i] = watches[i].link.events;
        expected += !watches[i].stopped && pattern_match(watches[i].pattern, key, strlen(key));
    }
    small_put(key, "value", 5);
    small_run(2 * SMALL_MS);
    cr_assert_eq(delivered() - before, expected, "%s: %llu events, %u wanted", key,
                 (unsigned long long)(delivered() - before), expected);
    for (size_t i = 0; i < WATCHES; i++) {
        const struct small_link *link = &watches[i].link;
        bool wanted = !watches[i].stopped && pattern_match(watches[i].pattern, key, strlen(key));
        if (link->events - events[i] == 1 && link->header.type == WIRE_EVENT && link->size > 0)
            cr_assert(wanted, "watch %zu got %s", i, key);
        cr_assert(!wanted || link->events > events[i], "watch %zu did not get %s", i, key);
    }
    return expected;
}

Test(watch, each_of_many_gets_its_events_and_no_others)
{
    unsigned events = 0;
    for (size_t i = 0; i < WATCHES; i++)
        start_watch(&watches[i], 0);
    small_run(5 * SMALL_MS);
    for (unsigned round = 0; round < 400; round++) {
        static const char *const forms[] = {"cow%u", "calf%u", "farm/gate%u", "yard", "cow%u/x"};
        char key[32];
        snprintf(key, sizeof(key), forms[round % 5], round % 53);
        events += put_and_compare(key);
        if (round % 8 == 0) { /* some go while the others stay */
            watches[round / 8 * 5].stopped = true;
            send(&watches[round / 8 * 5], WIRE_CANCEL, NULL, NULL);
        }
        if (round % 50 == 0)
            small_run(300 * SMALL_MS);
    }
    cr_assert_gt(events, 1000);
}

Test(watch, one_that_begins_in_the_past_reads_up_and_then_sleeps_like_the_others)
{
    for (int i = 0; i < 600; i++) /* more than a round reads */
        small_put("cow0", "value", 5);
    uint64_t before = delivered();
    for (size_t i = 0; i < WATCHES; i++)
        start_watch(&watches[i], 1);
    small_run(100 * SMALL_MS);
    unsigned wanted = 0;
    for (size_t i = 0; i < WATCHES; i++)
        wanted += 600u * pattern_match(watches[i].pattern, "cow0", 4) + pattern_match(watches[i].pattern, "first", 5);
    cr_assert_eq(delivered() - before, wanted);
    cr_assert_gt(put_and_compare("cow0"), 0);
    cr_assert_eq(put_and_compare("nobody/wants/this"), 0);
}

Test(watch, what_sleeps_costs_no_rounds)
{
    start_watch(&watches[0], 0);
    small_run(1100 * SMALL_MS);
    const struct host *host = small.nodes[small_wait_leader()].host;
    cr_assert_gt(watch__next_ns(small_replica(small_wait_leader())), host__now(host) + 100 * SMALL_MS,
                 "its next progress is a second away");
}

Test(watch, what_a_filter_leaves_out_is_not_sent)
{
    static const char text[] = "cow/*";
    struct wire_query query = {.version = 1,
                               .kind = WIRE_PATTERN_PREFIX,
                               .key_size = 3,
                               .at = WIRE_WATCH_NO_DELETES,
                               .offset = 3,
                               .length = 3};
    send(&watches[0], WIRE_WATCH, &query, text);
    query.after_size = 2; /* a type that nothing has */
    query.key_size = 3;
    send(&watches[1], WIRE_WATCH, &query, text);
    small_run(5 * SMALL_MS);
    uint64_t before = delivered();
    small_put("cow", "12", 2);
    small_put("cow", "123456", 6);
    small_run(2 * SMALL_MS);
    cr_assert_eq(delivered(), before);
    small_put("cow", "12345", 5);
    small_run(2 * SMALL_MS);
    cr_assert_eq(delivered(), before + 1);
}

/* --- Feeds --- */

static const struct pattern *cow(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? small_key_pattern("cow") : NULL;
}

static bool note_origin(void *arg, const struct version *version, const struct run_origin *origin)
{
    uint64_t *origins = arg;
    origins[version->version - 1] = origin->time == version->time ? 0 : origin->time;
    return true;
}

Test(watch, a_feed_is_told_when_the_pipeline_of_an_event_began)
{
    uint64_t origins[4] = {9, 9, 9, 9};
    struct host_feed *feed = NULL;
    struct host *host = small.nodes[small_wait_leader()].host;
    const struct host_feed_options options = {
        .group = 1, .epoch = 1, .pattern = cow, .offer = note_origin, .arg = origins};
    cr_assert_eq(host_feed_start(host, &options, &feed), SLUICE_OK);
    small_put("cow", "1", 1);
    small.digest = 5;
    small_put("cow", "2", 1);
    small.digest = UINT64_MAX;
    small_put("cow", "3", 1);
    small.digest = 5;
    small.keyed = true;
    small_put("cow", "4", 1);
    small_run(10 * SMALL_MS);
    cr_assert_eq(origins[0], 0, "a client's put begins one");
    cr_assert_eq(origins[1], 5, "an effect goes on with it");
    cr_assert_eq(origins[2], 0, "nothing began later than its effects");
    cr_assert_eq(origins[3], 0, "what belongs to an idempotency key is no time");
    host_feed_stop(feed);
    small_run(10 * SMALL_MS);
}

struct taste {
    const struct pattern *pattern;
    unsigned count;
    uint64_t latest;
};

static const struct pattern *liked(void *arg, size_t number)
{
    const struct taste *taste = arg;
    return number == 0 ? taste->pattern : NULL;
}

static bool count_offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    struct taste *taste = arg;
    (void)origin;
    cr_assert_gt(version->revision, taste->latest, "nothing comes twice");
    taste->latest = version->revision;
    taste->count++;
    return true;
}

Test(watch, a_feed_that_wants_other_keys_goes_on_where_it_is)
{
    struct pattern *one, *other;
    char error[256];
    cr_assert_eq(pattern_compile(WIRE_PATTERN_KEY, "cow", 3, &one, error, sizeof(error)), SLUICE_OK);
    cr_assert_eq(pattern_compile(WIRE_PATTERN_KEY, "hen", 3, &other, error, sizeof(error)), SLUICE_OK);
    struct taste taste = {.pattern = one};
    struct host_feed *feed = NULL;
    const struct host_feed_options options = {
        .group = 1, .epoch = 1, .pattern = liked, .offer = count_offer, .arg = &taste};
    cr_assert_eq(host_feed_start(small.nodes[small_wait_leader()].host, &options, &feed), SLUICE_OK);
    small_put("cow", "1", 1);
    small_put("hen", "1", 1);
    small_run(10 * SMALL_MS);
    cr_assert_eq(taste.count, 1u);
    taste.pattern = other;
    cr_assert_eq(host_feed_rewatch(feed), SLUICE_OK);
    pattern_destroy(one);
    small_run(10 * SMALL_MS);
    cr_assert_eq(taste.count, 1u, "what it did not want then is past");
    small_put("cow", "2", 1);
    small_put("hen", "2", 1);
    small_run(10 * SMALL_MS);
    cr_assert_eq(taste.count, 2u);
    host_feed_stop(feed);
    small_run(10 * SMALL_MS);
    pattern_destroy(other);
}

/* The value of a patched object has to be made, which takes memory. */
Test(watch, a_reader_for_whose_next_value_there_is_no_memory_gets_it_later)
{
    static const char text[] = "{\"a\":\"a document that is longer than what changes of it by far, or more\"}";
    static struct small_link link;
    struct taste taste = {.pattern = small_key_pattern("doc")};
    struct host_feed *feed = NULL;
    const struct host_feed_options options = {
        .group = 1, .epoch = 1, .from = 1, .pattern = liked, .offer = count_offer, .arg = &taste};
    small_put("doc", text, sizeof(text) - 1);
    small_send_patch(small_wait_leader(), &link, "doc", WIRE_CODEC_MERGE, "{\"b\":1}", 7, 0);
    small_run(50 * SMALL_MS);
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert_eq(host_feed_start(small.nodes[small_wait_leader()].host, &options, &feed), SLUICE_OK);
    memory__fail_after(0);
    small_run(200 * SMALL_MS);
    memory__fail_after(-1);
    cr_assert_eq(taste.count, 2u, "%u events", taste.count);
    host_feed_stop(feed);
    small_run(10 * SMALL_MS);
}
