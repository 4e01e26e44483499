/* Background work that the nodes report as stalled. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

/* One cause usually stalls an activity in many shards. */
static bool is_alike(const json_t *a, const json_t *b)
{
    return json_is_true(json_object_get(b, "stalled")) && member_is(b, "kind", member_text(a, "kind")) &&
           strcmp(member_text(a, "lambda"), member_text(b, "lambda")) == 0;
}

static size_t count_alike(const json_t *activities, const json_t *activity, size_t end)
{
    size_t count = 0;
    for (size_t i = 0; i < end; i++)
        count += is_alike(activity, json_array_get(activities, i));
    return count;
}

static void report(struct findings *out, long long node, const json_t *activity, size_t others)
{
    const char *lambda = member_text(activity, "lambda");
    char shard[48] = "", more[48] = "";
    if (json_object_get(activity, "shard") != NULL)
        (void)snprintf(shard, sizeof(shard), " in shard %lld", member_number(activity, "shard"));
    if (others > 0)
        (void)snprintf(more, sizeof(more), " (and %zu more)", others);
    findings_add(out, FINDING_WARNING, "progress",
                 "node %lld: %s%s%s%s%s has made no progress for %lld s; it waits for %s", node,
                 member_text(activity, "kind"), *lambda != '\0' ? " " : "", lambda, shard, more,
                 member_number(activity, "no_progress_ms") / 1000, member_text(activity, "waits_for"));
    if (*lambda != '\0')
        findings_advise(out, "It continues once the cause is gone. See `sluice lambda get %s`.", lambda);
    else
        findings_advise(out, "It continues once the cause is gone. See the log of node %lld.", node);
}

void doctor_check_progress(struct findings *out, const json_t *status)
{
    const json_t *node, *activity;
    size_t i, k;
    bool reported = false; /* a node that is down does not */
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const json_t *activities = json_object_get(node, "activities");
        reported = reported || activities != NULL;
        json_array_foreach(activities, k, activity)
        {
            if (member_is(activity, "kind", "replacement"))
                continue; /* replacement.c reports these at once */
            if (json_is_true(json_object_get(activity, "stalled")) && count_alike(activities, activity, k) == 0)
                report(out, member_number(node, "id"), activity,
                       count_alike(activities, activity, json_array_size(activities)) - 1);
        }
    }
    if (reported)
        findings_pass(out, "progress", "no node reports stalled background work");
}
