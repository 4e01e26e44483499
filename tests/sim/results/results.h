/* `sim --results`: once the store is quiet, the results of lambdas equal those of the final readings. */
#ifndef TESTS_SIM_RESULTS_H
#define TESTS_SIM_RESULTS_H

#include "tests/sim/lambda/lambdas.h"

constexpr uint64_t TICK_OF_READINGS_NS = 100 * NS_PER_MS; /* their event times are multiples of it */
constexpr uint64_t SHORT_TIMEOUT_NS = 25 * NS_PER_S;      /* it comes within a run, but outlasts the faults */
constexpr size_t KEY_BYTES = 48;

/* results.c: takes the place of sim_run_seed and of the checks after it. */
void sim_results_run(uint64_t seed);
/* As sim_model_take. */
void sim_results_take(struct versions *versions, const struct entry *entry);

static inline uint64_t draw_below(uint64_t limit)
{
    return random_below(&sim.random, limit);
}

/* For messages. */
static inline int64_t ms_of(uint64_t time_ns)
{
    return (int64_t)(time_ns - SIM_EPOCH_NS) / (int64_t)NS_PER_MS;
}

/* ---- stages.c: the lambdas ---- */

enum stage_kind { STAGE_EVENTS, STAGE_JOIN, STAGE_WINDOWS, STAGE_FAN_IN, STAGE_LISTS };

struct stage {
    const char *name;
    enum stage_kind kind;
    sluice_callback handle;     /* its closure is a struct stage_code */
    const char *input;          /* a prefix. Of a fan-in: that of its origins */
    const char *output;         /* a prefix */
    const char *joined;         /* the key that a join reads */
    const struct stage *before; /* in a fan-in or its branch; NULL: it gets the origins */
    bool merges;                /* a key's live results come in any order, and the last one is current */
    bool deletes;               /* its keys */
    bool is_used, is_in_branch;
    uint64_t size_ns, step_ns; /* of windows */
    uint64_t timeout_ns;       /* of a fan-in */
    uint32_t query;            /* the kind of a join's read; of windows: 1 if it begins earlier */
    int64_t version;           /* of the code that all its results must come from */
    char options[128];         /* further members of its manifest */
};

struct stage_code {
    const struct stage *stage;
    const struct sluice_host *host;
    int64_t version;
};

constexpr size_t STAGE_COUNT = 16;
constexpr size_t BRANCH_COUNT = 2;
/* In the order of the pipeline. */
extern struct stage stages[STAGE_COUNT];
extern struct stage *const stage_detect;
/* The stages whose results on_all gets. */
extern const struct stage *const stage_branches[BRANCH_COUNT];

void stages_draw();
int64_t stage_number(const void *text, size_t size);

/* ---- calls.c: blocking calls of a client, which are repeated until they succeed ---- */

struct row {
    char key[KEY_BYTES];
    uint64_t time_ns; /* its event time */
    uint64_t version;
    int64_t value;
};

struct rows {
    struct row *items;
    size_t count;
};

void rows_add(struct rows *self, struct row row);
void rows_free(struct rows *self);

/* Within the process of the client. */
void calls_open();
void calls_put(const struct row *row);
void calls_import(const struct rows *rows, bool replaces);
void calls_withdraw(const char *key, uint64_t from_ns, uint64_t to_ns);
/* `backfill` has further members of the manifest. */
void calls_upload(const struct stage *stage, const char *backfill);
/* The current values at a commit timestamp, which is now if `*at_ns` is 0. With `deleted`, all keys. */
struct rows calls_list(uint64_t *at_ns, bool deleted);
/* Appends the key's readings in the order of their event times. With `deleted`, deletes have the value 0. */
void calls_history(const char *key, bool deleted, struct rows *rows);
/* The status of all lambdas; the caller's. */
struct json_t *calls_lambdas();

/* ---- sensors.c ---- */

/* Changes readings until then. */
void sensors_run(uint64_t until);

/* ---- reference.c ---- */

/* Reads the store. False: `why` says which result is wrong. */
bool reference_agrees(char *why, size_t why_size);

#endif
