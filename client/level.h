/* Requests that need a higher cluster level than the client's map has. Only a node of an earlier release justifies a
 * final error. Until that is known, such a request waits or gets a status that callers retry. */
#ifndef CLIENT_LEVEL_H
#define CLIENT_LEVEL_H

#include "api/sluice.h"

#define LEVEL_PENDING_ERROR                                                                                            \
    "a node has not reported its cluster level yet; try again, and start any initial member that is missing"

/* NULL, or why the cluster is behind the upgrade barrier (protocol/map/barrier.h). Borrowed until the next map. */
const char *sluice__barrier(const struct sluice_client *client);

/* Whether the level can still rise without an upgrade. That is so if every node that holds it down has either never
 * started, or may have restarted since the client's map recorded its level. */
bool sluice__level_pending(const struct sluice_client *client);

#endif
