/* The pool's delta codec: users' code, which puts a patch behind the value. It answers late, now and then with an
 * error, or to a node that has died since. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/versions/delta.h"
#include "tests/sim/sim.h"

#define TAIL_BYTES 60u /* of the value before */

/* By what is asked, so that no number is drawn for it. */
static uint64_t chance(const struct host_coding *coding, uint32_t item)
{
    const uint64_t name[3] = {coding->revision, coding->items[item].patch.size, item};
    return crc32c(name, sizeof(name));
}

static bool apply(const struct host_coding *coding, uint32_t number, struct host_coded *item, struct slice *value)
{
    if (chance(coding, number) % 16 == 0) {
        item->status = SLUICE_CLOSED;
        item->words = strdup("the codec is not there just now");
        return false;
    }
    size_t kept = value->size < TAIL_BYTES ? value->size : TAIL_BYTES;
    item->value = buf_create((uint32_t)(kept + 1 + item->patch.size));
    ASSERT(item->value != NULL);
    memcpy(item->value->data, (const uint8_t *)value->data + value->size - kept, kept);
    item->value->data[kept] = ' ';
    memcpy(item->value->data + kept + 1, item->patch.data, item->patch.size);
    const struct slice made = {item->value->data, item->value->size};
    item->crc = crc32c(made.data, made.size);
    item->codec = delta_make(*value, made, &item->delta);
    *value = made;
    sim.totals.coded++;
    return true;
}

/* What is under way, until the run's end at the latest. */
struct asked {
    struct asked *next;
    struct sim_node *node;
    uint64_t incarnation;
    struct host_coding *coding;
};
static struct asked *under_way;

static void answer(struct sim_event *event)
{
    struct asked *asked = event->arg, **at = &under_way;
    struct sim_node *node = asked->node;
    bool same = node->up && node->incarnation == asked->incarnation;
    if (same && sim_node_hold(node, event))
        return;
    while (*at != asked)
        at = &(*at)->next;
    *at = asked->next;
    if (same) {
        host_coded(node->host, asked->coding);
        sim_node_round(node);
    } else {
        host_coding_free(asked->coding);
    }
    free(asked);
    free(event);
}

void sim_code(void *arg, struct host_coding *coding)
{
    struct sim_node *node = arg;
    struct slice value = coding->value;
    uint32_t done = 0;
    while (done < coding->count && apply(coding, done, &coding->items[done], &value))
        done++;
    host_coding_cut(coding, done == coding->count ? done : done + 1);
    struct asked *asked = calloc(1, sizeof(*asked));
    ASSERT(asked != NULL);
    *asked = (struct asked){under_way, node, node->incarnation, coding};
    under_way = asked;
    sim_after(chance(coding, 0) % (3 * NS_PER_MS), answer, asked);
}

void sim_codes_free(void)
{
    while (under_way != NULL) {
        struct asked *next = under_way->next;
        host_coding_free(under_way->coding);
        free(under_way);
        under_way = next;
    }
}
