/* Direct paths between nodes: frames are placed in the receiver's memory in order, and its process looks there when it
 * comes to it. What a card or a mapping does is done here: frames land late, a few more land while the path is being
 * sealed, the word that one has landed is lost, a dead process's memory takes frames for a while, and what a dead
 * process has sent still lands. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim.h"

#define DOWN_NS_MAX NS_PER_S

/* Two at a time: the receiver may learn late that the former one has ended. */
static struct sim_direct *path_of(uint32_t from, uint32_t to, uint64_t session)
{
    return &sim.directs[from][to][session & 1];
}

static uint64_t delay(void)
{
    return sim.direct_ns_max == 0 ? 1 + random_below(&sim.random, 20 * NS_PER_US)
                                  : 1 + random_below(&sim.random, sim.direct_ns_max);
}

static struct sim_event *later(uint64_t after, void (*run)(struct sim_event *event), uint32_t from, uint32_t to,
                               uint64_t session)
{
    struct sim_event *event = sim_after(after, run, NULL);
    event->a = from;
    event->b = to;
    event->c = session;
    return event;
}

/* The path that an event speaks of; NULL where it is no more. */
static struct sim_direct *path_for(const struct sim_event *event)
{
    struct sim_direct *path = path_of(event->a, event->b, event->c);
    return path->session == event->c ? path : NULL;
}

static bool alive(uint32_t id, uint64_t incarnation)
{
    return sim.nodes[id].up && sim.nodes[id].incarnation == incarnation;
}

static void hand_over(struct sim_direct *path, uint32_t from, uint32_t to)
{
    while (path->taken < path->placed) {
        const struct sim_direct_frame *frame = &path->frames[path->taken++];
        host_direct_message(sim.nodes[to].host, (uint16_t)from, frame->data, frame->size);
    }
}

/* While a right is taken back a few more writes may land. Then none. */
static void seal_path(struct sim_direct *path)
{
    while (path->open && path->landing < path->count && random_below(&sim.random, 2) == 0)
        path->placed = ++path->landing;
    path->open = false;
}

/* ---- What the two ends are told ---- */

static void out_down(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    struct sim_node *node = &sim.nodes[event->a];
    if (path != NULL && path->out_told && alive(event->a, path->from_incarnation)) {
        if (sim_node_hold(node, event))
            return;
        path->out_told = false;
        host_direct_out(node->host, (uint16_t)event->b, 0);
        sim_node_round(node);
    }
    free(event);
}

static void in_down(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    struct sim_node *node = &sim.nodes[event->b];
    if (path != NULL && path->open && alive(event->b, path->to_incarnation)) {
        if (sim_node_hold(node, event))
            return;
        bool told = path->in_told;
        seal_path(path);
        if (told) {
            hand_over(path, event->a, event->b);
            host_direct_in_down(node->host, (uint16_t)event->a);
        }
        sim_node_round(node);
    }
    free(event);
}

static void break_path(const struct sim_direct *path, uint32_t from, uint32_t to)
{
    later(random_below(&sim.random, 1 + random_below(&sim.random, DOWN_NS_MAX)), out_down, from, to, path->session);
    later(random_below(&sim.random, 1 + random_below(&sim.random, DOWN_NS_MAX)), in_down, from, to, path->session);
}

static void out_up(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    struct sim_node *node = &sim.nodes[event->a];
    if (path != NULL && alive(event->a, path->from_incarnation)) {
        if (sim_node_hold(node, event))
            return;
        path_of(event->a, event->b, event->c + 1)->out_told = false; /* a node sends by one lane at a time */
        path->out_told = true;
        host_direct_out(node->host, (uint16_t)event->b, path->session);
        sim_node_round(node);
    }
    free(event);
}

static void in_up(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    struct sim_node *node = &sim.nodes[event->b];
    if (path != NULL && path->open && alive(event->b, path->to_incarnation)) {
        if (sim_node_hold(node, event))
            return;
        host_direct_in(node->host, (uint16_t)event->a, path->from_incarnation, path->session);
        path->in_told = true;
        hand_over(path, event->a, event->b);
        sim_node_round(node);
    }
    free(event);
}

/* ---- Frames ---- */

static void notice(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    struct sim_node *node = &sim.nodes[event->b];
    if (path != NULL && path->open && path->in_told && alive(event->b, path->to_incarnation)) {
        if (sim_node_hold(node, event))
            return;
        if (sim.now >= path->blind_until) {
            hand_over(path, event->a, event->b);
            sim_node_round(node);
        }
    }
    free(event);
}

/* It has told its clients what only one other has, who has not looked yet: there it ends, and perhaps comes back at
 * once.
 */
static void ambush(uint32_t from, uint32_t to)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        for (uint32_t i = 0; i < 2; i++)
            if (id != to && sim.directs[from][id][i].out_told) {
                sim.directs[from][id][i].broken = true;
                break_path(&sim.directs[from][id][i], from, id);
            }
    (void)sim_crash(&sim.nodes[from]);
}

static void complete(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    struct sim_node *node = &sim.nodes[event->a];
    if (path != NULL && path->out_told && alive(event->a, path->from_incarnation)) {
        if (sim_node_hold(node, event))
            return;
        host_direct_placed(node->host, (uint16_t)event->b, ++path->told);
        sim_node_round(node);
        if (path->taken < path->told && random_below(&sim.random, 50) == 0)
            ambush(event->a, event->b);
    }
    free(event);
}

/* The next frame reaches the memory, whoever is dead by now; or it fails, and with it all that follow. */
static void land_next(struct sim_direct *path, uint32_t from, uint32_t to)
{
    bool dead = !alive(to, path->to_incarnation);
    if (path->broken || path->landing == path->count)
        return;
    if ((!path->open && !(dead && sim.direct_ns_max == 0)) || sim.cut[from][to] || sim_fault(sim.faults.direct)) {
        path->broken = true;
        break_path(path, from, to);
        return;
    }
    path->landing++;
    if (!dead)
        path->placed = path->landing;
    sim.totals.placed++;
    /* Now and then its process does not look for a while. */
    if (sim.now >= path->blind_until && random_below(&sim.random, 100) == 0)
        path->blind_until = sim.now + random_below(&sim.random, 1 + sim.direct_lag_ns);
    later(sim.now < path->blind_until ? path->blind_until - sim.now : delay(), notice, from, to, path->session);
    if (sim_fault(sim.faults.direct)) {
        path->broken = true; /* it has landed, and nobody says so */
        break_path(path, from, to);
        return;
    }
    uint64_t at = sim.now + (sim.direct_ns_max == 0 ? 0 : delay());
    path->completes = at <= path->completes ? path->completes + 1 : at;
    later(path->completes - sim.now, complete, from, to, path->session);
}

static void land(struct sim_event *event)
{
    struct sim_direct *path = path_for(event);
    if (path != NULL)
        land_next(path, event->a, event->b);
    free(event);
}

bool sim_direct_send(void *arg, uint16_t to, const struct slice *parts, unsigned count)
{
    const struct sim_node *node = arg;
    struct sim_direct *path = NULL;
    size_t size = 0;
    for (uint32_t i = 0; i < 2; i++)
        if (sim.directs[node->id][to][i].out_told && sim.directs[node->id][to][i].from_incarnation == node->incarnation)
            path = &sim.directs[node->id][to][i];
    if (path == NULL)
        return false;
    if (path->count == path->capacity) {
        path->capacity = path->capacity == 0 ? 64 : 2 * path->capacity;
        path->frames = realloc(path->frames, path->capacity * sizeof(*path->frames));
        ASSERT(path->frames != NULL);
    }
    for (unsigned i = 0; i < count; i++)
        size += parts[i].size;
    struct sim_direct_frame *frame = &path->frames[path->count++];
    *frame = (struct sim_direct_frame){.data = malloc(size), .size = size};
    ASSERT(frame->data != NULL);
    for (size_t i = 0, at = 0; i < count; at += parts[i].size, i++)
        if (parts[i].size > 0)
            memcpy(frame->data + at, parts[i].data, parts[i].size);
    if (sim.direct_ns_max == 0) {
        land_next(path, node->id, to);
        return true;
    }
    uint64_t at = sim.now + delay();
    path->lands = at <= path->lands ? path->lands + 1 : at;
    later(path->lands - sim.now, land, node->id, to, path->session);
    return true;
}

void sim_direct_seal(void *arg, uint16_t from)
{
    const struct sim_node *node = arg;
    for (uint32_t i = 0; i < 2; i++) {
        struct sim_direct *path = &sim.directs[from][node->id][i];
        if (!path->open || !path->in_told || path->to_incarnation != node->incarnation)
            continue;
        seal_path(path);
        sim.totals.fenced += path->taken < path->placed;
        sim.totals.sealed++;
        hand_over(path, from, node->id);
        later(random_below(&sim.random, DOWN_NS_MAX), out_down, from, node->id, path->session);
    }
}

/* ---- The life of a path ---- */

static void clear(struct sim_direct *path)
{
    for (size_t i = 0; i < path->count; i++)
        free(path->frames[i].data);
    free(path->frames);
    *path = (struct sim_direct){0};
}

void sim_direct_of_node(const struct sim_node *node)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        for (uint32_t i = 0; i < 2; i++) {
            struct sim_direct *in = &sim.directs[id][node->id][i], *out = &sim.directs[node->id][id][i];
            if (in->open || in->out_told)
                break_path(in, id, node->id);
            if (out->open || out->out_told)
                break_path(out, node->id, id);
            in->open = false;
            out->out_told = false;
        }
}

static void open_path(uint32_t from, uint32_t to)
{
    uint64_t session = sim.directs[from][to][0].session > sim.directs[from][to][1].session
                           ? sim.directs[from][to][0].session + 1
                           : sim.directs[from][to][1].session + 1;
    struct sim_direct *path = path_of(from, to, session);
    if (path->open || path->out_told || path_of(from, to, session + 1)->out_told)
        return;
    clear(path);
    *path = (struct sim_direct){.session = session,
                                .open = true,
                                .from_incarnation = sim.nodes[from].incarnation,
                                .to_incarnation = sim.nodes[to].incarnation};
    later(sim_link_delay(), in_up, from, to, session);
    later(sim_link_delay(), out_up, from, to, session);
}

void sim_direct_tick(void)
{
    for (uint32_t from = 1; sim.direct && from <= sim.node_count; from++)
        for (uint32_t to = 1; to <= sim.node_count; to++) {
            if (from != to && sim.nodes[from].up && sim.nodes[to].up && !sim.cut[from][to] && !sim.cut[to][from] &&
                random_below(&sim.random, 5) == 0)
                open_path(from, to);
            for (uint32_t i = 0; i < 2; i++)
                if (sim.directs[from][to][i].open && sim_fault(sim.faults.direct))
                    break_path(&sim.directs[from][to][i], from, to);
        }
}

void sim_direct_free(void)
{
    for (uint32_t from = 0; from <= SIM_NODES_MAX; from++)
        for (uint32_t to = 0; to <= SIM_NODES_MAX; to++)
            for (uint32_t i = 0; i < 2; i++)
                clear(&sim.directs[from][to][i]);
}
