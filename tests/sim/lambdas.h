/* What lambdas.c and lambda_runs.c share. */
#ifndef TESTS_SIM_LAMBDAS_H
#define TESTS_SIM_LAMBDAS_H

#include "protocol/lambda/run.h"
#include "tests/sim/sim.h"

#define RUN_EFFECTS_MAX  3u
#define RUN_HANDLED_KEYS 2u /* the first ones */
#define RUN_COUNTER_KEY  "outcount"

struct sim_effect {
    char key[16], value[96];
    uint32_t index;
};

/* What one run of an event does. */
struct sim_run {
    struct sim_effect effects[RUN_EFFECTS_MAX];
    uint32_t count, sent;
    bool drawn, committed;
    uint64_t counter, counter_version; /* the state that it writes, and the version that it has read */
};

/* How this seed's lambda behaves: one of four is deterministic and has no generation, as below RUN_LEVEL, and one
 * counts its events in state. */
static inline bool sim_runs_deterministic(void)
{
    return sim.seed / 2 % 4 == 0;
}
static inline bool sim_runs_count(void)
{
    return sim.seed / 2 % 4 == 1;
}

/* A third one runs in batches of a random size, where it keeps the shard's order. */
static inline bool sim_runs_batches(void)
{
    return sim.seed / 2 % 4 == 2 && !sim.disorder;
}

static inline uint64_t sim_run_feed(uint32_t group)
{
    return 1000 + 2 * group;
}

/* The key to which every run of the group's events writes once. */
size_t sim_run_output(uint32_t group, char out[16]);
/* Draws the keys, the values and the number of the effects. */
void sim_run_draw(struct sim_run *run, uint32_t group, uint64_t revision, uint32_t operation);
/* Adds an event to a batch: its one effect is the output. */
void sim_run_join(struct sim_run *run, uint32_t group, uint64_t revision, uint32_t operation);
/* Takes over what is left of an earlier run. */
void sim_run_adopt(struct sim_run *run, const void *outbox, size_t size);
/* Visits a key's versions, as any node that holds it shows them. */
void sim_run_history(const char *key, size_t size, versions_visit visit, void *arg);
/* Each event shows the effects of one run only, each at most once; with `complete`, all of them. False: some are still
 * to come. */
bool sim_check_runs(bool complete);
/* causes.c */
void sim_check_causes(void);

#endif
