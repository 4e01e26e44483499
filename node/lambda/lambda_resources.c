/* Tells the resource cache and the recent gets, from this node's replicas, how long their versions have stayed the
 * newest. */
#include "core/lambda/resources/resources.h"
#include "core/versions/readings/backdated.h"
#include "node/lambda/lambda_env.h"

void lambda_resources__extend(const struct node *node, struct slice name, uint64_t time, struct resource_span *span)
{
    struct host_closed closed;
    if (!participant_owns(node->participant, span->shard, name.data, name.size) ||
        !host_close_time(node->host, span->shard, name, time, &closed) || closed.closed_time <= span->until)
        return;
    if (closed.applied_time != span->checked) {
        struct version latest;
        if (versions_latest(host_group_versions(node->host, span->shard), name, false, &latest) != SLUICE_OK)
            return;
        /* Behind a backdated version, only a request finds the current one. */
        span->version = (latest.flags & VERSION_TOMBSTONE) != 0 || version_is_backdated(&latest) ? 0 : latest.version;
        span->time = latest.time;
        span->size = large_value_size(latest.content_type, latest.content_type_size, latest.value_size);
        span->checked = closed.applied_time;
        version_release(&latest);
    }
    span->until = closed.closed_time;
}

static void extend(void *arg, const char *key, size_t key_size, uint64_t time, struct resource_span *span)
{
    lambda_resources__extend(arg, (struct slice){key, key_size}, time, span);
}

void lambda_resources__follow(const struct node__feed *feed, uint64_t time)
{
    lambda_resources_follow(feed->lambda, time, extend, feed->lambdas->node);
    recent_gets_follow(&feed->lambdas->gets, feed->lambdas->node, time);
}

struct json_t *lambda_resources__devices(const struct node *node)
{
    return node->lambdas == NULL || node->lambdas->closed ? NULL : lambda_host_devices(node->lambdas->host);
}
