#include "core/cluster/balance/plan.h"

#include <sys/param.h>

#include "core/base/panic.h"
#include "core/cluster/healing/healing__.h"

#define HEADROOM_SHARE 20u    /* of a receiver's capacity stays free for writes */
#define TRIFLE_SHARE   16u    /* an item below this part of its node's average one is not worth a move */
#define PAIRS_MAX      20000u /* that a round examines, since it runs on the reactor */

/* One move, or two if the first receiver must give up a lighter item. */
struct step {
    struct plan_item *items[2];
    uint16_t nodes[3]; /* item i goes from nodes[i] to nodes[i + 1] */
    size_t count;
    double peak, receiver; /* utilizations afterward: the highest of its nodes, and of its receivers */
};

static double utilization(const struct plan_model *model, uint64_t nodes)
{
    double load = 0, capacity = 0;
    for (; nodes != 0; nodes &= nodes - 1) {
        load += (double)model->nodes[healing__first(nodes)].load;
        capacity += (double)model->nodes[healing__first(nodes)].capacity;
    }
    return load / capacity;
}

static uint64_t file_system(const struct plan_model *model, uint16_t node)
{
    ASSERT(node < TOPOLOGY_NODES_MAX);
    return model->nodes[node].siblings | UINT64_C(1) << node;
}

static void shift(struct plan_model *model, const struct step *step, bool back)
{
    for (size_t i = 0; i < step->count; i++) {
        model->nodes[step->nodes[i + back]].load -= step->items[i]->weight;
        model->nodes[step->nodes[i + !back]].load += step->items[i]->weight;
    }
}

static bool has_room(const struct plan_model *model, const struct step *step, uint16_t node)
{
    uint64_t needed = model->nodes[node].capacity / HEADROOM_SHARE;
    for (size_t i = 0; i < step->count; i++)
        if ((file_system(model, node) & healing__bit(step->nodes[i + 1])) != 0)
            needed += step->items[i]->weight;
    return model->nodes[node].room > needed;
}

/* Replaces `best` if the step is worthwhile and better. */
static void consider(struct plan_model *model, struct step step, struct step *best)
{
    const uint64_t source = healing__bit(step.nodes[0]), source_disk = file_system(model, step.nodes[0]);
    const double limit = utilization(model, source) * model->margin, disk_limit = utilization(model, source_disk);
    bool fits = true;
    shift(model, &step, false);
    for (size_t i = 1; i <= step.count; i++) {
        const uint16_t node = step.nodes[i];
        step.receiver = MAX(step.receiver, utilization(model, healing__bit(node)));
        fits = fits && step.receiver <= limit && has_room(model, &step, node) &&
               utilization(model, file_system(model, node)) <= disk_limit;
    }
    step.peak = MAX(step.receiver, utilization(model, source));
    shift(model, &step, true);
    if (fits &&
        (best->count == 0 || step.peak < best->peak || (step.peak <= best->peak && step.receiver < best->receiver)))
        *best = step;
}

/* Those of `candidates` that the item can move to. */
static uint64_t receivers(const struct plan_model *model, const struct plan_item *item, uint16_t from,
                          uint64_t candidates)
{
    return topology_destinations(model->topology, item->holders, from, item->allowed & candidates);
}

static uint64_t nodes_below(const struct plan_model *model, double limit)
{
    uint64_t nodes = 0;
    for (uint16_t node = 1; node < TOPOLOGY_NODES_MAX; node++)
        if (model->nodes[node].capacity != 0 && utilization(model, healing__bit(node)) < limit)
            nodes |= healing__bit(node);
    return nodes;
}

static void consider_pairs(struct plan_model *model, struct step step, uint64_t candidates, size_t *budget,
                           struct step *best)
{
    step.count = 2;
    for (size_t i = 0; i < model->item_count && *budget != 0; i++) {
        struct plan_item *second = &model->items[i];
        const bool lighter = second->weight < step.items[0]->weight;
        uint64_t rest = lighter ? receivers(model, second, step.nodes[1], candidates) : 0;
        *budget -= MIN(*budget, 1 + (size_t)__builtin_popcountll(rest));
        for (; rest != 0; rest &= rest - 1) {
            step.items[1] = second;
            step.nodes[2] = healing__first(rest);
            consider(model, step, best);
        }
    }
}

static uint64_t weight_min(const struct plan_model *model, uint16_t node)
{
    uint64_t sum = 0, count = 0;
    for (size_t i = 0; i < model->item_count; i++)
        if ((model->items[i].holders & healing__bit(node)) != 0) {
            sum += model->items[i].weight;
            count++;
        }
    return 1 + sum / MAX(count, 1) / TRIFLE_SHARE;
}

/* The best single move, or else the best pair. */
static struct step relieve(struct plan_model *model, uint16_t source, size_t *budget)
{
    const uint64_t lower = nodes_below(model, utilization(model, healing__bit(source)) * model->margin);
    const uint64_t least = weight_min(model, source);
    struct step best = {0};
    for (size_t moves = 1; moves <= 2 && best.count == 0 && lower != 0; moves++)
        for (size_t i = 0; i < model->item_count; i++) {
            struct plan_item *item = &model->items[i];
            uint64_t rest = item->weight >= least ? receivers(model, item, source, lower) : 0;
            for (; rest != 0; rest &= rest - 1) {
                const struct step step = {.items = {item}, .nodes = {source, healing__first(rest)}, .count = 1};
                if (moves == 1)
                    consider(model, step, &best);
                else
                    consider_pairs(model, step, lower | healing__bit(source), budget, &best);
            }
        }
    return best;
}

static struct step next_step(struct plan_model *model, size_t *budget)
{
    struct step step = {0};
    uint64_t sources = nodes_below(model, __builtin_inf()) & ~nodes_below(model, model->utilization_min);
    while (sources != 0 && step.count == 0) {
        uint64_t fullest = sources & -sources;
        for (uint64_t rest = sources; rest != 0; rest &= rest - 1)
            if (utilization(model, rest & -rest) > utilization(model, fullest))
                fullest = rest & -rest;
        sources &= ~fullest;
        step = relieve(model, healing__first(fullest), budget);
    }
    return step;
}

static void take(struct plan_model *model, const struct step *step, struct plan_move *out)
{
    shift(model, step, false);
    for (size_t i = 0; i < step->count; i++) {
        struct plan_item *item = step->items[i];
        out[i] = (struct plan_move){item->shard, step->nodes[i], step->nodes[i + 1], item->weight};
        item->holders ^= healing__bit(out[i].from) | healing__bit(out[i].to);
        item->allowed = 0;
        for (uint64_t rest = file_system(model, out[i].to); rest != 0; rest &= rest - 1) {
            struct plan_node *node = &model->nodes[healing__first(rest)];
            node->room -= MIN(node->room, item->weight);
        }
    }
}

/* The round ends at the first step that needs a node again: a second-best step would cost another move later. */
size_t plan_round(struct plan_model *model, struct plan_move out[PLAN_MOVES_MAX])
{
    size_t count = 0, budget = PAIRS_MAX;
    ASSERT(model->margin < 1);
    for (uint64_t busy = 0; count < PLAN_MOVES_MAX;) {
        const struct step step = next_step(model, &budget);
        uint64_t nodes = 0;
        for (size_t i = 0; i <= step.count; i++)
            nodes |= healing__bit(step.nodes[i]);
        if (step.count == 0 || count + step.count > PLAN_MOVES_MAX || (nodes & busy) != 0)
            break;
        take(model, &step, out + count);
        count += step.count;
        busy |= nodes;
    }
    return count;
}
