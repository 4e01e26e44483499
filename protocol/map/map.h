/* The cluster map as everybody reads it: nodes, pools, shards, lambdas. A JSON document on the wire and in the log;
 * this is its parsed form. Changing it is core/cluster's business; routing by it is the client's. */
#ifndef SLUICE_MAP_H
#define SLUICE_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"
#include "protocol/lambda/options/lambda_options.h"
#include "protocol/map/labels.h"
#include "protocol/map/map_history.h"
#include "protocol/map/map_image.h"
#include "protocol/release.h"

struct json_t;
struct map_quota;  /* see quota.h */
struct map_mirror; /* see mirror.h */

#define MAP_GROUP        0u /* the Paxos group that keeps the map; shards are 1, 2, 3 … */
#define MAP_FORMAT       1
#define MAP_REPLICAS_MAX 7
/* The levels that this release understands. The map's own is raised once every node that belongs to the cluster
 * understands it, so that a release can be rolled out node by node. Nobody who applies a change of the map may look at
 * these: the same entry makes the same map in every release. */
#define MAP_LEVEL           sluice_release.level
#define MAP_LEVEL_MIN       sluice_release.level_min
#define MAP_LEVEL_PLACEMENT 3u /* from here on lambdas may have another placement than the leader */
/* From this level on a lambda may have a canary: every node knows then that some keys are another version's. */
#define MAP_LEVEL_CANARY 3u
/* Below this level every lambda has its events in order by key, whatever a change says: older nodes know no other. */
#define MAP_LEVEL_ORDER 3u
/* From this level on a lambda can be removed together with the stages of graphs that were made of it: an older release
 * refuses that, whatever the change says. */
#define MAP_LEVEL_FORCE 3u

/* From this level on a pool may name a lambda as its delta codec. */
#define MAP_LEVEL_DELTAS 3u
/* From this level on no node of a release without data directory and history identities is a member. */
#define MAP_LEVEL_IDENTITY 4u
/* From this level on a lambda has options, an identity and a start in the past, and its order may be "latest". */
#define MAP_LEVEL_OPTIONS MAP_LEVEL_IDENTITY
/* From this level on nodes have labels and a role, and pools and lambdas may have selectors. */
#define MAP_LEVEL_LABELS MAP_LEVEL_IDENTITY
/* From this level on pools may expire objects, and keys may be purged. */
#define MAP_LEVEL_EXPIRY MAP_LEVEL_IDENTITY
/* Below this level a lambda that crashed a node is disabled without a word why. */
#define MAP_LEVEL_CRASHED 3u
/* From this level on dead nodes are replaced, placement knows of free space, and a pool's replica count can change. */
#define MAP_LEVEL_HEALING 5u
/* From this level on the map records sizes, and replicas can be balanced by bytes and leaders by load. */
#define MAP_LEVEL_BALANCE 6u

enum map_pool_kind { MAP_POOL_PERSISTENT, MAP_POOL_VOLATILE, MAP_POOL_TRIGGER };
enum map_pool_state { MAP_POOL_LIVE, MAP_POOL_CREATING, MAP_POOL_DELETING };

/* Joining: declared, has not registered yet. Draining: its replicas move away. Gone: holds nothing, may be forgotten.
 */
enum map_node_state { MAP_NODE_UP, MAP_NODE_JOINING, MAP_NODE_DRAINING, MAP_NODE_GONE };

/* Dead: absent for so long that its replicas move away; it becomes MAP_NODE_GONE once it has none, but may register
 * again. Returned: it has done so, and has not got its share of the replicas back yet. */
enum map_node_absence { MAP_NODE_PRESENT, MAP_NODE_DEAD, MAP_NODE_RETURNED };

struct map_node {
    uint16_t id;
    enum map_node_state state;
    uint16_t level_min, level_max; /* that its process understands; 1 to 1 where it did not say */
    uint64_t incarnation;          /* the process that registered last; 0 none yet */
    char **addresses;              /* fabric addresses, best first */
    size_t address_count;
    bool compute;              /* it never holds a replica, and counts toward no majority */
    char labels[LABELS_BYTES]; /* as its process gave them last */
    bool low_space;            /* compared with the other nodes */
    enum map_node_absence absence;
    uint64_t capacity_bytes; /* roughly, for its replicas; 0: not known */
};

struct map_replica {
    uint16_t node;
    uint64_t incarnation; /* volatile pools: the process that votes; 0: it must be admitted again */
    /* 0: of those that the shard began with. Else the map's epoch that placed it here: it starts without members and is
     * taught. */
    uint64_t since;
    uint64_t reserved_bytes; /* of its node's disk, until the move that fills it is complete */
};

struct map_shard {
    uint32_t id;
    uint64_t epoch;                                /* 1, and one more each time that a volatile shard lost its memory */
    struct map_replica replicas[MAP_REPLICAS_MAX]; /* wanted; the first one is preferred as leader */
    size_t replica_count;
    struct map_replica
        leaving[MAP_REPLICAS_MAX]; /* not wanted any more, and kept until the log's members are settled */
    size_t leaving_count;
    uint64_t founders; /* mask of the nodes that the shard, in this epoch, began with */
    uint64_t moving;   /* the epoch of the map that wants this, until the log's members are known to be it; then 0 */
    size_t pool;       /* index into pools */
    bool shrinking;    /* the move reduces its copies, so the leader verifies its own first */
    bool busy;         /* its preferred leader was chosen by load */
    uint64_t bytes;    /* roughly, of one replica on disk; 0: small, or not known */
};

#define MAP_LEVEL_BACKLOG 6u
/* How much history a pool keeps, beyond its retention, for waiting and parked events. 0: the default. */
struct map_backlog {
    uint64_t age_ns, bytes;
};

struct map_pool {
    char *prefix; /* "" is the root */
    enum map_pool_kind kind;
    enum map_pool_state state;
    uint32_t replicas; /* wanted */
    char *affinity;    /* regex or NULL; keys whose first group (or whole match) is equal share a shard */
    uint32_t *shards;  /* shard numbers */
    size_t shard_count;
    uint64_t retention_count, retention_age_ns, retention_bytes; /* 0: no limit */
    uint64_t ttl_ns, max_bytes; /* limits that also delete objects, from MAP_LEVEL_EXPIRY on; 0: none */
    struct map_backlog backlog;
    uint64_t lateness_ns;
    struct json_t *sources; /* see timing.h; NULL: none */
    /* What patches may be written in: 0: in any; else 1, and 1 << codec for each of those that are named. */
    uint32_t delta_codecs;
    char *delta_lambda;            /* whose format it takes beside them; NULL: none */
    uint32_t event_time_unit_ns;   /* of event times that come without a unit; 0: none. From MAP_LEVEL_IDENTITY on */
    uint32_t delta_chain;          /* deltas that may build on one another; 0: the nodes' own bound */
    void *affinity_compiled;       /* the router's */
    char selector[SELECTOR_BYTES]; /* of the nodes that are to hold its replicas; "": any storage node */
    /* From MAP_LEVEL_IDENTITY on; see map_history.h. */
    uint64_t live_ns;    /* when it went live; 0: before that level */
    uint64_t history;    /* not 0: its keys may have had versions in an enclosing pool before this time */
    uint64_t removed_ns; /* the last removal of a pool that held its keys before it did; 0: none */
    bool had_retention;  /* under an earlier policy */
    /* 1 << N for each earlier replica count N under which it may have stored chunks; see large.h. */
    uint32_t former_replicas;
    struct map_shared_pool *shared; /* sorted by prefix; see shared_pools.h */
    size_t shared_count;
    uint64_t loosened_ns; /* when the limits of some keys in its shards were last raised or lifted; 0: not known */
};
#define MAP_LEVEL_LOOSENED 7u /* from here on the map records that time */

struct map_watch {
    int kind; /* enum wire_pattern_kind, MAP_WATCH_DELTAS or MAP_WATCH_TIMED */
    char *pattern;
};
/* No watch: the lambda is a delta codec, and the pattern says what it can do: "apply", or "apply, diff". From
 * MAP_LEVEL_DELTAS on. */
#define MAP_WATCH_DELTAS 5
/* No watch either: a timer, window or fan-in, which the pattern describes. From MAP_LEVEL_IDENTITY on. */
#define MAP_WATCH_TIMED 6
bool map_watch_is_fan_in(int kind, const char *pattern);

#define MAP_LEVEL_BACKGROUND 6u
/* A backfill that runs beside the lambda's live events, as a second subscription. All zero: there is none. */
struct map_background {
    uint64_t from_ns, to_ns; /* commit timestamps, both included */
    uint64_t started_ns;     /* identifies it */
    bool cancelled;
    struct json_t *pins; /* see lambda_pins.h; NULL: none */
    struct map_replace { /* see protocol/lambda/backfill/replace.h */
        enum { REPLACE_NONE, REPLACE_WAITING, REPLACE_CLEARED, REPLACE_RUNNING, REPLACE_DONE } phase;
        uint64_t from_ns, to_ns; /* event times, both included */
        uint64_t pins_until_ns;  /* its pins are an earlier backfill's, for origins up to here; 0: its own */
        char refusal[384];       /* why it is cancelled or incomplete, or empty */
    } replace;
    struct map_background *next; /* owned; it starts when this one has finished */
};
#define MAP_LEVEL_BACKFILL_QUEUE 7u
#define MAP_BACKFILLS_MAX        64u /* in a list */
/* These treat `self` as the head of a list. Append takes one item, copy a whole list. False: no memory. */
bool map_background_append(struct map_background *self, const struct map_background *item) SLUICE_MUST_CHECK;
bool map_background_copy(struct map_background *self, const struct map_background *list) SLUICE_MUST_CHECK;
void map_background_pop(struct map_background *self);
void map_background_clear(struct map_background *self);
const struct map_background *map_background_last(const struct map_background *self);
const struct map_background *map_background_find(const struct map_background *self, uint64_t started_ns);
/* The pins of an event with this origin and timestamp. `own`: the backfill whose cursor has it; NULL: the live one. The
 * lambda's `pins` and map_lambda_pins_until follow. */
struct json_t *map_background_pins(const struct map_background *self, const struct map_background *own,
                                   struct json_t *pins, uint64_t until_ns, uint64_t origin_ns, uint64_t time);
/* The last one whose range holds an event with this origin and timestamp, or NULL. */
const struct map_background *map_background_at(const struct map_background *self, uint64_t origin_ns, uint64_t time);

#define MAP_LAMBDA_NAME_BYTES_MAX 48u
#define MAP_SHARE_WHOLE           1000000u /* shares are millionths of all keys */
struct map_lambda {
    char *name;
    uint64_t version; /* of the upload: 1, 2, 3 … = version of the object _sluice/lambdas/NAME */
    char sha256[65];
    char *config;    /* JSON text, given to initialize */
    char *placement; /* "leader", "all", "spread" */
    char *isolation; /* "inprocess", "process" */
    char *order;     /* of events: "shard", "free", "latest"; NULL: by key */
    char *crashed;   /* how it has crashed a node, for which it was disabled, or its canary dropped; NULL: it has not */
    bool enabled;
    uint64_t registered_ns; /* HLC: events with a later time run it */
    uint64_t size;
    struct map_watch *watches; /* none: it is kept for graphs, and has never been initialised */
    size_t watch_count;
    char *image;               /* a graph's stage: the lambda that it was made of; else NULL */
    char *before;              /* what it was before, to go back to: JSON text, or NULL */
    char *serving;             /* the version that serves until this one takes over, see takeover.h; or NULL */
    char *signature;           /* that came with the file, see signature.h; NULL: none */
    char *signed_by;           /* the key that made it; NULL where the map has no keys */
    struct map_lambda *canary; /* a later version on trial, which has none itself; NULL: none */
    uint32_t share;            /* of a canary: its keys are those with a map_key_place below; else 0 */
    struct lambda_options options;
    struct json_t *permissions; /* see permissions.h; NULL: unrestricted */
    /* Distinguishes the lambda from earlier ones of its name, and lasts until it is removed. 0: it was first uploaded
     * below MAP_LEVEL_OPTIONS. */
    uint64_t identity;
    char *first_name;    /* of a renamed lambda; else NULL. See map_lambda_first_name */
    uint64_t from_ns;    /* if not 0, events from this time on run it, including those before registered_ns */
    bool from_cancelled; /* those no longer do */
    /* From BACKFILL_FORMER_LEVEL on, if that backfill has replaced the lambda's cursors: what they were named after.
     * The events behind them are part of the backfill, so cancelling it only narrows it to those. */
    struct map_former {
        uint64_t from_ns, registered_ns; /* registered_ns 0: it has replaced none */
        bool narrowed;
        /* From BACKFILL_KEEPS_LEVEL on: the backfill also has those of them that are before its `from_ns`, and after
         * this time. 0: it skips them. */
        uint64_t after_ns;
        /* The cursors before those, for a shard in which the former ones have not begun. registered_ns 0: none. */
        uint64_t earlier_from_ns, earlier_registered_ns;
    } former;
    /* Of that backfill, resolved; see lambda_pins.h. NULL: none. */
    struct json_t *pins;
    uint64_t pins_until_ns; /* after a restore, from BACKFILL_FORMER_LEVEL on; see map_lambda_pins_until */
    struct map_background background;
    /* The last MAP_BACKFILLS_MAX backfills that have left that list with a gap, each with the texts "from", "to" and
     * "gap" of its status. NULL: none. */
    struct json_t *incomplete;
    /* The latest change of which events it runs: of its watches, label filter or order, or of a canary that differs in
     * those. 0: none since CALL_LEVEL. A canary has none of its own. */
    uint64_t selection_ns;
    struct json_t *outputs; /* see stages.h; NULL: none are known. A canary has none of its own */
    /* Pairs of an output and when it was added, in that order. One without a pair has always been known. May be NULL.
     */
    struct json_t *output_times;
    struct json_t *joins; /* see joins.h; NULL: no run has read by event time */
    uint64_t disabled_ns; /* since when it has been disabled, if it has outputs; else 0 */
    uint64_t missed_ns;   /* not 0: it has outdated results. 0.7.0 gave the event time of the first */
    uint64_t suspect_ns;  /* the same, until a node of 0.7.0 has checked it */
};

#define MAP_KEYS_MAX  16u
#define MAP_KEY_BYTES 32u
/* Who may sign lambdas. While there is one, each lambda of the map is signed by one of them. */
struct map_key {
    char *name;
    uint8_t bytes[MAP_KEY_BYTES]; /* Ed25519, public */
};

#define MAP_GRAPHS_MAX 64u
/* A pipeline; its stages are lambdas called GRAPH.VERTEX. */
struct map_graph {
    char *name;
    char *document; /* JSON text, see graph.h */
};

#define MAP_HOLDS_MAX 64u
/* An instant that retention keeps. */
struct map_hold {
    char *name;
    uint64_t time;
    uint64_t since; /* the epoch of the map that named it first */
    bool live;      /* every shard has said that all of that time is there */
};

/* The latest forced recovery; all 0 where there was none. See generation.h. */
struct map_recovery {
    uint64_t generation;
    uint64_t survivors; /* a mask of nodes */
    uint32_t shard;     /* shards with lower numbers are older than the recovery */
};

/* The last change that removed a lambda, ended one of its subscriptions, or gave it other events. */
struct map_unsubscribed {
    uint64_t time_ns; /* 0: none since MAP_IMAGE_LEVEL */
    char lambda[MAP_LAMBDA_NAME_BYTES_MAX + 1];
};

struct map {
    uint64_t epoch; /* one more with each change */
    uint8_t cluster[16];
    uint32_t level; /* the highest that all nodes understand */
    uint32_t next_shard;
    struct map_shard group; /* of the map itself: MAP_GROUP's placement; it belongs to no pool */
    struct map_node *nodes;
    size_t node_count;
    struct map_pool *pools; /* sorted by prefix */
    size_t pool_count;
    struct map_shard *shards; /* sorted by id */
    size_t shard_count;
    struct map_lambda *lambdas;
    size_t lambda_count;
    struct map_hold *holds; /* by rising time, then name */
    size_t hold_count;
    struct map_graph *graphs;
    size_t graph_count;
    struct map_key *keys;
    size_t key_count;
    struct map_quota *quotas; /* sorted by prefix */
    size_t quota_count;
    struct map_mirror *mirrors;
    size_t mirror_count;
    struct map_history history;
    struct map_recovery recovery;
    struct map_image image;
    struct map_unsubscribed unsubscribed;
    /* When the cluster was upgraded to MAP_LEVEL_LOOSENED. Until then, any pool's limits may have been loosened. */
    uint64_t loosened_known_ns;
    bool heals_by_default; /* it was founded at MAP_LEVEL_HEALING or later */
    bool balancing;        /* see core/cluster/balance */
};

/* The forced recoveries that the shards' state has seen, also those before the restore of an image. */
static inline uint64_t map_stamp_generation(const struct map *self)
{
    return self->recovery.generation + self->image.recoveries;
}
/* Has the last image that a running restore has begun also ended? */
bool map_image_is_loaded(const struct map *self);
/* The shards whose replicas a restore is still filling. */
size_t map_image_shards_left(const struct map *self);

/* Parses a document. INVALID with a sentence in `error` (256 bytes); VERSION where the format is newer. map_destroy
 * frees. */
enum sluice_status map_parse(const char *json, size_t size, struct map **out, char *error) SLUICE_MUST_CHECK;
/* The document as text (heap; free it). NULL when memory is out. */
char *map_format(const struct map *self);
void map_destroy(struct map *self);
/* Frees what it points to. */
void map_pool_clear(struct map_pool *self);

const struct map_pool *map_pool_find(const struct map *self, const char *prefix, size_t size);
/* The live pool that holds the key: the longest matching prefix. */
const struct map_pool *map_pool_of(const struct map *self, const char *key, size_t size);
const struct map_shard *map_shard_find(const struct map *self, uint32_t id);
const struct map_node *map_node_find(const struct map *self, uint16_t id);
/* What the map says of the node's replica of the shard, wanted or leaving; NULL: the node is to hold none. */
const struct map_replica *map_replica_find(const struct map_shard *shard, uint16_t node);
/* The nodes that are wanted, as a mask. */
uint64_t map_wanted(const struct map_shard *shard);
/* The nodes whose labels match and that have not gone, as a mask. */
uint64_t map_selected(const struct map *self, const char *selector);
/* Does a node with this role and these labels load a lambda that has this selector, or none? */
bool map_loads(const char *selector, bool compute, const char *labels);
/* The members that load such a lambda, as a mask. */
uint64_t map_loaders(const struct map *self, const char *selector);
/* "storage" or "compute". */
const char *map_role_name(bool compute);
const char *map_node_state_name(enum map_node_state state);
/* "dead", "returned", or NULL. */
const char *map_absence_name(enum map_node_absence absence);
bool map_pool_takes(const struct map_pool *pool, unsigned codec);
/* {"codecs", "lambda", "chain"}, as users and the document write it; NULL where the pool says nothing of deltas, or
 * without memory. The caller's. */
struct json_t *map_deltas_json(const struct map_pool *pool);
/* A sentence on what a lambda's name is, where this is none; else NULL. Frozen: nodes of different releases must agree
 * on it. */
const char *map_lambda_name_error(const char *name);
struct map_lambda *map_lambda_find(const struct map *self, const char *name);
/* The name under which its cursors, ledgers, state, and parked and restored events are filed. A rename keeps it, so no
 * other lambda can have it as its name. */
static inline const char *map_lambda_first_name(const struct map_lambda *self)
{
    return self->first_name != NULL ? self->first_name : self->name;
}
/* May the file be named now as the lambda's next version, or as its canary? CONFLICT with a sentence in `words`. */
enum sluice_status map_upload_admit(const struct map *self, const char *name, bool canary, char *words,
                                    size_t size) SLUICE_MUST_CHECK;
/* "key", "shard", "free" or "latest". */
const char *map_lambda_order(const struct map_lambda *self);
/* May a lambda have this order now? UNPROCESSABLE with a sentence in `words`. */
enum sluice_status map_order_admit(const struct map *self, const char *order, char *words,
                                   size_t size) SLUICE_MUST_CHECK;
/* Is the cluster's level high enough for the manifest field `name`, which may be NULL? UNPROCESSABLE with a sentence in
 * `words`. */
enum sluice_status map_option_admit(const struct map *self, const char *name, char *words,
                                    size_t size) SLUICE_MUST_CHECK;
/* The name of a lambda's cursors, from its first name. The identities of its effects derive from it. With a backfill it
 * is not the lambda's own, whose cursors and commits would hide the history. Frozen: nodes of different releases must
 * agree. */
void map_cursor_name(const char *lambda, uint64_t from_ns, uint64_t registered_ns,
                     char out[MAP_LAMBDA_NAME_BYTES_MAX + 1]);
/* Its `pins` apply to origins up to this time, which is that of its backfill's upload, also in a restored store. */
static inline uint64_t map_lambda_pins_until(const struct map_lambda *self)
{
    return self->pins_until_ns != 0 ? self->pins_until_ns : self->registered_ns;
}
/* That name for one of its background backfills, or with NULL for its live events. */
void map_lambda_cursor(const struct map_lambda *self, const struct map_background *backfill,
                       char out[MAP_LAMBDA_NAME_BYTES_MAX + 1]);
/* Versions after this time are the lambda's events. */
static inline uint64_t map_lambda_after(const struct map_lambda *self)
{
    if (self->from_ns == 0 || self->from_cancelled)
        return self->registered_ns;
    return self->former.after_ns != 0 ? self->former.after_ns : self->from_ns - 1;
}
/* Frees what it points to. */
void map_lambda_clear(struct map_lambda *self);
/* Where a key stands on the scale of shares, from 0 to MAP_SHARE_WHOLE - 1: what a canary has it keeps when its share
 * is raised. CRC32C of the key, finished as in MurmurHash3. Frozen: nodes of different releases must agree on it. */
uint32_t map_key_place(const char *key, size_t size);
struct map_graph *map_graph_find(const struct map *self, const char *name);
struct map_hold *map_hold_find(const struct map *self, const char *name);
struct map_key *map_key_find(const struct map *self, const char *name);
/* The shard of a key in its pool: CRC32C of `token` (the key, or what the affinity regex captured) modulo the number of
 * shards. */
uint32_t map_shard_of(const struct map_pool *pool, const char *token, size_t size);
const char *map_pool_kind_name(enum map_pool_kind kind);
const char *map_pool_state_name(enum map_pool_state state);

#endif
