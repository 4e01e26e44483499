/* The pools that a store has removed. A backup lacks them, also for the times at which they existed. */
#ifndef PROTOCOL_BACKUP_REMOVALS_H
#define PROTOCOL_BACKUP_REMOVALS_H

#include <stdint.h>

struct json_t;
struct map;

/* The member of a copy's `content` that has this object. */
#define REMOVALS_MEMBER "removals"

/* By prefix, the time of the latest removal as text. Up to the time of "", any other pool may have been removed too.
 * A later time counts as `until_ns`. NULL: no memory. */
struct json_t *removals_json(const struct map *map, uint64_t until_ns);

#endif
