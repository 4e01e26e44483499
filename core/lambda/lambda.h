/* The lambda host of a node: loads users' code, runs it for each stable change that it watches, sends what it wrote.
 *
 * The node's reactor feeds it: a feed is one lambda on one shard, as long as this replica leads the shard. Events of a
 * key run in revision order, different keys at the same time, on worker threads. A run is a transaction: what it puts
 * and removes is held back until its callbacks returned 0. Then the run is committed, which only one run of an event
 * can be, and its effects are sent in order, each with an identity under which its shard applies it once. A run that
 * fails is tried again with growing pauses, then parked: its error stays visible and the cursor moves on.
 *
 * The reactor never waits here: what it hands over goes through a list without locks. No worker waits for a commit.
 * delivery/delivery.h makes the decisions, and the host's threads carry them out. */
#ifndef LAMBDA_LAMBDA_H
#define LAMBDA_LAMBDA_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"
#include "core/base/memory/buf.h"
#include "core/base/pattern.h"
#include "core/versions/versions.h"
#include "protocol/lambda/files/signature.h"
#include "protocol/lambda/files/wheels.h"
#include "protocol/lambda/options/device.h"
#include "protocol/lambda/run.h"
#include "protocol/lambda/run_load.h"
#include "protocol/lambda/run_request.h"
#include "protocol/map/map.h"
#include "protocol/query/query.h"

#define LAMBDA_NAME_BYTES_MAX  MAP_LAMBDA_NAME_BYTES_MAX
#define LAMBDA_FILE_BYTES_MAX  (64u << 20)
#define LAMBDA_EFFECTS_MAX     1024u       /* of one run */
#define LAMBDA_RUN_BYTES_MAX   (64u << 20) /* of one run: its effects together, and what it lists together */
#define LAMBDA_STATE_BYTES_MAX (1u << 20)  /* of one name */
#define LAMBDA_LOG_LINES       256u        /* kept per lambda */
#define LAMBDA_LOG_LINE_BYTES  1024u
#define LAMBDA_WATCHES_MAX     64u
#define LAMBDA_COUNTERS_MAX    64u

struct call_report;
struct lambda_host;
struct lambda;      /* one loaded version of a lambda; counted references */
struct lambda_feed; /* one lambda on one shard */

/* --- What the node gives -------------------------------------------------------------------------------------------
 */

/* One version of one object, as the node answers it. */
struct lambda_object {
    const char *key;
    size_t key_size;
    const char *content_type;
    size_t content_type_size;
    const char *labels; /* NUL-terminated; NULL or "": none */
    const void *value;  /* NULL where values were not asked for */
    uint64_t value_size;
    uint64_t version; /* 0: there is none (snapshot) */
    uint64_t revision;
    uint64_t time;
    uint64_t object_time;
    uint32_t shard, operation;
    bool deleted;
    struct buf *buf; /* NULL, or the buffer in which the value lies; borrowed from `owner` */
    void *owner;     /* given back through lambda_env.release; NULL: nothing to release */
};

/* On whose behalf a call is made. */
struct lambda_call {
    const char *lambda;
    uint32_t shard; /* whose event is handled */
    uint64_t epoch;
    uint64_t at;          /* reads: as of this platform time, once the shard has closed it. get: 0 is the latest */
    uint64_t deadline_ns; /* clock_monotonic_ns: answer DEADLINE rather than later */
    /* Reads, if `cut_origin` is not 0: of the versions after `cut_time`, only those of that origin are there. */
    uint64_t cut_time, cut_origin;
    bool cut_needs_tags; /* see query_range.needs_tags */
    bool cut_is_old;     /* that origin's results may lie below a current value from before `cut_time` */
    bool without_value;  /* get: the metadata is enough */
    bool joins;          /* a read at one event time also sees the results of lambdas that lagged */
    bool partial;        /* with `note_lost`: a read succeeds without what is lost */
    /* Is told of each pool whose past a read of a prefix cannot show, on another thread while the caller waits. False:
     * no memory. May be NULL. */
    bool (*note_lost)(void *arg, const char *pool);
    void *lost_arg;
    uint32_t *provisional; /* if not NULL, a read by event time whose result is not final sets it to 1 */
};

/* How far a query has come; all zero at first. */
#define LAMBDA_CURSOR_BYTES 1440u /* libsluice's longest, that of a listing, has 1,429 */
struct lambda_position {
    uint64_t visited;
    uint32_t ended;
    uint32_t provisional; /* by event time: a page so far was not final */
    union {
        char after[WIRE_KEY_BYTES_MAX + 4]; /* of a listing: the last key of the pages so far */
        struct lambda_series {
            uint64_t step_ns, origin_ns;
            char member[256];
        } series; /* the rest of a struct sluice_series_query, which leaves a sandbox in this way */
    };
    char cursor[LAMBDA_CURSOR_BYTES]; /* empty: there is no further page */
};
/* A struct sluice_query that has been validated; the node cannot include that header. */
struct lambda_query {
    enum { LAMBDA_QUERY_AT = 1, LAMBDA_QUERY_NEAREST, LAMBDA_QUERY_RANGE, LAMBDA_QUERY_SERIES } kind;
    const char *key;
    uint64_t time, tolerance, from, to, limit;
    bool prefix, by_object_time, descending, values;
    bool tombstones; /* an instant also has the keys that were deleted then */
    /* A hint for a range by commit timestamp that starts at the cut's time and has no end: many origins will ask for
     * their versions below this prefix, which covers `key`. May be NULL. */
    const char *origin_prefix;
};

/* The object's owner passes to the visitor, where there is one; without one all is borrowed during the call. False
 * stops. */
typedef bool (*lambda_visit)(void *arg, const struct lambda_object *object);

/* A conditional write to RUN_STATE_POOL or TOTAL_STOPS that belongs to no run. */
struct lambda_state_write {
    const char *key;
    size_t key_size;
    const char *content_type;
    const void *value; /* NULL: removes the key */
    size_t value_size;
    uint64_t if_version; /* 0: the key must be absent */
    uint64_t after;      /* its timestamp is above this one */
    /* If not NULL, the status is AGAIN until the lambda has handled this key's versions from `awaited_since` up to
     * `after`. */
    const char *awaited;
    uint64_t awaited_since;
    const char *beside; /* if not NULL, it goes to this key's shard */
    enum sluice_status status;
};

/* The run that wrote a version. */
struct lambda_writer {
    char lambda[LAMBDA_NAME_BYTES_MAX + 1]; /* empty: unknown, or no lambda */
    char key[WIRE_KEY_BYTES_MAX + 1];       /* of its event */
    uint64_t version;                       /* of its event; 0: unknown, or no lambda's result */
    struct lambda_object timer;             /* the record of the timer that it handled, or all zero */
};

/* As struct pipeline_progress in client/lambda/runs/pipeline.h. */
struct lambda_progress {
    uint64_t identity, oldest, now, outputs_epoch;
    bool stopped, timed, backfills;
    uint64_t map_epoch; /* by which all this was judged; also set with NOT_FOUND */
};

/* As struct progress_watermark in client/objects/progress.h. */
struct lambda_watermark {
    uint64_t event_time, cut, now;
    bool by_clock, by_sources;
    uint64_t map_epoch;
};

/* As struct map_timing. */
struct lambda_timing {
    uint64_t lateness_ns;
    uint64_t map_stamp; /* of the map that says so; 0: unknown */
    bool has_sources;
    char prefix[WIRE_KEY_BYTES_MAX + 1];
};

/* A run that another node is asked for. */
struct lambda_errand {
    uint16_t node;
    uint32_t shard;
    uint32_t timeout_ms;
    uint64_t ticket;
    struct buf *request; /* a wire_lambda_run; borrowed */
};

struct model_trial;

/* Synchronous, any thread but the reactor, several at a time. They return by the call's deadline. Pointers given are
 * borrowed during the call; what comes back in an object lives until its owner is released. */
struct lambda_env {
    void *arg;
    /* The newest version at call->at (version 0), or that version, whatever its time. NOT_FOUND, GONE; a tombstone is
     * OK with `deleted`. */
    enum sluice_status (*get)(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                              uint64_t version, struct lambda_object *out);
    /* Copies the value of a version over WIRE_VALUE_BYTES_MAX, for which `get` answers TOO_LARGE, to `out`. */
    enum sluice_status (*read_large)(void *arg, const struct lambda_call *call, const struct lambda_object *object,
                                     void *out);
    /* The keys below a prefix (plain bytes) at call->at in key order, tombstones left out, without values. */
    enum sluice_status (*list)(void *arg, const struct lambda_call *call, const char *prefix, size_t prefix_size,
                               lambda_visit visit, void *visit_arg);
    /* Versions of a key with time <= call->at, newest first, tombstones too. */
    enum sluice_status (*history)(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                  uint32_t limit, bool values, lambda_visit visit, void *visit_arg);
    /* Once per key in the order given, with values; version 0 where there is none. */
    enum sluice_status (*snapshot)(void *arg, const struct lambda_call *call, const char *const *keys,
                                   const size_t *key_sizes, size_t count, lambda_visit visit, void *visit_arg);
    /* Visits the next page of a valid query, and moves the position's key and cursor. NULL: there are no queries. */
    enum sluice_status (*query)(void *arg, const struct lambda_call *call, const struct lambda_query *query,
                                struct lambda_position *position, lambda_visit visit, void *visit_arg);
    /* Starts a list of requests in their order, and returns at once. It is called under a lock. Each request goes to
     * lambda_host_respond by its deadline, on another thread. */
    void (*send)(void *arg, struct run_request *requests);
    /* Applies what is left of the run that wrote this version of a state, so that the reader's effects follow it. */
    enum sluice_status (*finish)(void *arg, const struct lambda_call *call, const struct lambda_object *state);
    /* Like get, for the latest version of a key in RUN_STATE_POOL. It creates that pool if need be. */
    enum sluice_status (*state)(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                struct lambda_object *out);
    /* The present keys below a prefix of RUN_STATE_POOL. NULL: there are no timers, and the next two are unused. */
    enum sluice_status (*state_list)(void *arg, const struct lambda_call *call, const char *prefix, size_t prefix_size,
                                     bool values, lambda_visit visit, void *visit_arg);
    /* Sends them concurrently, and sets the status of each. */
    void (*state_write)(void *arg, const struct lambda_call *call, struct lambda_state_write *writes, size_t count);
    /* As sluice__authors in client/lambda/runs/pipeline.h. NULL: no run revises results. */
    enum sluice_status (*authors)(void *arg, const struct lambda_call *call, const char *key, struct query_authors span,
                                  struct bytes *out);
    /* Both NULL: windows do not wait for the lambdas that feed them. */
    enum sluice_status (*writer)(void *arg, const struct lambda_call *call, const char *key, uint64_t version,
                                 struct lambda_writer *out);
    enum sluice_status (*progress)(void *arg, const struct lambda_call *call, const char *name,
                                   struct lambda_progress *out);
    /* All four NULL: only the clock makes event times final. See client/objects/progress.h and
     * protocol/lambda/graph/stages.h. */
    enum sluice_status (*timing)(void *arg, const char *key, struct lambda_timing *out);
    enum sluice_status (*watermark)(void *arg, const struct lambda_call *call, const char *pool, uint64_t wanted,
                                    struct lambda_watermark *out);
    enum sluice_status (*report_progress)(void *arg, const struct lambda_call *call, const char *source,
                                          uint64_t until_ns);
    /* `facts` has the members of a STAGES_CHANGE; see protocol/lambda/graph/stages.h. */
    enum sluice_status (*note_stage)(void *arg, const struct lambda_call *call, const char *name, uint64_t identity,
                                     struct json_t *facts);
    /* Of the key's pool; 0: it has none. */
    enum sluice_status (*lateness)(void *arg, const char *key, uint64_t *out);
    enum sluice_status (*time_unit)(void *arg, const char *key, uint64_t *out);
    /* The uploaded file: object _sluice/lambdas/NAME, that version. */
    enum sluice_status (*fetch)(void *arg, const char *name, uint64_t version, struct lambda_object *out);
    /* Calls lambda_host_resource_changed for this key from now on. False: try again later. NULL: nothing is warmed. */
    bool (*watch)(void *arg, const char *key);
    /* With `watch`. Copies the value of a candidate to `out`. */
    enum sluice_status (*read_upload)(void *arg, const struct lambda_call *call, const struct model_trial *trial,
                                      void *out);
    /* With `watch`. The CRC32C of a version's value, followed by its content type. */
    enum sluice_status (*checksum)(void *arg, const struct lambda_call *call, const struct lambda_object *object,
                                   uint32_t *out);
    /* The wheels in the store; all three may be NULL. A claim keeps the wheel for a while. NOT_FOUND: it is not
     * complete. Collecting deletes those that no lambda uses and that were not claimed within `keep_ns`; one thread
     * does it. */
    enum sluice_status (*wheel_claim)(void *arg, const struct wheel *wheel);
    enum sluice_status (*wheel_chunk)(void *arg, const struct wheel *wheel, uint32_t chunk, struct lambda_object *out);
    void (*wheels_collect)(void *arg, uint64_t keep_ns, const atomic_bool *stopped);
    void (*release)(void *arg, void *owner);
    /* Asks, and returns at once: lambda_host_ran is called once with what comes of it, from any thread but not from
     * within. False: that node can't be asked. NULL: none can. */
    bool (*run)(void *arg, const struct lambda_errand *errand);

    /* A lambda has crashed this process, or the one before: `words` say how. Returns whether the cluster has taken the
     * version out of service. NULL: what happens then is the caller's affair, and nothing is done about it here. */
    bool (*crashed)(void *arg, const char *lambda, uint64_t version, const char *words);
    /* Records in the cluster map which version serves until `version` takes over; `serving` NULL: it has. It waits for
     * the change. May be NULL. See protocol/map/takeover.h. */
    void (*takeover)(void *arg, const char *lambda, uint64_t version, const char *serving);
    /* The program starts again when this returns; until then the event that crashed it stays with this node. */
    void (*leave)(void *arg);

    /* News, from any thread of the host; they return at once (post to the reactor). A feed that had refused an event
     * has room; `tag` is what lambda_feed_start was given. */
    void (*room)(void *arg, uint64_t tag);
    /* A lambda became active, failed or is being unloaded: ask lambda_host_each. */
    void (*changed)(void *arg);
    /* See protocol/lambda/call.h. It may be called under a lock. NULL: there are no calls. */
    void (*report)(void *arg, const struct call_report *report);
};

struct lambda_host_options {
    struct lambda_env env;
    const char *directory;     /* for the shared objects; created; what lies in it is removed */
    const char *downtime_path; /* a file that outlasts the process, for timers/downtime__.h; NULL: none */
    const char *program;       /* what is executed to run users' code, see lambda_child_main; NULL: /proc/self/exe */
    bool allow_inprocess;      /* false: lambdas are run in processes of their own alone */
    const char *compiler;      /* the path of one for uploads in C; NULL: they are refused. Not copied */
    uint32_t workers;          /* 0: one a processor, at most 4; see README.md for when there are more */
    uint64_t deadline_ns;      /* of a run; 0: 5 s */
    uint64_t away_ns;          /* until a run on another node is overdue; 0: three deadlines, one minute at most */
    uint64_t retry_first_ns;   /* pause before the second try, doubling; 0: 100 ms */
    uint32_t tries;            /* 0: 5 */
    uint64_t cursor_ns;        /* a feed's cursor moves at most so often; 0: 100 ms */
    uint64_t watermark_ns;     /* a watermark is a cursor that has been durable for so long; 0: 5 s */
    uint64_t canary_ns;        /* who begins to feed waits so long at most for one that is being loaded; 0: 10 s */
    uint64_t check_ns;         /* wall clock and processor time of a check; 0: 5 s */
    uint32_t queue_events_max; /* of a feed; 0: 1,024 */
    uint64_t queue_bytes_max;  /* of a feed's values; 0: 16 MiB */
    uint16_t node;             /* this one's number */
    bool gathers;              /* the reactor calls lambda_host_rest or lambda_host_call after it has offered events */

    uint64_t resource_bytes; /* the budget of cached resources in this node's memory; 0: 2 GiB */
    struct device_list devices;

    struct lambda_limits caps; /* the most that a manifest may ask for; 0: the default cap */
    const char *environment;   /* names of variables that sandboxes inherit, separated by commas, or NULL. Not copied */
    const char *scratch_directory; /* holds their scratch folders; NULL: see sandbox/scratch.h. Not copied */

    const char *python_environments; /* the folder of those that a bundle may name, or NULL. Not copied */
    uint64_t wheel_keep_ns;          /* so long unused wheels and unpacked bundles are kept; 0: one hour */
    uint32_t free_percent;           /* of the disk, that unpacking leaves free */

    bool compute; /* as in struct map_node: with the labels it decides which lambdas are loaded here */
    char labels[LABELS_BYTES];
};

/* Copies the options and starts the threads. On failure `error` says why. */
enum sluice_status lambda_host_create(const struct lambda_host_options *options, struct lambda_host **out, char *error,
                                      size_t error_size) SLUICE_MUST_CHECK;
/* All feeds must be stopped and all lambdas released. Reports the last cursors, unloads what can be unloaded, waits for
 * checks (their processes are killed). A run, an initialize or a shutdown that does not return within twice a run's
 * deadline is left behind with its thread: after this call the env is not used any more. */
void lambda_host_destroy(struct lambda_host *self);

/* --- Waking workers: reactor, where options.gathers says that it does this ------------------------------------------
 */

/* After events were offered, by who goes on with something else. */
void lambda_host_call(struct lambda_host *self);
/* The same by who is about to sleep, and gives its processor to a worker with that. True: it did, and should not spin
 * before. Shortens the time to sleep if need be. To be followed by lambda_host_rise after the sleep. */
bool lambda_host_rest(struct lambda_host *self, uint64_t *timeout_ns);
void lambda_host_rise(struct lambda_host *self);

/* --- Which lambdas there are: reactor ------------------------------------------------------------------------------
 */

/* Loads what the map has and the host has not, lets go of what the map has no more. Returns at once. An older version
 * serves until the newer one is active; where that fails to load, events wait at the cursor. `map` is borrowed during
 * the call. */
enum sluice_status lambda_host_apply_map(struct lambda_host *self, const struct map *map) SLUICE_MUST_CHECK;

/* The node is ready, and has loaded its lambdas. The reactor says so twice a second; other times are downtime. */
void lambda_host_ready(struct lambda_host *self);
/* Would events of a shard that is led here wait for a lambda to load? Any thread. */
bool lambda_host_loading(struct lambda_host *self);
/* Calls back for each active lambda under a lock of the host: the callback may call lambda_ref (to keep it), name,
 * version and match, and lambda_feed_start. Any thread. */
void lambda_host_each(struct lambda_host *self, void (*each)(void *arg, struct lambda *lambda), void *arg);
struct lambda *lambda_ref(struct lambda *self);
/* It is unloaded when the host has let go of it and the last reference is gone. */
void lambda_unref(struct lambda *self);
/* The same address for all versions. */
const char *lambda_name(const struct lambda *self);
/* As map_lambda_first_name gives it. */
const char *lambda_first_name(const struct lambda *self);
enum lambda_placement {
    LAMBDA_LEADER, /* events are handled where their shard is led */
    LAMBDA_ALL, /* on every replica of the shard, each for itself: nothing of it is durable, and it changes nothing */
    LAMBDA_SPREAD, /* as on the leader, but for the run itself, which may be another replica's */
    LAMBDA_AUTO,   /* likewise any storage node's, where that is sooner than on the leader */
};
enum lambda_placement lambda_placement(const struct lambda *self);
uint64_t lambda_version(const struct lambda *self);
/* Should be fed still? False once it was replaced, disabled or removed. Any thread. */
bool lambda_active(const struct lambda *self);
/* Has a loader failed, and kept it from taking over so far? `self` may be NULL. Any thread. */
bool lambda_refused(const struct lambda *self);
/* Are both versions of one lambda, so that feeds of `former` go on with this one? Not where it was removed in between,
 * or moved from the leader to other replicas. */
bool lambda_continues(const struct lambda *self, const struct lambda *former);
/* Within lambda_host_each, of a lambda that was called back for: the version on trial and its share of the keys, see
 * map_key_place; NULL and 0 where none is active here. False: it is being loaded and will be here in a moment; who
 * begins to feed now would give its keys to the wrong version. */
bool lambda_canary(const struct lambda *self, struct lambda **canary, uint32_t *share);
/* Within lambda_host_each, of a lambda that was called back for: the version that is being loaded to take its place;
 * NULL: none. */
struct lambda *lambda_upcoming(const struct lambda *self);
/* What it is fed with: the patterns by number, NULL behind the last one: those of its watches, and two below _sluice/
 * for what was parked and for its timers. Borrowed from the lambda; any thread. */
const struct pattern *lambda_pattern(const struct lambda *self, size_t number);

/* --- Events: reactor -----------------------------------------------------------------------------------------------
 */

/* This replica leads the shard now, or the lambda runs on all of them: events from `from_revision` on will be offered,
 * those before are done (it is the durable cursor and 1, or later for one that was registered later). A feed of the
 * same lambda and shard that was stopped may still be sending; this one's first run waits for it. Of one that runs on
 * all replicas the cursor is told to nobody (lambda_feed_settled says it), and an event that it fails at for the last
 * time is passed over. */
enum sluice_status lambda_feed_start(struct lambda_host *self, struct lambda *lambda, uint32_t shard, uint64_t epoch,
                                     uint64_t from_revision, uint64_t tag, struct lambda_feed **out) SLUICE_MUST_CHECK;
/* The same for a shard of a trigger pool, whose events are in no log: whoever offers them numbers them from 1 on, as
 * revisions. How far the feed got is told to nobody and lost with it: what is undone when it stops is never done.
 * `feed` is a number that no other feed of this lambda and shard ever had. */
enum sluice_status lambda_feed_start_triggers(struct lambda_host *self, struct lambda *lambda, uint32_t shard,
                                              uint64_t feed, uint64_t tag, struct lambda_feed **out) SLUICE_MUST_CHECK;
/* Before the first lambda_feed_serve: the feed of the shard that holds the lambda's state fires its timers. */
void lambda_feed_locate(struct lambda_feed *feed, const struct map *map);
/* From the next offer on: keys whose map_key_place is below `share` are the canary's, the others the lambda's, which is
 * another version of the one before. What was offered earlier stays with the version that got it, as long as that is
 * active. `canary` NULL: there is none. `upcoming`, or NULL, is being loaded: what it alone watches is refused until
 * this is called again, so that it misses nothing. While it is lambda_refused, those events are parked instead. */
void lambda_feed_serve(struct lambda_feed *feed, struct lambda *lambda, struct lambda *canary, uint32_t share,
                       struct lambda *upcoming);
/* Which nodes may be asked to run it: a mask of the others that its placement allows and that can be reached. */
void lambda_feed_peers(struct lambda_feed *feed, uint64_t nodes);
/* Events up to this platform time may have been in the hands of a former leader, which may have parked them. Before the
 * first offer. */
void lambda_feed_inherits(struct lambda_feed *feed, uint64_t time);
/* Before the first offer: a number above that of every earlier feed of this lambda and shard. */
void lambda_feed_generation(struct lambda_feed *feed, uint64_t generation);
/* Before an offer: the ballot of that revision's entry. Writes that hand its value on can then refer to it. */
void lambda_feed_ballot(struct lambda_feed *feed, uint64_t revision, uint64_t ballot);
/* In order of (revision, operation). What is below _sluice/ and asks for no replay is passed over, and with a canary
 * what the version that has the key does not watch. Takes a reference on version->owner (copies without one). False:
 * no room; offer the same again after env.room, or lambda_feed_serve. */
bool lambda_feed_offer(struct lambda_feed *feed, const struct version *version,
                       const struct run_origin *origin) SLUICE_MUST_CHECK;
/* The same for a feed whose lambda has the order "latest", if the shard holds a newer event of the key. */
bool lambda_feed_offer_superseded(struct lambda_feed *feed, const struct version *version,
                                  const struct run_origin *origin) SLUICE_MUST_CHECK;
/* Is this version of a watched key an event? The feed ignores the others. */
bool lambda_feed_accepts(const struct lambda_feed *feed, const struct version *version);
/* Must this version still wait for a join? It then supersedes no other. */
bool lambda_feed_postpones(const struct lambda_feed *feed, const struct version *version);
/* May a newer event of its key supersede an event with this origin? */
bool lambda_feed_skips(const struct lambda_feed *feed, const struct run_origin *origin);
/* The background backfills that the map had for this version when it was loaded. Some may have finished since. */
const struct map_background *lambda_background(const struct lambda *self);
/* Like lambda_feed_start, for one of those. Its events run only when no live event of the lambda is ready. */
enum sluice_status lambda_feed_start_background(struct lambda_host *self, struct lambda *lambda,
                                                const struct map_background *backfill, uint32_t shard, uint64_t epoch,
                                                uint64_t from_revision, uint64_t tag,
                                                struct lambda_feed **out) SLUICE_MUST_CHECK;
/* As map_cursor_name gives it. */
const char *lambda_cursor_name(const struct lambda *self);
/* The revisions of a shard that lie between the start of a backfill and the upload that asked for it. */
struct lambda_backfill {
    uint64_t first, end; /* `end` is not one of them; both 0: there is no backfill */
    const char *gap;     /* why some of that history is missing, as a constant; NULL: none is */
    uint64_t waiting;    /* the lambda had not handled the revisions from this one on; 0: it skips them, or had none */
};
/* Before the feed is offered events. Within lambda_host_each. */
void lambda_feed_backfill(struct lambda_feed *feed, const struct lambda_backfill *backfill);
/* Everything up to `revision` that matches was offered: lets the cursor pass revisions without events. */
void lambda_feed_passed(struct lambda_feed *feed, uint64_t revision);
/* Up to which revision all is done and the shard's cursor says so. */
uint64_t lambda_feed_durable(const struct lambda_feed *feed);
/* The same, and asks that the cursor follow what is done by now. */
uint64_t lambda_feed_settled(struct lambda_feed *feed);
/* The lowest revision that the feed has parked since the last call, or 0. It is known before the cursor passes it. */
uint64_t lambda_feed_take_parked(struct lambda_feed *feed);
/* Does a quota or a full disk refuse its results? Any thread. */
bool lambda_feed_blocked(const struct lambda_feed *feed);
/* For the next status: may the shard hold events that have not been offered yet? */
void lambda_feed_reading(struct lambda_feed *feed, bool reading);
/* Of these revisions retention has left a part at most, which is all that will be offered: the lambda was too far
 * behind, and its status says so. */
void lambda_feed_behind(struct lambda_feed *feed, uint64_t from, uint64_t upto);
/* Retention removed so many of its events before they were offered. Not `exact`: at most so many. */
void lambda_feed_missed(struct lambda_feed *feed, uint64_t count, bool exact);
/* Once in each round of the reactor: as far as it knows, this node leads all shards that are fed. Effects are sent only
 * while that was said less than a second ago (env.changed asks for a round otherwise), so that a node that was halted
 * and does not know yet that it was deposed sends nothing that its successor has sent, and that target shards have
 * forgotten. A host that was never told so does not ask. */
void lambda_host_alive(struct lambda_host *self);
/* The replica ceased to lead, or the lambda is being replaced. What is queued is dropped, runs whose callbacks have not
 * returned leave nothing, effects that are being sent are sent once more at most. The pointer is invalid afterwards. */
void lambda_feed_stop(struct lambda_feed *feed);

/* Any thread but the reactor: these requests, which one host has given to env.send, have their status. */
void lambda_host_respond(struct run_request *requests);

/* --- Runs for other nodes -------------------------------------------------------------------------------------------
 */

/* Reactor, after lambda_host_apply_map and when `reachable` has changed: the mask of the other nodes that can be asked.
 * A lambda with a selector runs on those of them that match. */
void lambda_host_reach(struct lambda_host *self, const struct map *map, uint64_t reachable);

/* The answer to env.run, any thread: OK and the effects (wire_lambda_effect), UNPROCESSABLE and why the run failed, or
 * as protocol/lambda/errand.h says; with anything else it has not run to its end, and runs here or on another node. */
void lambda_host_ran(struct lambda_host *self, uint64_t ticket, enum sluice_status status, const void *body,
                     size_t size);

/* The same, of a run that another node asked for. Borrowed during the call, which comes from any thread and perhaps
 * under a lock: it returns at once and calls nothing of the host. */
typedef void (*lambda_guest_done)(void *arg, enum sluice_status status, const void *body, size_t size);
/* Runs that version of the lambda on an event of a shard that is led elsewhere (of a trigger pool: revision 0). `done`
 * is called once, unless the host is destroyed before. NOT_FOUND: this version is not in service here. `terms` are
 * those of the request, or all zero. If this node is too busy, it calls `done` at once. */
enum sluice_status lambda_host_run(struct lambda_host *self, const char *name, uint64_t version, uint32_t shard,
                                   uint64_t epoch, const struct version *event, const struct run_origin *origin,
                                   const struct wire_run_terms *terms, lambda_guest_done done,
                                   void *arg) SLUICE_MUST_CHECK;
/* The same for a request that carries its events (protocol/lambda/errand.h), of which it takes references. INVALID: it
 * is malformed. */
enum sluice_status lambda_host_run_errand(struct lambda_host *self, uint32_t shard, struct buf *request,
                                          lambda_guest_done done, void *arg) SLUICE_MUST_CHECK;

/* --- Delta codecs ---------------------------------------------------------------------------------------------------
 */

/* What one is asked: all is borrowed during the call. See struct sluice_delta. */
struct lambda_coding {
    bool diff; /* else apply */
    struct slice key, content_type, value, other;
    const atomic_bool *stopped; /* hurries it; NULL: nothing does */
    uint64_t until_ns;          /* clock_monotonic_ns; 0, or later than the deadline of a run: that */
};
/* Any thread but the reactor, several at a time; returns by the deadline of a run, but for the start of a process. OK:
 * what it made, which is the caller's. UNPROCESSABLE: the codec refuses, in its own words. CONFLICT: there is no such
 * lambda, it is no codec, or can't be loaded here; UNAVAILABLE: it is being loaded; DEADLINE, INTERNAL, TOO_LARGE,
 * MEMORY: it did not come to an end. `words` say which lambda, and what. */
enum sluice_status lambda_host_code(struct lambda_host *self, const char *name, const struct lambda_coding *coding,
                                    struct buf **made, char *words, size_t words_size) SLUICE_MUST_CHECK;

/* --- What people ask: any thread -----------------------------------------------------------------------------------
 */

/* A JSON array (heap; free it): one object a lambda, or the one named. NULL when memory is out. */
char *lambda_host_status(struct lambda_host *self, const char *name);

/* A cluster map that lists all that the lambda has written on this node. 0: it has written nothing. INT64_MAX: the node
 * knows no such map yet, so ask again. */
uint64_t lambda_host_outputs_epoch(struct lambda_host *self, const char *name);

struct lambda_log_subscription;
/* `time_ns` is wall clock. Called for the lines that are kept, then for each further one, from any thread and under a
 * lock: it returns at once and calls nothing of the host. */
typedef void (*lambda_log_line)(void *arg, uint64_t number, uint64_t time_ns, const char *line, size_t size);
/* NOT_FOUND: no such lambda on this node. A subscription outlives upgrades of the lambda. */
enum sluice_status lambda_host_log_subscribe(struct lambda_host *self, const char *name, lambda_log_line line,
                                             void *arg, struct lambda_log_subscription **out) SLUICE_MUST_CHECK;
/* No call is made after it returns. */
void lambda_log_unsubscribe(struct lambda_log_subscription *subscription);

/* --- Trying an upload ----------------------------------------------------------------------------------------------
 */

enum lambda_trust {
    LAMBDA_TRUSTED, /* it may run in the node's process */
    LAMBDA_SANDBOXED,
    LAMBDA_OWNED, /* sandboxed, and from the admin of a prefix: it needs Landlock, and gets none of --lambda-env */
};

/* OK: `text` is {"watches":[{"kind":3,"pattern":"…"},…]}, and "isolation":"process" if it was jailed. UNPROCESSABLE:
 * the loader's or initialize's own words. */
typedef void (*lambda_checked)(void *arg, enum sluice_status status, const char *text);
/* Loads and initialises `file` in a throw-away process, within limits of time and memory, and calls `done` on a thread
 * of the host; also when the host is destroyed meanwhile (CLOSED). Unless it is trusted, it may do there what a lambda
 * in a process of its own may. BUSY when several checks run: `done` is not called then. `claim` is judged first: code
 * that may not run here is not tried either. `wanted` has the manifest's limits and profile, or is NULL. */
enum sluice_status lambda_host_check(struct lambda_host *self, struct buf *file, const char *config, size_t config_size,
                                     const struct signature_claim *claim, enum lambda_trust trust,
                                     const struct lambda_options *wanted, lambda_checked done,
                                     void *arg) SLUICE_MUST_CHECK;

/* A host runs users' code in its own program, started again. So main calls this before anything else, and returns what
 * it returns, unless that is -1: a person has started the program. */
int lambda_child_main(int argc, char **argv);

#endif
