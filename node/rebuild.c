/* Restarts with a changed identity: to rebuild a stale data directory, or for a forced recovery. The node writes
 * node.json and stops; its next start acts on the file. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/node__.h"
#include "protocol/map/generation.h"

/* Nodes that are down may know later incarnations than those that can be asked. The random part keeps two rebuilds that
 * start from the same knowledge apart. */
#define STARTS_UNTOLD 1000u
#define STARTS_SPREAD (1u << 18)

uint64_t rebuild__incarnation_above(uint64_t known)
{
    return known + STARTS_UNTOLD + random_os() % STARTS_SPREAD;
}

static enum sluice_status prepare(struct node *self, const struct participant_restart *how)
{
    /* The running process keeps its incarnation until it has stopped. */
    struct node__identity next = self->identity;
    switch (how->why) {
    case PARTICIPANT_STALE:
        next.rebuild = true;
        next.incarnation = rebuild__incarnation_above(how->above > next.incarnation ? how->above : next.incarnation);
        break;
    case PARTICIPANT_SURVIVES:
        LOG_WARN("node", "forced recovery: restarting as one of %u surviving node(s)",
                 paxos_mask_count(how->survivors));
        next.survivors = how->survivors;
        next.incarnation = generation_floor(generation_after(generation_of(next.incarnation), how->survivors));
        break;
    case PARTICIPANT_LEFT_OUT:
        LOG_WARN("node", "the cluster was recovered without this node; restarting to join it again");
        next.abandoned = true;
        break;
    }
    return data__write_last(self, &next);
}

void rebuild__restart(void *arg, const struct participant_restart *how)
{
    struct node *self = arg;
    if (self->identity.final)
        return;
    enum sluice_status status = prepare(self, how);
    if (status != SLUICE_OK) {
        node__fail(self, status, "node.json cannot be written");
        return;
    }
    atomic_store(&self->anew, true);
    /* A stale node must not say another word. Others still send their last replies. */
    self->failed = how->why == PARTICIPANT_STALE;
    atomic_store(self->failed ? &self->stopping : &self->handing_over, true);
}

/* ---- The operator's request ---- */

static uint64_t mask_of(const json_t *list)
{
    uint64_t mask = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_int_t id = json_integer_value(json_array_get(list, i));
        if (id < 1 || id >= PAIRS_NODES_MAX)
            return 0;
        mask |= UINT64_C(1) << id;
    }
    return mask;
}

static bool members_fit(struct node *self, const struct map *map, uint64_t survivors, char *why, size_t why_size)
{
    uint64_t members = 0, keepers = 0;
    for (size_t i = 0; i < map->node_count; i++) {
        uint16_t id = map->nodes[i].id;
        const struct node__member *member = members__find(self, id);
        bool kept = (survivors >> id & 1) != 0, linked = member != NULL && member->link != NULL;
        if (map->nodes[i].state == MAP_NODE_GONE)
            continue;
        members |= UINT64_C(1) << id;
        keepers |= (uint64_t)(map_replica_find(&map->group, id) != NULL) << id;
        if (kept && id != self->options.id && participant_checked(self->participant, id) == 0) {
            snprintf(why, why_size, "node %u is to survive, but is not connected to node %u or runs an older release",
                     id, self->options.id);
            return false;
        }
        if (!kept && linked && !(member->reach_heard && member->reach.rebuilding != 0)) {
            snprintf(why, why_size, "node %u is running with its data: keep it, or stop it first", id);
            return false;
        }
    }
    if ((survivors & ~members) != 0)
        snprintf(why, why_size, "node %d is not a member of the cluster", __builtin_ctzll(survivors & ~members));
    else if (survivors == members)
        snprintf(why, why_size, "all nodes would be kept, so there is nothing to recover from");
    else if ((survivors & keepers) == 0)
        snprintf(why, why_size, "none of these nodes stores the cluster map; restore a backup instead");
    else
        return true;
    return false;
}

static enum sluice_status check_request(struct node *self, uint64_t survivors, const json_t *generation, char *why,
                                        size_t why_size)
{
    const struct map *map = node__map(self);
    uint64_t own = generation_of(self->identity.incarnation);
    if (survivors == 0 || (survivors >> self->options.id & 1) == 0 || !json_is_integer(generation)) {
        snprintf(why, why_size, "a recovery needs the nodes to \"keep\" and the cluster's present \"generation\"");
        return SLUICE_INVALID;
    }
    if (map == NULL)
        snprintf(why, why_size, "node %u has no cluster map", self->options.id);
    else if (self->identity.final || (uint64_t)json_integer_value(generation) != own)
        snprintf(why, why_size, "the cluster has been recovered since that generation; look at it again");
    else if (generation_after(own, survivors) > GENERATION_MAX)
        snprintf(why, why_size, "the limit of %u generations is reached; restore a backup into a new cluster",
                 (unsigned)GENERATION_MAX);
    else if (members_fit(self, map, survivors, why, why_size))
        return SLUICE_OK;
    return SLUICE_CONFLICT;
}

void rebuild__recover(struct node *self, struct fabric_link *link, const struct wire_header *header, const void *body)
{
    char reply[200];
    json_t *request = json_loadb(body, header->body_size, JSON_REJECT_DUPLICATES, NULL);
    uint64_t survivors = mask_of(json_object_get(request, "keep"));
    enum sluice_status status =
        check_request(self, survivors, json_object_get(request, "generation"), reply, sizeof(reply));
    json_decref(request);
    if (status == SLUICE_OK) {
        rebuild__restart(self, &(struct participant_restart){.why = PARTICIPANT_SURVIVES, .survivors = survivors});
        status = self->failed ? SLUICE_IO : SLUICE_OK;
        snprintf(reply, sizeof(reply), self->failed ? "node.json cannot be written" : "{\"generation\":%u}",
                 (unsigned)generation_after(generation_of(self->identity.incarnation), survivors));
    }
    host_reply(self->host, link, header, status, 0, reply, strlen(reply));
}
