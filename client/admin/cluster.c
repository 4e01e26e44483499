/* The cluster as a whole: the map, and what each node says of itself. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/control__.h"
#include "client/grants__.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/text/hex.h"

#define NODES_MAX 64

/* What a node said of a replica. */
struct said {
    uint32_t shard;
    const json_t *entry;
};

/* What a node said, and how its word on a shard is found. */
struct witness {
    uint16_t node;
    const struct gather_node *told;
    struct said *shards; /* by number */
    size_t count;
};

struct cluster_job {
    struct job job;
    struct gather gather;
    struct witness witnesses[NODES_MAX]; /* in the order of the answers */
    size_t count;
    const struct witness *by_node[NODES_MAX];
};

static void cluster_deinit(struct job *job)
{
    struct cluster_job *self = (struct cluster_job *)job;
    for (size_t i = 0; i < self->count; i++)
        free(self->witnesses[i].shards);
    gather__deinit(&self->gather);
}

static uint64_t number_of(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    if (json_is_string(value))
        return strtoull(json_string_value(value), NULL, 10);
    return json_is_integer(value) && json_integer_value(value) > 0 ? (uint64_t)json_integer_value(value) : 0;
}

static json_t *number_text(uint64_t number)
{
    char text[24];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)number);
    return json_string(text);
}

static int compare_said(const void *a, const void *b)
{
    uint32_t left = ((const struct said *)a)->shard, right = ((const struct said *)b)->shard;
    return (left > right) - (left < right);
}

static bool hear(struct witness *self, const struct gather_node *told)
{
    const json_t *shards = json_object_get(told->json, "shards"), *entry;
    size_t i;
    *self = (struct witness){.node = told->node, .told = told};
    self->shards = calloc(json_array_size(shards) + 1, sizeof(*self->shards));
    if (self->shards == NULL)
        return false;
    json_array_foreach(shards, i, entry)
    {
        self->shards[self->count++] = (struct said){.shard = (uint32_t)number_of(entry, "id"), .entry = entry};
    }
    qsort(self->shards, self->count, sizeof(*self->shards), compare_said);
    return true;
}

static bool hear_all(struct cluster_job *self)
{
    for (size_t i = 0; i < self->gather.count; i++) {
        const struct gather_node *told = &self->gather.nodes[i];
        if (told->node >= NODES_MAX || self->count == NODES_MAX)
            continue;
        struct witness *witness = &self->witnesses[self->count];
        if (!hear(witness, told))
            return false;
        self->count++;
        self->by_node[told->node] = witness;
    }
    return true;
}

/* What the node says of its replica of a shard (or of the map group); NULL: nothing. */
static const json_t *replica_entry(const struct cluster_job *self, uint16_t node, uint32_t shard)
{
    const struct witness *witness = node < NODES_MAX ? self->by_node[node] : NULL;
    const struct said wanted = {.shard = shard};
    const struct said *found = witness == NULL || witness->count == 0
                                   ? NULL
                                   : bsearch(&wanted, witness->shards, witness->count, sizeof(wanted), compare_said);
    return found == NULL ? NULL : found->entry;
}

/* Who leads under the highest ballot, in its own word; a deposed leader that has not heard yet has a lower one. */
static uint16_t leader_of(const struct cluster_job *self, uint32_t shard, const json_t **entry)
{
    uint64_t highest = 0;
    uint16_t leader = 0;
    *entry = NULL;
    for (size_t i = 0; i < self->count; i++) {
        const json_t *its = replica_entry(self, self->witnesses[i].node, shard);
        const char *role = json_string_value(json_object_get(its, "role"));
        uint64_t ballot = number_of(its, "ballot");
        if (role == NULL || strcmp(role, "leader") != 0 || (leader != 0 && ballot <= highest))
            continue;
        highest = ballot;
        leader = self->witnesses[i].node;
        *entry = its;
    }
    return leader;
}

static bool linked(const struct cluster_job *self, uint16_t node)
{
    const struct peer *peer = link__peer(self->job.client, node);
    return peer != NULL && peer->link != NULL;
}

/* How this client reaches a node that it is linked to. */
static const char *transport(const struct cluster_job *self, uint16_t node)
{
    const struct peer *peer = link__peer(self->job.client, node);
    return peer->local ? "shm" : fabric_link_places(peer->link) ? "verbs" : "tcp";
}

/* What this client knows of a node that did not respond. */
static void explain_absence(json_t *document, const struct peer *peer)
{
    if (peer == NULL)
        return;
    if (peer->heard_ns != 0)
        json_object_set_new(document, "last_seen_ms",
                            json_integer((json_int_t)((clock_monotonic_ns() - peer->heard_ns) / NS_PER_MS)));
    if (peer->link != NULL)
        json_object_set_new(document, "error", json_string("it is connected but did not respond in time"));
    else if (peer->contact.error[0] != '\0')
        json_object_set_new(document, "error", json_string(peer->contact.error));
}

/* A caller with grants sees the activities of its own lambdas and pools. */
static bool may_see(const struct job *job, const json_t *activity)
{
    const struct map *map = job->client->map;
    const char *lambda = json_string_value(json_object_get(activity, "lambda"));
    if (job->grants == NULL)
        return true;
    if (lambda != NULL)
        return grants__lambda(job, lambda) != NULL;
    const struct map_shard *shard = map_shard_find(map, (uint32_t)number_of(activity, "shard"));
    return shard == NULL || shard->pool >= map->pool_count ||
           permissions_allow_pool(job->grants, map->pools[shard->pool].prefix, true);
}

static json_t *activities_json(const struct job *job, const json_t *all)
{
    json_t *shown = json_array();
    for (size_t i = 0; i < json_array_size(all); i++)
        if (may_see(job, json_array_get(all, i)))
            json_array_append(shown, json_array_get(all, i));
    return shown;
}

/* NULL if the caller may see none. */
static json_t *late_json(const struct job *job, const json_t *pools)
{
    json_auto_t *shown = json_array();
    for (size_t i = 0; i < json_array_size(pools); i++) {
        const json_t *key = json_object_get(json_array_get(pools, i), "key");
        if (json_is_string(key) &&
            (job->grants == NULL ||
             permissions_allow(job->grants, PERMISSION_READ, json_string_value(key), json_string_length(key))))
            json_array_append(shown, json_array_get(pools, i));
    }
    return json_array_size(shown) > 0 ? json_incref(shown) : NULL;
}

/* Each leader reports its own part of a node's refill. They send side by side, so the slowest one gives the time. */
static void add_refill(json_t *document, const struct cluster_job *self, uint16_t node)
{
    static const char *const sums[] = {"shards", "sent_bytes", "left_bytes", "bytes_per_second"};
    json_t *refill = json_object();
    uint64_t seconds = 0;
    for (size_t i = 0; i < self->count; i++) {
        const json_t *parts = json_object_get(self->witnesses[i].told->json, "refills");
        for (size_t k = 0; k < json_array_size(parts); k++) {
            const json_t *part = json_array_get(parts, k);
            if (number_of(part, "node") != node)
                continue;
            for (size_t n = 0; n < sizeof(sums) / sizeof(sums[0]); n++)
                json_object_set_new(refill, sums[n],
                                    json_integer((json_int_t)(number_of(refill, sums[n]) + number_of(part, sums[n]))));
            const uint64_t left =
                json_object_get(part, "seconds_left") == NULL ? UINT64_MAX : number_of(part, "seconds_left");
            seconds = left > seconds ? left : seconds;
        }
    }
    if (number_of(refill, "shards") > 0)
        json_object_set(document, "refill", refill);
    if (seconds != UINT64_MAX)
        json_object_set_new(refill, "seconds_left", json_integer((json_int_t)seconds));
    json_decref(refill);
}

static json_t *node_json(const struct map_node *node, const struct cluster_job *self)
{
    static const char *const kept[] = {
        "uptime_ms", "storage", "peers",   "figures", "log",   "generation",       "rebuilding",   "not_ready",
        "clock",     "devices", "version", "commit",  "scrub", "replace_after_ms", "old_client_ms"};
    json_t *addresses = json_array();
    const struct witness *witness = node->id < NODES_MAX ? self->by_node[node->id] : NULL;
    const json_t *told = witness == NULL ? NULL : witness->told->json;
    for (size_t i = 0; i < node->address_count; i++)
        json_array_append_new(addresses, json_string(node->addresses[i]));
    json_t *document =
        json_pack("{s:i, s:s, s:b, s:o, s:o}", "id", (int)node->id, "state",
                  told != NULL             ? "up"
                  : linked(self, node->id) ? "silent"
                                           : "unreachable",
                  "reachable", told != NULL, "addresses", addresses, "incarnation", number_text(node->incarnation));
    if (linked(self, node->id))
        json_object_set_new(document, "transport", json_string(transport(self, node->id)));
    json_object_set_new(document, "membership", json_string(map_node_state_name(node->state)));
    if (node->absence != MAP_NODE_PRESENT)
        json_object_set_new(document, "absence", json_string(map_absence_name(node->absence)));
    if (node->low_space)
        json_object_set_new(document, "low_space", json_true());
    json_object_set_new(document, "role", json_string(map_role_name(node->compute)));
    json_object_set_new(document, "labels", labels_json(node->labels));
    json_object_set_new(document, "levels", json_pack("[i, i]", (int)node->level_min, (int)node->level_max));
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
        json_t *value = json_object_get(told, kept[i]);
        if (value != NULL)
            json_object_set(document, kept[i], value);
    }
    const json_t *activities = json_object_get(told, "activities");
    if (activities != NULL)
        json_object_set_new(document, "activities", activities_json(&self->job, activities));
    json_object_set_new(document, "late", late_json(&self->job, json_object_get(told, "late")));
    json_object_set_new(document, "behind", late_json(&self->job, json_object_get(told, "behind")));
    add_refill(document, self, node->id);
    if (told == NULL)
        explain_absence(document, link__peer(self->job.client, node->id));
    return document;
}

static bool member_by(const json_t *leader, const char *set, uint16_t node)
{
    size_t i;
    const json_t *id;
    json_array_foreach(json_object_get(leader, set), i, id)
    {
        if (json_integer_value(id) == node)
            return true;
    }
    return false;
}

/* `leader` is what the leader says of the shard; NULL: nobody leads. A node can be wanted by the map, a member by the
 * log, both, or one of them while the shard moves. */
static json_t *replica_json(uint16_t node, bool wanted, const json_t *entry, const json_t *leader)
{
    const char *role = json_string_value(json_object_get(entry, "role"));
    json_t *document = json_pack("{s:i, s:s, s:b}", "node", (int)node, "role",
                                 entry == NULL  ? "unreachable"
                                 : role == NULL ? ""
                                                : role,
                                 "wanted", wanted);
    if (json_object_get(leader, "members") != NULL) {
        bool learns = member_by(leader, "learners", node);
        json_object_set_new(document, "member", json_boolean(member_by(leader, "members", node)));
        json_object_set_new(document, "learner", json_boolean(learns));
        if (learns && entry != NULL && role != NULL && strcmp(role, "follower") == 0)
            json_object_set_new(document, "role", json_string("learner"));
    }
    if (entry == NULL)
        return document;
    uint64_t stable = number_of(entry, "stable"), ahead = number_of(leader, "stable");
    static const char *const numbers[] = {"stable",         "last",        "applied",     "persisted",
                                          "snapshot_bytes", "purged_keys", "restored_ns", "retention_epoch"};
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        if (i < 3 || json_object_get(entry, numbers[i]) != NULL)
            json_object_set_new(document, numbers[i], number_text(number_of(entry, numbers[i])));
    if (json_object_get(entry, "cutoffs") != NULL)
        json_object_set(document, "cutoffs", json_object_get(entry, "cutoffs"));
    if (leader != NULL)
        json_object_set_new(document, "lag", json_integer((json_int_t)(ahead > stable ? ahead - stable : 0)));
    return document;
}

/* Replicas that the map wants, that leave, and that only the log knows of. */
static json_t *replicas_json(const struct map_shard *shard, const struct cluster_job *self, const json_t *leader)
{
    json_t *replicas = json_array();
    uint64_t shown = 0;
    for (size_t i = 0; i < shard->replica_count + shard->leaving_count; i++) {
        bool wanted = i < shard->replica_count;
        uint16_t node = wanted ? shard->replicas[i].node : shard->leaving[i - shard->replica_count].node;
        shown |= node < 64 ? UINT64_C(1) << node : 0;
        json_array_append_new(replicas, replica_json(node, wanted, replica_entry(self, node, shard->id), leader));
    }
    size_t i;
    const json_t *id;
    json_array_foreach(json_object_get(leader, "members"), i, id)
    {
        json_int_t node = json_integer_value(id);
        if (node > 0 && node < 64 && (shown >> node & 1) == 0)
            json_array_append_new(
                replicas, replica_json((uint16_t)node, false, replica_entry(self, (uint16_t)node, shard->id), leader));
    }
    return replicas;
}

/* The wanted replicas come first. */
static void mark_misplaced(const struct map *map, const struct map_shard *shard, json_t *replicas)
{
    const char *selector = map->pools[shard->pool].selector;
    for (size_t i = 0; selector[0] != '\0' && i < shard->replica_count; i++)
        if (!selector_matches(selector, map_node_find(map, shard->replicas[i].node)->labels))
            json_object_set_new(json_array_get(replicas, i), "misplaced", json_true());
}

static uint64_t mask_of(const json_t *nodes)
{
    uint64_t mask = 0;
    size_t i;
    const json_t *id;
    json_array_foreach(nodes, i, id) mask |= UINT64_C(1) << (uint64_t)json_integer_value(id) % NODES_MAX;
    return mask;
}

/* By the leader's log, or else by the longest one. If no replica responds, by the map. */
static uint64_t voters_of(const struct cluster_job *self, const struct map_shard *shard, const json_t *leader)
{
    const json_t *best = leader;
    for (size_t i = 0; leader == NULL && i < self->count; i++) {
        const json_t *entry = replica_entry(self, self->witnesses[i].node, shard->id);
        if (entry != NULL && (best == NULL || number_of(entry, "stable") > number_of(best, "stable")))
            best = entry;
    }
    uint64_t voters = mask_of(json_object_get(best, "members")), wanted = 0;
    for (size_t i = 0; i < shard->replica_count; i++)
        wanted |= UINT64_C(1) << shard->replicas[i].node % NODES_MAX;
    return voters != 0 ? voters : wanted;
}

/* An older release does not say whether a replica votes or hears its leader; it counts if it responds. */
static const char *shard_state(const struct cluster_job *self, const struct map_shard *shard, const json_t *leader)
{
    const uint64_t voters = voters_of(self, shard, leader);
    size_t voting = 0, following = 0;
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        const json_t *entry = replica_entry(self, (uint16_t)__builtin_ctzll(rest), shard->id);
        if (entry == NULL || json_is_false(json_object_get(entry, "votes")))
            continue;
        voting++;
        following += entry == leader || !json_is_false(json_object_get(entry, "led"));
    }
    if (leader == NULL)
        return voting > (size_t)__builtin_popcountll(voters) / 2 ? "no_leader" : "no_quorum";
    return following < shard->replica_count ? "under_replicated" : "ok";
}

static json_t *shard_json(const struct map *map, const struct map_shard *shard, const struct cluster_job *self)
{
    const json_t *entry = NULL;
    uint16_t leader = leader_of(self, shard->id, &entry);
    json_t *document = json_pack("{s:I, s:s*, s:I, s:i, s:b, s:o}", "id", (json_int_t)shard->id, "pool",
                                 shard->pool < map->pool_count ? map->pools[shard->pool].prefix : NULL, "epoch",
                                 (json_int_t)shard->epoch, "leader", (int)leader, "moving", shard->moving != 0,
                                 "replicas", replicas_json(shard, self, entry));
    if (shard->pool < map->pool_count) {
        json_object_set_new(document, "kind", json_string(map_pool_kind_name(map->pools[shard->pool].kind)));
        mark_misplaced(map, shard, json_object_get(document, "replicas"));
    }
    if (shard->bytes != 0)
        json_object_set_new(document, "bytes", number_text(shard->bytes));
    json_object_set_new(document, "state", json_string(shard_state(self, shard, entry)));
    if (entry != NULL) {
        json_object_set_new(document, "stable", number_text(number_of(entry, "stable")));
        json_object_set_new(document, "ballot", number_text(number_of(entry, "ballot")));
    }
    return document;
}

static void told(struct gather *gather)
{
    struct cluster_job *self = LIST__OF(gather, struct cluster_job, gather);
    const struct map *map = self->job.client->map;
    const json_t *entry = NULL;
    char cluster[33];
    if (!hear_all(self)) {
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
        return;
    }
    json_t *nodes = json_array(), *shards = json_array();
    hex_write(map->cluster, sizeof(map->cluster), cluster);
    for (size_t i = 0; i < map->node_count; i++)
        json_array_append_new(nodes, node_json(&map->nodes[i], self));
    for (size_t i = 0; i < map->shard_count; i++)
        if (permissions_allow_pool(self->job.grants, map->pools[map->shards[i].pool].prefix, true))
            json_array_append_new(shards, shard_json(map, &map->shards[i], self));
    json_t *document =
        json_pack("{s:s, s:I, s:i, s:i, s:o, s:o, s:o}", "cluster", cluster, "map_epoch", (json_int_t)map->epoch,
                  "level", (int)map->level, "map_leader", (int)leader_of(self, MAP_GROUP, &entry), "map_group",
                  shard_json(map, &map->group, self), "nodes", nodes, "shards", shards);
    json_object_set_new(document, "generation", json_integer((json_int_t)map->recovery.generation));
    if (map->image.phase != MAP_IMAGE_NONE)
        json_object_set_new(document, "restore", json_string(map_image_explain(&map->image)));
    json_object_set_new(document, "balancing", json_boolean(map->balancing));
    job__answer_document(&self->job, document);
}

static void go(struct job *job)
{
    struct cluster_job *self = (struct cluster_job *)job;
    self->gather.prompt = true;
    if (!gather__start(&self->gather, job, WIRE_STATUS, NULL, 0, told))
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
}

void sluice_cluster(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg)
{
    struct cluster_job *self = job__create(client, sizeof(*self), call, done, arg, cluster_deinit);
    if (self == NULL)
        return;
    self->job.passes_barrier = true;
    job__later(&self->job, go);
}
