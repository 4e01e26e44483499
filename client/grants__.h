/* What a call may see and do if it was started under sluice_act_for. */
#ifndef CLIENT_GRANTS_INTERNAL_H
#define CLIENT_GRANTS_INTERNAL_H

#include "client/client__.h"
#include "protocol/lambda/options/permissions.h"

/* As map_lambda_find and map_graph_find in the client's map, but NULL for what the caller does not own. */
const struct map_lambda *grants__lambda(const struct job *job, const char *name);
const struct map_graph *grants__graph(const struct job *job, const char *name);
/* For a change of the lambda job->name. False: the caller does not own it by the newest map, and the job has failed;
 * or that map is being fetched, and `go` is called again. */
bool grants__admit(struct job *job, struct change *change, void (*go)(struct job *job));

#endif
