/* A store that is damaged beyond single entries is set aside, and the others fill an empty one: at a start, since what
 * reads it could not go on meanwhile. What others may lack is not given away, so every other node is asked before, and
 * that once: a disk that does it again wants somebody to look at it. docs/design/storage.md says why. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "core/versions/usage/space.h"
#include "node/node__.h"

/* Others lead by then what this node led, and may have met damage of their own. */
#define LOOK_AFTER_NS  (3 * NS_PER_S)
#define LOOK_EVERY_NS  (10 * NS_PER_S)
#define LOOK_SLEEP_NS  (50 * NS_PER_MS)
#define ASK_TIMEOUT_MS 3000u
#define ADDRESSES_MAX  32u
#define LAG_MAX        1000 /* revisions that a replica may lack which is fed at the moment */

/* Where the others can be asked: copies, for a thread that works beside the reactor. */
struct others {
    char *addresses[ADDRESSES_MAX];
    size_t count;
};

struct node__mending {
    struct node *node;
    char *store_path;
    struct others others;
    pthread_t thread;
    atomic_bool stopping;
};

static void others_init(struct others *self, const struct node *node)
{
    self->count = 0;
    /* Of each node one address first: they may be more than there is room for. */
    for (size_t k = 0; k < NODE_ADDRESSES_MAX; k++)
        for (size_t i = 0; i < node->member_count && self->count < ADDRESSES_MAX; i++) {
            const struct node__member *member = &node->members[i];
            if (member->id != node->options.id && k < member->address_count &&
                (self->addresses[self->count] = strdup(member->addresses[k])) != NULL)
                self->count++;
        }
}

static void others_deinit(struct others *self)
{
    while (self->count > 0)
        free(self->addresses[--self->count]);
}

static json_int_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static bool nodes_whole(const json_t *nodes, json_int_t own, char *why, size_t why_size)
{
    size_t i;
    const json_t *node;
    json_array_foreach(nodes, i, node)
    {
        const char *membership = json_string_value(json_object_get(node, "membership"));
        const char *role = json_string_value(json_object_get(node, "role"));
        if (number_of(node, "id") == own || (membership != NULL && strcmp(membership, "gone") == 0) ||
            (role != NULL && strcmp(role, map_role_name(true)) == 0))
            continue;
        /* Who does not say it is of a release that can't, or has not been fed everything yet. */
        if (!json_is_true(json_object_get(json_object_get(node, "storage"), "whole"))) {
            snprintf(why, why_size, "node %d %s", (int)number_of(node, "id"),
                     json_is_true(json_object_get(node, "reachable")) ? "does not report that it is healthy"
                                                                      : "does not respond");
            return false;
        }
    }
    return true;
}

/* Do the shard's other replicas have everything, and are they a quorum without this node's? */
static bool shard_whole(const json_t *shard, json_int_t own, char *why, size_t why_size)
{
    size_t i;
    const json_t *replica;
    uint32_t members = 0, others = 0;
    json_int_t lacking = 0;
    bool here = false;
    json_array_foreach(json_object_get(shard, "replicas"), i, replica)
    {
        const char *role = json_string_value(json_object_get(replica, "role"));
        bool member = json_is_true(json_object_get(replica, "member"));
        bool there = role != NULL && (strcmp(role, "leader") == 0 || strcmp(role, "follower") == 0);
        members += member;
        if (number_of(replica, "node") == own)
            here = true;
        else if (member && there && number_of(replica, "lag") <= LAG_MAX)
            others++;
        else
            lacking = number_of(replica, "node");
    }
    int id = (int)number_of(shard, "id");
    if (!here)
        return true;
    if (number_of(shard, "leader") == 0 || !json_is_false(json_object_get(shard, "moving")))
        snprintf(why, why_size, "shard %d has no leader, or is moving", id);
    else if (lacking != 0)
        snprintf(why, why_size, "node %d does not hold all of shard %d", (int)lacking, id);
    else if (others < quorum_size(members))
        snprintf(why, why_size, "the other replicas of shard %d do not form a quorum", id);
    else
        return true;
    return false;
}

bool mend__others_whole(const json_t *cluster, uint16_t own, char *why, size_t why_size)
{
    size_t i;
    const json_t *shard, *nodes = json_object_get(cluster, "nodes");
    if (json_array_size(nodes) < 2) {
        snprintf(why, why_size, "there are no other nodes");
        return false;
    }
    bool whole = nodes_whole(nodes, own, why, why_size) &&
                 shard_whole(json_object_get(cluster, "map_group"), own, why, why_size);
    json_array_foreach(json_object_get(cluster, "shards"), i, shard)
    {
        whole = whole && shard_whole(shard, own, why, why_size);
    }
    return whole;
}

/* Blocks. */
static bool may_set_aside(const struct node *node, const struct others *others, const char *store_path, char *why,
                          size_t why_size)
{
    json_t *cluster = NULL;
    if (!store_has_room_aside(store_path, why, why_size))
        return false;
    bool whole = join__look(node, (const char *const *)others->addresses, others->count, ASK_TIMEOUT_MS, &cluster, why,
                            why_size) == SLUICE_OK &&
                 mend__others_whole(cluster, node->options.id, why, why_size);
    json_decref(cluster);
    return whole;
}

/* ---- While the node runs ---- */

static void *look(void *arg)
{
    struct node__mending *self = arg;
    struct node *node = self->node;
    char why[600], said[600] = "";
    uint64_t at = clock_monotonic_ns() + LOOK_AFTER_NS;
    pthread_setname_np(pthread_self(), "mend");
    store_rest(node->store);
    while (!atomic_load(&self->stopping)) {
        const struct timespec pause = {.tv_nsec = LOOK_SLEEP_NS};
        nanosleep(&pause, NULL);
        if (clock_monotonic_ns() < at)
            continue;
        if (may_set_aside(node, &self->others, self->store_path, why, sizeof(why))) {
            LOG_WARN("node",
                     "the local database is corrupt and all peers are healthy; restarting to rebuild it from replicas");
            store_condemn(node->store, STORE_CONDEMNED);
            atomic_store(&node->anew, true);
            node__leave(node);
            break;
        }
        if (strcmp(why, said) != 0)
            LOG_ERROR("node",
                      "the local database is corrupt; serving its readable data, because it cannot be rebuilt yet: %s",
                      why);
        memcpy(said, why, sizeof(said));
        at = clock_monotonic_ns() + LOOK_EVERY_NS;
    }
    return NULL;
}

void mend__begin(struct node *self)
{
    if (members__alone(self))
        return; /* until others have joined, who can fill it */
    struct node__mending *mending = calloc(1, sizeof(*mending));
    self->mending_tried = true;
    if (mending == NULL)
        return;
    mending->node = self;
    mending->store_path = data__path(self, "store");
    others_init(&mending->others, self);
    if (mending->store_path == NULL || pthread_create(&mending->thread, NULL, look, mending) != 0)
        goto fail;
    self->mending = mending;
    return;

fail:
    others_deinit(&mending->others);
    free(mending->store_path);
    free(mending);
}

void mend__end(struct node *self)
{
    struct node__mending *mending = self->mending;
    if (mending == NULL)
        return;
    atomic_store(&mending->stopping, true);
    pthread_join(mending->thread, NULL);
    others_deinit(&mending->others);
    free(mending->store_path);
    free(mending);
    self->mending = NULL;
}

/* ---- At its end, and at the next start ---- */

enum sluice_status mend__decide(struct node *self, const char *store_path, char *error, size_t error_size)
{
    enum store_verdict verdict = store_verdict(store_path);
    struct others others;
    char why[600];
    if (verdict == STORE_SOUND || members__alone(self))
        return SLUICE_OK;
    others_init(&others, self);
    bool may = may_set_aside(self, &others, store_path, why, sizeof(why));
    others_deinit(&others);
    if (may)
        return SLUICE_OK;
    if (verdict == STORE_CONDEMNED) {
        LOG_ERROR("node",
                  "the local database is corrupt; serving its readable data, because it cannot be rebuilt now: %s",
                  why);
        return store_pardon(store_path);
    }
    snprintf(error, error_size,
             "the database in %s is corrupt, and this node cannot start until it can rebuild it from replicas: %s",
             store_path, why);
    return SLUICE_AGAIN;
}
