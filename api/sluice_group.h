/* libsluice: clients that run on different threads and behave as one. A client belongs to one thread, and its calls
 * reflect everything that it has seen: a write gets a later timestamp, and a new pool is used. The clients of a group
 * share that knowledge. */
#ifndef SLUICE_GROUP_H
#define SLUICE_GROUP_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

struct sluice_group;

/* NULL: no memory. */
struct sluice_group *sluice_group_create(void);
/* After all of its clients are closed. NULL is ignored. */
void sluice_group_destroy(struct sluice_group *group);
/* Once, before the client is first processed. All clients of a group must be clients of the same cluster. */
void sluice_group_join(struct sluice_group *group, struct sluice_client *client);
/* The calls that the client starts next reflect every answer and event that a client of its group has delivered. Like
 * sluice_process, this may run callbacks and must not be called from one. Without a group it does nothing. */
void sluice_group_catch_up(struct sluice_client *client);

#ifdef __cplusplus
}
#endif
#endif
