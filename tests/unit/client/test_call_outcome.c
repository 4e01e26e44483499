/* When a call's pipeline counts as finished. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "client/call/outcome.h"
#include "core/base/random.h"
#include "tests/unit/seed.h"

#define HOPS_MAX 3

/* Both lambdas watch what they write, so a run's descendants have the same lambda and key as the run. */
static struct map_watch all = {WIRE_PATTERN_PREFIX, (char[]){"in/"}}, one = {WIRE_PATTERN_GLOB, (char[]){"in/*a"}};
static char leader[] = "leader";
static struct map_lambda lambdas[] = {
    {.name = (char[]){"all"}, .placement = leader, .enabled = true, .watches = &all, .watch_count = 1},
    {.name = (char[]){"one"}, .placement = leader, .enabled = true, .watches = &one, .watch_count = 1},
};

/* The reports of each run, in their order. */
struct history {
    struct random random;
    json_t *runs;
};

static void add_report(json_t *run, int kind, int hops, const char *lambda, const char *key)
{
    json_array_append_new(run, json_pack("{s:i, s:i, s:s, s:s, s:s}", "kind", kind, "hops", hops, "lambda", lambda,
                                         "key", key, "text", ""));
}

static void add_write(struct history *self, const char *key, int hops) // NOLINT(misc-no-recursion): up to HOPS_MAX
{
    for (size_t i = 0; i < (key[3] == 'a' ? 2U : 1U); i++) {
        json_t *run = json_array();
        for (uint64_t left = hops < HOPS_MAX ? random_below(&self->random, 3) : 0; left > 0; left--) {
            const char *next = random_below(&self->random, 2) == 0 ? "in/a" : "in/b";
            add_report(run, CALL_PUT, hops, lambdas[i].name, next);
            add_write(self, next, hops + 1);
        }
        add_report(run, CALL_HANDLED, hops, lambdas[i].name, key);
        json_array_append_new(self->runs, run);
    }
}

Test(call_outcome, a_pipeline_finishes_with_its_last_report_in_whatever_order_the_runs_report)
{
    const struct map map = {.lambdas = lambdas, .lambda_count = 2};
    struct call_stages *stages = call_stages_create(&map);
    struct history history = {.runs = json_array()};
    random_seed(&history.random, next_seed());
    for (unsigned round = 0; round < 200; round++) {
        json_t *reports = json_object();
        add_write(&history, "in/a", 0);
        while (json_array_size(history.runs) > 0) {
            cr_assert_not_null(call_outcome_of(stages, reports, "in/a", NULL, "out/").awaited);
            const size_t at = random_below(&history.random, json_array_size(history.runs));
            json_t *run = json_array_get(history.runs, at);
            char name[24];
            (void)snprintf(name, sizeof(name), "%zu", json_object_size(reports));
            json_object_set(reports, name, json_array_get(run, 0));
            json_array_remove(run, 0);
            if (json_array_size(run) == 0)
                json_array_remove(history.runs, at);
        }
        const struct call_outcome outcome = call_outcome_of(stages, reports, "in/a", NULL, "out/");
        cr_assert(outcome.awaited == NULL && !outcome.uncertain && outcome.reason == REASON_NO_RESULT);
        json_object_set_new(reports, "malformed", json_integer(1));
        cr_assert(call_outcome_of(stages, reports, "in/a", NULL, "out/").uncertain);
        json_decref(reports);
    }
    json_decref(history.runs);
    call_stages_destroy(stages);
}

/* g.first has failed, and g.other has not finished. Both watch in/, and g.last watches mid/. */
Test(call_outcome, a_failure_ends_a_call_only_if_no_unfinished_lambda_can_lead_to_the_result)
{
#define EDGE(from, to) "{\"from\": \"" from "\", \"to\": \"" to "\"}"
    static const struct {
        const char *other_writes, *last_writes, *edges;
        bool waits;
    } cases[] = {
        {NULL, NULL, "", true},
        {"out/deep/", NULL, "", true},
        {"log/", NULL, "", false},
        {"mid/", NULL, "", true},
        {"mid/", "log/", "", false},
        {"mid/", "mid/", "", false},
        {NULL, NULL, EDGE("first", "out"), false},
        {NULL, NULL, EDGE("first", "last"), true},
        {NULL, NULL, EDGE("last", "out"), true},
        {NULL, NULL, EDGE("first", "out") "," EDGE("other", "last"), false},
        {NULL, NULL, EDGE("first", "out") "," EDGE("other", "last") "," EDGE("last", "out"), true},
    };
    struct map_watch middle = {WIRE_PATTERN_PREFIX, (char[]){"mid/"}};
    char names[][8] = {"g.first", "g.other", "g.last"}, document[1024];
    json_auto_t *run = json_array();
    add_report(run, CALL_PARKED, 0, "g.first", "in/k");
    add_report(run, CALL_HANDLED, 0, "g.first", "in/k");
    json_auto_t *reports = json_pack("{s:O, s:O}", "0", json_array_get(run, 0), "1", json_array_get(run, 1));
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct map_lambda branches[3];
        for (size_t k = 0; k < 3; k++)
            branches[k] = (struct map_lambda){.name = names[k],
                                              .image = names[k],
                                              .placement = leader,
                                              .enabled = true,
                                              .watches = k < 2 ? &all : &middle,
                                              .watch_count = 1};
        json_auto_t *other = json_pack("{s:[s]}", "write", cases[i].other_writes);
        json_auto_t *last = json_pack("{s:[s]}", "write", cases[i].last_writes);
        branches[1].permissions = other;
        branches[2].permissions = last;
        (void)snprintf(document, sizeof(document),
                       "{\"vertices\": [{\"name\": \"first\", \"prefix\": \"in/\", \"lambda\": \"x\"},"
                       "{\"name\": \"other\", \"prefix\": \"in/\", \"lambda\": \"x\"},"
                       "{\"name\": \"last\", \"prefix\": \"mid/\", \"lambda\": \"x\"},"
                       "{\"name\": \"out\", \"prefix\": \"/out/\"}], \"edges\": [%s]}",
                       cases[i].edges);
        struct map_graph graph = {(char[]){"g"}, document};
        const struct map map = {.lambdas = branches, .lambda_count = 3, .graphs = &graph, .graph_count = 1};
        struct call_stages *stages = call_stages_create(&map);
        const struct call_outcome outcome = call_outcome_of(stages, reports, "in/k", NULL, "out/");
        cr_expect(outcome.reason == REASON_FAILED && (outcome.awaited != NULL) == cases[i].waits, "case %zu", i);
        call_stages_destroy(stages);
    }
}

static void file_report(json_t *reports, int kind, int hops, const char *text)
{
    char name[24];
    (void)snprintf(name, sizeof(name), "%zu", json_object_size(reports));
    json_object_set_new(reports, name,
                        json_pack("{s:i, s:i, s:s, s:s, s:s}", "kind", kind, "hops", hops, "lambda", "all", "key",
                                  "in/a", "text", text));
}

Test(call_outcome, a_retry_awaits_only_the_writes_that_may_pass_a_label_filter)
{
    struct map_lambda lambda = lambdas[0];
    (void)snprintf(lambda.options.label, sizeof(lambda.options.label), "wanted=1");
    struct call_stages *stages = call_stages_create(&(struct map){.lambdas = &lambda, .lambda_count = 1});
    const struct {
        const char *text;
        int kind, hops;
        bool waits;
    } steps[] = {
        {"wanted=0\n", CALL_PUT, 0, true}, {"", CALL_HANDLED, 0, false},          {"wanted=1\n", CALL_PUT, 0, true},
        {"", CALL_FILTERED, 1, true},      {CALL_LABELS_KEPT, CALL_PUT, 1, true}, {"", CALL_HANDLED, 1, true},
        {"", CALL_FILTERED, 2, false},     {"", CALL_REMOVED, 2, true},
    };
    json_t *reports = json_object();
    cr_assert_null(call_outcome_of(stages, reports, "in/a", &(struct call_retry){"", 200}, "out/").awaited);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        file_report(reports, steps[i].kind, steps[i].hops, steps[i].text);
        const struct call_outcome outcome =
            call_outcome_of(stages, reports, "in/a", &(struct call_retry){"wanted=1\n", 200}, "out/");
        cr_expect(outcome.reason == REASON_FILTERED && (outcome.awaited != NULL) == steps[i].waits, "step %zu", i);
    }
    json_decref(reports);
    call_stages_destroy(stages);
}

Test(call_outcome, a_changed_filter_ends_a_retry_only_if_no_version_can_still_run_the_event)
{
    static const struct {
        const char *filter;
        uint64_t from_ns;
        int report;
        enum call_reason reason;
        bool waits;
    } cases[] = {
        {"new", 0, 0, REASON_NO_RESULT, true},
        {"new", 0, CALL_HANDLED, REASON_NO_RESULT, false},
        {"new", 1, CALL_FILTERED, REASON_FILTERED, false},
        {"old", 0, CALL_FILTERED, REASON_FILTERED, false},
        {"old", 1, CALL_FILTERED, REASON_FILTERED, true},
        {"", 1, CALL_FILTERED, REASON_FILTERED, true},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct map_lambda lambda = lambdas[0];
        lambda.selection_ns = 150;
        lambda.registered_ns = 100;
        lambda.from_ns = cases[i].from_ns;
        (void)snprintf(lambda.options.label, sizeof(lambda.options.label), "%s", cases[i].filter);
        struct call_stages *stages = call_stages_create(&(struct map){.lambdas = &lambda, .lambda_count = 1});
        json_auto_t *reports = json_object();
        if (cases[i].report != 0)
            file_report(reports, cases[i].report, 0, "");
        const struct call_outcome outcome =
            call_outcome_of(stages, reports, "in/a", &(struct call_retry){"old=1\n", 200}, "out/");
        cr_expect(outcome.reason == cases[i].reason && (outcome.awaited != NULL) == cases[i].waits, "case %zu", i);
        call_stages_destroy(stages);
    }
}

Test(call_outcome, a_stored_write_counts_as_skipped_only_if_it_has_met_the_present_filter)
{
    const uint64_t minute = 60000000000, written = 100 * minute;
    const struct {
        const char *filter;
        char *order;
        uint64_t registered_ns, selection_ns;
        enum call_reason reason;
        bool waits;
    } cases[] = {
        {"new", NULL, 1, 0, REASON_FILTERED, false},
        {"new", NULL, 1, written - 11 * minute, REASON_FILTERED, false},
        {"new", NULL, 1, written - minute, REASON_UNKNOWN, true},
        {"new", NULL, written + 1, 0, REASON_NO_RESULT, false},
        {"", NULL, 1, written + 1, REASON_UNKNOWN, true},
        {"old", NULL, 1, written - 11 * minute, REASON_NO_RESULT, true},
        {"old", (char[]){"latest"}, 1, 0, REASON_UNKNOWN, true},
    };
    const struct sluice_object write = {
        .key = "in/a", .key_size = 4, .labels = "old=1\n", .labels_size = 6, .time_ns = written};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct map_lambda lambda = lambdas[0];
        lambda.version = 7;
        lambda.order = cases[i].order;
        lambda.registered_ns = cases[i].registered_ns;
        lambda.selection_ns = cases[i].selection_ns;
        (void)snprintf(lambda.options.label, sizeof(lambda.options.label), "%s", cases[i].filter);
        struct call_stages *stages = call_stages_create(&(struct map){.lambdas = &lambda, .lambda_count = 1});
        struct call_input input;
        cr_assert(call_stages_input(stages, 0, &input));
        const struct call_outcome outcome = call_outcome_of_write(stages, &input, &write, "out/");
        cr_expect(outcome.reason == cases[i].reason && (outcome.awaited != NULL) == cases[i].waits, "case %zu", i);
        call_stages_destroy(stages);
    }
}
