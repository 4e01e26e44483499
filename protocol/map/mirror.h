/* The ends of mirrors in the cluster map. Nodes use them to protect a target's prefix and to keep a source's unsent
 * history; gateway/mirror does the rest. */
#ifndef PROTOCOL_MIRROR_H
#define PROTOCOL_MIRROR_H

#include "protocol/map/map.h"

#define MIRROR_LEVEL     MAP_LEVEL_IDENTITY
#define MIRROR_POOL      "_sluice/mirrors"
#define MIRROR_ENDS_MAX  256u
#define MIRROR_OWN_MAX   16u /* mirrors that this cluster runs */
#define MIRROR_HUB_LEVEL 6u
/* One token subject leaves room for the cluster's own mirrors. */
#define MIRROR_SUBJECT_ENDS_MAX(level) ((level) >= MIRROR_HUB_LEVEL ? MIRROR_ENDS_MAX - MIRROR_OWN_MAX : 64u)
#define MIRROR_NAME_BYTES_MAX          64u /* with @ID */
#define MIRROR_PREFIX_BYTES_MAX        256u
#define MIRROR_CURSOR_BYTES            32u

struct map_mirror {
    char name[MIRROR_NAME_BYTES_MAX + 1];
    char prefix[MIRROR_PREFIX_BYTES_MAX + 2]; /* in this cluster; ends with a slash */
    bool target;
    uint64_t id;                  /* distinguishes it from earlier ends of the same name */
    uint64_t hold_ns, hold_bytes; /* how much unsent history a source keeps */
    /* Has all of the above, "peer_prefix", "subject" if another cluster runs it, and the gateways' own members. */
    struct json_t *document;
};

/* `out` borrows the document. False: it is malformed. */
bool mirror_end_read(struct json_t *document, struct map_mirror *out);
struct map_mirror *mirror_find(const struct map *map, const char *name);
/* A paused mirror has "paused" in place of "remote", so that no gateway runs it. */
bool mirror_is_paused(const struct map_mirror *self);
/* Either of the two, borrowed. NULL: this cluster does not run the mirror. */
struct json_t *mirror_remote(const struct map_mirror *self);
/* Does one prefix start with the other? */
bool mirror_overlap(const char *a, const char *b);
/* A target, or a source, whose prefix overlaps `prefix`; NULL: none. */
const struct map_mirror *mirror_overlapping(const struct map *map, bool target, const char *prefix);
bool mirror_has_key(const struct map_mirror *self, const char *key, size_t size);
bool mirror_has_pool(const struct map *map, const struct map_mirror *self, const struct map_pool *pool);
/* Names the shard cursor that has the time up to which a source's history is sent. Returns the name's length. */
size_t mirror_cursor_name(uint64_t id, char out[MIRROR_CURSOR_BYTES]);

#endif
