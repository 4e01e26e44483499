/* A job that the engine gives a worker. */
#ifndef LAMBDA_JOB_INTERNAL_H
#define LAMBDA_JOB_INTERNAL_H

#include "core/lambda/delivery/feed__.h"

#define LAMBDA__BATCH_BYTES_MAX (64U << 20) /* of the values of a batch of several events */

/* A copy of a batch's events that outlives them, because a feed can stop during a run. */
struct lambda__batch {
    atomic_uint refs;
    uint32_t count;
    bool is_wide; /* see batch.c */
    const struct sluice_event *events[LAMBDA_BATCH_MAX];
    struct lambda__member {
        struct sluice_event view;
        struct buf *owner;
        struct run_origin origin;
        uint64_t epoch; /* of its feed */
        uint32_t operation;
        uint64_t number;            /* as lambda__event_number gives it */
        uint32_t content_type_size; /* with its trace context */
    } members[];
};
/* common/batches.c: any thread. */
/* A batch of these events, which it copies. NULL: no memory. */
struct lambda__batch *lambda__batch_of(struct lambda__event *const *events, uint32_t count);
/* Both accept NULL. */
struct lambda__batch *lambda__batch_ref(struct lambda__batch *self);
void lambda__batch_unref(struct lambda__batch *self);

enum lambda__job {
    LAMBDA__JOB_CALL, /* the event's callbacks */
    LAMBDA__JOB_PARK, /* make the result that parks it */
    LAMBDA__JOB_ASK,  /* make the request for event->route.node */
};

enum lambda__outcome {
    OUTCOME_DONE,     /* `outbox` is the result; or the request is made */
    OUTCOME_FAILED,   /* the callbacks; to be tried again, or parked */
    OUTCOME_CONFLICT, /* it must run again later, which is no failure */
    OUTCOME_NOWHERE,  /* there is no process or no memory for the job, so this was no try */
    OUTCOME_BEHIND,   /* the writes that precede its state have failed with `status`, so this was no try */
    OUTCOME_DISCARD,  /* the feed was stopped */
};

/* On its worker's stack. */
struct lambda__run {
    /* The engine's. */
    struct lambda__run *prev, *next; /* delivery.runs */
    struct lambda__event *event;
    struct lambda_feed *feed;
    enum lambda__job job;
    struct lambda__batch *batch; /* NULL: the event runs alone. The worker gives the reference up */
    uint64_t listed_ns;          /* unlike started_ns, this includes the time to start a process and load resources */
    uint64_t unit;               /* the ID of the key or shard for which it holds its lane */
    struct wire_run_join join;   /* all zero unless the lambda has wait_for */
    int lane;                    /* of a sandboxed lambda, while it has a slot */
    enum { LAMBDA__IN_TIME, LAMBDA__OVERDUE, LAMBDA__ABANDONED /* what comes of it is discarded */ } timing;
    bool background;
    bool opens_lane;    /* it starts a further sandbox */
    bool arrived;       /* as in struct sluice_event */
    bool reloads_state; /* from the store */
    /* The worker's. */
    uint64_t started_ns, ended_ns; /* the deadline counts from the first, which lambda__deadline_move shifts */
    bool called;                   /* its handler */
    bool crashed;                  /* its process */
    bool lacks_record;             /* `status` is about the record of a total */
    enum lambda__outcome outcome;
    enum sluice_status status;
    const char *error;
    struct lambda__outbox *outbox; /* DELIVERY_RAN takes its contents */
    /* For LAMBDA__JOB_ASK. DELIVERY_RAN fills it in. */
    struct {
        uint64_t ticket; /* 0: the event stays here after all */
        uint64_t timeout_ns;
        struct wire_run_terms terms;
    } asked;
};

#endif
