#include "client/level.h"

#include <stdio.h>

#include "client/control__.h"

const char *sluice__barrier(const struct sluice_client *client)
{
    return barrier_awaits_upgrade(client->map) ? client->barrier : NULL;
}

static bool counts(const struct map_node *node)
{
    return node->state != MAP_NODE_GONE && node->state != MAP_NODE_JOINING;
}

/* Can a later process of this node be running than the one that the map describes? A link tells which one runs. A
 * client without any link gets no new maps. */
static bool may_have_restarted(const struct sluice_client *client, const struct map_node *node)
{
    const struct peer *peer = link__peer(client, node->id);
    if (peer == NULL || peer->link == NULL)
        return client->peers_up == 0;
    return fabric_link_peer(peer->link)->incarnation > node->incarnation;
}

bool sluice__level_pending(const struct sluice_client *client)
{
    const struct map *map = client->map;
    bool pending = false;
    for (size_t i = 0; map != NULL && i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (!counts(node) || node->level_max > map->level)
            continue;
        if (node->incarnation != 0 && !may_have_restarted(client, node))
            return false;
        pending = true;
    }
    return pending;
}

static bool is_known(struct job *job)
{
    return !sluice__level_pending(job->client);
}

bool change__await_nodes(struct job *job, void (*go)(struct job *job))
{
    if (is_known(job))
        return false;
    job__when_mapped(job, is_known, go);
    (void)snprintf(job->detail, sizeof(job->detail), LEVEL_PENDING_ERROR);
    /* The reason must reach a caller that has the same deadline, as over gRPC. */
    timer__set(&job->client->timers, &job->verdict, job->deadline_ns - job__left_ns(job) / 4);
    return true;
}
