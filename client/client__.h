/* What all parts of libsluice share. See README.md for how the parts stand to each other. */
#ifndef CLIENT_CLIENT___H
#define CLIENT_CLIENT___H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice.h"
#include "client/history__.h"
#include "core/base/clock.h"
#include "core/base/memory/buf.h"
#include "core/base/metrics/drain.h"
#include "core/base/pattern.h"
#include "core/base/random.h"
#include "core/rdma/fabric.h"
#include "protocol/lambda/run.h"
#include "protocol/map/barrier.h"
#include "protocol/map/map.h"
#include "protocol/query/query.h"
#include "protocol/wire.h"

#define CLIENT_TIMEOUT_MS_DEFAULT 5000u
#define CLIENT_TIMEOUT_MS_MAX     60000u
#define CLIENT_IN_FLIGHT_MAX      4096u
#define CLIENT_DETAIL_BYTES       640u
#define CLIENT_NEVER              UINT64_MAX

/* --- Lists: circular, intrusive, an item can leave without knowing which list it is in --------------------------- */

struct list {
    struct list *next, *prev;
};
static inline void list__init(struct list *self)
{
    self->next = self->prev = self;
}
static inline bool list__empty(const struct list *self)
{
    return self->next == self;
}
static inline void list__append(struct list *self, struct list *item)
{
    item->prev = self->prev;
    item->next = self;
    self->prev->next = item;
    self->prev = item;
}
static inline void list__prepend(struct list *self, struct list *item)
{
    list__append(self->next, item);
}
static inline void list__remove(struct list *item)
{
    item->prev->next = item->next;
    item->next->prev = item->prev;
    list__init(item);
}
/* Moves everything to the empty list `to`. */
static inline void list__move(struct list *self, struct list *to)
{
    list__init(to);
    if (list__empty(self))
        return;
    *to = *self;
    to->next->prev = to;
    to->prev->next = to;
    list__init(self);
}
#define LIST__OF(item, type, member) ((type *)(void *)((char *)(item)-offsetof(type, member)))

/* --- Timers: a pairing heap of what its owners embed, so that setting one cannot fail ----------------------------- */

struct timer {
    uint64_t at_ns; /* clock_monotonic_ns */
    struct timer *child, *next, *prev;
    bool armed;
    void (*fire)(struct timer *self);
};
struct timers {
    struct timer *root;
};
void timer__set(struct timers *self, struct timer *timer, uint64_t at_ns);
void timer__stop(struct timers *self, struct timer *timer);
/* The earliest, or NULL. */
static inline struct timer *timer__first(const struct timers *self)
{
    return self->root;
}

/* --- The client --------------------------------------------------------------------------------------------------- */

struct ask;
struct route;

/* Who a link's context points to: a seed that is being dialled, or a peer. The first member of both. */
enum contact_kind { CONTACT_SEED, CONTACT_PEER };
struct contact {
    enum contact_kind kind;
    struct sluice_client *client;
    struct fabric_link *dialing; /* NULL: not on its way */
    struct timer redial;
    uint32_t backoff_ms;
    char error[256];     /* why the last link or attempt ended; empty while it is connected */
    uint64_t failing_ns; /* since when there is an error */
    uint32_t links;      /* how many it has had */
};

/* An address from the options. It is dialled while the map is unknown or no node is connected. */
struct seed {
    struct contact contact;
    char *address;
    uint16_t node; /* who answered there last; 0 nobody yet */
};

/* A core node. */
struct peer {
    struct contact contact;
    struct list link_of_client; /* client->peers */
    uint16_t node;
    char **addresses; /* from the map; none: it is known by a seed alone */
    size_t address_count;
    size_t next_address;
    struct fabric_link *link; /* NULL: not connected */
    bool local;               /* the link is shared memory */
    bool in_map;
    struct list in_flight; /* asks that wait for its answer */
    uint64_t load_bytes;   /* of those that write */
    uint64_t bulk_bytes;   /* of that, in large writes */
    struct drain drain;
    uint64_t heard_ns;  /* when it said anything last */
    uint64_t told_time; /* with its last map; see lost_time.c */
};

struct slot {
    struct ask *ask; /* NULL: free */
    uint32_t generation;
    uint32_t next_free;
};

struct sluice_client {
    struct fabric *fabric;
    struct timers timers;
    struct random random;
    uint64_t id; /* of its writes */
    uint32_t timeout_ms;
    uint32_t in_flight_max;
    bool prefer_tcp;
    bool trust_verbs_network;
    uint32_t record_flags; /* of requests: which parts of a stored type this client takes */
    bool processing;
    bool closing;
    struct json_t *grants; /* of the calls that start now, see sluice_act_for; NULL: unrestricted */

    struct seed *seeds;
    size_t seed_count;
    struct list peers;
    size_t peers_up;
    struct liveness *liveness; /* NULL: no heartbeats */

    struct map *map;                  /* NULL: not known yet */
    char barrier[BARRIER_TEXT_BYTES]; /* empty, or why that map is behind the upgrade barrier */
    uint64_t barrier_until_ns;        /* requests wait for the barrier until then: that map may be a replayed one */
    uint32_t map_crc;
    size_t map_size;
    uint64_t maps_taken;
    struct pattern **affinities; /* one per pool of the map, NULL without */
    struct route **routes;       /* one per shard of the map, in its order */
    struct route *map_group;
    struct list map_waiters; /* struct map_waiter */
    struct timer map_again;  /* asks for a map that could not be taken in */
    uint32_t map_again_ms;

    struct list waiting; /* asks that wait for the map, a link, or a while */
    struct slot *slots;
    uint32_t slot_count, slot_free; /* slot_free: index + 1 */

    struct list jobs;
    struct list watches;
    void (*map_changed)(struct sluice_client *self); /* tells them of each new map */
    uint32_t in_flight;                              /* jobs */
    uint64_t sequence;                               /* of the last write */
    struct list sequences;                           /* writes that are not answered yet, lowest first */

    struct run_past *run_pasts; /* of lambdas' feeds: see runs__.h */
    struct calls *calls;        /* of pipelines: see call__.h; NULL: there has been none */

    struct sluice_group *group; /* NULL: none */
    uint64_t seen_time;         /* the highest HLC that any message carried */
    uint64_t restored_time; /* that, when a shard last took a part of our restore: no call is answered from before */
    uint64_t now_time;      /* estimate of the cluster's HLC … */
    uint64_t now_time_at;   /* … at this monotonic time; 0: no message yet */
    uint64_t doubted_time, doubt_ns; /* see lost_time.c: what the nodes were last asked about, and when to decide */
    bool in_node;                    /* see sluice__set_in_node */
    struct sluice_figures figures;
};

/* Somebody who wants to know of a new map. */
struct map_waiter {
    struct list link;
    void (*changed)(struct map_waiter *self);
};

/* What the cluster's clock says by now, as well as we can tell; for deadlines. */
uint64_t client__cluster_time(const struct sluice_client *self);
void client__saw_time(struct sluice_client *self, uint64_t time);
/* Tell the other clients of its group, if it has one (group.c). `text` is that of client->map. */
void group__publish_times(const struct sluice_client *client);
void group__publish_map(const struct sluice_client *client, const uint8_t *text, size_t size);
/* The client's seen_time was lost, and this one takes its place. */
void group__lower_times(const struct sluice_client *client, uint64_t time);
/* A node with this time has told the client to try again (lost_time.c). */
void lost_time__refused(struct sluice_client *self, uint64_t node_time);
/* Stops the heartbeats (liveness.c). */
void liveness__stop(struct sluice_client *client);

/* --- Links (link.c) ----------------------------------------------------------------------------------------------- */

void link__event(void *arg, const struct fabric_event *event);
enum sluice_status link__open_seeds(struct sluice_client *self, const struct sluice_options *options) SLUICE_MUST_CHECK;
void link__close_all(struct sluice_client *self);
struct peer *link__peer(const struct sluice_client *self, uint16_t node);
/* The response sets peer->told_time. */
void link__ask_time(struct peer *peer);
/* Why one of the addresses from the options cannot be used; NULL: none has failed. */
const char *link__seed_error(const struct sluice_client *self);
/* Takes in the nodes of client->map. */
enum sluice_status link__follow_map(struct sluice_client *self) SLUICE_MUST_CHECK;
/* Asks a peer for the map if it has a newer one. */
void link__ask_map(struct peer *peer);

/* --- The map and who leads (route.c) ------------------------------------------------------------------------------ */

/* What we know of one shard, or of the map group (id 0). */
struct route {
    struct sluice_client *client;
    uint32_t id;
    uint16_t leader; /* 0 unknown */
    uint32_t turn;   /* which replica is tried next while nobody is known to lead */
    uint32_t delay_ms;
    uint64_t no_quorum_ns; /* since when nodes say that the quorum is lost; 0 they don't */
    uint64_t refused;      /* nodes that said so since: bit of the node's number */
    struct list parked;    /* asks that wait until somebody leads; one at a time is sent to find out */
    struct timer retry;
    struct ask *probe; /* finds out whether somebody else leads by now, while node `silent` does not answer */
    uint16_t silent;
    bool gone;            /* the map has it no more */
    uint64_t first_stamp; /* the run_map_stamp of the map under which it first got an effect; 0: it has got none */
};

/* A cluster map that a node sent. */
void route__take_map(struct sluice_client *self, const uint8_t *text, size_t size);
void route__map_again(struct timer *timer);
void route__drop_map(struct sluice_client *self);
struct route *route__find(const struct sluice_client *self, uint32_t shard);
/* The shard of a key; NULL: no live pool holds it, or the affinity does not compile. */
struct route *route__of_key(const struct sluice_client *self, const char *key, size_t size);
/* The same in a pool of the client's map, which may enclose the key's own. */
struct route *route__in_pool(const struct sluice_client *self, const struct map_pool *pool, const char *key,
                             size_t size);
/* A connected peer for a request; NULL: none. */
struct peer *route__choose(struct route *self, bool any_replica, uint64_t silent);
void route__park(struct route *self, struct ask *ask, bool first);
/* Somebody leads: everyone who waited is sent there. */
void route__leads(struct route *self, uint16_t node);
/* `peer` knows nobody who leads. */
void route__no_leader(struct route *self, const struct peer *peer);
/* `peer` said that the shard has no quorum. True: so say all that can be reached, for long enough. */
bool route__no_quorum(struct route *self, const struct peer *peer);
/* Answers those that wait and are certainly not applied. */
void route__no_quorum_fail(struct route *self);
#define ROUTE_NO_QUORUM                                                                                                \
    "the shard has lost its quorum: no majority of its replicas is reachable; nothing was applied, try again"
void route__link_up(struct sluice_client *self, const struct peer *peer);
/* The leader has not answered for a while: is it the leader still? */
void route__probe(struct route *self, const struct peer *silent);
/* Shards that can hold keys with this prefix of plain bytes. Heap; *count of them. False: no memory. */
/* The same, or the shards of one pool: see sluice_pool_after. */
bool route__shards_of_pool(const struct sluice_client *self, uint32_t pool, const char *prefix, size_t size,
                           uint32_t **out, size_t *count);
bool route__shards_of_prefix(const struct sluice_client *self, const char *prefix, size_t size, uint32_t **out,
                             size_t *count) SLUICE_MUST_CHECK;

/* --- Asks (ask.c): one request, sent as often as it takes --------------------------------------------------------- */

enum ask_target {
    ASK_KEY,   /* the shard of `key` by the map of the moment */
    ASK_SHARD, /* shard number `shard`; 0 the map group */
    ASK_NODE,  /* node number `node` */
    ASK_ANY,   /* any node */
};
enum ask_state { ASK_IDLE, ASK_WAITING, ASK_PARKED, ASK_IN_FLIGHT };

/* The end of an ask, or an event of its stream. */
struct reply {
    enum sluice_status status;
    const struct wire_header *header; /* NULL: no node said so */
    const uint8_t *body;              /* valid during the callback; a wire_record where flags has RECORD */
    size_t body_size;
    struct buf *owner;    /* NULL, or whose bytes `body` is, of which a reference can be taken */
    struct buf *detached; /* NULL, or the value of the one record in `body`, which then ends before that value */
    uint32_t flags;
    const char *detail; /* never NULL */
};

struct ask {
    /* The owner's: set before ask__start. */
    struct sluice_client *client;
    uint8_t type; /* enum wire_type */
    uint8_t target;
    bool any_replica; /* the stable prefix of any replica will do */
    bool writes;      /* sent is perhaps applied */
    bool one_patch;   /* is all that it writes */
    bool stream;      /* answered by events until it ends; has no deadline */
    bool detaches;    /* its owner understands reply.detached */
    bool once;        /* whatever the first node answers is the answer */
    uint16_t node;
    uint32_t shard; /* with ASK_KEY: 0, or it fails with AGAIN once the key belongs to another shard */
    const char *key;
    size_t key_size;
    uint32_t flags;
    uint64_t after;
    const struct query *query; /* not NULL: it is encoded each time it is sent, in place of a body */
    const void *body;
    size_t body_size;
    struct buf *payload;
    const struct wire_reference *reference; /* NULL, or to the value with which the command at `body` ends */
    uint32_t payload_size;
    uint32_t body_crc;
    uint64_t deadline_ns; /* clock_monotonic_ns */
    /* Exactly once; the ask may be freed or started again from within. STALE_MAP: the shard is no more. */
    void (*done)(struct ask *self, const struct reply *reply);
    void (*event)(struct ask *self, const struct reply *reply); /* streams */
    bool renews_deadline; /* a write: the cluster time has stepped past the deadline that it was sent with */
    void (*prepare)(struct ask *self); /* or NULL: brings the body up to date before it is sent */
    void *owner;

    /* Its own. */
    struct list link;
    struct timer timer;
    enum ask_state state;
    struct peer *peer;
    struct route *route;
    uint64_t request_id;
    uint64_t sent_bytes;
    uint64_t wake_ns; /* when to try again, or in flight to wonder; NEVER: something will wake it */
    uint64_t patience_ns;
    uint64_t heard_ns;      /* streams: the last event; else when it was sent */
    uint64_t busy_until_ns; /* nodes have refused for want of room: how long that is borne; 0: none has */
    uint32_t delay_ms;
    uint32_t hops; /* redirections in a row */
    uint32_t turn;
    bool maybe_applied;
    uint64_t silent;            /* nodes that ignored or refused a stable read, by bits: others are asked first */
    bool needs_leader;          /* a replica could not answer a stable read */
    bool scout;                 /* sent to find out who leads */
    enum sluice_status refusal; /* not OK: a node refused it so after an attempt that may have been applied */
    enum sluice_status verdict; /* not OK: answered with this at the next occasion */
    const char *verdict_detail;
};

/* Sends it, or sees to it that it is sent when that is possible. `done` is not called from within. */
void ask__start(struct ask *self);
/* Gives up without a word; cancels a stream at the node. Does nothing to one that is idle. */
void ask__cancel(struct ask *self);
/* It may take until then, if it is not answered yet and had less. */
void ask__allow(struct ask *self, uint64_t deadline_ns);
/* How it would have to end now: could it have been applied? */
bool ask__maybe_applied(const struct ask *self);
/* For route.c and link.c: finds a node and sends it there; the link is gone, or its node leads no more. These may call
 * `done`. */
void ask__route(struct ask *self);
void ask__lost(struct ask *self);
void ask__fail(struct ask *self, enum sluice_status status, const char *detail);
/* `owner`: NULL, or the buffer that holds the body. */
void ask__message(struct peer *peer, const struct wire_header *header, const uint8_t *body, struct buf *owner);
/* The same for a body whose first `size` bytes are here, and whose rest is a shared value. False: no memory. */
bool ask__detached(struct peer *peer, const struct wire_header *header, size_t size, struct buf *value);
/* Tries again those that wait for a link or a map. */
void ask__wake_waiting(struct sluice_client *self);
/* Cancels a request whose ask is no more. */
void ask__send_cancel(struct peer *peer, uint64_t request_id, uint32_t shard);

/* --- Jobs (job.c): one call of the user's ------------------------------------------------------------------------- */

struct job {
    struct list link;
    struct sluice_client *client;
    sluice_done done;
    void *arg;
    uint64_t deadline_ns;
    uint64_t after;
    bool admin;
    struct json_t *grants; /* as the client had them when it started */
    bool passes_barrier;   /* it is about membership, status or recovery */
    bool skips_purged;     /* see sluice_backup_list */
    bool whole_values;     /* the caller expects the value of every object in the answer */
    bool has_tags;         /* each object's `epoch` holds a tag or a time instead, as a backup has asked */
    uint8_t expired_cuts;  /* see cut__expired */
    char *name;            /* of what the call is about, where it has one */
    struct timer verdict;  /* answers with `status` at the next occasion */
    enum sluice_status status;
    char detail[CLIENT_DETAIL_BYTES];
    struct map_waiter waiter;
    struct change *change;            /* the last one that it sent */
    bool (*mapped)(struct job *self); /* is the map as this job needs it? */
    void (*go)(struct job *self);
    void (*deinit)(struct job *self);                     /* cancels its asks, frees what it holds but itself */
    enum sluice_status (*closed)(const struct job *self); /* or NULL: how it ends when the client is closed */
};

/* A job of `size` bytes, zeroed but for struct job, which is its first member. NULL: `done` was or will be called with
 * the reason (too much in flight, no memory, closing). */
void *job__create(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                  void *arg, void (*deinit)(struct job *self));
/* The same for a step of another job. NULL: `done` is not called. */
void *job__create_inner(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                        void *arg, void (*deinit)(struct job *self));
/* As job__create, for what has a name; NULL: the call is about all there is. */
void *job__create_named(struct sluice_client *client, size_t size, const struct sluice_call *call, const char *name,
                        sluice_done done, void *arg, void (*deinit)(struct job *self));
uint64_t job__deadline(const struct sluice_client *client, const struct sluice_call *call);
/* Until its deadline; at least 1. */
uint64_t job__left_ns(const struct job *self);
/* Answers from the next sluice_process on; for what is wrong with a call at its start. */
void job__refuse(struct job *self, enum sluice_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Goes on with `go`, at once or when there is a map for which `mapped` holds (NULL: any); UNAVAILABLE at the deadline.
 */
void job__when_mapped(struct job *self, bool (*mapped)(struct job *self), void (*go)(struct job *self));
/* The same from the next sluice_process on: for what may answer at once, which a call must not. */
void job__later(struct job *self, void (*go)(struct job *self));
/* Answers now and frees the job. */
void job__answer(struct job *self, const struct sluice_answer *answer);
void job__finish(struct job *self, enum sluice_status status, const char *detail);
void job__succeed(struct job *self);
/* `status` is not SLUICE_OK. */
void job__fail(struct job *self, enum sluice_status status, const char *detail);
void job__fail_reply(struct job *self, const struct reply *reply);
void job__answer_json(struct job *self, enum sluice_status status, const char *detail, const char *json);
/* Takes `document` (jansson's, untyped here); NULL: there was no memory for it. */
void job__answer_document(struct job *self, void *document);
void job__nothing(void *arg, const struct sluice_answer *answer);
/* The parts that all of a job's asks share. */
void job__ask(struct job *self, struct ask *ask, enum wire_type type,
              void (*done)(struct ask *self, const struct reply *reply));
/* The same for a query, which must outlive the ask. It goes to the shard of its key, or to that shard. */
void job__ask_key(struct job *self, struct ask *ask, const struct query *query,
                  void (*done)(struct ask *self, const struct reply *reply));
void job__ask_shard(struct job *self, struct ask *ask, const struct query *query, uint32_t shard,
                    void (*done)(struct ask *self, const struct reply *reply));

/* A job that sends one request. */
struct single_job {
    struct job job;
    struct ask ask;
    void *owned;     /* or NULL: freed with the job */
    uint64_t number; /* storage for a body that is one number */
};
struct single_job *job__single(struct sluice_client *client, const struct sluice_call *call, sluice_done done,
                               void *arg);
/* For job__ask: ends the job with the reply. The body of a read's reply becomes the value of one object. */
void job__pass_reply(struct ask *ask, const struct reply *reply);

/* --- Tasks (task.c): a call of the user's that makes several calls of libsluice, one at a time -------------------- */

/* The first member of its owner, with which it is freed. */
struct task {
    struct sluice_client *client;
    struct sluice_call call; /* the user's */
    uint64_t deadline_ns;
    sluice_done done;
    void *arg;
    void (*deinit)(struct task *self); /* or NULL */
};

/* NULL: `done` has been called. */
void *task__create(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                   void *arg);
/* For the task's next call. */
struct sluice_call task__call(const struct task *self);
void task__renew(struct task *self);
/* Both end the task. A refusal is for an invalid call at its start: `done` is called later. */
void task__answer(struct task *self, const struct sluice_answer *answer);
void task__refuse(struct task *self, enum sluice_status status, const char *why);

/* --- Records and queries (record.c) --------------------------------------------------------------------------------
 */

void record__object(const struct wire_record_view *view, bool values, struct sluice_value *owner,
                    struct sluice_object *out);
/* For a backup: gives the tombstone of a purge its type; see protocol/backup/restored_losses.h. */
void record__show_purge(const struct wire_record_view *view, struct sluice_object *object);
/* OK, or INVALID or FORBIDDEN with a sentence. */
enum sluice_status query__check_key(const char *key, size_t size, bool admin, const char **why);
/* NULL, or what is wrong with it. */
const char *query__prefix_error(const char *prefix, size_t size);
/* NUL-terminated heap text of `size` bytes; NULL without memory. */
char *text__dup(const char *text, size_t size);

/* --- Opaque texts: cursors (token.c) --------------------------------------------------------------------------------
 */

enum token_kind { TOKEN_LIST = 1, TOKEN_HISTORY = 2, TOKEN_WATCH = 3, TOKEN_RANGE = 4, TOKEN_SERIES = 5 };
/* base64url of version, kind, the bytes and their CRC32C. */
#define TOKEN_TEXT_BYTES(size) ((((size) + 6) * 4 + 2) / 3 + 1)
void token__encode(enum token_kind kind, const void *bytes, size_t size, char *out);
/* The same as heap text; NULL without memory. */
char *token__write(enum token_kind kind, const void *bytes, size_t size);
/* Reads one back; at most `room` bytes. False: no such token. */
bool token__read(enum token_kind kind, const char *text, void *bytes, size_t room, size_t *size) SLUICE_MUST_CHECK;

#endif
