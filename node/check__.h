/* The parts of node_check. Each takes a node that has only its options and members. */
#ifndef NODE_CHECK___H
#define NODE_CHECK___H

#include "node/node.h"

/* The TLS files, the addresses and the directories. */
bool check__host(const struct node *self, char *error, size_t error_size);
/* The data directory's identity or, if it has none, whether the options let the node get one. */
enum sluice_status data__check(struct node *self, char *error, size_t error_size);

#endif
