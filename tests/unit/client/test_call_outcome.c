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
            cr_assert_not_null(call_outcome_of(stages, reports, "in/a", "out/").awaited);
            const size_t at = random_below(&history.random, json_array_size(history.runs));
            json_t *run = json_array_get(history.runs, at);
            char name[24];
            (void)snprintf(name, sizeof(name), "%zu", json_object_size(reports));
            json_object_set(reports, name, json_array_get(run, 0));
            json_array_remove(run, 0);
            if (json_array_size(run) == 0)
                json_array_remove(history.runs, at);
        }
        const struct call_outcome outcome = call_outcome_of(stages, reports, "in/a", "out/");
        cr_assert(outcome.awaited == NULL && !outcome.uncertain && outcome.reason == REASON_NO_RESULT);
        json_object_set_new(reports, "malformed", json_integer(1));
        cr_assert(call_outcome_of(stages, reports, "in/a", "out/").uncertain);
        json_decref(reports);
    }
    json_decref(history.runs);
    call_stages_destroy(stages);
}

/* `first` and `other` watch in/, and `last` watches mid/. */
static struct map_watch middle = {WIRE_PATTERN_PREFIX, (char[]){"mid/"}};
static struct map_lambda branches[] = {
    {.name = (char[]){"first"}, .placement = leader, .enabled = true, .watches = &all, .watch_count = 1},
    {.name = (char[]){"other"}, .placement = leader, .enabled = true, .watches = &all, .watch_count = 1},
    {.name = (char[]){"last"}, .placement = leader, .enabled = true, .watches = &middle, .watch_count = 1},
};

/* `kind` 0: the lambda has not finished. `put` may be NULL. */
static void add_run(json_t *reports, const char *lambda, int kind, const char *put)
{
    json_auto_t *run = json_array();
    const int hops = strcmp(lambda, "last") == 0;
    const char *key = hops == 0 ? "in/k" : "mid/k";
    if (put != NULL)
        add_report(run, CALL_PUT, hops, lambda, put);
    if (kind != 0)
        add_report(run, kind, hops, lambda, key);
    if (kind == CALL_PARKED)
        add_report(run, CALL_HANDLED, hops, lambda, key);
    for (size_t i = 0; i < json_array_size(run); i++) {
        char name[24];
        (void)snprintf(name, sizeof(name), "%zu", json_object_size(reports));
        json_object_set(reports, name, json_array_get(run, i));
    }
}

Test(call_outcome, only_a_failure_on_the_path_ends_a_call_and_only_beside_known_side_branches)
{
    static const struct {
        const char *other_put; /* in the precedent */
        int other_before, first, other;
        bool blamed, waits;
    } cases[] = {
        {NULL, 0, CALL_PARKED, 0, true, false},
        {NULL, CALL_HANDLED, CALL_PARKED, 0, true, false},
        {NULL, CALL_SUPERSEDED, CALL_SUPERSEDED, 0, true, false},
        {"log/k", CALL_HANDLED, CALL_FILTERED, 0, true, false},
        {"log/k", CALL_HANDLED, 0, CALL_PARKED, false, true},
        {NULL, CALL_FILTERED, 0, CALL_FILTERED, false, true},
        {"out/k", CALL_HANDLED, CALL_PARKED, 0, true, true},
        {"mid/k", CALL_HANDLED, CALL_PARKED, 0, true, true},
        {NULL, CALL_FILTERED, CALL_FILTERED, 0, true, true},
        {NULL, CALL_HANDLED, CALL_FILTERED, 0, true, true},
    };
    const struct map map = {.lambdas = branches, .lambda_count = 3};
    struct call_stages *stages = call_stages_create(&map);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        json_auto_t *before = json_object(), *now = json_object();
        const struct call_trace precedent = {before, "in/k"}, call = {now, "in/k"};
        add_run(now, "first", cases[i].first, NULL);
        add_run(now, "other", cases[i].other, NULL);
        add_run(before, "last", CALL_HANDLED, "out/k");
        cr_assert_not_null(call_outcome_on_path(stages, &call, &precedent, "out/").awaited, "lost reports, %zu", i);
        add_run(before, "first", CALL_HANDLED, "mid/k");
        add_run(before, "other", cases[i].other_before, cases[i].other_put);
        const struct call_outcome outcome = call_outcome_on_path(stages, &call, &precedent, "out/");
        cr_assert((outcome.lambda != NULL) == cases[i].blamed && (outcome.awaited != NULL) == cases[i].waits, "%zu", i);
    }
    call_stages_destroy(stages);
}
