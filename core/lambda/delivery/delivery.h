/* The delivery engine decides what waits, runs, is skipped, retried, parked or committed, and when a cursor moves.
 * docs/design/delivery.md explains it.
 *
 * delivery_step uses no thread, lock, clock or I/O: facts go in, and actions come out. The lambda host calls it under
 * its lock, and the simulator calls it in simulated time. Events and responses arrive through the intake, a lock-free
 * list that a step empties first. */
#ifndef LAMBDA_DELIVERY_H
#define LAMBDA_DELIVERY_H

#include <stdatomic.h>

#include "core/lambda/common/alarms__.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/run_load.h"
#include "protocol/lambda/run_request.h"

struct lambda;
struct lambda_feed;
struct lambda__event;
struct lambda__guest;
struct lambda__outbox;
struct lambda__run;
struct lambda__slot;

/* As in struct lambda_host_options, with the defaults filled in. */
struct delivery_options {
    uint64_t deadline_ns, away_ns, retry_first_ns, cursor_ns, watermark_ns, queue_bytes_max;
    uint32_t workers, tries, queue_events_max;
    uint16_t node;
    bool watermarks; /* the caller tracks the inputs of joins, for which the engine notes what lambdas write */
};

/* --- Facts --- */

enum delivery_fact {
    DELIVERY_INTAKE,   /* nothing but what is in the intake */
    DELIVERY_TIME,     /* delivery.due_ns has come */
    DELIVERY_WORKER,   /* a worker is free. The step fills in `run`, whose event is NULL if there is no work */
    DELIVERY_RAN,      /* the worker has done the job of `run` */
    DELIVERY_RETURNED, /* another node has responded to the request for a run */
    DELIVERY_GUEST,    /* another node asks for a run */
    DELIVERY_VERSIONS, /* the versions of `slot` that are in service have changed, or the lateness of their joins */
    DELIVERY_INPUTS,   /* the inputs of the joins of `slot` have moved on */
    DELIVERY_PEERS,    /* `nodes` have gained or lost the ability to run events */
    DELIVERY_CLOSING,  /* all feeds have been stopped */
};

struct delivery_return {
    uint64_t ticket;
    enum sluice_status status;     /* as for lambda_host_ran */
    struct lambda__outbox *outbox; /* with OK; the step takes its contents */
    struct wire_run_report report;
    const char *words;
};

struct delivery_input {
    enum delivery_fact fact;
    uint64_t now_ns; /* monotonic */
    /* 0: the wall clock has advanced like the monotonic one since the last step, and the intake can wait. */
    uint64_t wall_ns;
    union {
        struct lambda__run *run;
        const struct delivery_return *returned;
        struct lambda__guest *guest;
        struct lambda__slot *slot;
        uint64_t nodes;
    };
};

/* --- Actions --- */

/* Something to tell. The caller frees it. */
struct delivery_note {
    struct delivery_note *next;
    enum {
        DELIVERY_NOTE_LOG,     /* `text` goes to the lambda's log; it may have several lines */
        DELIVERY_NOTE_WARNING, /* and this to the node's */
        DELIVERY_NOTE_CALL,    /* `report` goes to the journal of calls */
        DELIVERY_NOTE_ROOM,    /* the feed with this `tag` takes events again */
        DELIVERY_NOTE_GUEST,   /* `guest` gets its response, though its run has not returned */
    } kind;
    struct lambda__slot *slot;
    union {
        struct call_report report;
        uint64_t tag;
        struct lambda__guest *guest;
    };
    char text[];
};

/* Steps add to these lists, and the caller empties them. All zero at first. */
struct delivery_actions {
    struct run_request *requests, *last_request; /* to be sent in this order, and returned with delivery_respond */
    struct delivery_note *notes, *last_note;     /* to be told before the next step */
    struct lambda__event *finished;              /* to be freed; that of a guest, after its leader got the response */
    struct lambda *unused;                       /* versions whose last reference has gone */
    struct lambda_feed *retired;                 /* to be freed */
    bool needs_watermarks; /* a join has begun to wait for its inputs, or a lambda has findings or new outputs */
};

/* --- The engine --- */

/* What the intake holds. */
struct lambda__item {
    struct lambda__item *next;
    enum { LAMBDA__ITEM_START, LAMBDA__ITEM_EVENT, LAMBDA__ITEM_NEWS, LAMBDA__ITEM_STOP, LAMBDA__ITEM_RESPONSE } kind;
    struct lambda_feed *feed;
};

/* A stage that skips the same events as the others of its group; see branches.c. */
struct delivery_branch {
    struct lambda__slot *slot;
    size_t group;
    uint64_t timeout_ns; /* of its fan-in */
    uint64_t picked_ns;  /* when it last began a run */
    bool may_be_joined;  /* another branch's join may wait for its results */
};

#define DELIVERY_GONE_CALLS 2048U

/* All zero but for the options at first. */
struct delivery {
    struct delivery_options options;
    atomic_uint level;          /* of the cluster */
    _Atomic uint64_t map_stamp; /* of the last map */

    /* Any thread's. */
    _Atomic(struct lambda__item *) intake;            /* the newest first */
    _Atomic(struct lambda__event *) given;            /* memory of events on its way back to the reactor */
    _Atomic uint64_t gone_calls[DELIVERY_GONE_CALLS]; /* origins by their hash; see delivery_caller_gone */
    /* The reactor's. */
    void (*wake)(struct delivery *self); /* after it has added to the intake; NULL: it sets `owed` instead */
    bool owed;
    struct lambda__event *spare; /* memory for events */
    unsigned spared;             /* events that have such memory */

    /* The steps'. Callers may read them between steps. */
    uint64_t now_ns, wall_ns;
    uint64_t due_ns; /* the next DELIVERY_TIME is due then, or later */
    struct delivery_actions *actions;
    struct alarms event_alarms, feed_alarms;
    struct lambda__slot *slots;       /* one for each name; the caller adds them between steps */
    struct delivery_branch *branches; /* heap; the caller replaces them between steps */
    size_t branch_count;
    unsigned feed_count;
    unsigned working;                                       /* workers that have an event */
    unsigned abandoned;                                     /* workers whose run was given up, and has not returned */
    struct lambda *turns;                                   /* the lambdas with ready events */
    struct lambda__run *runs;                               /* whose callbacks are running */
    struct lambda__event *away;                             /* on other nodes */
    struct lambda__guest *guests;                           /* from other nodes */
    struct lambda__routes *routes;                          /* of the lambdas that have events to send to other nodes */
    struct lambda__line *touched;                           /* lines that the step has yet to look at */
    struct lambda__name *names, *recent_names, *free_names; /* see commit/names.c */
    size_t name_bytes;
    uint64_t tickets, serials;
    bool closing;
};

void delivery_step(struct delivery *self, const struct delivery_input *input, struct delivery_actions *actions);
/* Would DELIVERY_WORKER find something? */
bool delivery_has_work(const struct delivery *self);
/* The event whose run this ticket stands for. NULL: nobody waits for the response any more. */
struct lambda__event *delivery_away(const struct delivery *self, uint64_t ticket);
/* Any thread: the request has its status. A step must follow. */
void delivery_respond(struct run_request *request);
/* Any thread: nobody waits for this call's result. The engine may forget that, so gateways say it again. */
void delivery_caller_gone(struct delivery *self, uint64_t origin);
/* No feed or guest is left. */
void delivery_deinit(struct delivery *self);

#endif
