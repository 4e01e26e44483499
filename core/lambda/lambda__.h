/* What all subfolders share: the host, its lambdas and their names.
 *
 * Locks, from outer to inner: host->lock (the delivery engine, slots, statistics), then host->report_lock (log
 * lines, counters, subscriptions) or host->loader_lock (its jobs). None is held over user code, calls of the env that
 * wait, or disk. The reactor takes none of them to feed events. */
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
#include "core/lambda/delivery/delivery.h"
#include "core/lambda/delivery/inputs__.h"
#include "core/lambda/delivery/outputs__.h"
#include "core/lambda/lambda.h"
#include "core/lambda/load/code__.h"
#include "core/lambda/recent__.h"
#include "core/lambda/slots/lanes__.h"
#include "core/lambda/slots/warmth__.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/graph/graph.h"
#include "protocol/lambda/graph/graph_time.h"

#define LAMBDA__OVERDUE_MAX   2u               /* runs past their deadline before a lambda is given no more threads */
#define LAMBDA__EXTRA_IDLE_NS (5 * NS_PER_S)   /* an additional thread leaves after so long without work */
#define LAMBDA__NEAR_NS       (1 * NS_PER_MS)  /* what runs for longer may go to any processor, see near.c */
#define LAMBDA__TICK_NS       (10 * NS_PER_MS) /* of the keeper, while anything runs */
#define LAMBDA__WRITE_MS      2000u            /* of one attempt to send an effect; must be below watermark_ns */
#define LAMBDA__ALIVE_NS                                                                                               \
    (1 * NS_PER_S) /* how long the reactor's word counts; with LAMBDA__WRITE_MS below watermark_ns */
#define LAMBDA__SEND_FIRST_NS (10 * NS_PER_MS) /* pause before an effect is sent again, doubling */
#define LAMBDA__SEND_LAST_NS  (1 * NS_PER_S)
#define LAMBDA__STALL_NS      (3 * NS_PER_S) /* an event that cannot go on for so long shows in the status */
#define LAMBDA__RESOURCES_MAX 64u            /* that one run uses */
#define LAMBDA__MARKS         8u
#define LAMBDA__PASSED_REPORT 4096u /* revisions without events before the cursor moves for them alone */
#define LAMBDA__CHECKS_MAX    4u
#define LAMBDA__BUCKETS       256u /* of a feed's keys; a power of two */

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
};

/* One version of a lambda. */
struct lambda {
    struct lambda_host *host;
    struct lambda__slot *slot;
    struct lambda *next_job;      /* host->loader_lock; or among delivery_actions.unused */
    struct lambda *next_instance; /* all that are loaded; the loader's alone */
    uint64_t retry_pause_ns;      /* after its latest failure to load; 0: none */
    uint64_t job_at_ns;           /* not before; the loader's */
    bool awaits_warm_up;          /* its code has loaded; the loader's */
    bool unload;                  /* what the job is */
    atomic_uint refs;
    atomic_bool active, refused;
    char *entry; /* its takeover_format; may be NULL */
    uint64_t version;
    uint64_t registered_ns; /* of the lambda: the same for versions of which one took over from the other */
    char sha256[65];
    struct signature_claim claim;
    char *config;
    struct lambda__watch *wanted; /* of the map */
    size_t wanted_count;
    struct lambda__library library;
    struct pattern *replays;           /* requests to handle parked events again */
    struct pattern *resumed;           /* events that a restore has queued */
    struct pattern *timers;            /* the keys of its timers; NULL unless `timed` */
    unsigned timed;                    /* the kinds of its registrations that need timers, see timed__.h */
    size_t inputs_at, input_count;     /* the watches of `wanted` that are its fan-in's prefixes */
    struct fan_in__memory *lists;      /* NULL unless it has on_results */
    struct seen_windows *seen_windows; /* NULL unless it has windows */
    char *path;
    bool isolated;   /* runs in processes of its own; `library` has patterns and no code then */
    bool selects;    /* it has a selector: any node that matches may run any of its events */
    bool unselected; /* this node never loads it */
    enum lambda_placement placement;
    enum lambda__order order;
    struct lambda_options options;
    struct json_t *permissions;  /* see protocol/lambda/options/permissions.h; NULL: unrestricted */
    struct lambda_limits limits; /* in effect on this node */
    uint64_t identity;           /* under which its state is filed */
    uint64_t from_ns;            /* as in struct map_lambda */
    struct json_t *pins;         /* likewise */
    uint64_t pins_until_ns;      /* see map_lambda_pins_until */
    struct map_background background;
    char first_name[LAMBDA_NAME_BYTES_MAX + 1];
    char cursor[LAMBDA_NAME_BYTES_MAX + 1];
    bool latest;                  /* its order is "latest", see latest.c */
    _Atomic uint64_t lateness_ns; /* of the pools that it waits for, see join.c */
    struct lambda__inputs inputs;
    struct lambda__process *loading; /* its first process, until that is ready; the loader's */
    /* host->lock */
    bool absent;                   /* it has no code here, for now or for good, so all of its runs are elsewhere */
    bool may_stand_in;             /* other nodes may have its code, so it can be in service while it is absent */
    uint64_t stand_in_ns;          /* it goes into service then, even if it is still loading; 0: not due */
    struct lambda__process *idle;  /* the one that was at work last is the first */
    unsigned starting, starts_max; /* processes that load at once; 0: no limit */
    enum lambda__state state;
    char error[LAMBDA__ERROR_BYTES];
    struct lambda__event *ready_first;             /* its READY events: those to be parked, then the live ones */
    unsigned ready;                                /* so many */
    struct lambda__event *ready_live_last;         /* only background events follow it; NULL: all are such */
    unsigned ready_background, calling_background; /* their part of `ready` and `calling` */
    struct lambda *turn_prev, *turn_next;          /* lambdas with such events take turns */
    unsigned running;                              /* events in workers' hands */
    unsigned calling;                              /* those of them that hold a slot */
    unsigned overdue;                              /* runs past their deadline that have not returned */
    uint64_t selected;             /* a mask of the other nodes that match its selector and can be reached */
    struct lambda__routes *routes; /* NULL: it runs only where its events are */
    /* What its results have shown so far; see delivery/batch.c. */
    enum { LAMBDA__UNPROVEN, LAMBDA__NAMED, LAMBDA__UNNAMED } results;
    bool uses_state;
    struct lambda__trial trial;
    char last_failure[LAMBDA__ERROR_BYTES]; /* of a run */
    /* See slots__.h. */
    struct key_table *keys;
    struct {
        int lane;
        uint64_t waited_ns;
    } choice;                                 /* for the event that is being picked */
    uint64_t process_lanes;                   /* a mask of the lanes that have a process: idle, at work or starting */
    uint64_t warm_lanes;                      /* of the open lanes that have ended a run */
    uint64_t sandbox_bytes;                   /* the peak memory of one sandbox */
    uint64_t resource_bytes[DEVICES_MAX + 1]; /* by device, of the last run that used resources */
    uint64_t extra_bytes;                     /* that its sandbox used beyond those */
    struct lanes lanes;
    struct lambda__warmth warmth;
};

/* Its variables may serve a whole shard, so other nodes run its events only after its load has failed here. */
static inline bool lambda__keeps_to_leader(const struct lambda *self)
{
    return self->placement == LAMBDA_LEADER && !self->selects;
}

struct lambda__statistics {
    uint64_t events, runs, failures, parked, effects, refused, skipped;
    uint64_t superseded, throttled; /* events, see latest.c and chain.c */
    uint64_t conflicts;             /* runs that were repeated because their state had changed */
    uint64_t stale_writes;          /* puts of serial totals over another writer's version */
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
    struct delivery *delivery;
    char name[LAMBDA_NAME_BYTES_MAX + 1];
    _Atomic(struct resource__followed *) followed; /* NULL until it uses a resource */
    /* host->lock */
    bool present;    /* in the map */
    bool identified; /* `identity` and `first_name` are those of the lambda in the last map */
    uint64_t identity;
    char first_name[LAMBDA_NAME_BYTES_MAX + 1];
    bool enabled;
    bool has_peers;          /* it has had another node to share runs with */
    bool has_totals;         /* its state may have records of totals; see effects/totals.c */
    uint64_t wanted;         /* version of the map */
    uint64_t registered_ns;  /* as in struct map_lambda */
    struct lambda *current;  /* serves, or failed; NULL none */
    struct lambda *upcoming; /* being loaded */
    struct lambda *canary;   /* the same for a version on trial, which has `share` of the keys */
    struct lambda *canary_upcoming;
    struct lambda *fallback;  /* becomes `current` if `upcoming` is refused while there is none; or NULL */
    bool fallback_loads;      /* the loader has got it */
    bool map_has_serving;     /* see protocol/map/takeover.h */
    uint32_t share;           /* as in struct map_lambda; 0: the map has no canary */
    uint64_t canary_until_ns; /* so long those who begin to feed wait for it; 0: no longer */
    struct lambda_feed *feeds;
    struct lambda__line *starved; /* lines that wait for one of its requests to return */
    unsigned in_flight;           /* those requests */
    struct lambda__statistics statistics;
    struct lambda__recent recent;
    struct lambda__arrival *arrivals; /* NULL: it is no stage */
    size_t arrival_count;
    _Atomic uint64_t branch_wait_ns; /* how long its events may wait for another branch's join; for the reactor */
    atomic_bool cycles;              /* it is a stage in a marked cycle; read without the lock */
    uint64_t throttled_ns;           /* when the event that was throttled last may begin */
    struct lambda__branching branching;
    struct lambda__unfired unfired;
    struct lambda__outputs outputs;
    char awaited[LAMBDA__AWAITED_BYTES];    /* what its joins last waited for, other than a lateness; may be empty */
    uint32_t graph_crc;                     /* of the document that they follow */
    char last_failure[LAMBDA__ERROR_BYTES]; /* of a run */
    /* host->report_lock */
    struct lambda__logged *lines[LAMBDA_LOG_LINES]; /* round */
    uint64_t line_count;
    struct lambda_log_subscription *subscriptions;
    struct lambda__counter *counters;
    size_t counter_count;
};

/* Of one run. */
static inline uint64_t lambda__deadline_ns(const struct lambda *self)
{
    return self->options.limits.deadline_ms != 0 || self->options.profile == LAMBDA_PROFILE_MODEL
               ? self->limits.deadline_ms * NS_PER_MS
               : self->slot->delivery->options.deadline_ns;
}

/* --- The host -------------------------------------------------------------------------------------------------------
 */

struct lambda__check;
struct lambda__effect;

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

    struct lambda__near near;
    atomic_uint sleepers; /* workers that nobody has promised a wake-up, the near one apart */
    sem_t wake, keeper_wake, watermarks_wake;
    atomic_bool keeper_asleep;
    _Atomic uint64_t alive_ns; /* when the reactor last said that it leads; 0 never */
    _Atomic uint64_t sync_ns;  /* see patience.h */
    atomic_bool closed;        /* no call of the env any more */
    atomic_uint env_calls;
    atomic_uint responding; /* calls of lambda_host_respond */
    atomic_uint kept;       /* runs whose memory lambdas have kept */

    pthread_mutex_t lock;
    pthread_cond_t gone; /* a worker or check left */
    bool stopping;
    struct delivery delivery;
    struct delivery_actions actions; /* what lambda__unlock has yet to free */
    struct map *pools;               /* see shard_hints.c; NULL: no map yet */
    uint64_t map_epoch;
    struct lambda__watermarks *watermarks; /* NULL: the env has none */
    struct pool_windows *pool_windows;
    unsigned threads;
    struct lambda__warmer *warmers;
    uint64_t slots_due_ns, shrink_due_ns; /* see capacity.c */
    pthread_t keeper;
    uint64_t keeper_until_ns; /* sleeps, unless woken */
    uint64_t look_ns;         /* when it should look at the workers and sandboxes, apart from delivery.due_ns */
    bool keeper_stop;
    struct lambda__check *checks;
    unsigned check_count, checks_running;
    bool checks_stopped;
    uint64_t files; /* tells the files of checks apart */

    pthread_mutex_t report_lock;

    _Atomic uint64_t restored; /* versions up to this time are from a backup */
    _Atomic uint64_t copied;   /* map_image_copied_ns: only tags identify the origins up to this time */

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

/* services/calls.c */
/* Around each call of the env; false when it may not be used any more. */
bool lambda__env_enter(struct lambda_host *self) SLUICE_MUST_CHECK;
void lambda__env_leave(struct lambda_host *self);
/* env.changed */
void lambda__tell_changed(struct lambda_host *self);
void lambda__loader_push(struct lambda_host *self, struct lambda *lambda);
struct lambda__slot *lambda__slot_find(struct lambda_host *self, const char *name);

/* trace.c */
/* For a run of an event that belongs to a trace, or replays one that may: fills in what `view` says of it, and what
 * effects carry. False: context->error says why. */
bool lambda__trace_begin(struct sluice_context *context, const struct lambda__event *event,
                         struct sluice_event *view) SLUICE_MUST_CHECK;

/* arrival.c; under host->lock. */
/* Stages learn from their graphs' documents where they write to. */
void lambda__arrivals_follow(struct lambda_host *self, const struct map *map);
void lambda__arrivals_free(struct lambda__slot *slot);
/* `time` or `step` by vertex; see graph_time_json. */
struct json_t *lambda__arrivals_json(const struct lambda__slot *slot, bool steps);

/* services/log.c; any thread. */
void lambda__print(struct lambda__slot *slot, const char *format, ...) __attribute__((format(printf, 2, 3)));
void lambda__vprint(struct lambda__slot *slot, const char *format, va_list arguments)
    __attribute__((format(printf, 2, 0)));
/* For a message with a traceback or a compiler's output: each of its lines is one of the log. */
void lambda__print_lines(struct lambda__slot *slot, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Makes valid UTF-8 without control characters of it, and one line unless `lines`. Returns its size, perhaps a lower
 * one. */
size_t lambda__tidy(char *text, size_t size, bool lines);
void lambda__count(struct lambda__slot *slot, const char *name, int64_t delta);
/* Counts a result that does not follow its inputs, and gives the lambda `results_outdated`. */
enum lambda__outdated { LAMBDA__OUTDATED_RUNS, LAMBDA__WITHHELD_REVISIONS };
void lambda__outdated(struct lambda__slot *slot, enum lambda__outdated why);

/* report.c; under host->lock. */
void lambda__slot_clear(struct lambda__slot *slot);

#endif
