/* A client can have seen a time that the cluster has lost: most clocks were far ahead, and the nodes restarted with
 * corrected clocks before they had stored anything. Every node would then refuse that client's requests. Each node's
 * time covers all that it has stored, so the client may forget a time that none of them has reached. */
#include <sys/param.h>

#include "client/client__.h"

#define ASK_EVERY_NS (1 * NS_PER_S)

static bool is_behind(const struct sluice_client *self, uint64_t time)
{
    return self->seen_time > time && self->seen_time - time > HLC_AHEAD_MAX_NS;
}

/* The latest time that the nodes have told since they were asked. 0: one of them has not. */
static uint64_t latest_told(const struct sluice_client *self)
{
    uint64_t latest = 0;
    for (const struct map_node *node = self->map->nodes; node < self->map->nodes + self->map->node_count; node++) {
        const struct peer *peer = link__peer(self, node->id);
        const uint64_t told = peer != NULL ? peer->told_time : 0;
        const bool is_member = node->state != MAP_NODE_GONE && node->state != MAP_NODE_JOINING;
        if (told == 0 && is_member && node->absence != MAP_NODE_DEAD)
            return 0;
        latest = MAX(latest, told);
    }
    return latest;
}

static void forget(struct sluice_client *self, uint64_t time)
{
    group__lower_times(self, time);
    self->restored_time = MIN(self->restored_time, time);
    self->seen_time = self->now_time_at = 0;
    client__saw_time(self, time);
}

void lost_time__refused(struct sluice_client *self, uint64_t node_time)
{
    const uint64_t now = clock_monotonic_ns();
    if (self->map == NULL || !is_behind(self, node_time) || now < self->doubt_ns)
        return;
    const uint64_t latest = self->doubted_time == self->seen_time ? latest_told(self) : 0;
    if (latest != 0 && is_behind(self, latest)) {
        self->doubted_time = 0;
        forget(self, latest);
        return;
    }
    self->doubted_time = self->seen_time;
    self->doubt_ns = now + ASK_EVERY_NS;
    for (struct list *item = self->peers.next; item != &self->peers; item = item->next) {
        struct peer *peer = LIST__OF(item, struct peer, link_of_client);
        peer->told_time = 0;
        if (peer->link != NULL)
            link__ask_time(peer);
    }
}
