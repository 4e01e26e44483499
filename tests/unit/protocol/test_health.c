/* The judgment of a lambda's health from its nodes' reports. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "protocol/lambda/graph/health.h"

#define NODE(recent) "{'recent': {'window_ns': 30e9, 'workers': 2, " recent "}}"
#define IDLE         NODE("'running': 0")
#define FULL         "'running': 2, 'busy_ns': 59e9, 'runnable': 8, 'finished': 100, 'backlog_ns': 5e9"

static const struct {
    const char *members, *nodes, *verdict;
} cases[] = {
    {"'runs': 900, 'failures': 800, 'queued': 1", NODE("'runs': 50, 'finished': 50"), "ok"},
    {"'runs': 1e6, 'failures': 313", NODE("'runs': 300, 'failures': 300"), "failing"},
    {"'queued': 1", NODE("'runs': 3, 'failures': 1, 'finished': 2"), "ok"},
    {"'queued': 1", NODE("'runs': 2, 'failures': 2"), "failing"},
    {"'queued': 1", NODE("'failures': 9, 'finished': 991") "," NODE("'runs': 1000"), "ok"},
    {"'parked': 1", NODE("'runs': 5, 'failures': 5, 'parked': 1"), "failing"},
    {"'parked': 0", NODE("'runs': 5, 'failures': 5, 'parked': 1"), "ok"},
    {"'stalled': 1", NODE(FULL), "stalled"},
    {"'state': 'disabled'", NODE("'runs': 5, 'failures': 5"), "stopped"},
    {"'queued': 8", NODE(FULL), "limited workers"},
    {"'queued': 8", NODE(FULL) "," NODE(FULL ", 'workers_limit': 'memory'"), "limited memory"},
    {"'queued': 8", NODE(FULL) "," IDLE, "limited placement"},
    {"'queued': 8", NODE(FULL) ", {'selected': false, 'recent': {}}", "limited placement"},
    {"'selector': 'gpu'", NODE(FULL) ", {'selected': false, 'recent': {}}", "limited workers"},
    {"'queued': 9", NODE("'running': 1, 'runnable': 1, 'ordered': 8, 'backlog_ns': 61e9") "," IDLE, "lagging order"},
    {"'queued': 9", NODE("'writing': 2, 'ordered': 7, 'backlog_ns': 2e9"), "limited writes"},
    {"'queued': 1", NODE("'running': 1, 'runnable': 1, 'backlog_ns': 4e9"), "ok"},
    {"'backfill': {'finished': false}", NODE(FULL ", 'backlog_ns': 9e13"), "limited workers"},
    {"'backfill': {'finished': false, 'to': 'noon'}", NODE(FULL ", 'backlog_ns': 9e13"), "lagging workers"},
};

Test(health, reports_lead_to_a_status_and_a_limit)
{
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[1024], verdict[64];
        (void)snprintf(text, sizeof(text), "{%s, 'nodes': [%s]}", cases[i].members, cases[i].nodes);
        for (char *quote = strchr(text, '\''); quote != NULL; quote = strchr(quote, '\''))
            *quote = '"';
        json_t *lambda = json_loads(text, 0, NULL), *health = lambda_health(lambda, NULL);
        cr_assert(lambda != NULL && health != NULL, "%s", text);
        const char *limit = json_string_value(json_object_get(health, "limit"));
        (void)snprintf(verdict, sizeof(verdict), "%s%s%s", json_string_value(json_object_get(health, "status")),
                       limit != NULL ? " " : "", limit != NULL ? limit : "");
        cr_assert_str_eq(verdict, cases[i].verdict, "%s is %s", text, verdict);
        cr_assert_eq(json_is_null(json_object_get(health, "summary")), json_is_null(json_object_get(health, "advice")));
        json_decref(health);
        json_decref(lambda);
    }
}
