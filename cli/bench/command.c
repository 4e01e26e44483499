/* sluice bench: a new pool for each kind, size and concurrency, its rows, and its removal however the run ends. */
#include "cli/bench/command.h"

#include <string.h>
#include <sys/prctl.h>

#include "cli/bench/bench.h"
#include "core/base/clock.h"
#include "core/base/random.h"
#include "protocol/bench.h"

#define KEYS_MIN       2u
#define KEYS_MAX       1024u
#define KEYS_BYTES     (16u << 20)
#define FILL_IN_FLIGHT 64u
#define FILL_BYTES     (256u << 10) /* in flight */
#define SETTLE_MS_MAX  250u         /* after the fill, for the nodes to open the lanes of a first volatile pool */

volatile sig_atomic_t bench_signal;

static void on_signal(int number)
{
    bench_signal = number;
}

/* The same signal again ends the process at once. A closed pipe is a reason to stop like any other. */
static void catch_signals(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGPIPE};
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        struct sigaction before, action = {.sa_handler = on_signal};
        action.sa_flags = numbers[i] == SIGINT || numbers[i] == SIGTERM ? (int)SA_RESETHAND : 0;
        bool nohup = numbers[i] == SIGHUP && sigaction(SIGHUP, NULL, &before) == 0 && before.sa_handler == SIG_IGN;
        if (!nohup)
            (void)sigaction(numbers[i], &action, NULL);
    }
}

/* How many values of `size` fit in `bytes`, within bounds. */
static uint32_t values_in(uint32_t bytes, uint32_t size, uint32_t least, uint32_t most)
{
    uint32_t count = bytes / size;
    return count < least ? least : count > most ? most : count;
}

static void pool_init(struct bench_pool *self, bool is_volatile, uint32_t size, uint32_t keys)
{
    *self = (struct bench_pool){.is_volatile = is_volatile,
                                .size = size,
                                .keys = keys != 0 ? keys : values_in(KEYS_BYTES, size, KEYS_MIN, KEYS_MAX),
                                .value = cli_must(sluice_value_create(size))};
    snprintf(self->name, sizeof(self->name), BENCH_POOL_PREFIX "%016llx", (unsigned long long)random_os());
    struct random random;
    random_seed(&random, random_os());
    uint8_t *data = sluice_value_data(self->value);
    for (uint32_t at = 0; at < size; at += 8) {
        uint64_t word = random_next(&random);
        memcpy(data + at, &word, size - at < 8 ? size - at : 8);
    }
}

/* Writes each key, which also waits until each shard has a leader. On failure `why` says so. */
static void fill(struct bench *self, const struct bench_pool *pool, char why[BENCH_TEXT_BYTES])
{
    struct bench_row row = {
        .pool = pool, .op = BENCH_FILL, .in_flight = values_in(FILL_BYTES, pool->size, 1, FILL_IN_FLIGHT)};
    bench_run(self, &row);
    if (row.failed > 0)
        snprintf(why, BENCH_TEXT_BYTES, "the keys could not be written: %.400s", row.error);
    const bool never = false;
    uint64_t settle_ms = self->options.duration_ns / 8 / NS_PER_MS;
    (void)sluice_wait(self->client, &never, settle_ms < SETTLE_MS_MAX ? (uint32_t)settle_ms : SETTLE_MS_MAX);
}

/* Runs and prints the rows of a pool, or prints them as skipped if `why` is not empty. Returns whether all went well.
 */
static bool run_rows(struct bench *self, const struct bench_pool *pool, uint32_t in_flight, const char *why)
{
    bool good = true;
    for (enum bench_op op = BENCH_PUT; op <= BENCH_GET && bench_signal == 0; op++) {
        if (!(op == BENCH_PUT ? self->options.puts : self->options.gets))
            continue;
        struct bench_row row = {.pool = pool, .op = op, .in_flight = in_flight};
        snprintf(row.skipped, sizeof(row.skipped), "%s", why);
        if (why[0] == '\0' &&
            (op == BENCH_GET || bench_room(self, pool, pool->size + BENCH_PUT_OVERHEAD, &row.room_bytes, row.skipped)))
            bench_run(self, &row);
        if (bench_signal == 0)
            bench_print_row(self, &row);
        /* A closed loop looks for the cluster's limit, so it may meet backpressure. A given rate must not. */
        bool sustained = self->options.rate == 0 || row.refused + row.unsent == 0;
        good = good && row.latency.count > 0 && row.failed == 0 && sustained;
    }
    return good;
}

/* Returns an exit status that ends the run, or CLI_OK. A row that fails only clears `*good`. */
static int run_pool(struct bench *self, const struct bench_pool *pool, uint32_t in_flight, bool *good)
{
    char why[BENCH_TEXT_BYTES] = "";
    uint64_t room, fill_bytes = (uint64_t)pool->keys * (pool->size + BENCH_PUT_OVERHEAD);
    if (!bench_room(self, pool, 2 * fill_bytes, &room, why)) {
        *good = run_rows(self, pool, in_flight, why) && *good;
        return CLI_OK;
    }
    int code = bench_pool_create(self, pool);
    if (code == CLI_OK) {
        fill(self, pool, why);
        *good = run_rows(self, pool, in_flight, why) && *good;
    }
    int removed = bench_pool_remove(self, pool); /* a creation that failed may have been applied in part */
    return code != CLI_OK ? code : removed;
}

static int run_kind(struct bench *self, bool is_volatile, bool *good)
{
    const struct bench_list *sizes = &self->options.sizes, *in_flight = &self->options.in_flight;
    int code = CLI_OK;
    for (size_t i = 0; i < sizes->count * in_flight->count && code == CLI_OK && bench_signal == 0; i++) {
        struct bench_pool pool;
        pool_init(&pool, is_volatile, sizes->items[i / in_flight->count], self->options.keys);
        code = run_pool(self, &pool, in_flight->items[i % in_flight->count], good);
        sluice_value_unref(pool.value);
    }
    return code;
}

int cli_bench(int argc, char **argv)
{
    struct bench self = {.common.command = argv[0]};
    bool good = true;
    bench_options_read(&self.options, argc, argv);
    catch_signals();
    (void)prctl(PR_SET_TIMERSLACK, 1UL); /* a late wake-up would count as the cluster's latency */
    int code = bench_connect(&self);
    if (code == CLI_OK)
        bench_print_heading(&self);
    if (code == CLI_OK && self.options.volatile_pools)
        code = run_kind(&self, true, &good);
    if (code == CLI_OK && self.options.persistent_pools)
        code = run_kind(&self, false, &good);
    sluice_close(self.client);
    json_decref(self.transports);
    if (bench_signal != 0) {
        (void)signal(bench_signal, SIG_DFL);
        (void)raise(bench_signal);
    }
    return code == CLI_OK && !good ? CLI_ERROR : code;
}
