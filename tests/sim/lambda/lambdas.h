/* The simulator's lambda. Each node drives the real delivery engine (core/lambda/delivery) in simulated time. */
#ifndef TESTS_SIM_LAMBDAS_H
#define TESTS_SIM_LAMBDAS_H

/* The client's and the lambdas' headers give this name to different types. */
#define sluice_codec sluice_lambda_codec
#include "api/sluice_lambda.h"
#undef sluice_codec

#include "client/lambda/runs/runs.h"
#include "core/lambda/delivery/remote__.h"
#include "tests/sim/sim.h"

#define RUN_LAMBDA       "counter"
#define RUN_EFFECTS_MAX  3U /* and the events of a batch */
#define RUN_HANDLED_KEYS 2U /* the first ones */
#define RUN_WORKERS      2U

static inline bool one_in(uint64_t count)
{
    return random_below(&sim.random, count) == 0;
}

/* A stream is a shard's live events, numbered like its group, or those of its backfill. Each has its own outputs. */
#define RUN_STREAMS (2 * SIM_GROUPS_MAX + 1)
static inline bool sim_stream_backfills(uint64_t stream)
{
    return stream > SIM_GROUPS_MAX;
}
static inline uint32_t sim_stream_group(uint64_t stream)
{
    return (uint32_t)(sim_stream_backfills(stream) ? stream - SIM_GROUPS_MAX : stream);
}

/* The options of this seed's lambda, and how its handler behaves. */
struct sim_delivery {
    enum lambda__order order; /* of its lines */
    enum { SIM_NO_STATE, SIM_SHARED_STATE, SIM_STATE_BY_KEY } state;
    uint32_t batch, batch_ms, lateness_ms, queue_events;
    bool latest, deterministic, placed, network;
    bool total;                     /* its state is a direct total instead: the run's first write */
    bool fails;                     /* some runs fail once, some always, and some do not return in time */
    bool upgrades;                  /* now and then a node puts another version into service */
    bool reorders;                  /* that version may have a stricter order than `order` */
    bool canaries;                  /* or it is a canary, which is later promoted or dropped */
    bool internal;                  /* the engine gets some events as timers, and some as replays */
    bool checkpoints;               /* feeds defer events, and report their progress beyond the cursor */
    bool one_shard;                 /* all effects of an event go to the shard of its output */
    struct map_background backfill; /* `started_ns` 0: there is none. If it is split, it holds live results back */
    bool tracked;                   /* its join also waits for inputs, which advance now and then */
    bool notes_outputs;             /* and reads at its origin's cut */
    bool refuses;    /* some runs have a write that is refused, once the cluster's level lets them park it */
    bool may_refuse; /* it has reached that level */
    bool misled;     /* some hints name the wrong shard */
};
extern struct sim_delivery sim_delivery;
extern bool sim_delivers;   /* --delivery: every seed has a lambda */
extern bool sim_dispatches; /* --dispatch: and its placement is "auto" */

/* What one run does, as plain data. */
struct sim_run {
    struct sim_effect {
        char key[16], value[112];
        uint16_t member;
    } effects[RUN_EFFECTS_MAX];
    uint32_t count;
    bool parks;
    enum { SIM_NO_REFUSAL, SIM_FIRST_REFUSED, SIM_LAST_REFUSED } refusal; /* a write beside those */
    char state_key[16];                                                   /* empty: it has no state */
    uint64_t counter, counter_version; /* the state that it writes, and the version that it has read */
};

struct sim_worker {
    struct sim_worker *next;
    struct sim_node *node;
    struct lambda__run run;
    struct sim_run result;
    struct run_writer writer;
    uint64_t ends_ns; /* UINT64_MAX: it waits for the store */
    bool unread;      /* its state could not be read */
};

/* One stream's feed on the node that leads its shard. */
struct sim_feed {
    struct sim_node *node;
    uint32_t stream;
    struct host_feed *source;
    struct lambda_feed *sink;
    uint64_t passed;
    bool leads, kicked, refills;
};

/* The lambda host of a node. */
struct sim_lambda {
    struct sim_user user; /* the node's inner client */
    struct delivery engine;
    struct delivery_actions actions;
    struct lambda__slot slot;
    struct sim_worker *workers;
    struct sim_feed feeds[RUN_STREAMS];
    uint64_t starts;  /* of its process */
    uint64_t poke_ns; /* when its next turn is due; 0: none is */
};

/* lambdas.c */
void sim_lambda_draw(void);
uint64_t sim_run_feed(uint32_t group);
/* Does this seed have the stream? */
bool sim_has_stream(uint32_t stream);
void sim_lambda_step(struct sim_node *node, struct delivery_input input);
/* The node's lambda host gets a turn after so long at the latest. */
void sim_lambda_poke(struct sim_node *node, uint64_t delay_ns);

/* lambda_versions.c */
const struct pattern *sim_lambda_pattern(void);
struct lambda *sim_version_create(struct sim_lambda *self);
void sim_version_unref(struct lambda *lambda);
/* Lets the inputs of a tracked join advance. True: call it again soon. */
bool sim_versions_pass(struct sim_node *node);
/* Upgrades the lambda on this node, or starts or ends a canary. */
void sim_versions_change(struct sim_node *node);
void sim_versions_serve(const struct sim_lambda *self, struct lambda_feed *sink);

/* lambda_feeds.c */
void sim_feed_stop(struct sim_feed *feed);
/* While the node is up: it starts again at the end of the round, if the node still leads. */
void sim_feed_restart(struct sim_feed *feed);

/* lambda_runs.c */
/* The key to which every run of the stream's events writes once. */
size_t sim_run_output(uint32_t stream, char out[16]);
size_t sim_run_extra_key(uint32_t number, char out[16]);
#define RUN_EXTRA_KEYS 6U /* and as many again for backfills */
/* The fields of an effect's value, in order. A parked event's ID is RUN_PARKED. */
enum { RUN_REVISION, RUN_OPERATION, RUN_STREAM, RUN_ID, RUN_INDEX, RUN_COUNT, RUN_COUNTER, RUN_KEY, RUN_FIELDS };
#define RUN_PARKED      UINT32_MAX
#define RUN_REFUSED     (UINT64_C(1) << 32) /* in the ID of a run with a refused write */
#define RUN_REFUSED_KEY "outrefused"        /* its value is that of the run's first effect */
/* The worker has got a job other than LAMBDA__JOB_ASK. The second ends it, and fills in its outcome. */
void sim_run_begin(struct sim_worker *worker);
void sim_run_end(struct sim_worker *worker, struct lambda__outbox *outbox);
/* Before a request leaves: lets a refused write through now and then. */
void sim_run_end_refusal(struct run_request *request);
void sim_run_outbox(const struct sim_run *run, struct lambda__outbox *out);

/* dispatch.c */
/* Does the LAMBDA__JOB_ASK. */
void sim_dispatch(struct sim_node *leader, struct lambda__run *run);
void sim_guest_ran(struct lambda__guest *guest, const struct sim_run *result);
void sim_guest_respond(const struct lambda__guest *guest);
void sim_guest_free(struct lambda__guest *guest);
/* Prints what all seeds have done. False: they have not reached every outcome of a request. */
bool sim_dispatch_summary(void);

/* lambda_checks.c */
/* Visits a key's versions, as any node that holds it shows them. */
void sim_run_history(const char *key, size_t size, versions_visit visit, void *arg);
/* causes.c */
void sim_check_causes(void);

#endif
