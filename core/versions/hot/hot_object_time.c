/* The object clock of the memory twin: of each key whose versions have object times a treap (Seidel and Aragon, 1996),
 * in the order of object times. Its nodes are the versions themselves, which lie in an array that moves: so a node is
 * named by its version's number, and a subtree by its distance from the node above. A node's priority is drawn from its
 * number, with the secret that keys are hashed with, so that no order of arrival makes the tree deep; nothing is
 * allocated, so nothing can fail. */
#include "core/base/panic.h"
#include "core/versions/hot/hot.h"

/* Where a subtree hangs: on one side of a version, or (`above` 0) it is the whole tree. */
struct place {
    uint64_t above;
    bool later;
};

static struct hot_version *node(const struct hot_object *object, uint64_t number)
{
    ASSERT(number >= object->first && number <= hot_last(object));
    return &object->versions[object->start + (uint32_t)(number - object->first)];
}

static uint64_t subtree(const struct hot_object *object, struct place place)
{
    if (place.above == 0)
        return object->clocked;
    const struct hot_version *above = node(object, place.above);
    int32_t distance = place.later ? above->later : above->earlier;
    return distance == 0 ? 0 : place.above + (uint64_t)(int64_t)distance;
}

static void hang(struct hot_object *object, struct place place, uint64_t number)
{
    if (place.above == 0) {
        object->clocked = number;
        return;
    }
    int32_t distance = number == 0 ? 0 : (int32_t)(number - place.above);
    struct hot_version *above = node(object, place.above);
    if (place.later)
        above->later = distance;
    else
        above->earlier = distance;
}

static uint64_t priority(const struct hot_object *object, uint64_t number)
{
    __uint128_t product = (__uint128_t)(number ^ object->hash) * UINT64_C(0x9e3779b97f4a7c15);
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static enum clock_index index_of(const struct hot_object *object, uint64_t number)
{
    return version_clock_index(node(object, number)->flags);
}

/* Versions sort by their index first, so one tree holds all indexes. */
static bool is_before(const struct hot_object *object, uint64_t number, enum clock_index index,
                      const struct hot_instant *at)
{
    if (index_of(object, number) != index)
        return index_of(object, number) < index;
    uint64_t time = node(object, number)->object_time;
    return time != at->time ? time < at->time : number < at->number;
}

void hot__clock_add(struct hot_object *object, uint64_t number)
{
    const struct hot_instant at = {node(object, number)->object_time, number};
    struct place place = {0};
    uint64_t below = object->clocked;
    while (below != 0 && priority(object, below) > priority(object, number)) {
        place = (struct place){below, is_before(object, below, index_of(object, number), &at)};
        below = subtree(object, place);
    }
    hang(object, place, number);
    /* What was there is parted into what lies before the new one, and what behind it. */
    struct place earlier = {number, false}, later = {number, true};
    while (below != 0) {
        bool before = is_before(object, below, index_of(object, number), &at);
        struct place *side = before ? &earlier : &later;
        hang(object, *side, below);
        *side = (struct place){below, before};
        below = subtree(object, *side);
    }
    hang(object, earlier, 0);
    hang(object, later, 0);
}

void hot__clock_remove(struct hot_object *object, uint64_t number)
{
    const struct hot_instant at = {node(object, number)->object_time, number};
    struct place place = {0};
    for (uint64_t below = object->clocked; below != number; below = subtree(object, place)) {
        ASSERT(below != 0);
        place = (struct place){below, is_before(object, below, index_of(object, number), &at)};
    }
    uint64_t earlier = subtree(object, (struct place){number, false}),
             later = subtree(object, (struct place){number, true});
    while (earlier != 0 && later != 0) {
        bool first = priority(object, earlier) > priority(object, later);
        hang(object, place, first ? earlier : later);
        place = (struct place){first ? earlier : later, first};
        if (first)
            earlier = subtree(object, place);
        else
            later = subtree(object, place);
    }
    hang(object, place, earlier != 0 ? earlier : later);
}

bool hot_clock_seek(const struct hot_object *object, enum clock_index index, const struct hot_instant *at, bool forward,
                    struct hot_instant *out)
{
    uint64_t found = 0;
    for (uint64_t below = object->clocked; below != 0;) {
        uint64_t time = node(object, below)->object_time;
        bool same = time == at->time && below == at->number && index_of(object, below) == index;
        bool before = is_before(object, below, index, at);
        if (same || before != forward)
            found = below;
        if (same)
            break;
        below = subtree(object, (struct place){below, before});
    }
    if (found == 0 || index_of(object, found) != index)
        return false;
    *out = (struct hot_instant){node(object, found)->object_time, found};
    return true;
}
