/* Who else there is: first as the options name them, then as the map does. */
#include <stdlib.h>
#include <string.h>

#include "core/base/address.h"
#include "node/node__.h"

struct node__member *members__find(struct node *self, uint32_t id)
{
    for (size_t i = 0; i < self->member_count; i++)
        if (self->members[i].id == id)
            return &self->members[i];
    return NULL;
}

struct node__member *members__make(struct node *self, uint16_t id)
{
    struct node__member *found = members__find(self, id);
    if (found != NULL || self->member_count == NODE_MEMBERS_MAX)
        return found;
    self->members[self->member_count] = (struct node__member){.id = id, .known = true};
    return &self->members[self->member_count++];
}

static void drop_addresses(struct node__member *member)
{
    for (size_t i = 0; i < member->address_count; i++)
        free(member->addresses[i]);
    member->address_count = 0;
}

enum sluice_status members__add_address(struct node__member *member, const char *address)
{
    if (member->address_count == NODE_ADDRESSES_MAX)
        return SLUICE_OK;
    char *copy = strdup(address);
    if (copy == NULL)
        return SLUICE_MEMORY;
    member->addresses[member->address_count++] = copy;
    return SLUICE_OK;
}

void members__free(struct node *self)
{
    for (size_t i = 0; i < self->member_count; i++)
        drop_addresses(&self->members[i]);
    self->member_count = 0;
}

/* ---- Addresses ---- */

static size_t add_candidate(const char *out[NODE_CANDIDATES_MAX], size_t count, const char *address)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(out[i], address) == 0)
            return count;
    if (count < NODE_CANDIDATES_MAX)
        out[count++] = address;
    return count;
}

/* The map may be older than the options: a node that moved can only tell the map once it has reached its peers. */
static size_t configured(const struct node *self, uint16_t id, const char *out[NODE_CANDIDATES_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < self->options.peer_count; i++) {
        char *end = NULL;
        if (strtoul(self->options.peers[i], &end, 10) == id)
            count = add_candidate(out, count, end + 1);
    }
    return count;
}

size_t members__candidates(const struct node *self, const struct node__member *member,
                           const char *out[NODE_CANDIDATES_MAX])
{
    size_t count = configured(self, member->id, out);
    for (size_t i = 0; i < member->address_count; i++)
        count = add_candidate(out, count, member->addresses[i]);
    return count;
}

const char *members__own_address(struct node *self, unsigned index)
{
    const char *addresses[NODE_CANDIDATES_MAX];
    size_t count = configured(self, self->options.id, addresses);
    if (self->options.advertise != NULL)
        count = add_candidate(addresses, count, self->options.advertise);
    bool anywhere = false;
    for (size_t i = 0; i < self->options.listen_count; i++)
        anywhere = anywhere || address_is_wildcard(self->options.listen[i]);
    /* Such an address tells others nothing, so the one that the map has stays. */
    if (count == 0 && anywhere)
        count = members__candidates(self, members__find(self, self->options.id), addresses);
    if (count == 0)
        return node_address(self, index);
    return index < count ? addresses[index] : NULL;
}

/* ---- Following the map ---- */

static bool same_addresses(const struct node__member *member, const struct map_node *node)
{
    size_t count = node->address_count < NODE_ADDRESSES_MAX ? node->address_count : NODE_ADDRESSES_MAX;
    if (member->address_count != count)
        return false;
    for (size_t i = 0; i < count; i++)
        if (strcmp(member->addresses[i], node->addresses[i]) != 0)
            return false;
    return true;
}

void members__follow_map(struct node *self, const struct map *map)
{
    bool changed = false;
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->id >= PAIRS_NODES_MAX)
            continue;
        struct node__member *member = members__find(self, node->id);
        if (member == NULL) {
            member = members__make(self, node->id);
            if (member == NULL)
                continue;
            LOG_INFO("node", "node %u belongs to the cluster now", node->id);
            changed = true;
        }
        bool known = node->state != MAP_NODE_GONE;
        if (known != member->known)
            LOG_INFO("node", "node %u %s", node->id, known ? "belongs to the cluster again" : "has left the cluster");
        member->known = known;
        changed = changed || member->compute != node->compute;
        member->compute = node->compute;
        /* A node that has not said where it is keeps the place that the options gave it. */
        if (node->address_count == 0 || same_addresses(member, node))
            continue;
        changed = true;
        drop_addresses(member);
        for (size_t k = 0; k < node->address_count; k++)
            if (members__add_address(member, node->addresses[k]) != SLUICE_OK)
                LOG_WARN("node", "no memory to keep an address of node %u", node->id);
    }
    if (changed)
        data__keep_peers(self);
}
