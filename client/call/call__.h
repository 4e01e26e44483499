/* What the files of pipeline calls share. docs/design/calls.md explains the steps. */
#ifndef CLIENT_CALL___H
#define CLIENT_CALL___H

#include "client/call/admission.h"
#include "client/call/outcome.h"
#include "client/client__.h"
#include "client/lambda/runs/pipeline.h"

/* A version that a call's pipeline has written. It owns what `object` points to. */
struct call_result {
    struct list link;
    uint64_t origin, arrived_ns;
    struct sluice_object object;
    char texts[];
};

/* How far trail.c has come. Times are the cluster's. */
struct call_trail {
    json_t *progress; /* as in struct calls */
    uint64_t until, map_epoch;
    size_t input; /* the next one */
    char awaited[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    uint64_t awaited_time; /* which that lambda must pass; 0: none */
    enum call_reason reason;
    char lambda[MAP_LAMBDA_NAME_BYTES_MAX + 1], *key; /* of the reason */
};

struct call {
    struct list link; /* calls->all */
    struct calls *calls;
    sluice_done done; /* NULL once it is answered. After a timeout, the call stays to count as load */
    void *arg;
    bool (*has_gone)(void *caller); /* NULL: the caller waits until the timeout */
    void *caller;
    uint64_t pipeline; /* a hash; 0 until it is admitted */
    bool probes;       /* as in struct call_admission */
    bool abandoned;    /* the nodes are told that its caller has gone */
    json_t *grants;
    const char *key, *labels, *prefix;
    size_t prefix_size;
    uint64_t started_ns, deadline_ns;
    struct timer deadline;
    struct call_watch *watch; /* NULL: none yet, or it has ended */
    struct job *held;         /* its write, until the watch is ready */
    bool busy;                /* a write or a read will call back */
    bool ended;               /* that callback only frees it */
    bool overtaken;           /* a later call with the same prefix has got its result */
    bool replayed;
    uint64_t origin, time; /* of its write; 0 until that is acknowledged */
    uint64_t revision;     /* likewise; 0 for a trigger event */
    uint32_t shard;

    /* search.c. Times are the cluster's. */
    struct call_result *candidate;
    bool fetching;       /* the candidate is final, and its value is being read */
    uint64_t searched;   /* no result is stored up to this time */
    uint64_t search_end; /* without a candidate, the search goes this far */
    bool gaps;           /* retention may have removed a result */
    bool finished;       /* the call ends with that search */

    /* poll.c */
    json_t *reports;
    uint64_t poll_ns;
    unsigned ahead;     /* unfinished calls with its prefix, at its start */
    uint64_t queued_ns; /* its predicted wait, if there were any */
    uint64_t lambdas;   /* a digest of their versions at its start */
    uint64_t journals;  /* a digest of the last poll's replies */
    uint64_t quiet;     /* the cluster time since which that has not changed */
    uint64_t gone_ns;   /* a reported result that has not come by then is lost; 0: none is reported */
    bool partial;       /* a node has dropped reports */

    struct call_trail trail;
    char texts[];
};

#define CALL_PIPELINES 64U /* whose pace a client remembers */

/* The calls of one client. */
struct calls {
    struct sluice_client *client;
    struct list all; /* the oldest first */
    struct list watches;
    struct call_pipeline {
        uint64_t hash, used_ns;
        struct call_pace pace;
    } pipelines[CALL_PIPELINES];
    struct call_stages *stages; /* of the map; NULL: not compiled yet */
    uint64_t stages_map;        /* client->maps_taken at that time */
    struct timer poll_timer;
    bool polling, sweeping;
    uint64_t swept;     /* the cluster time at which the last whole sweep began */
    uint64_t swept_map; /* the map's epoch during it */
    json_t *progress;   /* by lambda, what that sweep found: "oldest", "stopped_at" and "backfill_at" */
    struct {
        uint64_t next_ns, began, map_epoch;
        json_t *found;
        size_t index;
        struct pipeline_progress progress;
    } sweep;
};

#define CALLS_EACH(item, calls)                                                                                        \
    for (struct list * (item) = (calls)->all.next, *following = (item)->next; (item) != &(calls)->all;                 \
         (item) = following, following = (item)->next)

/* call.c. A function that takes a call may free it, and no other. */
void call__release_write(struct call *self);
void call__answer(struct call *self, const struct sluice_answer *answer);
void call__end(struct call *self);
/* The first step of a callback. False: the call had ended, and is freed. */
bool call__resume(struct call *self);
/* When the client is closed: before its jobs end, and after. */
void calls__close(struct calls *self);
void calls__destroy(struct calls *self);

/* results.c */
struct call_result *call_result__create(const struct sluice_object *object);
void call_result__destroy(struct call_result *self);
bool call_result__precedes(const struct sluice_object *a, const struct sluice_object *b);
/* Gives the call a watch, and releases its write once that is ready. False: no memory. */
bool call_watch__attach(struct call *call);
/* The first result that has come before the acknowledgement of the call's write; NULL: none has. */
const struct sluice_object *call_watch__early(const struct call *call);
bool call_watch__has_one_shard(const struct call_watch *self);

/* search.c */
/* Considers a result that the watch has delivered. */
void call_search__offer(struct call *self, const struct sluice_object *object);
void call_search__advance(struct call *self);
/* Answers with the candidate, after reading its value if need be. */
void call_search__deliver(struct call *self);

/* poll.c */
uint64_t call_poll__lambdas(const struct map *map);
void call_poll__schedule(struct call *call);
/* Tells the nodes at once, if a lambda may drop its events. */
void call_poll__timed_out(struct call *call);
void call_poll__due(struct timer *timer);

/* trail.c. `progress` is of a sweep that began after `until`, and no report has come since that time. */
void call_trail__follow(struct call *self, json_t *progress, uint64_t until);
uint64_t call_trail__oldest(const json_t *progress, const char *lambda);
void call_trail__deinit(struct call_trail *self);

/* failure.c. These answer the call, and do not end it. */
void call_failure__report(struct call *self, const struct call_outcome *outcome);
void call_failure__timeout(struct call *self);
/* Of the client's map. NULL: no memory. */
const struct call_stages *call_failure__stages(struct calls *calls);
/* By the reports so far. */
struct call_outcome call_failure__outcome(const struct call *self);

#endif
