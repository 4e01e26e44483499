/* The choice of nodes, in a model of a site that advances by milliseconds. Each node has the real balance and lanes,
 * and learns of the others through requests and responses alone. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/lambda/dispatch/balance.h"
#include "core/lambda/slots/lanes__.h"
#include "tests/unit/seed.h"

#define NODES_MAX 10
#define CAMERAS   16
#define COMMIT_MS 3
#define ROUNDS    8

struct node {
    struct balance balance;
    struct lanes lanes;
    struct key_table keys;
    uint32_t slots, slowdown, runs, busy;
};

struct camera {
    enum { IDLE, HELD, QUEUED, RUNNING } state;
    uint16_t leader, node, last_node;
    uint32_t run_us, took_us, ahead, refusals;
    uint64_t frame_ms; /* of its oldest unfinished frame */
    uint64_t ready_ms, until_ms;
    int lane;
    unsigned results;
};

static struct {
    struct random random;
    struct node nodes[NODES_MAX + 1];
    struct camera cameras[CAMERAS];
    unsigned camera_count;
    uint64_t ms, workers; /* a mask of nodes */
    uint32_t period_ms;
    struct {
        unsigned results, late, moves, refusals, remote;
    } seen;
} site;

static uint64_t now(void)
{
    return site.ms * NS_PER_MS;
}

static struct balance *view(uint16_t id)
{
    struct node *node = &site.nodes[id];
    balance_observe(&node->balance, node->slots, node->runs, now());
    return &node->balance;
}

static struct balance_event event_of(const struct camera *camera)
{
    const uint32_t id = (uint32_t)(camera - site.cameras);
    return (struct balance_event){.nodes = site.workers,
                                  .size = 20000,
                                  .waited_ns = (site.ms - camera->ready_ms) * NS_PER_MS,
                                  .hash = id,
                                  .id = id,
                                  .sticky = true,
                                  .first = camera->state == IDLE,
                                  .insists = camera->refusals >= 3,
                                  .queued = BALANCE_NOWHERE};
}

static uint64_t lane_key(const struct camera *camera)
{
    return key_id_of_shard((uint32_t)(camera - site.cameras));
}

static void route(struct camera *camera)
{
    const struct balance_event event = event_of(camera);
    struct balance *leader = view(camera->leader);
    camera->node = balance_choose(leader, &event, now());
    if (camera->node > NODES_MAX || (site.workers >> camera->node & 1) == 0)
        cr_assert_fail("node %u may not run it", camera->node);
    camera->state = camera->node == camera->leader ? QUEUED : HELD;
    site.nodes[camera->leader].runs += camera->state == QUEUED;
    leader->peers[camera->node].held += camera->state == HELD;
}

static void request(struct camera *camera)
{
    const struct balance_event event = event_of(camera);
    struct balance *leader = view(camera->leader), *callee = view(camera->node);
    leader->peers[camera->node].held--;
    const struct wire_run_terms terms = balance_terms(leader, &event, camera->node, now());
    const struct wire_run_report report = {.load = balance_report(callee, camera->leader)};
    if (!balance_admits(callee, &terms)) {
        balance_heard(leader, camera->node, &report, true, now());
        site.seen.refusals++;
        camera->refusals++;
        route(camera);
        return;
    }
    balance_guest_enter(callee, &terms);
    leader->peers[camera->node].sent++;
    site.nodes[camera->node].runs++;
    camera->state = QUEUED;
    camera->ahead = report.load.runs;
    camera->until_ms = site.ms + balance_patience_ns(callee, false) / NS_PER_MS;
}

static void leave(struct camera *camera, uint32_t took_us)
{
    struct balance *leader = view(camera->leader), *callee = view(camera->node);
    const struct wire_run_report report = {.load = balance_report(callee, camera->leader), .took_us = took_us};
    site.nodes[camera->node].runs--;
    camera->refusals = 0;
    if (leader == callee)
        return;
    balance_guest_leave(callee, camera->leader);
    balance_heard(leader, camera->node, &report, false, now());
    leader->peers[camera->node].sent--;
}

static void finish(struct camera *camera)
{
    balance_ran(view(camera->node), camera->took_us, now());
    leave(camera, camera->took_us);
    balance_settle(&site.nodes[camera->leader].balance, event_of(camera).id, camera->node, camera->took_us,
                   camera->ahead, now());
    struct node *node = &site.nodes[camera->node];
    node->busy--;
    lanes_end(&node->lanes, camera->lane, keys_use(&node->keys, lane_key(camera)), camera->took_us * NS_PER_US, now());
    lanes_balance(&node->lanes, &node->keys, now());
    site.seen.results++;
    site.seen.late += site.ms > camera->frame_ms + 1000;
    site.seen.moves += camera->last_node != 0 && camera->last_node != camera->node;
    site.seen.remote += camera->node != camera->leader;
    camera->results++;
    camera->last_node = camera->node;
    camera->frame_ms += site.period_ms;
    camera->state = IDLE;
    camera->until_ms = site.ms + COMMIT_MS;
}

static void review(struct camera *camera)
{
    struct balance_event event = event_of(camera);
    event.queued = camera->node;
    event.insists = false;
    if (balance_choose(view(camera->leader), &event, now()) == camera->node)
        return;
    if (camera->state == HELD)
        view(camera->leader)->peers[camera->node].held--;
    else
        leave(camera, 0);
    camera->refusals = 0;
    route(camera);
}

static int free_lane(const struct camera *camera)
{
    struct node *node = &site.nodes[camera->node];
    const struct key_record *key = camera->last_node == camera->node ? keys_find(&node->keys, lane_key(camera)) : NULL;
    const uint64_t waited_ns = (site.ms - camera->ready_ms) * NS_PER_MS;
    const int lane = lanes_choose(&node->lanes, key, waited_ns, now());
    return lane != LANE_NONE ? lane : lanes_steal(&node->lanes, key, waited_ns, now());
}

static bool is_next(const struct camera *camera)
{
    for (const struct camera *other = site.cameras; other < site.cameras + site.camera_count; other++)
        if (other->state == camera->state && other->node == camera->node && other->ready_ms < camera->ready_ms &&
            (camera->state == QUEUED ? free_lane(other) != LANE_NONE : other->leader == camera->leader))
            return false;
    return true;
}

static void step(struct camera *camera)
{
    struct node *node = &site.nodes[camera->node];
    const bool due = site.ms >= camera->until_ms;
    if (camera->state == RUNNING) {
        if (due)
            finish(camera);
    } else if (camera->state == IDLE) {
        camera->ready_ms = site.ms;
        if (due && camera->frame_ms <= site.ms)
            route(camera);
    } else if (camera->state == HELD && balance_has_room(view(camera->leader), camera->node, true) && is_next(camera)) {
        request(camera);
    } else if (camera->state == QUEUED && node->busy < node->slots && free_lane(camera) != LANE_NONE &&
               is_next(camera)) {
        camera->lane = free_lane(camera);
        struct key_record *key = keys_use(&node->keys, lane_key(camera));
        key->time = camera->frame_ms;
        lanes_begin(&node->lanes, camera->lane, key, (site.ms - camera->ready_ms) * NS_PER_MS, now());
        node->busy++;
        camera->state = RUNNING;
        camera->took_us = camera->run_us * node->slowdown / 100 * (90 + (uint32_t)random_below(&site.random, 21));
        camera->until_ms = site.ms + camera->took_us / 1000;
    } else if (camera->state == HELD || camera->node == camera->leader) {
        if (site.ms % 20 == 0)
            review(camera);
    } else if (due && (node->busy == node->slots || balance_has_stalled(view(camera->node)))) {
        leave(camera, 0);
        route(camera);
    }
}

static void film(unsigned seconds)
{
    memset(&site.seen, 0, sizeof(site.seen));
    for (unsigned i = 0; i < CAMERAS; i++)
        site.cameras[i].results = 0;
    for (const uint64_t end = site.ms + UINT64_C(1000) * seconds; site.ms < end; site.ms++)
        for (unsigned i = 0; i < site.camera_count; i++)
            step(&site.cameras[i]);
}

static void join(uint16_t id, uint32_t slots)
{
    struct node *node = &site.nodes[id];
    node->slots = node->lanes.limit = slots;
    node->slowdown = 1;
    node->balance.node = id;
    node->balance.prefers_local = true;
    node->balance.default_slots = 2;
    site.workers |= slots > 0 ? UINT64_C(1) << id : 0;
}

/* Each camera gets a random leader and phase. */
static void build(uint16_t leaders, uint32_t slots, uint32_t run_us, uint32_t period_ms)
{
    memset(&site, 0, sizeof(site));
    random_seed(&site.random, next_seed());
    site.ms = 100000;
    site.period_ms = period_ms;
    site.camera_count = CAMERAS;
    for (uint16_t id = 1; id <= leaders; id++)
        join(id, slots);
    for (unsigned i = 0; i < CAMERAS; i++)
        site.cameras[i] = (struct camera){.leader = (uint16_t)(1 + random_below(&site.random, leaders)),
                                          .run_us = run_us,
                                          .frame_ms = site.ms + random_below(&site.random, period_ms)};
}

/* For overloading cameras and runs of 100 ms. */
static void expect_full_fair_and_stable(unsigned slots)
{
    film(10);
    cr_expect_geq(site.seen.results, 94 * slots, "%u results of %u slots", site.seen.results, slots);
    for (unsigned i = 0; i < CAMERAS; i++)
        cr_expect_geq(10 * CAMERAS * site.cameras[i].results, 8 * site.seen.results, "a camera has %u of %u results",
                      site.cameras[i].results, site.seen.results);
    cr_expect_leq(site.seen.moves, 2, "%u moves on %u slots", site.seen.moves, slots);
    cr_expect_leq(site.seen.refusals, site.seen.results / 6, "%u refusals on %u slots", site.seen.refusals, slots);
}

Test(balance, overloading_cameras_fill_all_nodes_evenly_and_then_stay)
{
    for (unsigned round = 0; round < 2 * ROUNDS; round++) {
        const uint16_t nodes = round % 2 == 0 ? 3 : 6;
        build(nodes, 2, 100000, 50);
        film(4);
        expect_full_fair_and_stable(2U * nodes);
    }
}

Test(balance, each_leader_of_a_full_site_is_refused_at_most_three_times_a_second)
{
    build(8, 1, 100000, 50);
    for (unsigned i = 0; i < CAMERAS; i++)
        site.cameras[i].leader = (uint16_t)(1 + i % 8);
    film(10);
    film(10);
    cr_expect_leq(site.seen.refusals, 8 * 3 * 10, "%u refusals", site.seen.refusals);
}

Test(balance, unequal_nodes_that_join_get_their_share)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        build(3, 0, 100000, 50);
        join(4, 1);
        film(4);
        join(5, 5);
        join(6, 2);
        film(5);
        expect_full_fair_and_stable(8);
    }
}

Test(balance, leaders_share_one_node_by_their_cameras)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        build(3, 0, 100000, 50);
        join(4, 1 + round % 3);
        film(3);
        expect_full_fair_and_stable(1 + round % 3);
    }
}

Test(balance, keys_leave_a_node_that_turns_slow_and_return_when_it_recovers)
{
    unsigned late = 0, results = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        build(6, 2, 100000, 190); /* 70% */
        film(5);
        site.nodes[2].slowdown = 5;
        film(25);
        cr_expect_leq(100 * site.seen.late, site.seen.results, "%u results took over a second", site.seen.late);
        late += site.seen.late;
        results += site.seen.results;
        cr_expect_leq(30 * site.seen.moves, site.seen.results, "%u moves", site.seen.moves);
        site.nodes[2].slowdown = 1;
        site.period_ms = 50;
        film(16);
        film(5);
        cr_expect_geq(site.seen.results, 47 * 12);
    }
    cr_expect_leq(400 * late, results, "%u of %u results took over a second", late, results);
}

/* With these seeds, an event waits for its key's sandbox beside a free one when the node turns slow. */
static unsigned late_after_slowdown(const char *seed)
{
    cr_assert(setenv("SLUICE_SEED", seed, 1) == 0);
    build(6, 2, 100000, 190);
    film(5);
    site.nodes[2].slowdown = 5;
    film(5);
    return site.seen.late;
}

Test(balance, an_event_that_waits_for_its_sandbox_leaves_a_slow_leader)
{
    cr_expect_eq(late_after_slowdown("15098"), 0);
}

Test(balance, a_guest_that_waits_for_its_sandbox_leaves_a_slow_node)
{
    cr_expect_eq(late_after_slowdown("465"), 0);
}

Test(balance, cameras_that_the_nodes_keep_up_with_settle)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        build(6, 2, 100000, 222); /* 60%, so two cameras fit one sandbox */
        film(10);
        film(10);
        cr_expect(site.seen.late == 0 && site.seen.moves <= 2, "%u late, %u moves", site.seen.late, site.seen.moves);
    }
}

/* From a node with three keys whose events often meet. Each key runs for 45% of the time. */
static bool admits_third_key(uint32_t mean_percent)
{
    static struct balance callee;
    callee.load = (struct wire_run_load){.slots = 2, .mean = RUN_LOAD_UNIT * mean_percent / 100, .run_us = 100000};
    const struct wire_run_terms terms = {
        .alternative = {.slots = 2, .runs = 2, .mean = RUN_LOAD_UNIT * 190 / 100, .run_us = 100000},
        .flags = RUN_TERMS_MOVE};
    return balance_admits(&callee, &terms);
}

Test(balance, a_third_key_moves_to_a_node_with_one_key_but_not_to_one_with_two)
{
    cr_expect(admits_third_key(45));
    cr_expect_not(admits_third_key(90));
}

Test(balance, short_runs_stay_on_their_leader_however_many_wait)
{
    build(1, 1, 1000, 2);
    join(2, 8);
    film(3);
    cr_assert(site.seen.late > 0 && site.seen.remote == 0 && site.seen.refusals == 0);
}

Test(balance, a_heavy_key_does_not_wander)
{
    build(3, 2, 100000, 50);
    site.camera_count = 1;
    film(30);
    cr_expect_eq(site.seen.remote, 0);
    /* Light keys make the other nodes look fast. */
    build(3, 8, 10000, 50);
    site.cameras[0].run_us = 200000;
    film(30);
    cr_expect_leq(site.seen.moves, 1, "%u moves", site.seen.moves);
}
