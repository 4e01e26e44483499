/* Keeps restored shards apart from the discarded ones that had their numbers and epochs.
 *
 * The map counts restores, and all shards of a node belong to one count:
 *
 * 1. The storage engine has it. A node erases all its shards before it stores a higher count, and holds none under a
 *    map with another one.
 * 2. The high bits of each ballot have it, and the replay of the WAL ignores entries with a lower one.
 * 3. Each message of a shard has it, and a node with another count drops the message (peer_magic). */
#include "core/base/log/log.h"
#include "core/shard/common/common__.h"
#include "core/shard/image/image.h"
#include "core/shard/image/image__.h"

constexpr unsigned BALLOT_SHIFT = 44; /* leaves each count 2^28 elections */
static_assert((uint64_t)MAP_IMAGE_RESTORES_MAX << BALLOT_SHIFT < IMAGE_BALLOT_MAX);

uint64_t image__ballot_floor(const struct host *host, uint32_t group)
{
    return group == MAP_GROUP ? 0 : host->restores << BALLOT_SHIFT;
}

enum sluice_status image__discard(struct host *host, uint64_t until_ns)
{
    for (uint32_t group = MAP_GROUP + 1; group < host->table_size; group++)
        if (host__replica(host, group) != NULL)
            host_group_leave(host, group);
    image_erase_loaded(host);
    bool closed = false;
    for (uint32_t group = MAP_GROUP; host_next_left(host, group + 1, &group, &closed);) {
        const enum sluice_status status = host_erase_left(host, group);
        if (status != SLUICE_OK || host__now(host) > until_ns)
            return status != SLUICE_OK ? status : SLUICE_AGAIN;
    }
    const uint64_t restores = host->image.restore.restores;
    const enum sluice_status status =
        host->options.store != NULL ? store_set_restores(host->options.store, restores) : SLUICE_OK;
    if (status == SLUICE_OK)
        host->restores = restores;
    return status;
}

bool image_follow(struct host *self, const struct map *map)
{
    const bool loading = map->image.phase == MAP_IMAGE_LOADING;
    enum sluice_status status = self->image.map_epoch == 0 ? group__forget_ignored(self) : SLUICE_OK;
    const uint64_t until = map->history.restore.until_ns;
    self->image.restore = map->image;
    self->image.copied = until == 0 || until == map->image.at_ns ? (struct timeline_span){0}
                                                                 : (struct timeline_span){until, map->history.id};
    self->image.map_epoch = map->epoch;
    /* The restore's own request has not reached a node that is new, was away, or has an older copy of its disk. */
    if (status == SLUICE_OK && !loading && self->restores < map->image.restores) {
        LOG_INFO("shard", "the cluster was restored from a backup; erasing any replicas from before that");
        status = image__discard(self, UINT64_MAX);
    }
    if (status != SLUICE_OK)
        self->env.fatal(self->env.arg, status, "cannot erase the replicas from before a restore");
    return loading || self->restores != map->image.restores;
}
