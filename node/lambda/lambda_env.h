/* The lambda host's side of a node; shared by lambdas.c and lambda_env.c. */
#ifndef NODE_LAMBDA_ENV_H
#define NODE_LAMBDA_ENV_H

#include <uthash.h>

#include "core/lambda/lambda.h"
#include "node/lambda/call_journal.h"
#include "node/lambda/inner.h"
#include "node/lambda/origin_index.h"
#include "node/lambda/recent_gets.h"
#include "node/node__.h"
#include "protocol/event_time/corrections.h"

#define PARKED_READS_MAX 8U

/* As host_feed_options.parked_reads gives them. */
struct parked_reads {
    size_t count;
    uint32_t shards[PARKED_READS_MAX];
    uint64_t origins[PARKED_READS_MAX];
};

/* One lambda on one shard that this node leads, or (placement `all`) has a replica of. */
struct node__feed {
    struct node__feed *prev, *next;
    struct node__feed *waiting_prev, *waiting_next; /* among those that wait for room; prev NULL: it does not */
    struct node__feed_key {
        const char *name; /* as lambda_name gives it */
        uint32_t group, background;
    } key;
    UT_hash_handle hh;
    struct lambda *lambda;
    struct lambda *canary; /* a version on trial, whose keys are those of `share`; NULL: none */
    uint32_t share;
    struct lambda *upcoming; /* the version that is being loaded; NULL: none */
    bool wanted;             /* while feeds are made what they should be */
    struct node__lambdas *lambdas;
    char cursor[LAMBDA_NAME_BYTES_MAX + 1]; /* its name */
    struct lambda_backfill backfill;
    struct lambda_feed *sink;
    struct host_feed *source; /* NULL: its background backfill has finished */
    uint64_t after;           /* it gets the versions after this commit timestamp */
    uint64_t range_after;     /* the same for its backfill alone, without the waiting events that it keeps */
    struct {
        uint64_t started_ns, to_ns;             /* as in struct map_background; 0: this is the live feed */
        char beside[LAMBDA_NAME_BYTES_MAX + 1]; /* the live feed's cursor */
        bool end_known;                         /* the shard had an entry after the range when `backfill` was planned */
        bool replaces;
        bool is_first_stage;           /* no lambda is known to write its events */
        struct withdrawn_range events; /* the event times that it replaces */
        uint64_t whole_from;           /* retention had come this far when it began */
        bool read;                     /* all of its events have been offered */
    } background;
    struct {
        uint64_t oldest;   /* as lambda_parked__oldest gives it */
        uint64_t unlisted; /* the same, of the events that were parked since the listing began */
        uint64_t due_ns;
        struct parked_reads reads;
        struct parked_listing *listing; /* NULL: none is under way */
    } parked;
    uint32_t group;
    uint64_t epoch;
    bool triggers;   /* of a trigger pool */
    bool narrowed;   /* see struct map_former */
    bool everywhere; /* the lambda runs on every replica */
    uint64_t events; /* then: so many were taken, which numbers them */
    struct {
        uint64_t revision; /* with `operation`, the event that is on offer */
        uint32_t operation;
        uint64_t next; /* the key's versions between the event and this one are no events */
    } search;          /* see lambda_latest.c */
};

/* lambda_feeds.c */
void lambda_feeds__sync(struct node__lambdas *self);
/* NULL: there is none. */
struct node__feed *lambda_feeds__find(const struct node__lambdas *self, const struct lambda *lambda, uint32_t group,
                                      bool background);
/* lambda_requests.c: ends the log subscriptions of a link (NULL: all) with this request ID (0: all). */
void lambda_requests__drop_tails(struct node__lambdas *self, const struct fabric_link *link, uint64_t request_id);

/* lambda_latest.c: has the version's key a newer event? False: not known yet; ask again in the next round. */
bool lambda_latest__superseded(struct node__feed *feed, const struct version *version, bool *out) SLUICE_MUST_CHECK;

/* lambda_backfill.c. `next` is the revision after the feed's cursor. */
enum sluice_status lambda_backfill__plan(struct node__feed *feed, const struct map_lambda *entry,
                                         uint64_t next) SLUICE_MUST_CHECK;
/* Next: extends the plan to the events that were waiting from before the backfill's start. AGAIN: ask again. */
enum sluice_status lambda_backfill__keep_backlog(struct node__feed *feed, const struct map_lambda *entry,
                                                 uint64_t next) SLUICE_MUST_CHECK;
/* A feed stops, whose cursor a backfill has replaced. */
void lambda_backfill__succeed(const struct node__feed *feed);
/* After that: if the backfill was cancelled, skips the events that the lambda had handled before it began. */
enum sluice_status lambda_backfill__narrow(struct node__feed *feed, const struct map_lambda *entry,
                                           uint64_t *from) SLUICE_MUST_CHECK;
bool lambda_backfill__watches(const struct map *map, const struct map_pool *pool, const struct lambda *lambda);
/* The started_ns of the background backfill that this version is to run, or 0. */
uint64_t lambda_backfill__wanted(const struct node *node, const struct lambda *lambda);
/* Makes a new feed that of its lambda's background backfill. */
/* Returns the backfill in the map. */
const struct map_background *lambda_backfill__adopt(struct node__feed *feed);
/* Does a replacing backfill leave the event out? Without `origin`, false if that depends on it. */
bool lambda_backfill__skips(const struct node__feed *feed, const struct version *version,
                            const struct run_origin *origin);
struct host_backfill lambda_backfill__reads(const struct node__feed *feed);
/* Retention has removed some of the backfill's events. Call it before the feed passes them. */
void lambda_backfill__record_gap(const struct node__feed *feed);
/* Has the feed's backfill been cancelled or replaced? */
bool lambda_backfill__obsolete(const struct node__feed *feed);
/* For a background feed, in place of lambda_feed_passed. */
void lambda_backfill__passed(struct node__feed *feed, uint64_t revision);
/* Is it a background feed whose range can still get a write that is being committed? */
bool lambda_backfill__may_grow(const struct node__feed *feed);
/* Is it a background feed that needs its shard no more? */
bool lambda_backfill__finished(const struct node__feed *feed);

/* lambda_deferred.c. Lets a feed of stored events defer them. */
void lambda_deferred__allow(struct node__feed *feed);
/* The feed goes on at the next of these calls. `room`: a queue has got room since the last one. */
void lambda_deferred__wait(struct node__feed *feed);
void lambda_deferred__refill(struct node__lambdas *self, bool room);

/* lambda_parked.c: host_feed_options.parked, and what to call when the feed's source stops. */
uint64_t lambda_parked__oldest(void *arg, uint64_t from);
bool lambda_parked__reads(void *arg, size_t index, uint32_t *shard, uint64_t *origin);
void lambda_parked__stop(struct node__feed *feed);

/* resource_watches.c */
bool resource_watches__add(void *arg, const char *key);
void resource_watches__stop(struct node__lambdas *lambdas);

/* lambda_resources.c: before the feed is offered an event with this timestamp. */
void lambda_resources__follow(const struct node__feed *feed, uint64_t time);
/* Reactor: as resource_extend. It leaves the span alone unless this node leads its shard. */
void lambda_resources__extend(const struct node *node, struct slice name, uint64_t time, struct resource_span *span);

struct node__led {
    uint32_t group;
    uint64_t epoch;
    uint64_t generation; /* of the feed that began last */
};

/* replicas.c: a replica that is here, whoever leads, and what lambdas on it begin with. */
struct node__replica {
    uint32_t group;
    uint64_t epoch;
    uint64_t from; /* the first revision that this process applied to it */
};
/* How far one got there whose cursor is nowhere else. */
struct node__reached {
    char lambda[LAMBDA_NAME_BYTES_MAX + 1];
    uint32_t group;
    uint64_t epoch, revision;
};

/* An upload that is being tried for a client. */
struct node__check {
    struct node__check *next;
    struct node *node;
    struct fabric_link *link; /* NULL: the client has gone */
    struct wire_header header;
    enum sluice_status status;
    char *text;
};

/* A client that follows a lambda's log. */
struct node__tail {
    struct node__tail *next;
    struct node *node;
    struct fabric_link *link;
    uint64_t request_id;
    uint64_t number; /* names it to other threads */
    struct lambda_log_subscription *subscription;
};

struct node__lambdas {
    struct node *node;
    struct inner *inner;
    struct lambda_host *host;
    _Atomic(struct run_request *) unsent;          /* lambda_writes.c; the newest first */
    struct run_request *responses, *last_response; /* the inner client's */
    struct node__feed *feeds, *feeds_by_key;
    struct node__feed *waiting; /* feeds that have refused or deferred an event */
    struct node__led *led;
    size_t led_count, led_capacity;
    struct node__replica *replicas;
    size_t replica_count;
    struct node__reached *reached;
    size_t reached_count;
    struct node__check *checks;
    struct node__tail *tails;
    uint64_t tails_made;
    struct node__codecs *codecs;               /* codecs.c */
    struct node__visit *visits;                /* spread.c: runs for other nodes */
    _Atomic(struct node__visit *) visits_over; /* of those, what is to be answered */
    uint64_t answering;                        /* a mask of the nodes that the host was told of */
    pthread_mutex_t host_lock;                 /* for answers of other nodes, which may come late */
    bool host_open;
    uint64_t former_due_ns; /* until then, the cursors that a backfill has replaced may still move */
    bool refilling;         /* a feed waits for the disk to read deferred events */
    bool loaded;            /* see lambdas__loading */
    bool closed;            /* no feeds, checks or tails any more */
    atomic_bool room, changed;
    atomic_bool state_pool;     /* RUN_STATE_POOL is known to be live */
    struct json_t *wheel_users; /* lambda_wheels.c */
    struct large_collector *collector;
    struct call_journal calls;
    struct origin_index origins;
    struct recent_gets gets;
    struct resource_watch *resource_watches; /* the inner client's, as is the next */
    bool resource_watches_closed;
    struct replacers *replacers;
    struct followers *followers;
    struct parked_sweep *sweeps;  /* parked_retries.c */
    struct node__next_backfills { /* next_backfills.c */
        bool leads_map, queued;
        atomic_bool asking;
        uint64_t due_ns;
        struct inner_call call;
    } next_backfills;
};

/* next_backfills.c: after the map has changed, and in each round. */
void next_backfills__follow(struct node__next_backfills *self, const struct map *map);
void next_backfills__round(struct node__next_backfills *self, struct inner *inner);

struct lambda_env lambda_env__make(struct node__lambdas *self);
/* What is left until the call's deadline, as a timeout of libsluice. */
uint32_t lambda_env__timeout(const struct lambda_call *call);
/* The answer's object, kept until lambda_env.release. */
enum sluice_status lambda_env__keep(const struct sluice_object *object, struct lambda_object *out) SLUICE_MUST_CHECK;
/* The same for an object that lambda_env__keep has made, with its whole value or none. */
enum sluice_status lambda_env__dup(const struct lambda_object *object, struct lambda_object *out) SLUICE_MUST_CHECK;
void lambda_env__release(void *arg, void *owner);
/* lambda_writes.c: fills in send and finish. The second is an inner_round. */
void lambda_writes__offer(struct lambda_env *env);
bool lambda_writes__round(struct sluice_client *client, void *arg);
/* lambda_timers.c: fills in state_list, state_write and lateness. */
void lambda_timers__offer(struct lambda_env *env);
/* lambda_pipeline.c */
void lambda_pipeline__offer(struct lambda_env *env);
/* lambda_wheels.c: fills in wheel_claim, wheel_chunk and wheels_collect. */
void lambda_wheels__offer(struct lambda_env *env);
/* After the host has stopped. */
void lambda_wheels__free(struct node__lambdas *self);
/* lambda_large.c: as read_large in lambda_env, and the start of the collector of chunks on the inner client. */
enum sluice_status lambda_large__read_upload(void *arg, const struct lambda_call *call, const struct model_trial *trial,
                                             void *out);
enum sluice_status lambda_large__checksum(void *arg, const struct lambda_call *call, const struct lambda_object *object,
                                          uint32_t *out);
enum sluice_status lambda_large__read(void *arg, const struct lambda_call *call, const struct lambda_object *object,
                                      void *out);
enum sluice_status lambda_large__collect(struct node__lambdas *self) SLUICE_MUST_CHECK;
/* Creates RUN_STATE_POOL unless it is there. */
enum sluice_status lambda_writes__state_pool(struct node__lambdas *self,
                                             const struct lambda_call *call) SLUICE_MUST_CHECK;
/* Any thread: the reactor has a round. */
void lambda_env__wake(struct node__lambdas *self);

/* spread.c: lambdas with the placement `spread` or a selector, whose runs may be another node's. */
/* Tells the feeds and the host whom they may ask. */
void spread__peers(struct node__lambdas *self);
/* As in lambda_env. */
bool spread__run(void *arg, const struct lambda_errand *what);
/* Another node asks. */
void spread__serve(struct node__lambdas *self, struct fabric_link *link, const struct wire_header *header,
                   const void *body);
void spread__round(struct node__lambdas *self);
void spread__link_down(struct node__lambdas *self, const struct fabric_link *link);
void spread__free(struct node__lambdas *self);

/* lambda_calls.c: events whose origin is a call. The first is `report` of lambda_env. */
void lambda_calls__report(void *arg, const struct call_report *report);
/* Before the feed is offered the event. */
void lambda_calls__offering(const struct node__feed *feed, const struct version *event,
                            const struct run_origin *origin);
/* The event will not reach the lambda. */
void lambda_calls__missed(const struct node__feed *feed, const struct version *event, const struct run_origin *origin,
                          enum call_report_kind kind);
/* Adds the cursors that client/lambda/runs/pipeline.h describes to a lambda's status, and frees the old text. NULL: no
 * memory. */
char *lambda_calls__add_cursors(const struct node__lambdas *self, const char *name, char *text);
void lambda_calls__serve(struct node__lambdas *self, struct fabric_link *link, const struct wire_header *header,
                         const void *body);

/* codecs.c: lambdas that are delta codecs of pools. */
enum sluice_status codecs__create(struct node__lambdas *lambdas) SLUICE_MUST_CHECK;
/* Waits for what is under way; nothing is begun any more. Before the lambda host ends. */
void codecs__stop(struct node__codecs *self);
void codecs__destroy(struct node__codecs *self);
void codecs__round(struct node__codecs *self);
/* A client wants to know what has changed since a version that it has. */
void codecs__difference(struct node__codecs *self, struct fabric_link *link, const struct wire_header *header,
                        const void *body);
void codecs__link_down(struct node__codecs *self, const struct fabric_link *link);

/* replicas.c: lambdas with the placement `all`. */
/* The map has changed: notes which replicas there are, and forgets lambdas that are no more. */
void replicas__follow(struct node__lambdas *self);
void replicas__forget(struct node__lambdas *self, uint32_t group);
/* A feed of such a lambda ends. */
void replicas__reached(struct node__lambdas *self, const struct node__feed *feed);
/* The first revision for a feed that begins. */
uint64_t replicas__from(const struct node__lambdas *self, const char *lambda, const struct node__replica *replica);
void replicas__free(struct node__lambdas *self);

#endif
