#include "node/status/activities.h"

#include "client/large/collect.h"
#include "core/cluster/healing/monitor.h"
#include "core/lambda/activities.h"
#include "core/shard/activities.h"
#include "node/lambda/backfill/replacers.h"
#include "node/lambda/lambda_env.h"

#define SAMPLE_EVERY_NS (900 * NS_PER_MS)
#define SHOWN_MAX       32u /* of each kind */

/* False: the lambda host was busy. */
static bool sample_lambdas(const struct node__lambdas *lambdas, struct activities *out)
{
    if (lambdas == NULL || lambdas->closed)
        return true;
    large_collector_sample(lambdas->collector, out);
    replacers_sample(lambdas->replacers, out);
    for (const struct node__feed *feed = lambdas->feeds; feed != NULL; feed = feed->next) {
        const uint64_t revision = feed->background.read ? 0 : host_feed_unread(feed->source);
        const struct activity_sample sample = {.kind =
                                                   revision < feed->backfill.end ? ACTIVITY_BACKFILL : ACTIVITY_LAMBDA,
                                               .lambda = lambda_name(feed->lambda),
                                               .shard = feed->group,
                                               .part = feed->epoch,
                                               .position = revision};
        if (revision != 0)
            activities_note(out, sample, "revision %llu to be read from storage", (unsigned long long)revision);
    }
    return lambda_host_sample_activities(lambdas->host, out);
}

void node_activities_sample(struct node *node, uint64_t now_ns)
{
    struct activities *table = &node->metrics.activities;
    if (now_ns < table->now_ns + SAMPLE_EVERY_NS)
        return;
    table->now_ns = now_ns;
    table->stall_ns = (node->options.stall_ms != 0 ? node->options.stall_ms : ACTIVITY_STALL_MS) * NS_PER_MS;
    host_sample_activities(node->host, table);
    monitor_sample_activities(node->participant, table);
    if (node->mending != NULL)
        activities_note(table, (struct activity_sample){.kind = ACTIVITY_REPAIR, .shard = ACTIVITY_NO_SHARD},
                        "healthy peers and free disk space, to rebuild its corrupt database");
    activities_settle(table, sample_lambdas(node->lambdas, table) ? 0 : LAMBDA_ACTIVITY_KINDS);
}

static json_t *activity_json(const struct activity *activity)
{
    return json_pack("{s:s, s:s*, s:o*, s:I, s:s, s:b}", "kind", activity_kind_name(activity->kind), "lambda",
                     activity->lambda, "shard",
                     activity->shard != ACTIVITY_NO_SHARD ? json_integer(activity->shard) : NULL, "no_progress_ms",
                     (json_int_t)(activity->no_progress_ns / NS_PER_MS), "waits_for", activity->waits_for, "stalled",
                     activity->stalled);
}

json_t *node_activities_json(const struct node *node)
{
    const struct activities *table = &node->metrics.activities;
    json_t *list = json_array();
    unsigned shown[ACTIVITY_KINDS] = {0};
    for (int stalled = 1; stalled >= 0; stalled--)
        for (const struct activity *each = activities_next(table, NULL); each != NULL;
             each = activities_next(table, each))
            if (each->stalled == stalled && shown[each->kind]++ < SHOWN_MAX)
                json_array_append_new(list, activity_json(each));
    return list;
}
