/* Predicts which writes exceed their pool's lateness. */
#ifndef CLIENT_OBJECTS_LATENESS_H
#define CLIENT_OBJECTS_LATENESS_H

#include "api/sluice.h"

/* Is this event time late already, by the client's map and its estimate of cluster time? The shard decides at the
 * commit, so a write can still become late on its way. */
bool sluice__is_late(const struct sluice_client *client, const char *key, size_t key_size, uint64_t object_time_ns);

#endif
