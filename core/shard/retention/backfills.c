/* Computes the cutoff that backfills allow:
 *
 * 1. Find the backfills in the map that have pins and may be unfinished.
 * 2. Stay before the successor of each pinned version that this shard has.
 * 3. Give way if that cutoff has stalled for too long while space is short. */
#include "core/shard/retention/backfills.h"

#include <string.h>
#include <sys/param.h>

#include "core/shard/read/read__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/step.h"
#include "protocol/lambda/backfill/lambda_pins.h"

static bool may_be_unfinished(const struct replica *replica, const struct map_lambda *lambda, uint64_t started_ns)
{
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    if (lambda->watch_count == 0 || started_ns < clock__before(replica->host, BACKFILLS_KEEP_NS))
        return false;
    /* Nodes do not report a backlog of recent events. */
    if (started_ns > clock__before(replica->host, replica->host->options.retain_kept_ns))
        return true;
    map_lambda_cursor(lambda, NULL, name);
    for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next)
        if (feed->feed.lambda != NULL && strcmp(feed->feed.lambda, name) == 0)
            return backlog__needed(feed) <= started_ns;
    return true; /* it is loading or disabled */
}

/* 0: the shard does not have that version. `presumed`: the read has failed. */
static uint64_t time_of(struct versions *versions, const char *key, uint64_t number, uint64_t presumed)
{
    struct version version;
    const enum sluice_status status =
        versions_by_version(versions, (struct slice){key, strlen(key)}, number, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? 0 : presumed;
    const uint64_t time = version.time;
    version_release(&version);
    return time;
}

/* A version stays until the cutoff reaches its successor, so a key's newest version holds nothing back. */
static uint64_t cutoff_of(struct versions *versions, json_t *pins)
{
    uint64_t cutoff = UINT64_MAX;
    const char *key;
    json_t *json;
    json_object_foreach(pins, key, json)
    {
        struct lambda_pin pin;
        const uint64_t replaced =
            lambda_pin_read(json, &pin) ? time_of(versions, key, pin.version + 1, pin.time + 1) : 0;
        if (replaced != 0 && time_of(versions, key, pin.version, pin.time) == pin.time)
            cutoff = MIN(cutoff, replaced - 1);
    }
    return cutoff;
}

uint64_t backfills__cutoff(struct backfills *self, const struct replica *replica)
{
    const struct host *host = replica->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    uint64_t cutoff = UINT64_MAX;
    bool reading = false;
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        const struct map_background in_order = {.started_ns = lambda->registered_ns, .pins = lambda->pins};
        for (const struct map_background *each = &in_order; each != NULL;
             each = each == &in_order ? &lambda->background : each->next) {
            if (each->pins == NULL || each->cancelled || !may_be_unfinished(replica, lambda, each->started_ns))
                continue;
            if (!reading && !versions_step_begin(replica->versions, self->fetch))
                return 0;
            reading = true;
            const uint64_t allowed = cutoff_of(replica->versions, each->pins);
            cutoff = MIN(cutoff, allowed);
        }
    }
    if (reading && !versions_step_end(replica->versions, &self->fetch))
        return 0;
    /* The backfill may itself be waiting for the space. */
    const struct disk__shortage shortage = cutoff == UINT64_MAX ? (struct disk__shortage){0} : disk__shortage(replica);
    const bool is_short = shortage.disks || shortage.pool_quota || shortage.lambda_refused;
    return disk__overrules(replica, &self->hold, cutoff, is_short) ? UINT64_MAX : cutoff;
}

void backfills__deinit(struct backfills *self)
{
    versions_fetch_release(self->fetch);
}
