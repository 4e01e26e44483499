/* A node's part in images (docs/design/images.md): a leader sends its shard, and a node of an empty store loads it.
 * This code knows entries and facts, but nothing of what they mean. */
#ifndef SHARD_IMAGE_H
#define SHARD_IMAGE_H

#include "core/shard/host.h"

/* Called with each map, before the groups follow it. True: the node must hold no shard under this map, because an image
 * is being loaded or has replaced the shards that the map describes. Erases the shards from before the map's restore.
 */
bool image_follow(struct host *self, const struct map *map);
/* Hands over the versions of a shard that this process has loaded and founded; NULL: there are none. */
struct versions *image_take_founded(struct host *self, uint32_t group, uint64_t epoch);
/* Erases the shards that were loaded and have not been handed over. */
void image_erase_loaded(struct host *self);

#endif
