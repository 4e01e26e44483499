/* The real node/lambda and core/lambda on a simulated node. Outside a run of --results, these calls do nothing. */
#ifndef TESTS_SIM_RESULTS_RUNTIME_H
#define TESTS_SIM_RESULTS_RUNTIME_H

#include "tests/sim/lambda/lambdas.h"

/* The nodes get their data directories below this one, which is borrowed. */
void sim_runtime_enable(const char *directory);
/* Before the node opens its groups, and after. */
void sim_runtime_create(struct sim_node *node);
void sim_runtime_start(struct sim_node *node);
void sim_runtime_kill(struct sim_node *node);

void sim_runtime_round(struct sim_node *node);
void sim_runtime_map_changed(struct sim_node *node);
void sim_runtime_role(struct sim_node *node, uint32_t group, uint64_t epoch, bool leading);
void sim_runtime_link_down(struct sim_node *node, struct fabric_link *link);
/* False: the request is not about lambdas. */
bool sim_runtime_request(struct sim_node *node, struct fabric_link *link, const struct wire_header *header,
                         const void *body);
/* As in host_env. */
void sim_runtime_left(void *arg, uint32_t group, uint64_t epoch);
const struct map *sim_runtime_map(void *arg);

#endif
