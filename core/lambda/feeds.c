/* The node's calls for a feed that involve more than the intake: its lambda's versions and timers. */
#include "core/lambda/delivery/join__.h"
#include "core/lambda/intake/intake__.h"
#include "core/lambda/results/withdrawal__.h"
#include "core/lambda/timers/timed__.h"
#include "core/versions/readings/corrections.h"
#include "protocol/event_time/backdated.h"

enum sluice_status lambda_feed_start(struct lambda_host *self, struct lambda *lambda, uint32_t shard, uint64_t epoch,
                                     uint64_t from_revision, uint64_t tag, struct lambda_feed **out)
{
    ASSERT(lambda->host == self);
    *out = lambda__feed_start(lambda, NULL, false, shard, epoch, from_revision, tag);
    return *out != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

enum sluice_status lambda_feed_start_triggers(struct lambda_host *self, struct lambda *lambda, uint32_t shard,
                                              uint64_t feed, uint64_t tag, struct lambda_feed **out)
{
    ASSERT(lambda->host == self);
    *out = lambda__feed_start(lambda, NULL, true, shard, feed, 1, tag);
    return *out != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

enum sluice_status lambda_feed_start_background(struct lambda_host *self, struct lambda *lambda,
                                                const struct map_background *backfill, uint32_t shard, uint64_t epoch,
                                                uint64_t from_revision, uint64_t tag, struct lambda_feed **out)
{
    ASSERT(lambda->host == self);
    *out = lambda__feed_start(lambda, backfill, false, shard, epoch, from_revision, tag);
    return *out != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

void lambda_feed_serve(struct lambda_feed *feed, struct lambda *lambda, struct lambda *canary, uint32_t share,
                       struct lambda *upcoming)
{
    struct lambda *before = feed->serving, *canary_before = feed->canary, *upcoming_before = feed->upcoming;
    ASSERT(lambda->slot == feed->slot && (canary == NULL || canary->slot == feed->slot));
    feed->serving = lambda_ref(lambda);
    feed->canary = canary == NULL ? NULL : lambda_ref(canary);
    feed->share = share;
    lambda__feed_resize(feed);
    feed->upcoming = upcoming == NULL ? NULL : lambda_ref(upcoming);
    if (before != NULL && before != lambda) /* or the next leader offers it what the former version has ignored */
        (void)lambda_feed_settled(feed);
    lambda_unref(before);
    lambda_unref(canary_before);
    lambda_unref(upcoming_before);
    lambda__schedule_follow(feed);
}

void lambda_feed_backfill(struct lambda_feed *feed, const struct lambda_backfill *backfill)
{
    feed->backfill = *backfill;
}

bool lambda_feed_accepts(const struct lambda_feed *feed, const struct version *version)
{
    return lambda__feed_receiver(feed, version) != NULL;
}

/* The previous leader may have run an inherited event, whatever this node's clock says. */
bool lambda_feed_postpones(const struct lambda_feed *feed, const struct version *version)
{
    if (version->time <= feed->inherited)
        return false;
    const bool canary = feed->canary != NULL && map_key_place(version->key, version->key_size) < feed->share;
    const struct lambda *lambda = canary ? feed->canary : feed->serving;
    const uint64_t wait_ns = atomic_load(&feed->slot->branch_wait_ns);
    return (wait_ns != 0 && version->time + wait_ns > clock_realtime_ns()) ||
           (lambda__joins(lambda) &&
            lambda__join_early(lambda, version->time, version->object_time, clock_realtime_ns()));
}

static bool offer_timer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin)
{
    struct lambda__fired fired;
    if (!lambda__schedule_offer(feed, version, origin, &fired))
        return lambda__feed_refuse(feed) != LAMBDA__NO_ROOM;
    const struct lambda__offer offer = {.version = &fired.version, .origin = &fired.origin, .fired = fired.lambda};
    return fired.lambda == NULL || lambda__feed_offer(feed, &offer) != LAMBDA__NO_ROOM;
}

/* A repeat can also write a first result, which is news only for a moment. */
static bool is_stale_result(const struct version *version, const struct run_origin *origin)
{
    const uint64_t happened = origin->object_time >= BACKDATED_ABSOLUTE_NS ? origin->object_time : origin->time;
    return origin->hops > 0 && happened + BACKDATED_SKEW_NS < version->time;
}

/* A revised result must not repeat the calls to the outside that the first one has caused. */
__attribute__((noinline)) static bool withholds_revision(const struct lambda_feed *feed, const struct version *version,
                                                         const struct run_origin *origin)
{
    const bool is_revised =
        (run_origin_marks(origin) & RUN_ORIGIN_RECOMPUTES) != 0 ||
        (!version_is_retraction(version) && (version_target(version) != 0 || is_stale_result(version, origin))) ||
        (version_ends_withdrawal(version) && (version->flags & VERSION_TOMBSTONE) == 0);
    const struct lambda *lambda = !is_revised || feed->replaces || wire_key_internal(version->key, version->key_size)
                                      ? NULL
                                      : lambda__feed_receiver(feed, version);
    if (lambda == NULL || lambda->options.limits.network == 0)
        return false;
    lambda__outdated(lambda->slot, LAMBDA__WITHHELD_REVISIONS);
    return true;
}

static inline bool offer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin,
                         bool superseded)
{
    if (wire_key_internal(version->key, version->key_size) && lambda__schedule_watches(feed, version))
        return offer_timer(feed, version, origin);
    if (version_is_withdrawal(version))
        return withdrawal__offer(feed, version, origin) != LAMBDA__NO_ROOM;
    if ((run_origin_marks(origin) & RUN_ORIGIN_REPLACES) != 0 && withholds_revision(feed, version, origin))
        return true;
    const struct lambda__offer offered = {.version = version, .origin = origin, .superseded = superseded};
    return lambda__feed_offer(feed, &offered) != LAMBDA__NO_ROOM;
}

__attribute__((noinline)) static bool offer_bare(struct lambda_feed *feed, const struct version *version,
                                                 const struct run_origin *origin, bool superseded)
{
    struct version bare = *version;
    bare.value = NULL;
    bare.value_size = 0;
    bare.owner = NULL;
    return offer(feed, &bare, origin, superseded);
}

bool lambda_feed_offer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin)
{
    if ((version->flags & VERSION_LOST) != 0)
        return offer_bare(feed, version, origin, false);
    return offer(feed, version, origin, false);
}

bool lambda_feed_offer_superseded(struct lambda_feed *feed, const struct version *version,
                                  const struct run_origin *origin)
{
    return offer_bare(feed, version, origin, true);
}

void lambda_host_alive(struct lambda_host *self)
{
    atomic_store(&self->alive_ns, clock_monotonic_ns());
}

void lambda_feed_stop(struct lambda_feed *feed)
{
    atomic_store(&feed->stopped, true);
    lambda__schedule_follow(feed);
    lambda__feed_end(feed);
}
