/* Workers, their runs, and the context of a run. */
#ifndef LAMBDA_RUN_INTERNAL_H
#define LAMBDA_RUN_INTERNAL_H

#include "core/lambda/delivery/feed__.h"
#include "core/lambda/slots/slots__.h"

/* One call of a lambda's callbacks, on its worker's stack. */
struct lambda__run {
    struct lambda__run *next, *previous; /* host->runs */
    struct lambda__event *event;
    struct lambda_feed *feed;
    uint64_t started_ns;
    uint64_t listed_ns;          /* unlike started_ns, this includes the time to start a process and load resources */
    uint64_t ended_ns;           /* 0: that was a while ago */
    struct lambda__batch *batch; /* NULL: the event runs alone */
    uint64_t unit;               /* the ID of the key or shard for which it holds its lane */
    int lane;                    /* of a sandboxed lambda, while it has a slot */
    bool listed;                 /* in host->runs: its callbacks are running */
    bool has_slot, background;
    bool arrived; /* as in struct sluice_event */
    bool called;  /* its handler */
    bool overdue;
    bool abandoned; /* the event was parked meanwhile; what comes of the run is discarded */
};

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

/* workers.c */
enum sluice_status lambda__workers_start(struct lambda_host *self) SLUICE_MUST_CHECK;
/* Any thread: one more worker looks for work. */
void lambda__worker_wake(struct lambda_host *self);
/* Any thread: has one nothing to do? */
bool lambda__worker_idle(const struct lambda_host *self);
void lambda__wait_wake(sem_t *wake);
/* Under host->lock: the caller is about to work for `lambda`, and finds a thread for the next event. */
void lambda__worker_relieve(struct lambda_host *self, const struct lambda *lambda);
/* Under host->lock: starts one more thread if a lambda may run and all threads are busy. */
void lambda__workers_grow(struct lambda_host *self);

/* run.c */
/* Under host->lock, with an event that was picked. `now`: what time it is, 0 if the caller does not know. */
void lambda__run_begin(struct lambda_host *host, struct lambda__run *run, struct lambda__event *event, uint64_t now);
/* Called without the lock, comes back with it: carries the event on as far as it goes now. */
void lambda__run_work(struct lambda_host *host, struct lambda__run *run);
/* Under host->lock: a run does not come back. Its event is parked, or goes to the version that has taken over. */
void lambda__run_abandon(struct lambda_host *host, struct lambda__run *run);
uint64_t lambda__mix(uint64_t hash); /* as splitmix64 finishes */
/* Under host->lock: the event goes to whoever next lets go of that. */
void lambda__garbage_add(struct lambda_host *host, struct lambda__event *event);
/* Under host->lock: the callbacks have failed on another node. */
void lambda__run_failed(struct lambda_host *host, struct lambda__event *event, const char *error);
/* Under host->lock: the run is discarded and repeated, which is no failure. */
void lambda__run_again(struct lambda_host *host, struct lambda__event *event);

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
    /* All zero unless the lambda has wait_for. */
    struct lambda__join {
        uint64_t event_time; /* that the run has waited for */
        uint64_t cut;        /* of its reads by event time */
        uint64_t reach;      /* no such read has shown a version with a later timestamp */
    } join;
    bool last_read_final;
    uint64_t extended_ns; /* by host->extend_deadline */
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

#endif
