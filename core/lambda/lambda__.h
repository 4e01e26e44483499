/* What the files of this folder share.
 *
 * Locks, from outer to inner: host->lock (scheduling: events, feeds, slots, statistics), then host->report_lock (log
 * lines, counters, subscriptions) or host->loader_lock (its jobs). None is held over user code, calls of the env, or
 * disk. The reactor takes none of them to feed events. */
#ifndef LAMBDA_LAMBDA_INTERNAL_H
#define LAMBDA_LAMBDA_INTERNAL_H

#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdatomic.h>

#include "api/sluice_lambda.h"
#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/pattern.h"
#include "core/lambda/lambda.h"
#include "core/lambda/load/code__.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/graph.h"
#include "protocol/lambda/graph_time.h"

#define LAMBDA__OVERDUE_MAX   2u               /* runs past their deadline before a lambda is given no more threads */
#define LAMBDA__GROWTH        4u               /* threads for each configured worker, at most */
#define LAMBDA__EXTRA_IDLE_NS (5 * NS_PER_S)   /* an additional thread leaves after so long without work */
#define LAMBDA__NEAR_NS       (1 * NS_PER_MS)  /* what runs for longer may go to any processor, see near.c */
#define LAMBDA__TICK_NS       (10 * NS_PER_MS) /* of the keeper, while anything runs */
#define LAMBDA__WRITE_MS      2000u            /* of one attempt to send an effect; must be below watermark_ns */
#define LAMBDA__ALIVE_NS                                                                                               \
    (1 * NS_PER_S) /* how long the reactor's word counts; with LAMBDA__WRITE_MS below watermark_ns */
#define LAMBDA__SEND_FIRST_NS (10 * NS_PER_MS) /* pause before an effect is sent again, doubling */
#define LAMBDA__SEND_LAST_NS  (1 * NS_PER_S)
#define LAMBDA__STALL_NS      (3 * NS_PER_S) /* an event that cannot go on for so long shows in the status */
#define LAMBDA__READS         32u            /* of a run: the latest so many are compared with its puts */
#define LAMBDA__RESOURCES_MAX 64u            /* that one run uses */
#define LAMBDA__MARKS         8u
#define LAMBDA__PASSED_REPORT 4096u /* revisions without events before the cursor moves for them alone */
#define LAMBDA__CHECKS_MAX    4u
#define LAMBDA__BUCKETS       256u /* of a feed's keys; a power of two */
#define LAMBDA__NODES         64u  /* above the highest number of a node */

/* --- arena.c: memory of one run -------------------------------------------------------------------------------------
 */

struct lambda__arena {
    struct lambda__chunk *chunks;
    uint64_t bytes;
};
/* 16-byte aligned; NULL when memory is out. */
void *lambda__arena_take(struct lambda__arena *self, size_t size);
/* Takes over a reference, which ends with the arena; or at once, with false, if memory is out. */
bool lambda__arena_hold(struct lambda__arena *self, struct buf *buf);
/* A copy with a NUL behind it. */
char *lambda__arena_text(struct lambda__arena *self, const char *text, size_t size);
void lambda__arena_clear(struct lambda__arena *self);
static inline void lambda__arena_free(struct lambda__arena *self)
{
    if (self->chunks != NULL)
        lambda__arena_clear(self);
}

/* --- Lambdas and names ----------------------------------------------------------------------------------------------
 */

enum lambda__state { LAMBDA__LOADING, LAMBDA__ACTIVE, LAMBDA__FAILED };

/* How one version fares on this node: its own since it was loaded, or since it is compared with a canary. */
struct lambda__trial {
    uint64_t events, runs, failures, parked;
    uint64_t run_ns, run_ns_max; /* what runs that did not fail took: together, and the longest */
};

/* Which events may be worked on at the same time. */
enum lambda__order {
    LAMBDA__BY_KEY,   /* one of each key */
    LAMBDA__BY_SHARD, /* one of the feed */
    LAMBDA__FREE,     /* all */
    LAMBDA__BETWEEN,  /* no further one: a feed gets another order when what is at work is over */
};

/* One version of a lambda. */
struct lambda {
    struct lambda_host *host;
    struct lambda__slot *slot;
    struct lambda *next_job;      /* host->loader_lock */
    struct lambda *next_instance; /* all that are loaded; the loader's alone */
    uint64_t retry_pause_ns;      /* after its latest failure to load; 0: none */
    uint64_t job_at_ns;           /* not before; the loader's */
    bool unload;                  /* what the job is */
    atomic_uint refs;
    atomic_bool active;
    uint64_t version;
    uint64_t registered_ns; /* of the lambda: the same for versions of which one took over from the other */
    char sha256[65];
    struct signature_claim claim;
    char *config;
    struct lambda__watch *wanted; /* of the map */
    size_t wanted_count;
    struct lambda__library library;
    struct pattern *replays; /* requests to handle parked events again */
    struct pattern *timers;  /* the keys of its timers; NULL unless `timed` */
    unsigned timed;          /* the kinds of its registrations that need timers, see timed__.h */
    char *path;
    bool isolated; /* runs in processes of its own; `library` has patterns and no code then */
    bool selects;  /* it has a selector: any node that matches may run any of its events */
    bool absent;   /* this node does not load it. It has patterns and no code, and all of its runs are elsewhere */
    enum lambda_placement placement;
    enum lambda__order order;
    struct lambda_options options;
    struct json_t *permissions;  /* see protocol/lambda/permissions.h; NULL: unrestricted */
    struct lambda_limits limits; /* in effect on this node */
    uint64_t identity;           /* under which its state is filed */
    uint64_t from_ns;            /* as in struct map_lambda */
    char cursor[LAMBDA_NAME_BYTES_MAX + 1];
    bool latest;                     /* its order is "latest", see latest.c */
    struct lambda__process *loading; /* its first process, until that is ready; the loader's */
    atomic_uint process_count;       /* idle, at work or starting */
    /* host->lock */
    struct lambda__process *idle; /* the one that was at work last is the first */
    enum lambda__state state;
    char error[LAMBDA__ERROR_BYTES];
    struct lambda__event *ready_first, *ready_last; /* heads that may be worked on */
    unsigned ready;                                 /* so many */
    struct lambda *turn_next;                       /* lambdas with such events take turns */
    bool in_turn;
    unsigned running;
    unsigned overdue;                   /* runs past their deadline that have not returned */
    uint64_t selected;                  /* a mask of the other nodes that match its selector and can be reached */
    unsigned away[LAMBDA__NODES];       /* events that another node was asked to run, by node */
    uint64_t shunned_ns[LAMBDA__NODES]; /* it is not asked until then */
    struct lambda__trial trial;
    char last_failure[LAMBDA__ERROR_BYTES]; /* of a run */
};

/* Of one run. */
uint64_t lambda__deadline_ns(const struct lambda *self);

struct lambda__statistics {
    uint64_t events, runs, failures, parked, effects, refused, skipped;
    uint64_t superseded, throttled; /* events, see latest.c and chain.c */
    uint64_t conflicts;             /* runs that were repeated because their state had changed */
    uint64_t stale_writes;          /* puts over a version that was newer than the one that their run had read */
    uint64_t denied;                /* calls that its permissions do not allow */
    uint64_t crashes;               /* processes that died over an event */
    uint64_t run_ns;                /* what runs that did not fail took together */
    uint64_t resource_hits, resource_loads, resource_load_ns, resource_evictions;
};

struct lambda__counter {
    char name[65];
    int64_t value;
};

struct lambda__logged {
    uint64_t number, time_ns;
    size_t size;
    char text[];
};

/* How long events took to get to a vertex of the graph that the lambda is a stage of. */
struct lambda__arrival {
    char vertex[GRAPH_NAME_BYTES_MAX + 1];
    char *prefix;           /* of keys there; NULL: the stage's own vertex, which comes first */
    bool ends;              /* nothing runs there that could tell the time */
    struct graph_time time; /* from the first put of their pipeline, where this stage can tell */
    struct graph_time step; /* from the event here to what was written there because of it: the edge's own */
};

/* The events of one origin that a lambda has run, see lambda__chain_sample. */
struct lambda__branching {
    uint64_t origin, events;
    uint64_t seen_ns;
    uint64_t lengths; /* bit n: one of them came from a chain of n runs, modulo 64 */
};

/* The earliest timer that the scheduler has recently failed to fire. */
struct lambda__unfired {
    uint64_t due;      /* 0: the timers could not be listed */
    uint64_t until_ns; /* monotonic: without another failure by then, it is over */
    enum sluice_status status;
};

/* What belongs to a name over all its versions. Lives as long as the host. */
struct lambda__slot {
    struct lambda__slot *next;
    struct lambda_host *host;
    char name[LAMBDA_NAME_BYTES_MAX + 1];
    _Atomic(struct resource__followed *) followed; /* NULL until it uses a resource */
    /* host->lock */
    bool present;    /* in the map */
    bool identified; /* `identity` is that of the lambda in the last map */
    uint64_t identity;
    bool enabled;
    uint64_t wanted;         /* version of the map */
    uint64_t registered_ns;  /* as in struct map_lambda */
    struct lambda *current;  /* serves, or failed; NULL none */
    struct lambda *upcoming; /* being loaded */
    struct lambda *canary;   /* the same for a version on trial, which has `share` of the keys */
    struct lambda *canary_upcoming;
    uint32_t share;           /* as in struct map_lambda; 0: the map has no canary */
    uint64_t canary_until_ns; /* so long those who begin to feed wait for it; 0: no longer */
    struct lambda__statistics statistics;
    struct lambda__arrival *arrivals; /* NULL: it is no stage */
    size_t arrival_count;
    atomic_bool cycles;    /* it is a stage in a marked cycle; read without the lock */
    uint64_t throttled_ns; /* when the event that was throttled last may begin */
    struct lambda__branching branching;
    struct lambda__unfired unfired;
    uint32_t graph_crc;                     /* of the document that they follow */
    char last_failure[LAMBDA__ERROR_BYTES]; /* of a run */
    /* host->report_lock */
    struct lambda__logged *lines[LAMBDA_LOG_LINES]; /* round */
    uint64_t line_count;
    struct lambda_log_subscription *subscriptions;
    struct lambda__counter *counters;
    size_t counter_count;
};

/* --- Events ---------------------------------------------------------------------------------------------------------
 */

/* What the reactor hands over, in order. */
enum lambda__item_kind { LAMBDA__ITEM_START, LAMBDA__ITEM_EVENT, LAMBDA__ITEM_STOP };
struct lambda__item {
    struct lambda__item *next;
    struct lambda_feed *feed;
    enum lambda__item_kind kind;
};

/* What is sent for an event: what the lambda wrote, and words on the event itself, see parked.c. */
enum lambda__purpose {
    LAMBDA__EFFECT,
    LAMBDA__PARK,  /* it is parked */
    LAMBDA__CLAIM, /* it is not: decided before effects are sent, where a former leader may have parked it. Has the same
                      identity as the note, so that one of the two counts */
    LAMBDA__PARK_AFTER_ALL, /* a former leader had claimed it, and got no further */
    LAMBDA__SETTLED,        /* what was parked is handled: the note goes */
    LAMBDA__STATE,          /* no effect: a name of the lambda's state that the run has used, see state.c */
};

struct lambda__effect {
    struct lambda__effect *next;
    enum lambda__purpose purpose;
    bool remove, trigger;
    uint8_t codec, flags; /* these and the next four as in struct lambda_write */
    uint64_t if_version, object_time;
    uint64_t client, sequence;
    bool was_read;          /* the run has read the key ... */
    uint64_t read_version;  /* ... or the state, at this version; 0: there was none */
    bool was_live, changed; /* of state, where `remove` says that it has no value now */
    size_t key_size, content_type_size;
    uint64_t value_size;
    const char *key, *content_type;
    const void *value;
    struct lambda__value *shared; /* that holds the value; NULL: the arena does */
    uint64_t arrived_ns;          /* wall clock; 0: not yet, or it was refused */
};

/* Effects of a run whose callbacks have returned 0. */
struct lambda__outbox {
    struct lambda__arena arena;
    struct lambda__effect *first, *last;
    unsigned count;
    struct lambda__effect *states;
    unsigned state_count;
    uint64_t covered;             /* as in struct run_commit */
    struct lambda__value *values; /* see values__.h */
    unsigned values_given;
    uint64_t created_bytes;
    unsigned lost;                    /* effects of an earlier run's outbox that can no longer be sent */
    bool committed;                   /* or it needs no commit */
    const struct sluice_trace *trace; /* of the run, in the arena; NULL: none */
    struct run_origin origin;         /* that its effects carry */
    uint64_t map_stamp;               /* likewise; see struct run_feed */
};

enum lambda__event_state {
    LAMBDA__QUEUED,  /* others go first, or its feed is gated */
    LAMBDA__READY,   /* in its lambda's list */
    LAMBDA__HELD,    /* in a worker's hands */
    LAMBDA__WAITING, /* to be tried or sent again, in the host's list */
};

/* Where the order is by key, the events of one key stand in a line. Its first one, the head, is the only one at work,
 * and the one that the feed's buckets hold. */
struct lambda__event {
    struct lambda__item item;            /* first: the intake hands out items */
    struct lambda__event *older, *newer; /* undone events of the feed, in order */
    struct lambda__event *behind;        /* the next one in its line */
    struct lambda__event *line_end;      /* of a head */
    struct lambda__event *bucket_next;   /* of a head */
    struct lambda__event *list_next;     /* ready (its lambda's) or waiting (the host's, by due_ns) */
    struct lambda *lambda;               /* who has it, with a reference */
    struct buf *owner;
    const void *value;
    uint64_t value_size;
    uint64_t version, revision, time, object_time;
    struct run_origin origin;
    uint64_t due_ns;
    uint64_t retry_end_ns; /* a failure before this time does not park it */
    uint64_t pause_ns;     /* before an effect is sent again */
    uint64_t stalled_ns;   /* since when it has been unable to go on; 0: it is not */
    uint64_t unsent_bytes; /* its part of the feed's */
    uint64_t entered_ns;   /* when it began to wait for a batch */
    uint64_t batch_end;    /* the number of the last event of the batch that it runs; 0: it runs alone */
    uint32_t operation;
    uint32_t hash; /* of the key */
    uint32_t attempts;
    uint32_t conflicts;
    bool deleted;
    bool late;       /* it belongs to no window */
    bool superseded; /* by a newer event of its key: it has no value, and does not run */
    bool lost;       /* its value is corrupt on all replicas: it has none, and no handler gets it */
    bool oldest;     /* all earlier events of its feed are finished; its worker may read this without the lock */
    bool gathering;  /* WAITING for its batch to fill */
    bool throttled;  /* it has had its pause */
    bool replays;    /* asks that a parked event be handled again; its value is the note */
    bool timer;      /* a timer has fired: the key is the timer's, the version and the value are its record's */
    bool parked;     /* now, or by a former leader */
    bool stays;      /* was away once, and runs on this node from now on, unless its lambda selects */
    uint16_t node;   /* is away there; 0: it is not */
    uint64_t ticket; /* by which the answer finds it */
    bool sending;    /* the callbacks have returned 0, or it is being parked; the outbox is what is left to do */
    bool blocked;    /* its last attempt found no room in the store, see unsent.c */
    bool pooled;     /* its memory goes back to the host's, see event.c */
    enum lambda__event_state state;
    struct lambda__outbox outbox;
    uint32_t key_size, content_type_size;
    char text[]; /* key, NUL, content type, NUL */
};

static inline const char *lambda__event_key(const struct lambda__event *event)
{
    return event->text;
}
static inline const char *lambda__event_content_type(const struct lambda__event *event)
{
    return event->text + event->key_size + 1;
}

static inline uint64_t lambda__event_number(const struct lambda__event *event)
{
    return run_event(event->revision, event->operation);
}
/* Is it a replay or a timer, rather than a change? */
static inline bool lambda__event_internal(const struct lambda__event *event)
{
    return event->replays || event->timer;
}

/* Of the change; NULL: none. */
static inline const struct sluice_trace *lambda__event_trace(const struct lambda__event *event)
{
    return wire_trace(lambda__event_content_type(event), event->content_type_size);
}

/* A cursor that was durable at this time, on its way to become the watermark. */
struct lambda__mark {
    uint64_t revision, at_ns;
};

struct lambda_feed {
    struct lambda__item start, stop;
    struct lambda_host *host;
    struct lambda__slot *slot;
    /* The reactor's: who is given the next event, each with a reference. */
    struct lambda *serving, *canary; /* canary NULL: serving has all keys */
    struct lambda *upcoming;         /* what it alone watches waits for it; NULL: none */
    uint32_t share;
    uint32_t shard;
    uint64_t registered_ns; /* of the lambda, as in struct lambda */
    uint64_t epoch, tag, client;
    uint64_t parked_client;               /* who sends words on events */
    uint64_t inherited;                   /* events up to this time may have been run by a former leader */
    uint64_t generation;                  /* as in struct run_feed */
    char name[LAMBDA_NAME_BYTES_MAX + 1]; /* of its cursor */
    bool triggers;                        /* of a trigger pool */
    bool forgetful;                    /* its cursor is this process's alone: of a trigger pool, or on every replica */
    bool has_state;                    /* its shard holds the lambda's state */
    struct lambda__schedule *schedule; /* of the lambda's timers, the reactor's; NULL: none */
    /* Between the reactor and the workers. */
    _Atomic uint64_t passed;
    atomic_bool reading; /* see lambda_feed_reading */
    _Atomic uint64_t queued_bytes, queued_bytes_max;
    _Atomic uint64_t fresh; /* as in struct run_commit; 0: not known yet */
    atomic_uint queued_events;
    atomic_bool refused; /* an event; tell when there is room */
    atomic_bool stopped;
    _Atomic uint64_t durable;                  /* the cursor as the shard has it */
    atomic_bool settle;                        /* history after it is to go: the cursor follows at once */
    _Atomic uint64_t behind_from, behind_upto; /* retention has passed it there; 0 never */
    _Atomic uint64_t skipped;                  /* missed events that the statistics do not have yet */
    _Atomic uint64_t skipped_at_most;          /* the same, where only an upper bound is known */
    /* host->lock */
    struct lambda_feed *next;      /* of the host */
    enum lambda__order order;      /* of the version in service; a canary's is the same */
    enum lambda__order next_order; /* what it is to be, where it is BETWEEN; else the same */
    struct lambda__event *oldest, *newest;
    struct lambda__event *buckets[LAMBDA__BUCKETS]; /* order by key */
    unsigned held;                                  /* events in a worker's hands */
    unsigned abandoned;                             /* runs that were given up and have not returned */
    bool gated;                                     /* a former feed of the same lambda and shard still sends */
    uint64_t unsent_bytes;                          /* of the outboxes that wait to be sent again */
    atomic_uint blocked;                            /* how many of its events are blocked */
    bool withholds;                                 /* events may be QUEUED because of those, see unsent.c */
    bool stop_seen;
    bool last_tried;                     /* the report that a stopped feed is owed */
    uint64_t taken;                      /* highest revision that was offered */
    uint64_t dropped;                    /* lowest revision of an event that was dropped undone; 0 none */
    uint64_t done;                       /* highest revision of a handled event */
    uint64_t unlogged, unlogged_at_most; /* missed events that the log has not named yet */
    uint64_t log_at_ns;                  /* the earliest time of the next such line */
    uint64_t report_at_ns, report_pause_ns;
    /* By event number, see batch.c: events up to these are finished, run one by one, are not superseded. */
    uint64_t covered, alone, pinned;
    struct lambda_backfill backfill;
    struct lambda__mark marks[LAMBDA__MARKS]; /* from `mark_first` on, round */
    unsigned mark_first, mark_count;
    uint64_t sent, sent_confirmed;        /* effects; those that may be forgotten */
    _Atomic uint64_t confirmed;           /* what the watermark is made of; 0 none */
    uint64_t passed_seen;                 /* before the intake was last drained */
    char stall[WIRE_KEY_BYTES_MAX + 256]; /* why the event that stalled last did so */
    bool starved;                         /* refused for want of memory */
    uint64_t peers;                       /* a mask of the other replicas that may be asked to run an event */
    struct lambda__guest *guest;          /* it has one event, for another node; NULL: it is a shard's */
};

/* Has it nothing to wait for that its order puts before it? */
static inline bool lambda__event_may_begin(const struct lambda__event *event)
{
    enum lambda__order order = event->item.feed->order;
    return order == LAMBDA__BY_KEY ? event->line_end != NULL
                                   : order == LAMBDA__FREE || (order == LAMBDA__BY_SHARD && event->older == NULL);
}

/* One call of a lambda's callbacks, on its worker's stack. */
struct lambda__run {
    struct lambda__run *next, *previous; /* host->runs */
    struct lambda__event *event;
    struct lambda_feed *feed;
    uint64_t started_ns;
    uint64_t ended_ns;           /* 0: that was a while ago */
    struct lambda__batch *batch; /* NULL: the event runs alone */
    bool listed;                 /* in host->runs: its callbacks are running */
    bool overdue;
    bool abandoned; /* the event was parked meanwhile; what comes of the run is discarded */
};

/* --- The host -------------------------------------------------------------------------------------------------------
 */

struct lambda__check;

/* See near.c. */
struct lambda__near {
    sem_t wake;
    atomic_bool asleep; /* and nobody has promised it a wake-up */
    atomic_bool called; /* woken by the reactor, and has not run yet */
    bool taken;         /* there is one; under the lock */
    pid_t thread;
    atomic_int processor; /* where it has to run; negative: anywhere */
    uint64_t called_ns;   /* the reactor's; 0: it has nothing to do, or may run anywhere */
};

struct lambda_host {
    struct lambda_host_options options;
    char *directory, *program;
    char crashed[LAMBDA_NAME_BYTES_MAX + 32]; /* the name and version that ended this program before; see crash.c */
    char crash_words[128];                    /* how */
    struct marks *marks;                      /* see marks.c; NULL: none */
    atomic_uint marked;                       /* threads that have one */

    _Atomic(struct lambda__item *) intake; /* the newest first */
    bool owed;                             /* the reactor's: it has not woken anybody yet for what it offered */
    struct lambda__event *spare;           /* the reactor's: memory for events */
    unsigned spared;                       /* the reactor's: events that have such memory */
    _Atomic(struct lambda__event *) given; /* such memory on its way back to the reactor */
    struct lambda__near near;
    atomic_uint sleepers; /* workers that nobody has promised a wake-up, the near one apart */
    sem_t wake, keeper_wake;
    atomic_bool keeper_asleep;
    _Atomic uint64_t alive_ns; /* when the reactor last said that it leads; 0 never */
    atomic_bool closed;        /* no call of the env any more */
    atomic_uint env_calls;
    atomic_uint kept; /* runs whose memory lambdas have kept */

    pthread_mutex_t lock;
    pthread_cond_t gone; /* a worker or check left */
    bool stopping;
    struct lambda__slot *slots;
    struct lambda_feed *feeds;
    struct lambda__event *garbage;         /* to be freed outside of the lock */
    struct lambda *turn_first, *turn_last; /* lambdas with ready events */
    struct lambda__event *waiting;
    struct lambda__run *runs;
    unsigned threads, threads_stuck;
    unsigned held; /* events in workers' hands */
    uint64_t tickets;
    struct lambda__guest *guests;
    pthread_t keeper;
    uint64_t keeper_until_ns; /* sleeps, unless woken */
    bool keeper_owed;         /* whoever lets go of the lock next wakes it */
    bool keeper_stop;
    struct lambda__check *checks;
    unsigned check_count, checks_running;
    bool checks_stopped;
    uint64_t files; /* tells the files of checks apart */

    pthread_mutex_t report_lock;

    atomic_uint level;          /* of the cluster */
    _Atomic uint64_t map_stamp; /* of the last map; 0 below RUN_LEDGER_LEVEL */
    pthread_mutex_t state_lock; /* held alone */
    struct lambda__cached *cached;
    size_t cached_bytes;

    struct bundle_cache *bundles;
    struct lambda__scheduler *scheduler; /* NULL: the env has no timers */
    struct resource__cache *resources;

    pthread_mutex_t spawn_lock;
    pthread_cond_t spawn_wake;
    pthread_t spawner;
    bool spawner_stop;
    struct lambda__spawn_job *spawn_jobs;

    pthread_mutex_t loader_lock;
    pthread_cond_t loader_wake;
    pthread_t loader;
    bool loader_stop, loader_left;
    uint64_t job_since_ns;                    /* the loader has been at one job since then, … */
    char job_name[LAMBDA_NAME_BYTES_MAX + 1]; /* … which is this lambda's */
    struct lambda *jobs_first, *jobs_last;
    struct lambda *instances;
};

static inline uint64_t lambda__map_stamp(const struct lambda_feed *feed)
{
    return feed->generation == 0 ? 0 : atomic_load(&feed->host->map_stamp);
}

static inline struct run_feed lambda__feed_of(const struct lambda_feed *feed, uint64_t settled)
{
    return (struct run_feed){.name = feed->name,
                             .shard = feed->shard,
                             .id = feed->client,
                             .generation = feed->generation,
                             .settled = settled,
                             .map_stamp = lambda__map_stamp(feed)};
}

/* Around each call of the env; false when it may not be used any more. */
bool lambda__env_enter(struct lambda_host *self) SLUICE_MUST_CHECK;
void lambda__env_leave(struct lambda_host *self);

/* host.c */
struct lambda__slot *lambda__slot_find(struct lambda_host *self, const char *name);

/* loader.c */
enum sluice_status lambda__loader_start(struct lambda_host *self) SLUICE_MUST_CHECK;
/* Unloads what is left; all references but those of stuck runs are gone. False: users' code does not return, and the
 * thread is left behind with it. */
bool lambda__loader_stop(struct lambda_host *self);
void lambda__loader_push(struct lambda_host *self, struct lambda *lambda);
/* Outside the lock: env.changed. */
void lambda__tell_changed(struct lambda_host *self);
/* Is it to run in processes of its own? */
bool lambda__isolated(const struct map_lambda *map);
enum lambda_placement lambda__placed(const struct map_lambda *map);
/* `entry` is one of the map's. */
struct lambda *lambda__create(struct lambda_host *host, struct lambda__slot *slot, const struct map *map,
                              const struct map_lambda *entry);
void lambda__free(struct lambda *self);
/* As the map has it: 64 hexadecimal digits. */
void lambda__sha256(const void *data, size_t size, char out[65]);
/* Writes a file that did not exist, for dlopen. */
enum sluice_status lambda__file_write(const char *path, const void *data, size_t size, char *error,
                                      size_t error_size) SLUICE_MUST_CHECK;

/* event.c: views of the caller's become the event's own, with the bytes that they point to. NULL: no memory. */
struct lambda__event *lambda__event_create(struct lambda_feed *feed, struct lambda *lambda,
                                           const struct version *version, const struct run_origin *origin);
/* As its handler sees it, without trace contexts. Borrows from the event. */
struct sluice_event lambda__event_view(const struct lambda__event *event);
void lambda__event_free(struct lambda__event *event);
void lambda__garbage_free(struct lambda__event *garbage);
/* All events are free. */
void lambda__spares_free(struct lambda_host *host);

/* feed.c */
/* Hands it to the workers. */
void lambda__event_push(struct lambda__event *event);
/* The others under host->lock. */
void lambda__intake_drain(struct lambda_host *self);
/* The next event to be worked on, lambdas taking turns; NULL: nothing that may run. */
struct lambda__event *lambda__pick(struct lambda_host *self);
/* It is to be worked on as soon as its order allows that, by whoever has it or has taken its place. */
void lambda__event_ready(struct lambda__event *event);
/* Is it for the version that it was given to, whatever comes of it there? That one is in service, or the next one does
 * not watch the key. Another node's event is for the version that was asked for. */
bool lambda__event_stays(const struct lambda__event *event);
/* Takes a feed's events out of the lists of those that are ready; they may be with several versions. */
void lambda__turn_forget(struct lambda_feed *feed);
/* It is out of service, but not let go of yet: others take over what it has not begun. */
void lambda__retire(struct lambda *former);
/* lambda__event_remove for an event that is given up undone: the cursor stays before it. */
void lambda__event_discard(struct lambda__event *event);
/* After a worker let go of an event: opens the gates that waited for the feed. */
void lambda__feed_settle(struct lambda_feed *feed);
/* Has an event been refused, and is there room again? Answers true once; the caller then calls env.room outside the
 * lock. */
bool lambda__feed_room(struct lambda_feed *feed);
/* How far the feed got: every event up to there is done. `passed` was read before the intake was last drained. */
uint64_t lambda__feed_cursor(const struct lambda_feed *feed, uint64_t passed);
/* Has it not got yet beyond where retention has passed it? */
bool lambda__feed_behind(const struct lambda_feed *feed);
/* Outside the lock; `told` is what lambda__feed_room said. */
void lambda__room_tell(struct lambda_host *self, bool told, uint64_t tag);

/* near.c */
/* The calling worker becomes the near one, if there is to be one and is none. Under the lock. */
bool lambda__near_take(struct lambda_host *self);
void lambda__near_sleep(struct lambda_host *self);
/* Before it runs one of the lambda's events. */
void lambda__near_begin(struct lambda_host *self, const struct lambda *lambda);
/* On whatever processor. False: it is awake. */
bool lambda__near_wake(struct lambda_host *self);
/* Where a thread may run from now on; a negative processor: wherever this process may. */
bool lambda__keep_to(pid_t thread, int processor);

/* lines.c; all but the first one under host->lock. */
enum lambda__order lambda__ordered(const struct map_lambda *map);
/* The feed's newest event. */
void lambda__event_enter(struct lambda__event *event);
/* Handled, parked or dropped: leaves the feed, and the one behind it takes its place. Its memory stays the caller's. */
void lambda__event_remove(struct lambda__event *event);
/* `fresh` takes the place of a head that was in a worker's hands, ready to be worked on. The old one's memory stays the
 * caller's. */
void lambda__event_replace(struct lambda__event *event, struct lambda__event *fresh);
/* Of a feed that was stopped: what is in a worker's hands waits for nobody. */
void lambda__line_alone(struct lambda__event *event);
/* Another version may be in service: what its feeds have queued goes on in its order, as soon as nothing is at work in
 * the one before. */
void lambda__order_follow(struct lambda_feed *feed);
void lambda__orders_follow(const struct lambda__slot *slot); /* for each of its feeds */
/* For a feed that is between two orders: something has ceased to be at work. */
void lambda__order_settle(struct lambda_feed *feed);

/* workers.c */
enum sluice_status lambda__workers_start(struct lambda_host *self) SLUICE_MUST_CHECK;
/* Any thread: one more worker looks for work. */
void lambda__worker_wake(struct lambda_host *self);
/* Any thread: has one nothing to do? */
bool lambda__worker_idle(const struct lambda_host *self);
void lambda__wait_wake(sem_t *wake);
/* Under host->lock: starts one more thread, within bounds, when some lambda with work is served by nobody because all
 * threads are busy with others. */
void lambda__workers_grow(struct lambda_host *self);
/* Under host->lock: is this lambda allowed one more thread? */
bool lambda__may_run(const struct lambda_host *self, const struct lambda *lambda);

/* run.c */
struct lambda__run;
/* Under host->lock, with an event that was picked. `now`: what time it is, 0 if the caller does not know. */
void lambda__run_begin(struct lambda_host *host, struct lambda__run *run, struct lambda__event *event, uint64_t now);
/* Called without the lock, comes back with it: carries the event on as far as it goes now. */
void lambda__run_work(struct lambda_host *host, struct lambda__run *run);
/* Under host->lock: a run does not come back. Its event is parked, or goes to the version that has taken over. */
void lambda__run_abandon(struct lambda_host *host, struct lambda__run *run);
uint64_t lambda__mix(uint64_t hash); /* as splitmix64 finishes */

/* trace.c */
/* For a run of an event that belongs to a trace, or replays one that may: fills in what `view` says of it, and what
 * effects carry. False: context->error says why. */
bool lambda__trace_begin(struct sluice_context *context, const struct lambda__event *event,
                         struct sluice_event *view) SLUICE_MUST_CHECK;

/* Under host->lock: the event goes to whoever next lets go of that. */
void lambda__garbage_add(struct lambda_host *host, struct lambda__event *event);
/* Under host->lock: the callbacks have failed on another node. */
void lambda__run_failed(struct lambda_host *host, struct lambda__event *event, const char *error);
/* Under host->lock: the run is discarded and repeated, which is no failure. */
void lambda__run_again(struct lambda_host *host, struct lambda__event *event);

/* effects.c */
/* Lays them out as wire_lambda_effect, one behind the other; returns their size. NULL: only that. */
uint64_t lambda__effects_lay(const struct lambda__outbox *outbox, uint8_t *out);
/* One effect, judged anew: INVALID for what the other side could not have been allowed to put down. Its value is copied
 * while a process may change it; nothing is made of it but bytes. */
int lambda__effect_take(struct sluice_context *context, const uint8_t *at, uint64_t size, uint64_t *used);

/* parked.c */
enum sluice_status lambda__parked_pattern(const char *lambda, struct pattern **out) SLUICE_MUST_CHECK;
uint64_t lambda__parked_client(const char *lambda, uint32_t shard, uint64_t epoch);
/* Reactor: is this change of an object below _sluice/ for the lambda? */
bool lambda__asks_replay(const struct lambda *lambda, const struct version *version);
/* Does this version watch the key? Any thread. */
bool lambda__watched(const struct lambda *lambda, const char *key, size_t size);
/* What people are told of an event: "KEY version N", of the parked one where this asks for that again. */
struct lambda__label {
    char text[WIRE_KEY_BYTES_MAX + 32];
};
struct lambda__label lambda__event_label(const struct lambda__event *event);
/* The map_key_place of the key whose event is to be handled again; MAP_SHARE_WHOLE: the note names none. */
uint32_t lambda__replayed_place(const void *value, uint64_t size);
/* Makes the outbox that parks the event; an empty one where that is not noted. False: no memory. */
bool lambda__park(const struct lambda__event *event, const char *error, struct lambda__outbox *out) SLUICE_MUST_CHECK;
/* Says why an event whose value is lost cannot be handled. */
void lambda__lost_error(const struct lambda__event *event, char error[LAMBDA__ERROR_BYTES]);
/* The callbacks have returned 0: adds to the event's outbox what is to be said of the event itself. False: no memory.
 */
bool lambda__outbox_finish(struct lambda__event *event) SLUICE_MUST_CHECK;
/* The version that was parked, for a run of `event` that replays it; the context reads as of its time from now on.
 * False: context->error says why it can't be had. */
bool lambda__replay_open(struct sluice_context *context, const struct lambda__event *event,
                         struct sluice_event *out) SLUICE_MUST_CHECK;
/* The trace context that the parked event had. False: none. */
bool lambda__replay_trace(const struct lambda__event *event, struct sluice_trace *out);

/* keeper.c */
enum sluice_status lambda__keeper_start(struct lambda_host *self) SLUICE_MUST_CHECK;
void lambda__keeper_stop(struct lambda_host *self);
/* Any thread: it looks at its list again. */
void lambda__keeper_wake(struct lambda_host *self);
/* Under the lock: it should look by then. It is woken once the lock is free, since it could do no more than wait for
 * that. */
void lambda__keeper_due(struct lambda_host *self, uint64_t at_ns);
/* How long it may sleep while something runs: until that is overdue; but soon it has to see whether more workers are
 * needed where none is left that sleeps. Under the lock. */
uint64_t lambda__keeper_pause(const struct lambda_host *self);
/* Under host->lock. */
void lambda__wait(struct lambda_host *self, struct lambda__event *event, uint64_t due_ns);

/* context.c */
struct lambda__owned {
    struct lambda__owned *next;
    void *owner;
};
/* Memory of a run that outlives it, because the lambda asked for that. */
struct lambda__kept {
    struct lambda_host *host;
    atomic_uint refs;            /* one of the run, one for each call of keep */
    struct buf *event_value;     /* a reference */
    struct lambda__batch *batch; /* a reference, or NULL */
    struct lambda__arena arena;
    struct lambda__owned *owned;
};
struct sluice_context {
    struct lambda_host *host;
    struct lambda_feed *feed;
    const struct lambda *lambda;
    const struct sluice_event *event;
    struct lambda_call call;
    struct lambda__arena arena;
    struct lambda__owned *owned;
    struct buf *event_value;                  /* borrowed */
    struct lambda__batch *batch;              /* borrowed; NULL for a single event, and in a sandboxed process */
    const struct sluice_event *const *events; /* of a batch, whose last one is `event` */
    uint32_t event_count;                     /* 0: there is only `event` */
    struct lambda__kept *kept;
    struct lost_pool *lost_pools; /* see lost_pools__.h; in the arena */
    struct lambda__large *large;  /* see large__.h; NULL in a sandboxed process */
    struct lambda__outbox outbox;
    /* The latest version of a name of state, or version 0; valid until the next read. */
    int (*load_state)(struct sluice_context *self, const char *name, struct sluice_lambda_object *out);
    bool reloads_state;         /* from the store, not from the node's cache */
    enum sluice_status no_room; /* OK, or why the writes of its state's last run are unfinished */
    bool repeats;               /* the run is discarded and repeated, as after a conflict */
    bool timer_void;            /* its timer was changed after it had fired */
    uint64_t timers_before;     /* timers that were due before this time must run first */
    struct lambda__read {
        uint64_t key_hash, version;
    } reads[LAMBDA__READS]; /* round */
    unsigned read_count;
    struct lambda__run *run; /* NULL in a sandboxed process */
    struct resource__entry *resources[LAMBDA__RESOURCES_MAX];
    unsigned resource_count;
    const struct json_t *permissions;    /* the lambda's */
    void (*deny_write)(const char *key); /* tells the node, in a sandboxed process; NULL on the node */
    bool reads_only;                     /* put and remove are refused … */
    bool refused;                        /* … and were: the run has failed, whatever its callback makes of that */
    char error[LAMBDA__ERROR_BYTES];
};
extern const struct sluice_host lambda__host_interface; /* without self */
/* An object of the env's as a lambda sees it, with these texts and bytes in the place of its own. */
struct sluice_lambda_object lambda__object_view(const struct lambda_object *in, const char *key,
                                                const char *content_type, const void *value);
/* What was read; effects stay. */
void lambda__context_forget(struct sluice_context *self);
void lambda__context_free(struct sluice_context *self);

/* arrival.c; under host->lock. */
/* Stages learn from their graphs' documents where they write to. */
void lambda__arrivals_follow(struct lambda_host *self, const struct map *map);
void lambda__arrivals_free(struct lambda__slot *slot);
/* The event is done with. */
void lambda__arrived(struct lambda__slot *slot, const struct lambda__event *event);
/* Its effects from `first` up to the outbox's first one have been sent. */
void lambda__effects_arrived(struct lambda__slot *slot, const struct lambda__event *event,
                             const struct lambda__effect *first);
/* `time` or `step` by vertex; see graph_time_json. */
struct json_t *lambda__arrivals_json(const struct lambda__slot *slot, bool steps);

/* report.c; any thread. */
void lambda__print(struct lambda__slot *slot, const char *format, ...) __attribute__((format(printf, 2, 3)));
void lambda__vprint(struct lambda__slot *slot, const char *format, va_list arguments)
    __attribute__((format(printf, 2, 0)));
/* Makes valid UTF-8 without control characters of it, and one line unless `lines`. Returns its size, perhaps a lower
 * one. */
size_t lambda__tidy(char *text, size_t size, bool lines);
void lambda__count(struct lambda__slot *slot, const char *name, int64_t delta);
/* Under host->lock. */
void lambda__slot_clear(struct lambda__slot *slot);

/* check.c: kills what runs, and waits for it. */
void lambda__checks_stop(struct lambda_host *self);

#endif
