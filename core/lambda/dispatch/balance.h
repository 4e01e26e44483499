/* Which node runs an event: one node's view of one lambda's load in the cluster, and the decisions that follow from
 * it. Reads no clock and takes no lock, so that it also runs in simulated time. See docs/design/lambdas.md. */
#ifndef LAMBDA_BALANCE_H
#define LAMBDA_BALANCE_H

#include <stdbool.h>
#include <stdint.h>

#include "protocol/lambda/run_load.h"

#define BALANCE_NODES   64U
#define BALANCE_NOWHERE UINT16_MAX
#define BALANCE_SETS    256U
#define BALANCE_WAYS    8U /* a full set forgets the key that ran longest ago */

struct balance_key {
    uint64_t ran_ns; /* 0: the entry is free */
    uint32_t id;
    uint32_t regret_us; /* what its recent events would have gained on another node */
    uint32_t run_us;    /* on its node */
    uint32_t last_us;
    uint32_t best_us;  /* the lowest `run_us` so far, which is what it expects of a node of unknown speed */
    uint32_t floor_us; /* no node is expected to beat this, because its last move has not */
    uint16_t node;
    uint16_t ahead; /* as in the report of its last run */
};

struct balance_peer {
    struct wire_run_load load; /* its last report */
    uint64_t heard_ns;
    uint64_t trusted_ns; /* after this time, it may have become idle */
    uint64_t shunned_ns; /* it gets no requests until then */
    uint32_t refusals;   /* in a row */
    /* The user of the module counts these two: this node's events that are there, and that wait here to be sent. */
    uint32_t sent, held;
    uint32_t guests, backlog; /* the same for the peer's events and this node */
};

/* All zero at first, apart from the first three fields. */
struct balance {
    uint16_t node;
    bool prefers_local;     /* the placement `auto` */
    uint32_t default_slots; /* of a peer that has not reported */

    struct wire_run_load load; /* of this node, with `backlog` */
    uint32_t backlog;          /* of all peers */
    uint64_t observed_ns, ran_ns, idle_ns;
    uint32_t run_us;              /* of the runs that have ended */
    uint64_t mean;                /* `load.mean` with 16 more bits */
    uint32_t last_us;             /* of the last run here */
    uint32_t local_samples;       /* since `load.run_us` was last unknown */
    uint32_t typical_us, samples; /* the long-term mean duration of runs on any node */
    bool long_runs;               /* they are worth a round trip */
    uint32_t refusals;            /* in a row, by any peer */
    uint64_t probe_ns;            /* until then, old reports stay valid */
    struct balance_peer peers[BALANCE_NODES];
    struct balance_key keys[BALANCE_SETS][BALANCE_WAYS];
};

struct balance_event {
    uint64_t nodes; /* a mask of those that may run it, which can include this one */
    uint64_t size;
    uint64_t waited_ns;
    uint32_t hash;   /* of its key */
    uint32_t id;     /* under which its key's node is remembered */
    bool sticky;     /* its key's events run one at a time, and belong on one node */
    bool first;      /* this is the first choice for it */
    bool insists;    /* it must not be refused again */
    uint16_t queued; /* the node whose load includes it, or BALANCE_NOWHERE */
};

/* Call this before the others, and before `runs` changes: the events that run or wait on this node. */
void balance_observe(struct balance *self, uint32_t slots, uint32_t runs, uint64_t now);

/* Are runs so short that balance_choose takes this node whenever it may? */
static inline bool balance_stays_local(const struct balance *self)
{
    return self->prefers_local && !self->long_runs && self->samples > 0;
}

/* --- The leader --- */

/* BALANCE_NOWHERE: no node can be asked now. */
uint16_t balance_choose(struct balance *self, const struct balance_event *event, uint64_t now);
/* May one more event be sent there? */
bool balance_has_room(const struct balance *self, uint16_t node, bool sticky);
struct wire_run_terms balance_terms(struct balance *self, const struct balance_event *event, uint16_t node,
                                    uint64_t now);
void balance_heard(struct balance *self, uint16_t node, const struct wire_run_report *report, bool refused,
                   uint64_t now);
/* The node of the key's last run, or BALANCE_NOWHERE. */
uint16_t balance_home(struct balance *self, uint32_t id);
/* The key has run there. `took_us` is 0 if that is unknown. */
void balance_settle(struct balance *self, uint32_t id, uint16_t node, uint32_t took_us, uint32_t ahead, uint64_t now);

/* --- The node that runs an event --- */

bool balance_admits(const struct balance *self, const struct wire_run_terms *terms);
void balance_guest_enter(struct balance *self, const struct wire_run_terms *terms);
void balance_guest_leave(struct balance *self, uint32_t caller);
/* This node's load, as in struct wire_run_report. */
struct wire_run_load balance_report(const struct balance *self, uint32_t caller);
/* How long a guest waits before it returns to its leader. `skips`: the leader may have a newer event in its place. */
uint64_t balance_patience_ns(const struct balance *self, bool skips);
/* Has no run ended here for much longer than one takes? */
bool balance_has_stalled(const struct balance *self);
/* For its own events and for guests. `took_us` is 0 if the run has failed. */
void balance_ran(struct balance *self, uint32_t took_us, uint64_t now);

#endif
