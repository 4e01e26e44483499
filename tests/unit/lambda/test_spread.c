/* Lambdas whose events are spread over the replicas of their shard, or run on the nodes that they select. Two hosts:
 * `near` leads, `far` stands for all other nodes. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/run/run__.h"
#include "fake.h"
#include "protocol/lambda/errand.h"

#define EVENTS_MAX  400
#define ERRANDS_MAX (4 * EVENTS_MAX)
#define KEYS        20u
#define FAR_NODES   (1u << 2 | 1u << 3)

static const struct sluice_trace trace = {.id = {0x4b}, .parent = {0x0f}};

/* What becomes of a request. With a selector, node 3 always carries it out. */
enum manner { CARRIED, REFUSED, NOT_TAKEN, UNANSWERED, ANSWERED_WITH_NONSENSE };

struct letter {
    uint64_t ticket;
    enum sluice_status status;
    uint8_t body[4096];
    size_t size;
    bool ready;
};

static struct {
    struct fake *fake;
    struct lambda_host *near, *far;
    char far_directory[64];
    struct lambda *lambda;
    struct lambda_feed *feed;
    enum manner manner;
    bool selects;   /* the lambda selects the far nodes */
    bool automatic; /* its placement is auto, its runs are long, and nodes report their load */
    atomic_bool far_fails;
    bool traced;                        /* all events belong to `trace` */
    atomic_bool far_halts;              /* callbacks there do not return */
    char values[EVENTS_MAX][16];        /* of the events, by revision: what all replicas have */
    pthread_mutex_t lock;               /* of the post, from here on */
    struct letter letters[ERRANDS_MAX]; /* answers */
    size_t asked, brought;
    unsigned nodes[4];
    bool delayed; /* nothing is brought */
    bool closed;
    pthread_t postman;
} test;

/* --- The lambda -----------------------------------------------------------------------------------------------------
 */

static int copies(const struct sluice_host *host, struct sluice_context *context, const struct sluice_event *event,
                  void *closure)
{
    char value[32];
    (void)closure;
    while (context->host == test.far && atomic_load(&test.far_halts))
        usleep(1000);
    if (strcmp(event->object.value, "fail") == 0 || (context->host == test.far && atomic_load(&test.far_fails))) {
        host->fail(context, "no such thing, try %u", event->attempt);
        return 1;
    }
    snprintf(value, sizeof(value), "%s-%llu", (const char *)event->object.value,
             (unsigned long long)event->object.revision);
    usleep(test.automatic ? 20000 : 500);
    if (event->run_traceparent != NULL)
        return host->put(context, event->object.key + 3, event->run_traceparent, strlen(event->run_traceparent), NULL);
    return host->put(context, event->object.key + 3, value, strlen(value), "text/plain");
}

static struct map *make_map(void)
{
    static struct map_node nodes[] = {
        {.id = 1}, {.id = 2, .compute = true, .labels = "gpu=a100"}, {.id = 3, .labels = "gpu=h100"}};
    const struct fake_lambda one = {"probe", 1, SLUICE_PREFIX, "in/", copies, NULL, false};
    struct map *map = fake_map(test.fake, &one, 1);
    map->nodes = nodes;
    map->node_count = sizeof(nodes) / sizeof(nodes[0]);
    map->lambdas[0].placement = (char *)(uintptr_t)(test.automatic ? "auto" : "spread");
    snprintf(map->lambdas[0].options.selector, SELECTOR_BYTES, "%s", test.selects ? "gpu" : "");
    return map;
}

static void reach(uint64_t nodes)
{
    struct map *map = make_map();
    lambda_host_reach(test.near, map, nodes);
    fake_map_free(map);
}

static struct lambda *load(struct lambda_host *host)
{
    struct map *map = make_map();
    cr_assert_eq(lambda_host_apply_map(host, map), SLUICE_OK);
    fake_map_free(map);
    if (host == test.near)
        reach(FAR_NODES);
    EVENTUALLY(fake_status_says(host, "probe", "\"state\":\"active\""), "%s", lambda_host_status(host, "probe"));
    struct lambda *lambda = fake_lambda(host, "probe");
    cr_assert(test.selects || lambda_placement(lambda) == (test.automatic ? LAMBDA_AUTO : LAMBDA_SPREAD));
    return lambda;
}

/* --- The post between the nodes -------------------------------------------------------------------------------------
 */

static void answer(void *arg, enum sluice_status status, const void *body, size_t size)
{
    struct letter *letter = arg;
    pthread_mutex_lock(&test.lock);
    letter->status = size <= sizeof(letter->body) ? status : SLUICE_TOO_LARGE;
    letter->size = size <= sizeof(letter->body) ? size : 0;
    if (letter->size > 0)
        memcpy(letter->body, body, size);
    letter->ready = true;
    pthread_mutex_unlock(&test.lock);
}

static enum sluice_status run_far_with(const struct wire_run_terms *terms, uint64_t version, uint64_t revision,
                                       const char *key, struct letter *letter)
{
    struct buf *value = buf_dup(test.values[revision], sizeof(test.values[revision]));
    char type[64] = "text/plain";
    memcpy(type + 10, &trace, sizeof(trace));
    const struct version event = {.key = key,
                                  .key_size = (uint32_t)strlen(key),
                                  .content_type = type,
                                  .content_type_size = (uint32_t)wire_traced_size(10, test.traced ? &trace : NULL),
                                  .value = value->data,
                                  .value_size = (uint32_t)strlen(test.values[revision]),
                                  .version = revision,
                                  .revision = revision,
                                  .time = revision * 10,
                                  .owner = value};
    enum sluice_status status = lambda_host_run(test.far, "probe", version, 3, 1, &event,
                                                &(struct run_origin){.time = event.time}, terms, answer, letter);
    buf_unref(value);
    return status;
}

static enum sluice_status run_far(uint64_t version, uint64_t revision, const char *key, struct letter *letter)
{
    return run_far_with(&(struct wire_run_terms){.caller = 1}, version, revision, key, letter);
}

static enum sluice_status run_on_replica(const struct lambda_errand *errand, struct letter *letter)
{
    struct wire_lambda_run run;
    char key[64];
    memcpy(&run, errand->request->data, sizeof(run));
    snprintf(key, sizeof(key), "%.*s", (int)run.key_size,
             (const char *)errand->request->data + sizeof(run) + run.name_size);
    struct wire_run_terms terms;
    size_t size = errand->request->size;
    cr_assert(run_terms_take(errand->request->data, &size, &terms));
    return run_far_with(&terms, run.lambda, run.revision, key, letter);
}

static void carry(const struct lambda_errand *errand, struct letter *letter)
{
    enum sluice_status status = errand_is(errand->request->data, errand->request->size)
                                    ? lambda_host_run_errand(test.far, 3, errand->request, answer, letter)
                                    : run_on_replica(errand, letter);
    if (status != SLUICE_OK)
        answer(letter, status, NULL, 0);
}

static bool ask(void *arg, const struct lambda_errand *errand)
{
    (void)arg;
    pthread_mutex_lock(&test.lock);
    struct letter *letter = &test.letters[test.asked++];
    letter->ticket = errand->ticket;
    test.nodes[errand->node]++;
    pthread_mutex_unlock(&test.lock);
    const enum manner manner = test.selects && errand->node == 3 ? CARRIED : test.manner;
    if (manner == CARRIED)
        carry(errand, letter);
    else if (manner == REFUSED)
        answer(letter, SLUICE_NOT_FOUND, "x", 1);
    else if (manner == ANSWERED_WITH_NONSENSE)
        answer(letter, SLUICE_OK, "these are no effects, however long one looks at them", 50);
    return manner != NOT_TAKEN;
}

static struct letter *next_letter(void)
{
    for (size_t i = 0; i < test.asked && !test.delayed; i++)
        if (test.letters[i].ready)
            return &test.letters[i];
    return NULL;
}

static void *bring(void *arg)
{
    (void)arg;
    pthread_mutex_lock(&test.lock);
    while (!test.closed) {
        struct letter *letter = next_letter();
        if (letter != NULL)
            letter->ready = false;
        pthread_mutex_unlock(&test.lock);
        if (letter != NULL)
            lambda_host_ran(test.near, letter->ticket, letter->status, letter->body, letter->size);
        else
            usleep(200);
        pthread_mutex_lock(&test.lock);
        test.brought += letter != NULL;
    }
    pthread_mutex_unlock(&test.lock);
    return NULL;
}

static void delay(bool delayed)
{
    pthread_mutex_lock(&test.lock);
    test.delayed = delayed;
    pthread_mutex_unlock(&test.lock);
}

/* How many requests there were, and how many answers were brought. */
static size_t count(const size_t *what)
{
    pthread_mutex_lock(&test.lock);
    size_t value = *what;
    pthread_mutex_unlock(&test.lock);
    return value;
}

/* False: no answer yet. */
static bool answered(const struct letter *letter, enum sluice_status *status)
{
    pthread_mutex_lock(&test.lock);
    bool ready = letter->ready;
    *status = letter->status;
    pthread_mutex_unlock(&test.lock);
    return ready;
}

/* --- From beginning to end ------------------------------------------------------------------------------------------
 */

static void start(enum manner manner, uint64_t away_ns, bool selects, bool automatic)
{
    char error[256];
    memset(&test, 0, sizeof(test));
    pthread_mutex_init(&test.lock, NULL);
    test.manner = manner;
    test.selects = selects;
    test.automatic = automatic;
    test.fake = fake_create();
    struct lambda_host_options options = fake_options(test.fake);
    options.deadline_ns = 30 * NS_PER_S; /* not the matter here, however slow the machine is */
    options.away_ns = away_ns;
    options.tries = automatic ? 3 : 2;
    snprintf(test.far_directory, sizeof(test.far_directory), "%s-far", options.directory);
    struct lambda_host_options far = options;
    far.directory = test.far_directory;
    snprintf(far.labels, sizeof(far.labels), "gpu=a100");
    cr_assert_eq(lambda_host_create(&far, &test.far, error, sizeof(error)), SLUICE_OK, "%s", error);
    lambda_unref(load(test.far));
    options.env.run = ask;
    options.node = 1;
    cr_assert_eq(lambda_host_create(&options, &test.near, error, sizeof(error)), SLUICE_OK, "%s", error);
    test.lambda = load(test.near);
    cr_assert_eq(lambda_feed_start(test.near, test.lambda, 3, 1, 1, 0, &test.feed), SLUICE_OK);
    lambda_feed_peers(test.feed, selects ? 0 : FAR_NODES);
    cr_assert_eq(pthread_create(&test.postman, NULL, bring, NULL), 0);
}

static void begin(enum manner manner, uint64_t away_ns)
{
    start(manner, away_ns, false, false);
}

static void begin_selected(enum manner manner)
{
    start(manner, 0, true, false);
}

static void lead_no_more(void)
{
    if (test.feed != NULL)
        lambda_feed_stop(test.feed);
    test.feed = NULL;
}

static void end(void)
{
    atomic_store(&test.far_halts, false);
    lead_no_more();
    lambda_unref(test.lambda);
    lambda_host_destroy(test.far); /* it answers until then */
    pthread_mutex_lock(&test.lock);
    test.closed = true;
    pthread_mutex_unlock(&test.lock);
    pthread_join(test.postman, NULL);
    lambda_host_destroy(test.near);
    rmdir(test.far_directory);
    fake_destroy(test.fake);
}

static void offer(struct lambda_feed *feed, uint64_t from, uint64_t upto, const char *value)
{
    for (uint64_t revision = from; revision <= upto; revision++) {
        char key[32];
        snprintf(key, sizeof(key), "in/%llu", (unsigned long long)revision % KEYS);
        if (strcmp(test.values[revision], value) != 0) /* others may be reading what the former leader had */
            snprintf(test.values[revision], sizeof(test.values[revision]), "%s", value);
        cr_assert(test.traced ? fake_offer_traced(feed, key, revision, value, &trace)
                              : fake_offer(feed, key, revision, 0, value));
        lambda_feed_passed(feed, revision);
    }
}

/* Each event up to `last` has its one effect, those of a key in order, under the identity that it has on any node. */
static void balance(uint64_t last)
{
    uint64_t latest[KEYS] = {0};
    EVENTUALLY(fake_cursor(test.fake, 3) == last, "%s", lambda_host_status(test.near, "probe"));
    cr_assert_eq(fake_write_count(test.fake), last);
    for (size_t i = 0; i < last; i++) {
        struct fake_write write = fake_write_at(test.fake, i);
        uint64_t revision = write.sequence >> 20;
        unsigned key = (unsigned)atoi(write.key);
        cr_assert_eq(write.client, author_feed("probe", 3, 1));
        cr_assert_eq(revision % KEYS, key);
        cr_assert_gt(revision, latest[key], "out of order");
        latest[key] = revision;
    }
}

/* --- What is promised -----------------------------------------------------------------------------------------------
 */

Test(spread, events_run_on_all_replicas_and_their_effects_are_the_leaders)
{
    begin(CARRIED, 0);
    offer(test.feed, 1, EVENTS_MAX - 1, "x");
    balance(EVENTS_MAX - 1);
    cr_assert_gt(test.nodes[2], 20u);
    cr_assert_gt(test.nodes[3], 20u);
    long near = fake_status(test.near, "probe", "runs"), far = fake_status(test.far, "probe", "runs");
    cr_assert_gt(near, 20);
    cr_assert_gt(far, 20);
    cr_assert_eq(near + far, EVENTS_MAX - 1, "no event runs twice");
    cr_assert_eq(fake_status(test.near, "probe", "events"), EVENTS_MAX - 1);
    cr_assert_eq(fake_status(test.far, "probe", "events"), 0, "an event is counted where its shard is led");
    cr_assert_eq(fake_status(test.near, "probe", "effects"), EVENTS_MAX - 1);
    cr_assert_eq(fake_status(test.near, "probe", "failures"), 0);
    end();
}

Test(spread, a_run_is_the_same_step_of_its_trace_wherever_it_is)
{
    begin(CARRIED, 0);
    test.traced = true;
    offer(test.feed, 1, 60, "x");
    balance(60);
    cr_assert_gt(fake_status(test.far, "probe", "runs"), 0);
    for (size_t i = 0; i < 60; i++) {
        struct fake_write write = fake_write_at(test.fake, i);
        char text[SLUICE_TRACE_TEXT_BYTES];
        sluice_trace_text(&write.trace, text);
        cr_assert(write.traced && memcmp(write.trace.id, trace.id, sizeof(trace.id)) == 0);
        cr_assert_str_eq(write.value, text, "what the lambda was told is what its effects carry");
    }
    end();
}

Test(spread, who_does_not_carry_a_run_out_is_replaced_by_the_leader)
{
    static const enum manner manners[] = {REFUSED, NOT_TAKEN, ANSWERED_WITH_NONSENSE, UNANSWERED};
    for (size_t i = 0; i < sizeof(manners) / sizeof(manners[0]); i++) {
        begin(manners[i], manners[i] == UNANSWERED ? 300 * NS_PER_MS : 0);
        offer(test.feed, 1, 60, "x");
        balance(60);
        cr_assert_gt(test.asked, 0u);
        cr_assert_eq(fake_status(test.near, "probe", "runs"), 60);
        cr_assert_eq(fake_status(test.near, "probe", "failures"), 0, "that is no failure of the lambda's");
        end();
    }
}

Test(spread, a_run_that_fails_elsewhere_has_failed)
{
    begin(CARRIED, 0);
    offer(test.feed, 1, 20, "fail");
    EVENTUALLY(fake_cursor(test.fake, 3) == 20, "%s", lambda_host_status(test.near, "probe"));
    cr_assert_eq(fake_status(test.near, "probe", "parked"), 20);
    cr_assert_eq(fake_status(test.near, "probe", "failures"), 40, "two tries each, wherever the first one was");
    cr_assert_eq(fake_write_count(test.fake), 0u);
    cr_assert_gt(fake_status(test.far, "probe", "runs"), 0);
    for (int i = 1; i <= 20; i++) {
        char note[64];
        snprintf(note, sizeof(note), "_sluice/parked/probe/3.1.%d.0", i);
        cr_assert_not_null(strstr(fake_note(test.fake, note).value, "no such thing, try 2"), "%s", note);
    }
    end();
}

Test(spread, a_node_that_is_lost_while_it_runs_an_event_is_not_waited_for)
{
    begin(CARRIED, 0);
    atomic_store(&test.far_halts, true);
    offer(test.feed, 1, 60, "x");
    EVENTUALLY(fake_status(test.far, "probe", "runs") > 0, "%s", lambda_host_status(test.far, "probe"));
    lambda_feed_peers(test.feed, 0);
    balance(60);
    /* It was only cut off, and has finished meanwhile. */
    atomic_store(&test.far_halts, false);
    EVENTUALLY(count(&test.brought) == count(&test.asked), "its answers come");
    offer(test.feed, 61, 80, "y");
    balance(80);
    end();
}

Test(spread, an_answer_that_comes_after_the_leader_has_taken_the_event_back_is_void)
{
    begin(CARRIED, 300 * NS_PER_MS);
    delay(true);
    offer(test.feed, 1, 60, "x");
    balance(60);
    size_t asked = count(&test.asked);
    cr_assert_gt(asked, 0u);
    delay(false);
    EVENTUALLY(count(&test.brought) == asked, "they come");
    offer(test.feed, 61, 80, "y");
    balance(80);
    cr_assert_eq(fake_status(test.near, "probe", "failures"), 0);
    end();
}

Test(spread, the_next_leader_runs_what_was_away_and_late_answers_change_nothing)
{
    begin(CARRIED, 0);
    delay(true);
    offer(test.feed, 1, 60, "x");
    /* All that can be done without an answer is done. */
    EVENTUALLY(count(&test.asked) > 0 && fake_status(test.near, "probe", "queued") < 60, "it begins");
    lead_no_more();
    struct lambda *lambda = fake_lambda(test.far, "probe");
    struct lambda_feed *next;
    uint64_t from = fake_cursor(test.fake, 3) + 1;
    cr_assert_eq(lambda_feed_start(test.far, lambda, 3, 1, from, 0, &next), SLUICE_OK);
    offer(next, from, 60, "x");
    delay(false);
    balance(60);
    EVENTUALLY(count(&test.brought) == count(&test.asked), "they come");
    usleep(20000);
    cr_assert_eq(fake_write_count(test.fake), 60u);
    lambda_feed_stop(next);
    lambda_unref(lambda);
    end();
}

Test(spread, a_node_runs_for_others_what_it_has_in_service_and_has_room_for)
{
    begin(UNANSWERED, 0);
    pthread_mutex_lock(&test.far->lock);
    test.far->options.deadline_ns = test.far->delivery.options.deadline_ns = 1 * NS_PER_S;
    pthread_mutex_unlock(&test.far->lock);
    cr_assert_eq(run_far(2, 1, "in/1", &test.letters[0]), SLUICE_NOT_FOUND, "a version that comes later, or is gone");
    atomic_store(&test.far_halts, true);
    char key[32];
    enum sluice_status status = SLUICE_OK;
    const unsigned taken = 12;
    for (unsigned i = 0; i < taken; i++) {
        snprintf(key, sizeof(key), "in/%u", i);
        cr_assert_eq(run_far(1, 1, key, &test.letters[i]), SLUICE_OK);
    }
    const struct wire_run_terms choice = {.caller = 1, .flags = RUN_TERMS_MOVE, .alternative = {.slots = 2}};
    cr_assert_eq(run_far_with(&choice, 1, 1, "in/moved", &test.letters[taken]), SLUICE_OK);
    EVENTUALLY(answered(&test.letters[taken], &status), "it is refused");
    cr_assert_eq(status, SLUICE_BUSY, "its key lives on an idle node");
    /* Two runs that do not return keep the lambda from further ones; who asked is told all the same. */
    for (unsigned i = 0; i < taken; i++) {
        EVENTUALLY(answered(&test.letters[i], &status), "number %u is answered", i);
        cr_assert(i >= 2 || status == SLUICE_UNPROCESSABLE);
    }
    cr_assert_eq(status, SLUICE_BUSY, "the last one has waited too long for its turn");
    atomic_store(&test.far_halts, false);
    end();
}

/* --- With a selector ------------------------------------------------------------------------------------------------
 */

Test(selected, all_runs_are_on_the_nodes_that_match)
{
    begin_selected(CARRIED);
    offer(test.feed, 1, 100, "x");
    balance(100);
    cr_assert(test.nodes[2] > 0 && test.nodes[3] > 0);
    cr_assert_eq(fake_status(test.near, "probe", "runs"), 0);
    cr_assert_eq(fake_status(test.far, "probe", "runs"), 100);
    end();
}

Test(selected, so_are_the_retries)
{
    begin_selected(CARRIED);
    offer(test.feed, 1, 20, "fail");
    EVENTUALLY(fake_cursor(test.fake, 3) == 20, "%s", lambda_host_status(test.near, "probe"));
    cr_assert_eq(fake_status(test.near, "probe", "runs"), 0);
    cr_assert_eq(fake_status(test.far, "probe", "runs"), 40);
    cr_assert_not_null(strstr(fake_note(test.fake, "_sluice/parked/probe/3.1.7.0").value, "no such thing, try 2"));
    end();
}

Test(selected, who_does_not_carry_a_run_out_is_replaced_by_another_that_matches)
{
    static const enum manner manners[] = {REFUSED, NOT_TAKEN, ANSWERED_WITH_NONSENSE};
    for (size_t i = 0; i < sizeof(manners) / sizeof(manners[0]); i++) {
        begin_selected(manners[i]);
        offer(test.feed, 1, 60, "x");
        balance(60);
        cr_assert_gt(test.nodes[2], 0u);
        cr_assert_eq(fake_status(test.near, "probe", "runs"), 0);
        cr_assert_eq(fake_status(test.near, "probe", "failures"), 0);
        end();
    }
}

Test(selected, events_wait_while_no_node_is_left)
{
    begin_selected(UNANSWERED);
    reach(1u << 2);
    offer(test.feed, 1, 60, "x");
    EVENTUALLY(count(&test.asked) > 0, "it begins");
    reach(0);
    EVENTUALLY(fake_status(test.near, "probe", "queued") == 60, "%s", lambda_host_status(test.near, "probe"));
    cr_assert_eq(fake_cursor(test.fake, 3), 0u);
    reach(1u << 3);
    balance(60);
    cr_assert_eq(fake_status(test.near, "probe", "runs"), 0);
    cr_assert_eq(fake_status(test.near, "probe", "failures"), 0);
    end();
}

/* --- With the placement auto --- */

static void begin_automatic(enum manner manner)
{
    start(manner, 0, false, true);
    lambda_feed_peers(test.feed, 1U << 2);
}

Test(automatic, a_backlog_is_shared_and_no_event_runs_twice)
{
    begin_automatic(CARRIED);
    offer(test.feed, 1, 100, "x");
    balance(100);
    cr_assert_gt(fake_status(test.far, "probe", "runs"), 0);
    cr_assert_eq(fake_status(test.near, "probe", "runs") + fake_status(test.far, "probe", "runs"), 100);
    end();
}

Test(automatic, a_response_without_a_report_is_no_result)
{
    begin_automatic(ANSWERED_WITH_NONSENSE);
    offer(test.feed, 1, 60, "x");
    balance(60);
    cr_assert(count(&test.asked) > 0 && fake_status(test.near, "probe", "failures") == 0);
    end();
}

Test(automatic, a_node_on_which_every_run_fails_parks_nothing)
{
    begin_automatic(CARRIED);
    atomic_store(&test.far_fails, true);
    offer(test.feed, 1, 60, "x");
    balance(60);
    cr_assert(fake_status(test.near, "probe", "failures") > 0 && fake_status(test.near, "probe", "parked") == 0);
    end();
}

Test(automatic, events_that_queue_behind_hung_runs_return_to_the_leader)
{
    begin_automatic(CARRIED);
    atomic_store(&test.far_halts, true);
    offer(test.feed, 1, 100, "x");
    EVENTUALLY(fake_status(test.near, "probe", "events") == 100 &&
                   fake_status(test.near, "probe", "queued") <= 4 * 100 / KEYS,
               "only the keys in its four slots wait");
    atomic_store(&test.far_halts, false);
    balance(100);
    cr_assert_eq(fake_status(test.near, "probe", "failures"), 0);
    end();
}

Test(automatic, a_feed_stops_while_events_wait_for_room_on_another_node)
{
    start(CARRIED, 0, true, true);
    reach(1U << 2);
    delay(true);
    offer(test.feed, 1, 40, "x");
    EVENTUALLY(count(&test.asked) >= 14, "the window fills");
    lead_no_more();
    cr_assert_eq(lambda_feed_start(test.near, test.lambda, 3, 1, 1, 0, &test.feed), SLUICE_OK);
    offer(test.feed, 1, 40, "x");
    delay(false);
    balance(40);
    end();
}
