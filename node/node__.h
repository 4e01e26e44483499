/* What the files of this folder share. Everything here belongs to the reactor thread unless it says otherwise. */
#ifndef NODE_NODE_INTERNAL_H
#define NODE_NODE_INTERNAL_H

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/memory/buf.h"
#include "core/base/panic.h"
#include "core/base/random.h"
#include "core/base/system/queue.h"
#include "core/cluster/participant.h"
#include "core/rdma/fabric.h"
#include "core/shard/host.h"
#include "core/versions/versions.h"
#include "core/versions/wal/wal.h"
#include "node/disk/clock_file.h"
#include "node/disk/scrub_file.h"
#include "node/node.h"
#include "node/status/metrics.h"

#define NODE_MEMBERS_MAX   63 /* nodes of a cluster */
#define NODE_ADDRESSES_MAX 4

#define NODE_REACH_WORDS 64u

/* Whom a node is connected to; sent to its peers. Frozen layout, little-endian. */
struct node__reach {
    uint64_t nodes;                     /* a mask */
    uint32_t rebuilding;                /* 1: see participant_rebuilding */
    uint32_t loading;                   /* 1: see lambdas__loading */
    uint64_t clients[NODE_REACH_WORDS]; /* one bit for each client, chosen by its random ID */
};
_Static_assert(sizeof(struct node__reach) == 528, "frozen layout");

/* A node of the cluster, this one among them: first as the options name it, then as the map does. */
struct node__member {
    uint16_t id;
    char *addresses[NODE_ADDRESSES_MAX];
    size_t address_count;
    bool known;               /* to the map in force, and not gone */
    bool compute;             /* by that map */
    struct fabric_link *link; /* up, or NULL */
    struct fabric_link *dialing;
    size_t next_address;
    uint64_t dial_at_ns;
    uint64_t dial_backoff_ns;
    uint64_t heard_ns; /* of the round in which `link` last brought a message; 0: it has brought none */
    struct node__reach reach;
    bool reach_heard, reach_told; /* on this link */
    uint64_t linked_ns;           /* monotonic: when it came up */
    uint32_t losses;              /* of links that had worked; what is logged once is logged again after each */
    /* lanes.c */
    struct fabric_link *lane_in, *lane_out; /* up, or NULL */
    struct fabric_link *lane_dialing;
    size_t lane_address;
    uint64_t lane_at_ns, lane_backoff_ns; /* when to look whether one is wanted */
    uint64_t lane_placed;                 /* messages by lane_out that the host knows to be placed */
};

/* What a node says of itself in the fabric's handshake. */
#define NODE_FEATURE_LANES     UINT64_C(1) /* it accepts lanes, and seals them before a group leaves their sender */
#define NODE_FEATURE_DIRECTORY UINT64_C(2) /* its first message reports the state of its data directory */

/* A client that wants to hear of each change of the map. */
struct node__subscriber {
    struct node__subscriber *next;
    struct fabric_link *link;
    uint64_t request_id;
    uint64_t sent_epoch;
};

/* Work that another thread hands to the reactor. */
struct node__task {
    void (*run)(struct node *node, void *arg);
    void *arg;
};

struct node__identity {
    uint8_t cluster[16];
    uint16_t id;
    uint64_t incarnation;
    uint32_t format;                      /* that node.json is written in */
    uint16_t founders[NODE_FOUNDERS_MAX]; /* whom the first start named; a node that joined later is told by the map */
    size_t founder_count;
    uint64_t joined; /* see participant_options */
    char *peers;     /* JSON: where the others are, as last known; for a node that does not hold the map itself */
    uint64_t life, survivors; /* see participant_options */
    bool rebuild;             /* the log is to be opened as if it had lost records of every group */
    bool abandoned;           /* the next start moves everything aside */
    bool final;               /* node.json is meant for the next process, and is not written again */
    int lock_fd;
};

struct node__lambdas; /* lambdas.c */

struct node {
    struct node_options options; /* with copies of all strings */
    struct node__identity identity;
    struct node__member members[NODE_MEMBERS_MAX];
    size_t member_count;
    struct fabric *fabric;
    struct wal *wal;
    struct store *store;
    struct host *host;
    struct participant *participant;
    struct clock_file clock_file;
    struct scrub_file scrub_file;
    struct queue *tasks; /* of struct node__task * */
    struct node__subscriber *subscribers;
    struct fabric_link *closing[64]; /* links to be closed at the end of the round */
    unsigned closing_count;
    uint32_t lanes_made; /* numbers them */
    struct node__lambdas *lambdas;
    void *health; /* health.c */
    struct node_metrics metrics;
    uint64_t started_ns;
    uint64_t old_client_ns; /* when a request was last refused for its sender's release; 0: never */
    uint32_t level_seen;    /* the level that the map had when it was followed last; 0: never */
    uint64_t space_at_ns;
    uint64_t ready_at_ns;
    uint64_t round_ns;
    struct node__reach reach; /* as the peers were told */
    bool reached;             /* by all who reach the peers, once */
    bool marker_made;
    uint64_t submitted, ticket; /* to the log, and of it what is on the disk */
    uint64_t free_bytes, total_bytes;
    uint64_t space_early_ns; /* a busy node measures the disk again from then on */
    uint64_t room_bytes;     /* until it refuses writes */
    struct footprint *footprint;
    bool storage_full;
    bool damaged;                  /* there is something in the store that this node can't read */
    struct node__mending *mending; /* mend.c; NULL: there was nothing to mend */
    bool mending_tried;
    atomic_bool anew; /* it ends to begin anew: see node_begins_anew */
    bool wal_flush_asked;
    bool failed;
    char error[256];
    int failed_fd;
    pthread_t thread;
    bool thread_started;
    atomic_bool stopping;
    atomic_bool handing_over; /* a clean stop: first the others take the lead */
    uint64_t hand_over_until_ns;
    bool handed_over;
    _Atomic(const char *) unready; /* why, a constant; NULL: it is ready */
    atomic_bool gone;              /* the reactor has ended; what it did not run of the tasks is dropped */
};

/* state.c: what every part may use. */
/* The newest map known here, borrowed until the next round; NULL before there is one. */
const struct map *node__map(const struct node *self);
/* Path below the data directory; heap. */
char *data__path(const struct node *self, const char *name);
/* Is there no other storage node, from which this one could be repaired? */
bool members__alone(const struct node *self);
/* Before the threads start: pauses, then tells whether the process is asked to stop. */
bool node__cancelled(unsigned pause_ms);
/* The node ends with this status. True: it can't go on with its store, and the next start is to make room. */
bool mend__unusable(struct node *self, enum sluice_status status);
/* The node can't go on. */
void node__fail(void *arg, enum sluice_status status, const char *what);

/* client_link.c */
void links__send_client(void *arg, void *link, const struct slice *parts, unsigned count, struct buf *payload,
                        uint32_t offset, uint32_t size);

/* discover.c: an initial member with an empty data directory. Blocks until it has `founded` a cluster with the others,
 * whose ID is then in the identity, or has seen that they have one. */
enum sluice_status discover__cluster(struct node *node, bool may_found, bool *founded, char *error,
                                     size_t error_size) SLUICE_MUST_CHECK;
/* Chooses the cluster's ID without asking anybody. */
void discover__found_alone(struct node *self);
/* The shard count of the root pool, if this node founds a cluster. */
uint32_t discover__root_shards(const struct node *self);

/* join.c: a node with an empty data directory learns the running cluster from its members. A new node asks to be taken
 * in; a member is to be rebuilt. Blocks. */
enum sluice_status join__ask(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* Is node `owner` of the cluster in the identity running elsewhere, and answering? Blocks. */
bool join__owner_runs(const struct node *self, uint16_t owner);
/* Before the data directory of an old release is converted: asks the running members whether this node can work with
 * them. VERSION: it cannot. */
enum sluice_status join__check_releases(const struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;

/* rebuild.c */
uint64_t rebuild__incarnation_above(uint64_t known);
/* As in participant_env. */
void rebuild__restart(void *arg, const struct participant_restart *how);
/* WIRE_RECOVER. */
void rebuild__recover(struct node *self, struct fabric_link *link, const struct wire_header *header, const void *body);

/* ready.c: once a round; and a peer's message, false where it is of another kind. */
void ready__look(struct node *self);
bool ready__message(struct node *self, struct node__member *member, const void *data, size_t size);

/* And what a client sees of the cluster that has nodes at these addresses: sluice_cluster's answer, to be released.
 * `why`: why there is none. Any thread; blocks. */
enum sluice_status join__look(const struct node *self, const char *const *nodes, size_t count, uint32_t timeout_ms,
                              json_t **cluster, char *why, size_t why_size) SLUICE_MUST_CHECK;

/* mend.c: a damaged store makes room for one that the others fill. begin: this one is damaged; sees to it that the node
 * begins anew once all others are whole. */
void mend__begin(struct node *self);
void mend__end(struct node *self);
/* Before the store is opened: may it be set aside if that is called for? AGAIN: not yet, and it can't be used either.
 */
enum sluice_status mend__decide(struct node *self, const char *store_path, char *error,
                                size_t error_size) SLUICE_MUST_CHECK;
/* By what sluice_cluster says: is every other node there, has it met no damage, and do the others hold all that node
 * `own` does, and go on without it? */
bool mend__others_whole(const json_t *cluster, uint16_t own, char *why, size_t why_size);

/* members.c: who else there is. */
struct node__member *members__find(struct node *self, uint32_t id);
/* NULL: there is no room for another, or no memory. */
struct node__member *members__make(struct node *self, uint16_t id);
enum sluice_status members__add_address(struct node__member *member, const char *address) SLUICE_MUST_CHECK;
/* Where a member may be: what the options say of it, then what the map does. Borrowed; returns how many. */
#define NODE_CANDIDATES_MAX (2 * NODE_ADDRESSES_MAX)
size_t members__candidates(const struct node *self, const struct node__member *member,
                           const char *out[NODE_CANDIDATES_MAX]);
/* Where others are to reach this node; NULL beyond the last. */
const char *members__own_address(struct node *self, unsigned index);
void members__free(struct node *self);
void members__follow_map(struct node *self, const struct map *map);

/* levels.c: releases side by side. */
void levels__follow_map(struct node *self, const struct map *map);

/* barrier.c: see protocol/map/barrier.h. */
bool barrier__holds(const struct node *self);
/* Logs why the barrier holds, unless the other nodes may still be starting. */
void barrier__report(const struct node *self, uint64_t now);
/* False: the client's message is malformed, which the host reports. */
bool barrier__read_request(const struct fabric_event *event, const struct wire_header **header, const void **body);
/* True: the client's message in `event` was answered with an error. */
bool barrier__refuses(struct node *self, const struct fabric_event *event);
/* May this node start in the cluster with this status document? False: `why` says what to do. */
bool barrier__admits(const struct node *self, const json_t *cluster, char *why, size_t why_size);

/* old_clients.c. True: the message in `event` is from a client that is too old for it, and was answered with an error.
 */
bool old_clients__refuse(struct node *self, const struct fabric_event *event);

/* data.c: the data directory: who it belongs to, its lock, and the count of starts. */
enum sluice_status data__open(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
void data__close(struct node *self);
/* Keeps where the others are, so that a start finds them. */
void data__keep_peers(struct node *self);
/* Keeps whom the cluster began with, where that is not known yet. */
enum sluice_status data__keep_founders(struct node *self, uint64_t founders) SLUICE_MUST_CHECK;
/* node.json says from now on that it has this format, if that is later than the one until now. */
enum sluice_status data__use_format(struct node *self, uint32_t format) SLUICE_MUST_CHECK;
/* A corrupt WAL may have lost progress marks, so the node starts a new series. Otherwise a peer that connects later
 * would take the repaired directory for an older copy. Call it once the WAL has recorded the loss. Raises the
 * incarnation. */
enum sluice_status data__restart_marks(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* The log has noted that it lost records, so the next start need not be told. */
enum sluice_status data__rebuild_begun(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* Writes the identity of the next process; this one writes none after it. */
enum sluice_status data__write_last(struct node *self, const struct node__identity *next) SLUICE_MUST_CHECK;
/* The cluster exists: creates the bootstrap marker, if one is configured. */
void data__mark_founded(struct node *self);

/* links.c: the fabric's side. */
/* A fabric with this node's TLS settings; one of a node listens on its addresses. *out may be set on failure too. */
enum sluice_status links__open_fabric(const struct node *self, const struct fabric_identity *identity,
                                      struct fabric **out, char *error, size_t error_size) SLUICE_MUST_CHECK;
void links__event(void *arg, const struct fabric_event *event);
/* Is no peer connected? */
bool links__alone(const struct node *self);
void links__dial(struct node *self, uint64_t now);
uint64_t links__next_ns(const struct node *self);
void links__close_marked(struct node *self);
/* For the participant. The shards use the next two, which also heed participant_withholds. */
void links__send_node(void *arg, uint16_t node, const struct slice *parts, unsigned count);
void links__send_peer(void *arg, uint16_t node, const struct slice *parts, unsigned count);
void links__send_peer_stream(void *arg, uint16_t node, uint64_t stream, const struct slice *parts, unsigned count,
                             struct buf *payload);
uint64_t links__client_pending(void *arg, void *link);

/* lanes.c: the direct path between nodes. */
void lanes__dial(struct node *self, uint64_t now);
/* True: the event was a lane's. */
bool lanes__event(struct node *self, const struct fabric_event *event);
/* As in host_env. */
bool lanes__send(void *arg, uint16_t node, const struct slice *parts, unsigned count);
void lanes__seal(void *arg, uint16_t node);
/* After a flush: tells the host what is placed. True: there was something. */
bool lanes__placed(struct node *self);

/* groups.c: this node's part in the cluster. */
enum sluice_status groups__open(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* As in host_env. */
bool groups__owns(void *arg, uint32_t shard, const char *key, size_t size);
enum sluice_status groups__map_apply(void *arg, const struct entry *entry, struct versions *versions,
                                     struct machine_outcome *outcome, char **reply);
void groups__caught_up(void *arg, uint32_t group, uint64_t epoch);
void groups__members_changed(void *arg, uint32_t group, uint64_t epoch, uint64_t members);
void groups__installed(void *arg, uint32_t group, uint64_t epoch);

/* control.c: requests that are not the shards' business. */
void control__request(void *arg, void *link, const struct wire_header *header, const void *body);
void control__map_changed(struct node *self);
void control__link_down(struct node *self, struct fabric_link *link);

/* lambdas.c */
enum sluice_status lambdas__create(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
enum sluice_status lambdas__start(struct node *self) SLUICE_MUST_CHECK;
void lambdas__stop(struct node *self);
void lambdas__destroy(struct node *self);
void lambdas__map_changed(struct node *self);
/* Once a round: feeds begin, end and go on. */
void lambdas__round(struct node *self);
/* For what this round has given them to do: lambda_host_call, lambda_host_rest, lambda_host_rise. */
void lambdas__call(struct node *self);
bool lambdas__rest(struct node *self, uint64_t *timeout_ns);
void lambdas__rise(struct node *self);
void lambdas__role(void *arg, uint32_t group, uint64_t epoch, bool leading);
void lambdas__left(void *arg, uint32_t group, uint64_t epoch);
/* A node can be reached, or can't any more. */
void lambdas__peers_changed(struct node *self);
/* Since its start, the node has yet to load a lambda whose events no other node could run for it. */
bool lambdas__loading(struct node *self, uint64_t now);
/* Its replicas have leaders, and have caught up. */
void lambdas__ready(struct node *node);
/* spread.c: now and then, since nothing signals that a node has fallen silent. */
void spread__look(struct node *node);
void lambdas__request(struct node *self, struct fabric_link *link, const struct wire_header *header, const void *body);
void lambdas__link_down(struct node *self, struct fabric_link *link);
void lambdas__cancel(struct node *self, struct fabric_link *link, uint64_t request_id);

/* lambda_resources.c: the node's devices and their use, for its status; the caller's. */
struct json_t *lambda_resources__devices(const struct node *node);

/* codecs.c: as in host_env. */
void codecs__patch(void *arg, struct host_coding *patches);

/* health.c */
enum sluice_status health__start(struct node *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
void health__stop(struct node *self);

#define HAND_OVER_NS      (NS_PER_S / 2)
#define HAND_OVER_LOOK_NS (2 * NS_PER_MS)

/* reactor.c: any thread. Runs on the reactor; dropped when the node stops first. */
bool node__post(struct node *self, void (*run)(struct node *node, void *arg), void *arg);
void node__wake(struct node *self);
/* Any thread but the reactor: the same, but waits while the queue is full. False: the reactor has ended. */
bool node__post_waiting(struct node *self, void (*run)(struct node *node, void *arg), void *arg);
/* Any thread but the reactor: others lead what it leads, and it ends; waits for that, a second at most. */
void node__leave(struct node *self);
/* One round of the reactor: what came, what is due, what goes out. For programs that drive nodes step by step instead
 * of starting them. */
void node__round(struct node *self);
/* disk.c */
void node__measure_disk(struct node *self, uint64_t now);

#endif
