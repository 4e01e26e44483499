/* What the files of `sluice bench` share. */
#ifndef CLI_BENCH_BENCH_H
#define CLI_BENCH_BENCH_H

#include <signal.h>

#include "api/sluice_blocking.h"
#include "cli/common/cli.h"
#include "core/base/metrics/histogram.h"
#include "core/base/options/option.h"

#define BENCH_LIST_MAX      8u
#define BENCH_IN_FLIGHT_MAX 4096u
#define BENCH_NAME_BYTES    40u
#define BENCH_TEXT_BYTES    512u
/* Charged to each put beside its value, for its key, log entry and index records. */
#define BENCH_PUT_OVERHEAD 512u

struct bench_list {
    uint32_t items[BENCH_LIST_MAX];
    size_t count;
};

struct bench_options {
    struct option_list nodes;
    struct sluice_options client;
    struct bench_list sizes, in_flight;
    bool volatile_pools, persistent_pools, puts, gets;
    bool evict_history, json;
    uint64_t duration_ns, disk_bytes;
    uint32_t rate; /* requests per second; 0: a closed loop */
    uint32_t shards;
    uint32_t keys; /* 0: by the size of the values */
};

struct bench {
    struct cli_common common; /* for cli_complain */
    struct bench_options options;
    struct sluice_client *client;
    json_t *transports; /* by node ID */
};

struct bench_pool {
    char name[BENCH_NAME_BYTES];
    bool is_volatile;
    uint32_t size, keys;
    struct sluice_value *value; /* of every put */
};

enum bench_op { BENCH_FILL, BENCH_PUT, BENCH_GET }; /* a fill puts each key once */

struct bench_row {
    const struct bench_pool *pool;
    enum bench_op op;
    uint32_t in_flight;
    uint64_t room_bytes; /* what its puts may add, as bench_room found before it */

    struct histogram latency; /* of the requests that succeeded */
    uint64_t elapsed_ns, refused, failed, unsent, retries;
    bool limited;                   /* it ended early for lack of room */
    char error[BENCH_TEXT_BYTES];   /* of the first failure */
    char skipped[BENCH_TEXT_BYTES]; /* why it did not run, or "" */
};

/* The signal that asked the command to stop, or 0. */
extern volatile sig_atomic_t bench_signal;

/* options.c. Mistakes and --help end the process. */
void bench_options_read(struct bench_options *self, int argc, char **argv);

/* cluster.c. Functions that return an exit status have printed the error. */
int bench_connect(struct bench *self);
int bench_pool_create(struct bench *self, const struct bench_pool *pool);
int bench_pool_remove(struct bench *self, const struct bench_pool *pool);
/* How many bytes the pool may grow by, according to a response of sluice_cluster. 0 if that has failed. */
uint64_t bench_room_in(const struct bench *self, const struct bench_pool *pool, const struct sluice_answer *status);
/* Asks the nodes for that. With less than `wanted`, it returns false and writes the reason to `why`. */
bool bench_room(struct bench *self, const struct bench_pool *pool, uint64_t wanted, uint64_t *out,
                char why[BENCH_TEXT_BYTES]);

/* load.c. Returns once all of the row's requests have been answered. */
void bench_run(struct bench *self, struct bench_row *row);

/* report.c */
void bench_print_heading(const struct bench *self);
void bench_print_row(const struct bench *self, const struct bench_row *row);

#endif
