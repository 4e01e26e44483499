/* A node's part in replacing dead nodes. docs/design/membership.md explains the rules. */
#ifndef CLUSTER_HEALING_MONITOR_H
#define CLUSTER_HEALING_MONITOR_H

#include "core/base/metrics/activity.h"
#include "core/cluster/healing/target.h"

struct participant;

#define REPLACE_NEVER UINT64_MAX

/* A node takes no replica of a dead node before it has said this. */
void monitor_set_space(struct participant *self, struct node_space space);
/* The absence after which this cluster replaces a node, or REPLACE_NEVER. */
uint64_t monitor_replace_after_ns(const struct participant *self);
void monitor_sample_activities(struct participant *self, struct activities *out);

/* ---- Within core/cluster ---- */

/* Storage nodes send this to each other. Little-endian. */
struct monitor__report {
    uint64_t hears;            /* a mask of the nodes whose heartbeats arrive, and the sender */
    uint64_t replace_after_ns; /* the sender's option; 0: not set */
    struct node_space space;   /* all zero while its database is corrupt */
};
_Static_assert(sizeof(struct monitor__report) == 32, "frozen layout");

/* The durations count only the time in which this node ran and heard a majority. */
struct monitor__node {
    struct monitor__report report; /* its latest; this node's own as it was last sent */
    bool told;                     /* it has this node's latest report */
    uint64_t absent_ns, returned_ns, full_ns;
    enum map_node_absence logged;
};

struct monitor {
    struct monitor__node nodes[TOPOLOGY_NODES_MAX];
    struct node_space space;
    uint64_t ticked_ns, space_due_ns; /* monotonic */
    uint32_t minority_ticks;          /* in a row */
    bool leads_map;
};

/* monitor.c. The tick is due about once a second. */
void monitor__tick(struct participant *self, const struct map *map, uint64_t now);
void monitor__message(struct participant *self, uint16_t from, const void *data, size_t size);
void monitor__targets(const struct participant *self, struct targets *out);
/* Takes the document, which may be NULL. */
void monitor__propose(struct participant *self, struct json_t *change);

/* replace.c: requests moves for the shards that this node leads, or with `activities` only says what they wait for. */
void replace__look(struct participant *self, const struct map *map, struct activities *activities);

#endif
