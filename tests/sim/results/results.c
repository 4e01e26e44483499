/* 1. A client uploads the stages that the seed has drawn.
 * 2. Sensors change readings under faults. The client remembers listings of the store, and may upload new code.
 * 3. The faults stop. Once nothing changes any more, all results must agree with the reference, and each listing must
 *    be the same at its timestamp.
 *
 * A killed node frees nothing, so each seed has a process of its own. */
#include "tests/sim/results/results.h"

#include <ftw.h>
#include <inttypes.h>
#include <jansson.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine.h"
#include "protocol/stored_type.h"
#include "tests/sim/platform/threads.h"
#include "tests/sim/results/runtime.h"

constexpr size_t SENSORS_MAX = 3;
constexpr size_t LISTINGS_MAX = 16;
constexpr uint64_t QUIET_NS = 2 * NS_PER_S;
constexpr uint64_t PATIENCE_NS = 60 * NS_PER_S;

static struct {
    uint64_t until; /* the end of the second step */
    struct listing {
        uint64_t at_ns;
        struct rows rows;
    } listings[LISTINGS_MAX];
    size_t listing_count;
    uint64_t changed; /* when the store last got a version */
    bool has_ended;
} run;

static uint32_t maybe(uint32_t most)
{
    return one_in(2) ? 0 : 1 + (uint32_t)draw_below(most);
}

static void draw_cluster()
{
    sim.node_count = sim.replica_count = one_in(4) ? 1 : 3;
    sim.group_count = 2 + (uint32_t)draw_below(3);
    sim.keep_versions = sim.retains = true; /* the pool of the lambdas' state has no history */
    sim.behind_max = one_in(4) ? 8 + (uint32_t)draw_below(120) : 0;
    sim.slow_reads = one_in(4);
    random_seed(&sim.reads, random_next(&sim.random));
    sim.faults.lose = maybe(30000);
    sim.faults.twice = maybe(100000);
    sim.faults.late = maybe(30000);
    sim.faults.crash = maybe(3000);
    sim.faults.partition = maybe(5000);
    sim.faults.pause = maybe(2000);
    sim.faults.stall = maybe(2000);
    sim.faults.slow_reader = maybe(20000);
    sim.faults.transfer = sim.node_count == 1 ? 0 : maybe(20000);
    sim.faults.disk_ns_max = 1 + draw_below(one_in(3) ? 20 * NS_PER_MS : NS_PER_MS);
    sim.faults.link_ns_max = 1 + draw_below(one_in(3) ? 5 * NS_PER_MS : NS_PER_MS);
    sim.faults.skew_ns = draw_below(50 * NS_PER_MS);
    sim_map_make_with_state((1 + draw_below(10)) * TICK_OF_READINGS_NS);
}

static bool are_equal(const struct rows *a, const struct rows *b)
{
    return a->count == b->count && (a->count == 0 || memcmp(a->items, b->items, a->count * sizeof(*a->items)) == 0);
}

static void *sense(void *)
{
    sensors_run(run.until);
    return nullptr;
}

static void *remember_listings(void *)
{
    for (; sim.now < run.until && run.listing_count < LISTINGS_MAX; sim_thread_sleep(draw_below(NS_PER_S))) {
        struct listing *listing = &run.listings[run.listing_count++];
        listing->rows = calls_list(&listing->at_ns, false);
    }
    return nullptr;
}

/* New code replaces the results of the old one. A fan-in refuses that, and so it cannot follow its branches. */
static void *upgrade(void *)
{
    for (uint64_t left = one_in(3) ? 1 + draw_below(2) : 0; left > 0; left--) {
        struct stage *stage = &stages[draw_below(STAGE_COUNT)];
        while (!stage->is_used || stage->kind >= STAGE_FAN_IN || stage->is_in_branch)
            stage = &stages[draw_below(STAGE_COUNT)];
        sim_thread_sleep(draw_below(3 * NS_PER_S));
        stage->version++;
        calls_upload(stage, ",\"from\":\"0\",\"replace\":true");
    }
    return nullptr;
}

static void check_listings()
{
    for (struct listing *each = run.listings; each < run.listings + run.listing_count; each++) {
        struct rows again = calls_list(&each->at_ns, false);
        if (!are_equal(&again, &each->rows))
            sim_fail("the listing at %" PRIu64 " has changed", each->at_ns);
        sim.totals.reads_compared += again.count;
        rows_free(&again);
    }
}

static void heal(struct sim_event *event)
{
    sim_free_event(event);
    sim_swarm_heal();
}

static void disturb()
{
    pthread_t threads[SENSORS_MAX + 2];
    const size_t count = 3 + draw_below(SENSORS_MAX);
    run.until = sim.now + NS_PER_S + draw_below(4 * NS_PER_S);
    sim.healing = false;
    sim_after(run.until - sim.now + draw_below(2 * NS_PER_S), heal, nullptr);
    for (size_t i = 0; i < count; i++)
        ASSERT(pthread_create(&threads[i], nullptr,
                              i == 0   ? remember_listings
                              : i == 1 ? upgrade
                                       : sense,
                              nullptr) == 0);
    for (size_t i = 0; i < count; i++)
        (void)pthread_join(threads[i], nullptr);
    while (!sim.healing)
        sim_thread_sleep(TICK_OF_READINGS_NS);
}

static void tell_lambdas()
{
    json_auto_t *status = calls_lambdas();
    char *text = json_dumps(status, JSON_COMPACT);
    sim_say("%s", text);
    free(text);
}

static void tell_version(const struct version *version, const struct wire_operation_view *view,
                         const struct wire_run *writer)
{
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    const bool is_text =
        view->operation->value_size > 0 && memchr(view->value, 0, view->operation->value_size) == nullptr;
    char labels[256];
    (void)snprintf(labels, sizeof(labels), "%.*s", (int)type.labels_size, type.labels ?: "");
    for (char *at; (at = strchr(labels, '\n')) != nullptr;)
        *at = ' ';
    sim_say("stored %.*s version %" PRIu64 " at %" PRId64 ": %.*s; commit %" PRIu64 ", flags %x, marks %x %s",
            (int)version->key_size, version->key, version->version, ms_of(version->object_time),
            is_text ? (int)view->operation->value_size : 0, (const char *)view->value, version->time, version->flags,
            writer != nullptr ? run_origin_marks(&writer->origin) >> 24 : 0, labels);
}

void sim_results_take(struct versions *versions, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    struct version version;
    size_t offset = 0;
    for (uint32_t i = 0; command != nullptr && wire_operation_next(command, &offset, &view); i++) {
        if (machine_made(versions, entry, command, &view, i, false, &version) != SLUICE_OK)
            continue;
        run.changed = sim.now;
        tell_version(&version, &view, wire_run_of(command));
        version_release(&version);
    }
}

/* Results that are right only for a moment do not count, and neither do repeats that never end. */
static void await_results()
{
    char why[256] = "the results keep changing";
    for (const uint64_t until = sim.now + PATIENCE_NS; sim.now < until;) {
        const uint64_t changed = run.changed;
        sim_thread_sleep(QUIET_NS);
        if (changed == run.changed && reference_agrees(why, sizeof(why)) && changed == run.changed)
            return;
    }
    tell_lambdas();
    sim_fail("results: %s", why);
}

static void *direct(void *)
{
    calls_open();
    for (const struct stage *stage = stages; stage < stages + STAGE_COUNT; stage++)
        if (stage->is_used)
            calls_upload(stage, "");
    disturb();
    bool times_out = false;
    for (const struct stage *stage = stages; stage < stages + STAGE_COUNT; stage++)
        times_out |= stage->is_used && stage->timeout_ns == SHORT_TIMEOUT_NS;
    sim_thread_sleep(times_out ? SHORT_TIMEOUT_NS : 0);
    await_results();
    check_listings();
    run.has_ended = true;
    return nullptr;
}

static void run_seed(const char *directory)
{
    static struct sim_process client;
    pthread_t director;
    random_seed(&sim.random, sim.seed);
    sim_runtime_enable(directory);
    sim.results_run = sim.healing = true;
    draw_cluster();
    stages_draw();
    sim_swarm_nodes();
    sim_process = &client;
    ASSERT(pthread_create(&director, nullptr, direct, nullptr) == 0);
    sim_process = nullptr;
    while (!run.has_ended)
        sim_run_for(TICK_OF_READINGS_NS);
}

static int remove_file(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

void sim_results_run(uint64_t seed)
{
    struct outcome {
        struct sim_totals totals;
        uint64_t trace;
    } *outcome = mmap(nullptr, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    char directory[4096];
    int status = 0;
    (void)snprintf(directory, sizeof(directory), "%s/sluice-sim-XXXXXX", getenv("TMPDIR") ?: "/tmp");
    ASSERT(outcome != MAP_FAILED && mkdtemp(directory) != nullptr && fflush(stdout) == 0);
    sim.seed = seed;
    const pid_t child = fork();
    if (child == 0) {
        (void)setvbuf(stdout, nullptr, _IOLBF, 0);
        run_seed(directory);
        *outcome = (struct outcome){sim.totals, sim.trace};
        _exit(fflush(stdout) == 0 ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    ASSERT(child > 0 && waitpid(child, &status, 0) == child);
    (void)nftw(directory, remove_file, 4, FTW_DEPTH | FTW_PHYS);
    if (status != 0)
        exit(EXIT_FAILURE);
    sim.totals = outcome->totals;
    sim.trace = outcome->trace;
    (void)munmap(outcome, sizeof(*outcome));
}
