/* Decides whether the order "latest" skips an event, which it does if the shard has a newer event of the same key.
 *
 * 1. Look at the key's latest version. Without a label filter, an import or a join, that decides.
 * 2. Otherwise search forward from the event for a version that the filter accepts, a few versions in each round.
 *
 * A search ends at the next event, so all searches together visit each version once. */
#include "core/versions/step.h"
#include "node/lambda/lambda_env.h"

#define VERSIONS_PER_ROUND 256U

struct search {
    struct node__feed *feed;
    const struct versions *versions;
    uint32_t visited;
    bool found, postponed;
};

static bool visit(void *arg, const struct version *version)
{
    struct search *self = arg;
    if (versions_deferred(self->versions))
        return false;
    self->found = lambda_feed_accepts(self->feed->sink, version);
    self->postponed = self->found && lambda_feed_postpones(self->feed->sink, version);
    if (!self->found)
        self->feed->search.next = version->version + 1;
    return !self->found && ++self->visited < VERSIONS_PER_ROUND;
}

/* After any other error the event runs, because no newer one is known to. */
static bool is_temporary(enum sluice_status status)
{
    return status == SLUICE_AGAIN || status == SLUICE_MEMORY;
}

static bool search_forward(struct node__feed *feed, struct versions *versions, const struct version *event, bool *found)
{
    if (feed->search.revision != event->revision || feed->search.operation != event->operation) {
        feed->search.revision = event->revision;
        feed->search.operation = event->operation;
        feed->search.next = event->version + 1;
    }
    struct search self = {.feed = feed, .versions = versions};
    const struct versions_span span = {
        .version_from = feed->search.next, .version_to = UINT64_MAX, .time_to = UINT64_MAX};
    const enum sluice_status status =
        versions_history(versions, (struct slice){event->key, event->key_size}, &span, visit, &self);
    *found = self.found && !self.postponed;
    return !is_temporary(status) && !versions_deferred(versions) && self.visited < VERSIONS_PER_ROUND;
}

bool lambda_latest__superseded(struct node__feed *feed, const struct version *version, bool *out)
{
    struct versions *versions = host_group_versions(feed->lambdas->node->host, feed->group);
    struct version latest;
    *out = false;
    if (!lambda_feed_accepts(feed->sink, version))
        return true;
    const enum sluice_status status =
        versions_latest(versions, (struct slice){version->key, version->key_size}, false, &latest);
    if (status != SLUICE_OK)
        return !is_temporary(status);
    const bool newer = latest.version > version->version;
    *out = newer && lambda_feed_accepts(feed->sink, &latest) && !lambda_feed_postpones(feed->sink, &latest);
    version_release(&latest);
    return *out || !newer || search_forward(feed, versions, version, out);
}
