/* What this release understands and writes. One object file holds it, so that tests can link a release that is one
 * ahead of this one and roll it out beside it. */
#ifndef SLUICE_RELEASE_H
#define SLUICE_RELEASE_H

#include <stdint.h>

/* What is on disk, and from which level of the cluster on it is written so: until all nodes understand a format, each
 * of them can go back to the release before. A node writes no format below the first row, but reads them all. */
struct release_formats {
    uint32_t level;
    uint32_t node;  /* node.json */
    uint32_t log;   /* batches of the log */
    uint32_t store; /* what stands in RocksDB */
};
#define RELEASE_FORMATS_MAX 7

struct release {
    /* The cluster map's level rises once every member supports it. `level_min` stays 1, because a node opens the maps
     * of all releases; see protocol/map/barrier.h. */
    uint16_t level_min, level;
    uint8_t peer_min, peer; /* core/shard/replication/peer.h, agreed on by each two nodes */
    uint16_t fabric_min, fabric;
    struct release_formats formats[RELEASE_FORMATS_MAX]; /* by rising level; the last one is the latest that is read */
    uint32_t format_count;
};

extern const struct release sluice_release;

/* The formats that a node writes while the cluster works at this level. */
const struct release_formats *release_formats_at(uint32_t level);
/* The latest formats that this release reads. */
const struct release_formats *release_formats_latest(void);
/* The cluster level that a node.json of this format proves: the lowest one at which the format is written. A level
 * that must survive a restart therefore needs a node.json format of its own. */
uint32_t release_level_of_node_format(uint32_t format);

#endif
