/* A feed's deferred events (deferred.c), and its progress beyond its cursor (checkpoint.c). */
#ifndef LAMBDA_DEFERRED_INTERNAL_H
#define LAMBDA_DEFERRED_INTERNAL_H

#include "core/lambda/lambda__.h"
#include "protocol/lambda/checkpoint.h"

struct lambda__share;

/* At one moment, all events up to `passed` had been queued, except those of these keys. */
struct lambda__backlogs {
    uint64_t passed;
    size_t count;
    struct run_lag lags[];
};

/* All zero at first. */
struct lambda__deferred {
    /* The reactor's. */
    struct lambda__share *shares;    /* by key */
    struct lambda__share *backlogs;  /* those with deferred events, in the order of their turns */
    struct lambda__share *refilling; /* whose events are being offered again */
    unsigned backlog_count;
    uint64_t passed; /* all events up to this revision are finished, queued or deferred */
    /* Between the reactor and the workers. */
    atomic_bool allowed;      /* its source can offer events again */
    atomic_bool enabled;      /* the serving version has the order "key" */
    atomic_bool used;         /* the feed has deferred an event at some time */
    atomic_bool wants_refill; /* a key is running out of queued events */
    _Atomic uint64_t count;
    atomic_uint returning;                       /* events that were deferred and are in the intake now */
    _Atomic uint64_t first;                      /* no deferred event has a lower number; 0: there is none */
    _Atomic(struct lambda__backlogs *) snapshot; /* the reactor makes another once the engine has taken it */
};

/* All zero at first. Under host->lock, except for the first, which is the reactor's. */
struct lambda__checkpoint {
    struct bytes inherited;
    struct lambda__backlogs *backlogs; /* all of whose queued events have left the intake; NULL: none */
    unsigned skips;                    /* reports until the next checkpoint */
    bool due;              /* since the last report, events have finished ahead of the cursor or found no room */
    struct bytes finished; /* the numbers of finished events that may have left an outbox */
};

/* deferred.c */
/* Reactor: the feed has a new serving version. Returns whether it defers events. */
bool lambda__deferred_follow(struct lambda_feed *feed);
enum lambda__admission {
    LAMBDA__ADMIT,        /* if the queue has room */
    LAMBDA__ADMIT_ALWAYS, /* all queued events may be waiting for this one */
    LAMBDA__DEFER,        /* the feed has noted it */
    LAMBDA__REFUSE,
};
/* Reactor. `*share` is what an admitted event is to be charged to, or NULL. */
enum lambda__admission lambda__deferred_admit(struct lambda_feed *feed, const struct version *version,
                                              struct lambda__share **share);
/* Reactor, before it pushes an event that has a share. */
void lambda__share_charge(struct lambda__event *event);
/* Under host->lock: such an event has left its feed. */
void lambda__share_refund(const struct lambda__event *event);
/* Reactor: the log has been read up to `revision`. Returns how far the cursor may follow. */
uint64_t lambda__deferred_passed(struct lambda_feed *feed, uint64_t revision);
/* Under host->lock: may an unfinished event before this number be missing from the feed's list? */
static inline bool lambda__deferred_before(const struct lambda__deferred *self, uint64_t number)
{
    const uint64_t first = atomic_load(&self->first); /* it advances only after `returning` has risen */
    return (first != 0 && first < number) || atomic_load(&self->returning) > 0;
}
void lambda__deferred_free(struct lambda_feed *feed);

#endif
