/* The simulator's command line: one seed, or many.
 *
 * sim [--seed N] [--seeds COUNT | --minutes M] [--steps EVENTS | --zones NODES | --healing | --balance | --images]
 *     [--results] [--verbose] */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "core/base/audit.h"
#include "tests/sim/images/images.h"
#include "tests/sim/lambda/lambdas.h"
#include "tests/sim/operations/balance.h"
#include "tests/sim/operations/healing.h"
#include "tests/sim/operations/scrub.h"
#include "tests/sim/operations/slow_disks.h"
#include "tests/sim/operations/zones.h"
#include "tests/sim/results/results.h"
#include "tests/sim/sim.h"
#include "tests/sim/workloads/delivered.h"

#define COUNT(number) ((unsigned long long)(number))

static void add(struct sim_totals *all, const struct sim_totals *run)
{
#define SIM_TOTAL(name, text) all->name += run->name;
    SIM_TOTALS(SIM_TOTAL)
#undef SIM_TOTAL
}

static void print(const struct sim_totals *totals)
{
    const char *between = "";
#define SIM_TOTAL(name, text)                                                                                          \
    if (totals->name > 0) {                                                                                            \
        printf("%s%llu %s", between, COUNT(totals->name), text);                                                       \
        between = ", ";                                                                                                \
    }
    SIM_TOTALS(SIM_TOTAL)
#undef SIM_TOTAL
}

static double seconds(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* A broken invariant of the code ends the process where it stands; the seed is what brings it back. */
static void aborted(int number)
{
    fprintf(stderr, "the seed that shows it again: %llu\n", COUNT(sim.seed));
    signal(number, SIG_DFL);
    raise(number);
}

static void check_end(void)
{
    sim_delivered_settle();
    sim_check_history();
    sim_check_end();
    sim_check_users();
    sim_check_sensors();
    sim_scrub_check_end();
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seed", required_argument, NULL, 's'},    {"seeds", required_argument, NULL, 'n'},
        {"minutes", required_argument, NULL, 'm'}, {"steps", required_argument, NULL, 't'},
        {"verbose", no_argument, NULL, 'v'},       {"zones", required_argument, NULL, 'z'},
        {"healing", no_argument, NULL, 'h'},       {"balance", no_argument, NULL, 'b'},
        {"dispatch", no_argument, NULL, 'p'},      {"delivery", no_argument, NULL, 'y'},
        {"slow-disks", no_argument, NULL, 'd'},    {"images", no_argument, NULL, 'i'},
        {"results", no_argument, NULL, 'r'},       {0}};
    uint64_t seed = 1, seeds = 1, steps = 20000, done = 0, zoned_nodes = 0;
    double minutes = 0, begin = seconds();
    struct sim_totals totals = {0};
    bool healing = false, balance = false, slow_disks = false, images = false, results = false;
    int option;
    audit_enabled = true;
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (option == 's')
            seed = strtoull(optarg, NULL, 10);
        else if (option == 'n')
            seeds = strtoull(optarg, NULL, 10);
        else if (option == 'm')
            minutes = strtod(optarg, NULL);
        else if (option == 't')
            steps = strtoull(optarg, NULL, 10);
        else if (option == 'z')
            zoned_nodes = strtoull(optarg, NULL, 10);
        else if (option == 'h')
            healing = true;
        else if (option == 'b')
            balance = true;
        else if (option == 'd')
            slow_disks = true;
        else if (option == 'i')
            images = true;
        else if (option == 'r')
            results = true;
        else if (option == 'p')
            sim_delivers = sim_dispatches = true;
        else if (option == 'y')
            sim_delivers = true;
        else if (option == 'v')
            sim.verbose = true;
        else
            return 64;
    }
    if (zoned_nodes != 0 && (zoned_nodes < SIM_ZONES_NODES_MIN || zoned_nodes > SIM_ZONES_NODES_MAX)) {
        fprintf(stderr, "--zones takes %d to %d nodes\n", SIM_ZONES_NODES_MIN, SIM_ZONES_NODES_MAX);
        return 64;
    }
    if (minutes > 0)
        seeds = UINT64_MAX;
    log_set_level(LOG_LEVEL_NONE);
    signal(SIGABRT, aborted);
    signal(SIGSEGV, aborted);
    for (; done < seeds && (minutes <= 0 || seconds() - begin < 60 * minutes); done++) {
        sim.zoned_nodes = (uint32_t)zoned_nodes;
        if (results)
            sim_results_run(seed + done);
        else if (healing)
            sim_healing_run(seed + done);
        else if (balance)
            sim_balance_run(seed + done);
        else if (slow_disks)
            sim_slow_disks_run(seed + done);
        else if (images)
            sim_images_run(seed + done, steps);
        else if (zoned_nodes != 0)
            sim_zones_run(seed + done);
        else
            sim_run_seed(seed + done, steps);
        if (!results)
            check_end();
        add(&totals, &sim.totals);
        if (seeds == 1) {
            printf("seed %llu: ", COUNT(seed));
            print(&sim.totals);
            printf(", trace %016llx\n", COUNT(sim.trace));
        } else if ((done + 1) % 100 == 0) {
            printf("%llu seeds: %llu operations\n", COUNT(done + 1), COUNT(totals.operations + totals.readings));
            fflush(stdout);
        }
        sim_clear();
        sim_scrub_free();
    }
    printf("seeds %llu to %llu: ", COUNT(seed), COUNT(seed + done - 1));
    print(&totals);
    printf(": no violation\n");
    return sim_dispatches && !sim_dispatch_summary() && done >= 10;
}
