/* The threads that repeat the runs of joins when their readings change; see docs/design/results.md. They run on the
 * leader of the map group, one for each lambda that has read by event time. */
#ifndef NODE_FOLLOWERS_H
#define NODE_FOLLOWERS_H

#include "node/lambda/inner.h"
#include "protocol/map/map.h"

struct followers;

[[nodiscard]] enum sluice_status followers_create(struct inner *inner, struct followers **out);
/* Waits for the threads. NULL is allowed. */
void followers_destroy(struct followers *self);
/* In each round of the reactor. `map` is NULL unless this node leads the map group. */
void followers_round(struct followers *self, const struct map *map);

#endif
