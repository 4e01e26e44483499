/* The leader of the map group carries out the replacing backfills (protocol/lambda/backfill/replace.h), each on a
 * thread of its own. Every phase may be repeated, so a new leader needs only the map. */
#ifndef NODE_REPLACERS_H
#define NODE_REPLACERS_H

#include "core/base/metrics/activity.h"
#include "node/lambda/inner.h"
#include "protocol/map/map.h"

struct replacers;

enum sluice_status replacers_create(struct inner *inner, struct replacers **out) SLUICE_MUST_CHECK;
/* Waits for the threads. NULL is fine. */
void replacers_destroy(struct replacers *self);
/* Reactor. `map` is NULL unless this node leads the map group. */
void replacers_round(struct replacers *self, const struct map *map);
/* Reactor. NULL is fine. */
void replacers_sample(const struct replacers *self, struct activities *out);

#endif
