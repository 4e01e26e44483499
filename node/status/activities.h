/* The node's table of background work; see core/base/metrics/activity.h. The reactor alone uses it. */
#ifndef NODE_ACTIVITIES_H
#define NODE_ACTIVITIES_H

#include <jansson.h>
#include <stdint.h>

struct node;

void node_activities_sample(struct node *node, uint64_t now_ns);
/* For the node's status, with the stalled ones first. */
json_t *node_activities_json(const struct node *node);

#endif
