/* The members and the opening ballot, which a replica stores with its versions. */
#include <string.h>

#include "core/shard/replication/replication__.h"

#define MEMBERS_FACT "V"
#define OPENED_FACT  "O"
#define MAP_FACT     "W" /* whose members those are: sent with a snapshot like a state machine's */

static bool is_named(struct slice name, const char *letter)
{
    return name.size == 1 && memcmp(name.data, letter, 1) == 0;
}

static void find_own(void *arg, struct slice name, struct slice value)
{
    struct replica *self = arg;
    if (is_named(name, MEMBERS_FACT) && value.size == sizeof(self->members))
        memcpy(&self->members, value.data, sizeof(self->members));
    if (is_named(name, OPENED_FACT) && value.size == sizeof(self->opened))
        memcpy(&self->opened, value.data, sizeof(self->opened));
    if (is_named(name, MAP_FACT) && value.size == sizeof(self->members_map))
        memcpy(&self->members_map, value.data, sizeof(self->members_map));
}

struct versions_fact replica__fact_of_members(const struct paxos_members *members)
{
    return (struct versions_fact){.name = {MEMBERS_FACT, 1}, .value = {members, sizeof(*members)}};
}

struct versions_fact replica__opened_fact(const struct host__opened *opened)
{
    return (struct versions_fact){.name = {OPENED_FACT, 1}, .value = {opened, sizeof(*opened)}};
}

bool replica__is_members_fact(struct slice name)
{
    return is_named(name, MEMBERS_FACT);
}

bool replica__is_own_fact(struct slice name)
{
    return is_named(name, MEMBERS_FACT) || is_named(name, OPENED_FACT);
}

bool replica__is_placement_fact(struct slice name)
{
    return replica__is_own_fact(name) || is_named(name, MAP_FACT);
}

enum sluice_status replica__load_facts(struct replica *self)
{
    return versions_facts(self->versions, find_own, self);
}

enum sluice_status replica__members_apply(struct versions *versions, struct paxos_members *members, uint64_t *map_epoch,
                                          const struct entry *entry)
{
    struct entry_members change;
    if (!peer_members(entry, &change))
        return SLUICE_CORRUPT;
    paxos_members_apply(members, change.voters, change.instance, entry->index);
    if (change.map_epoch > *map_epoch)
        *map_epoch = change.map_epoch;
    const struct versions_fact facts[] = {{.name = {MEMBERS_FACT, 1}, .value = {members, sizeof(*members)}},
                                          {.name = {MAP_FACT, 1}, .value = {map_epoch, sizeof(*map_epoch)}}};
    return versions_apply(versions, entry, NULL, 0, facts, *map_epoch == 0 ? 1 : 2);
}
