/* Connects the shards that a simulated node leads to its delivery engine. */
#include "tests/sim/lambda/lambdas.h"

#include "core/lambda/deferred.h"
#include "core/lambda/intake/intake__.h"
#include "core/shard/common/common__.h"
#include "core/shard/reread.h"
#include "protocol/lambda/backfill/backfill.h"
#include "tests/sim/lambda/branches.h"

static bool reread(void *arg, struct key_backlog *backlog, size_t *steps)
{
    const struct sim_feed *feed = arg;
    return host_feed_reread(feed->source, backlog, steps);
}

static const struct pattern *pattern(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? sim_lambda_pattern() : NULL;
}

/* As the node asks for the order "latest". A key whose newer event still waits for its join supersedes nothing. */
static bool is_superseded(const struct sim_feed *feed, const struct version *version)
{
    struct version newest;
    const bool was_looking = sim.looking;
    sim.looking = true;
    const enum sluice_status status =
        versions_latest(host_group_versions(feed->node->host, sim_stream_group(feed->stream)),
                        (struct slice){version->key, version->key_size}, false, &newest);
    sim.looking = was_looking;
    if (status != SLUICE_OK)
        return false;
    const bool superseded =
        newest.version > version->version && (sim_delivery.lateness_ms == 0 || version->time <= feed->sink->inherited);
    version_release(&newest);
    return superseded;
}

static bool offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    const struct sim_feed *feed = arg;
    if (sim_stream_backfills(feed->stream) && version->time > sim_delivery.backfill.to_ns)
        return false;
    const uint64_t kind = sim_delivery.internal ? lambda__mix(sim.seed + version->revision) % 8 : UINT64_MAX;
    const struct lambda__offer offered = {.version = version,
                                          .origin = origin,
                                          .fired = kind == 0 ? lambda__feed_receiver(feed->sink, version) : NULL,
                                          .superseded = kind > 1 && lambda_feed_skips(feed->sink, origin) &&
                                                        is_superseded(feed, version)};
    const enum lambda__offered outcome = lambda__feed_offer(feed->sink, &offered);
    if (outcome == LAMBDA__ENTERED && kind == 1) /* as a restored event, which the engine has yet to take */
        ((struct lambda__event *)(void *)atomic_load(&feed->node->lambda->engine.intake))->replays = true;
    if (outcome == LAMBDA__ENTERED)
        sim_branch_offer(feed, version, origin, offered.superseded);
    return outcome != LAMBDA__NO_ROOM;
}

static bool accepts(void *arg, const struct version *version)
{
    const struct sim_feed *feed = arg;
    return lambda__feed_receiver(feed->sink, version) != NULL;
}

static void passed(void *arg, uint64_t revision)
{
    struct sim_feed *feed = arg;
    feed->passed = revision;
    lambda_feed_passed(feed->sink, revision);
}

/* A backfill ends once the shard has closed the end of its range, and has offered everything up to there. */
static void end_backfill(const struct sim_feed *feed)
{
    struct host *host = feed->node->host;
    const uint32_t group = sim_stream_group(feed->stream);
    const uint64_t to_ns = sim_delivery.backfill.to_ns;
    uint64_t end = 0;
    if (replica__closed(host__replica(host, group), to_ns) &&
        host_revision_after(host, group, to_ns, &end) == SLUICE_OK && feed->passed + 1 >= end)
        lambda_feed_passed(feed->sink, BACKFILL_FINISHED);
}

static void feed_start(struct sim_node *node, struct sim_feed *feed)
{
    struct sim_lambda *self = node->lambda;
    const uint32_t group = sim_stream_group(feed->stream);
    const struct map_background *backfill = sim_stream_backfills(feed->stream) ? &self->slot.current->background : NULL;
    char cursor[MAP_LAMBDA_NAME_BYTES_MAX + 1] = RUN_LAMBDA;
    if (backfill != NULL)
        map_cursor_name(RUN_LAMBDA, backfill->from_ns, backfill->started_ns, cursor);
    const uint64_t from = host_cursor(node->host, group, cursor) + 1;
    feed->passed = from - 1;
    uint64_t time = 0;
    (void)versions_applied(host_group_versions(node->host, group), &time);
    feed->sink = lambda__feed_start(self->slot.current, backfill, false, group, 1, from, feed->stream);
    ASSERT(feed->sink != NULL);
    lambda_feed_inherits(feed->sink, host_time(node->host));
    lambda_feed_generation(feed->sink, time);
    if (sim_delivery.checkpoints)
        lambda_feed_allow_deferring(feed->sink, host_checkpoint(node->host, group, feed->sink->client));
    sim_versions_serve(self, feed->sink);
    sim_branch_feed_start(feed);
    feed->sink->peers = ((UINT64_C(2) << sim.node_count) - 2) & ~(UINT64_C(1) << node->id);
    const struct host_feed_options options = {.group = group,
                                              .epoch = 1,
                                              .from = from,
                                              .pattern = pattern,
                                              .accepts = accepts,
                                              .offer = offer,
                                              .passed = passed,
                                              .arg = feed};
    if (from <= BACKFILL_FINISHED && host_feed_start(node->host, &options, &feed->source) != SLUICE_OK)
        sim_fail("node %u cannot feed group %u", node->id, group);
}

void sim_feed_stop(struct sim_feed *feed)
{
    if (feed->sink != NULL) {
        atomic_store(&feed->sink->stopped, true);
        lambda__feed_end(feed->sink);
        sim_branch_feed_stop(feed);
    }
    *feed = (struct sim_feed){.node = feed->node, .stream = feed->stream};
}

void sim_feed_restart(struct sim_feed *feed)
{
    const bool leads = feed->leads;
    if (feed->source != NULL)
        host_feed_stop(feed->source);
    sim_feed_stop(feed);
    feed->leads = feed->kicked = leads;
}

void sim_lambda_role(struct sim_node *node, uint32_t group, bool leading)
{
    if (!sim.lambdas || group == 0)
        return;
    for (uint32_t stream = group; stream < RUN_STREAMS; stream += SIM_GROUPS_MAX) {
        struct sim_feed *feed = &node->lambda->feeds[stream];
        sim_feed_restart(feed);
        feed->leads = leading; /* the host is in the midst of a step: a feed begins at the end of the round */
    }
}

/* This lambda is not in the map, so it must be told when a restore has brought it back. */
static bool is_in_service(const struct sim_node *node)
{
    const struct map *map = participant_map(node->participant);
    return !sim.is_target || (map != NULL && map->image.resumed_ns != 0);
}

void sim_lambda_round(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    if (!sim.lambdas || self == NULL || self->slot.current == NULL)
        return;
    for (struct sim_feed *feed = self->feeds + RUN_STREAMS - 1; feed > self->feeds; feed--) { /* backfills first */
        if (feed->leads && feed->sink == NULL && sim_has_stream(feed->stream) && is_in_service(node))
            feed_start(node, feed);
        if (feed->source != NULL && sim_stream_backfills(feed->stream))
            end_backfill(feed);
        if (feed->source != NULL && (feed->kicked || feed->refills)) {
            feed->refills = !lambda_feed_refill(feed->sink, reread, feed);
            host_feed_kick(feed->source);
        }
        feed->kicked = false;
    }
    if (self->engine.owed)
        sim_lambda_poke(node, 1 + random_below(&sim.random, 100 * NS_PER_US));
    self->engine.owed = false;
}
