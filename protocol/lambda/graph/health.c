/* 1. Add up the nodes' reports of the last half minute.
 * 2. A lambda that does not run, fails or cannot write is described by that.
 * 3. Otherwise, if it has a backlog or skips events, find what its events wait for. */
#include "protocol/lambda/graph/health.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define FAILING_SHARE  0.1
#define FAILURES_MIN   5 /* fewer are a passing fault, provided that events still finish */
#define SKIPPING_SHARE 0.1
#define BACKLOG_S      1.0
#define AWAITING_S     3.0
#define LAGGING_S      60.0
#define BUSY_SHARE     0.75 /* of a node's workers */
#define IDLE_SHARE     0.1

struct load {
    double runs, failures, parked, skipped, finished, results;
    double busy, workers, age_s, age_s_max, backlog_s;
    double runnable, running, ordered, writing;
    unsigned idle_nodes, idle_compute_nodes;
    double awaiting_s;
    const char *awaited;     /* by the join that has waited that long */
    const json_t *busy_node; /* one whose workers are all in use, or NULL */
};

struct verdict {
    const char *status, *limit;
    char summary[512];
    const char *advice;
};

#define SAY(verdict, ...)                                                                                              \
    (void)snprintf(strchr((verdict)->summary, '\0'), sizeof((verdict)->summary) - strlen((verdict)->summary),          \
                   __VA_ARGS__)

static double number(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

static const char *text(const json_t *object, const char *name)
{
    const char *value = json_string_value(json_object_get(object, name));
    return value != NULL ? value : "";
}

static bool is(const json_t *object, const char *name, const char *value)
{
    return strcmp(text(object, name), value) == 0;
}

static double ratio(double part, double whole)
{
    return whole > 0 ? part / whole : 0;
}

static double skipped_share(const struct load *load)
{
    return ratio(load->skipped, load->skipped + load->results + load->parked);
}

static void add_node(struct load *load, const json_t *lambda, const json_t *node)
{
    const json_t *recent = json_object_get(node, "recent");
    if (recent == NULL)
        return;
    const double workers = number(recent, "workers"), running = number(recent, "running");
    const double busy = ratio(number(recent, "busy_ns"), number(recent, "window_ns"));
    load->runs += number(recent, "runs");
    load->failures += number(recent, "failures");
    load->parked += number(recent, "parked");
    load->skipped += number(recent, "skipped");
    load->finished += number(recent, "finished");
    load->results += number(recent, "results");
    load->busy += busy;
    load->workers += workers;
    load->age_s += number(recent, "age_ns") / 1e9;
    load->age_s_max = MAX(load->age_s_max, number(recent, "age_ns_max") / 1e9);
    load->backlog_s = MAX(load->backlog_s, number(recent, "backlog_ns") / 1e9);
    if (number(recent, "awaiting_ns") / 1e9 > load->awaiting_s) {
        load->awaiting_s = number(recent, "awaiting_ns") / 1e9;
        load->awaited = text(recent, "awaited");
    }
    load->runnable += number(recent, "runnable");
    load->running += running;
    load->ordered += number(recent, "ordered");
    load->writing += number(recent, "writing");
    if (json_is_false(json_object_get(node, "selected")))
        load->idle_compute_nodes += is(lambda, "selector", "");
    else if (running == 0 && busy < IDLE_SHARE * workers)
        load->idle_nodes++;
    else if (workers > 0 && MAX(running, busy) >= BUSY_SHARE * workers &&
             (load->busy_node == NULL || is(recent, "workers_limit", "memory")))
        load->busy_node = node;
}

static bool is_failing(const json_t *lambda, const struct load *load)
{
    const bool queued = number(lambda, "queued") > 0;
    if (load->parked > 0 && number(lambda, "parked") == 0 && !queued)
        return false; /* the failed events have been replayed or skipped */
    return load->failures > FAILING_SHARE * load->runs &&
           (load->failures >= FAILURES_MIN || (queued && load->finished == 0));
}

/* --- What limits it -------------------------------------------------------------------------------------------------
 */

static void blame_capacity(const json_t *lambda, const struct load *load, struct verdict *out)
{
    const json_t *recent = json_object_get(load->busy_node, "recent");
    const unsigned idle = load->idle_nodes + load->idle_compute_nodes;
    if (idle > 0 && !is(lambda, "placement", "all")) {
        out->limit = "placement";
        SAY(out, ", while %u node%s idle", idle, idle == 1 ? " is" : "s are");
        out->advice = load->idle_nodes == 0 ? "Compute nodes need a selector: give it a --selector that matches them."
                      : is(lambda, "placement", "auto") || !is(lambda, "selector", "")
                          ? "Check that the leaders reach those nodes, and that the pool's selector allows them."
                          : "Give it --placement auto.";
    } else if (is(recent, "workers_limit", "memory")) {
        out->limit = "memory";
        SAY(out, ": node %.0f has no memory for another sandbox", number(load->busy_node, "node"));
        out->advice = "Add memory or nodes, or use a smaller model.";
    } else if (is(recent, "workers_limit", "processes")) {
        out->limit = "processes";
        SAY(out, ": its processes are busy (%.0f per node)", number(recent, "workers"));
        out->advice = "Raise its --processes, add nodes, or make its runs shorter.";
    } else {
        out->limit = "workers";
        SAY(out, ": its workers are busy");
        out->advice = "Add nodes, raise --lambda-workers, or make its runs shorter.";
    }
}

static void blame_order(const json_t *lambda, struct verdict *out)
{
    out->limit = "order";
    if (is(lambda, "order", "shard") || number(lambda, "batch") > 1) {
        SAY(out, ": a shard has one run at a time");
        out->advice = "More workers would not help. Use a pool with more shards, or make its runs shorter.";
    } else {
        SAY(out, ": a key has one run at a time");
        out->advice = "More workers would not help. Make its runs shorter, or use more keys or another --order.";
    }
}

static void blame(const json_t *lambda, const struct load *load, struct verdict *out)
{
    out->advice = "Make its runs shorter, or raise --lambda-workers.";
    if (load->busy_node != NULL && load->runnable > MAX(load->running, 1)) {
        blame_capacity(lambda, load, out);
    } else if (load->writing > load->running && load->busy < load->writing / 2) {
        out->limit = "writes";
        SAY(out, ": its runs wait for their writes");
        out->advice = "Write less in each run, use --batch or a volatile pool, or check the disks.";
    } else if (load->workers > 0 && !is(lambda, "order", "free")) {
        blame_order(lambda, out);
    }
}

static void judge_pace(const json_t *lambda, const struct load *load, struct verdict *out)
{
    /* A backfill with an end runs beside the live events, so it is no reason for them to lag. */
    const json_t *backfill = json_object_get(lambda, "backfill");
    const bool backfills = json_is_false(json_object_get(backfill, "finished")) && is(backfill, "to", "");
    const bool waits = load->ordered + load->runnable + load->writing > load->running;
    const bool lags = is(lambda, "state", "behind") || (load->backlog_s > LAGGING_S && !backfills);
    const bool skips = skipped_share(load) > SKIPPING_SHARE && number(lambda, "queued") > 0;
    if (!lags && !skips && !(waits && load->backlog_s > BACKLOG_S))
        return;
    out->status = lags ? "lagging" : "limited";
    if (skips && !lags)
        SAY(out, "skips %.0f%% of its events", 100 * skipped_share(load));
    else if (backfills && !lags)
        SAY(out, "works through a backfill");
    else
        SAY(out, "is %.0f s behind", load->backlog_s);
    blame(lambda, load, out);
}

static void judge(const json_t *lambda, const struct load *load, const char *join_error, struct verdict *out)
{
    const double stalled = number(lambda, "stalled");
    if (is(lambda, "state", "disabled") || is(lambda, "state", "failed") || is(lambda, "state", "waiting")) {
        out->status = "stopped";
    } else if (stalled > 0) {
        out->status = "stalled";
        SAY(out, "has %.0f stalled event%s", stalled, stalled == 1 ? "" : "s");
        out->advice = "They continue once the cause is gone.";
    } else if (is_failing(lambda, load)) {
        out->status = "failing";
        SAY(out, "has failed in %.0f of its last %.0f runs", load->failures, MAX(load->runs, load->failures));
        out->advice = "Its log has the errors. Correct the cause, or roll it back.";
    } else if (join_error != NULL) {
        out->status = "failing";
        SAY(out, "cannot join: %s", join_error);
        out->advice = "Until then, its runs do not wait for that prefix.";
    } else if (load->awaiting_s > MAX(AWAITING_S, load->backlog_s)) {
        out->status = load->awaiting_s > LAGGING_S ? "lagging" : "limited";
        out->limit = "inputs";
        SAY(out, "has waited %.0f s for %s", load->awaiting_s, load->awaited);
        out->advice = "Its events run once that has caught up. Start it again, or remove it if it is gone for good.";
    } else {
        judge_pace(lambda, load, out);
    }
}

static json_t *rounded(double value)
{
    return json_real((double)(long long)(MIN(value, 1e12) * 1000 + 0.5) / 1000);
}

static json_t *age_json(const struct load *load, double seconds)
{
    return load->results > 0 ? json_integer((json_int_t)(MIN(seconds, 9e9) * 1e9)) : json_null();
}

json_t *lambda_health(const json_t *lambda, const char *join_error)
{
    const json_t *nodes = json_object_get(lambda, "nodes");
    struct load load = {0};
    struct verdict verdict = {.status = "ok"};
    for (size_t i = 0; i < json_array_size(nodes); i++)
        add_node(&load, lambda, json_array_get(nodes, i));
    judge(lambda, &load, join_error, &verdict);
    json_t *out = json_pack("{s:s, s:s?, s:s?, s:s?}", "status", verdict.status, "limit", verdict.limit, "summary",
                            verdict.summary[0] != '\0' ? verdict.summary : NULL, "advice", verdict.advice);
    json_object_set_new(out, "busy_workers", rounded(load.busy));
    json_object_set_new(out, "workers", json_integer((json_int_t)MIN(load.workers, 1e9)));
    json_object_set_new(out, "result_age_ns", age_json(&load, ratio(load.age_s, load.results)));
    json_object_set_new(out, "result_age_ns_max", age_json(&load, load.age_s_max));
    json_object_set_new(out, "skipped_share", rounded(skipped_share(&load)));
    json_object_set_new(out, "failed_share", rounded(ratio(load.failures, MAX(load.runs, load.failures))));
    return out;
}
