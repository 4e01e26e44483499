#include "protocol/map/map__.h"
#include "protocol/map/mirror.h"
#include "protocol/map/shared_pools.h"

#include <isa-l/crc.h>
#include <jansson.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

void map_lambda_clear(struct map_lambda *self)
{
    for (size_t i = 0; i < self->watch_count; i++)
        free(self->watches[i].pattern);
    free(self->watches);
    free(self->name);
    free(self->config);
    free(self->placement);
    free(self->isolation);
    free(self->order);
    free(self->crashed);
    free(self->before);
    free(self->serving);
    free(self->image);
    free(self->first_name);
    free(self->signature);
    free(self->signed_by);
    json_decref(self->permissions);
    json_decref(self->pins);
    map_background_clear(&self->background);
    json_decref(self->incomplete);
    json_decref(self->outputs);
    json_decref(self->output_times);
    json_decref(self->joins);
    if (self->canary != NULL)
        map_lambda_clear(self->canary);
    free(self->canary);
}

void map_pool_clear(struct map_pool *self)
{
    for (size_t i = 0; i < self->shared_count; i++) {
        free(self->shared[i].prefix);
        json_decref(self->shared[i].sources);
    }
    json_decref(self->sources);
    free(self->shared);
    free(self->prefix);
    free(self->affinity);
    free(self->delta_lambda);
    free(self->shards);
}

void map_destroy(struct map *self)
{
    if (self == NULL)
        return;
    for (size_t i = 0; i < self->node_count; i++) {
        for (size_t k = 0; k < self->nodes[i].address_count; k++)
            free(self->nodes[i].addresses[k]);
        free(self->nodes[i].addresses);
    }
    for (size_t i = 0; i < self->pool_count; i++)
        map_pool_clear(&self->pools[i]);
    for (size_t i = 0; self->lambdas != NULL && i < self->lambda_count; i++)
        map_lambda_clear(&self->lambdas[i]);
    for (size_t i = 0; i < self->key_count; i++)
        free(self->keys[i].name);
    free(self->keys);
    for (size_t i = 0; i < self->graph_count; i++) {
        free(self->graphs[i].name);
        free(self->graphs[i].document);
    }
    free(self->graphs);
    for (size_t i = 0; i < self->hold_count; i++)
        free(self->holds[i].name);
    free(self->holds);
    free(self->quotas);
    for (size_t i = 0; i < self->mirror_count; i++)
        json_decref(self->mirrors[i].document);
    free(self->mirrors);
    map_history_clear(&self->history);
    free(self->nodes);
    free(self->pools);
    free(self->shards);
    free(self->lambdas);
    free(self);
}

/* ---- Looking up ---- */

const struct map_pool *map_pool_find(const struct map *self, const char *prefix, size_t size)
{
    size_t low = 0, high = self->pool_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const char *name = self->pools[middle].prefix;
        size_t same = 0;
        while (same < size && name[same] != '\0' && name[same] == prefix[same])
            same++;
        if (same == size && name[same] == '\0')
            return &self->pools[middle];
        if (same < size && (uint8_t)name[same] <= (uint8_t)prefix[same])
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

const struct map_pool *map_pool_of(const struct map *self, const char *key, size_t size)
{
    /* Prefixes end at a segment: each slash of the key, from the last one on, ends a candidate. */
    for (size_t end = size; end > 0; end--) {
        if (end == size || key[end] != '/')
            continue;
        const struct map_pool *pool = map_pool_find(self, key, end);
        if (pool != NULL && pool->state == MAP_POOL_LIVE)
            return pool;
    }
    const struct map_pool *root = map_pool_find(self, "", 0);
    return root != NULL && root->state == MAP_POOL_LIVE ? root : NULL;
}

int map__compare_shards(const void *left, const void *right)
{
    uint32_t a = ((const struct map_shard *)left)->id, b = ((const struct map_shard *)right)->id;
    return (a > b) - (a < b);
}

const struct map_shard *map_shard_find(const struct map *self, uint32_t id)
{
    const struct map_shard wanted = {.id = id};
    if (self->shard_count == 0)
        return NULL;
    return bsearch(&wanted, self->shards, self->shard_count, sizeof(wanted), map__compare_shards);
}

const struct map_node *map_node_find(const struct map *self, uint16_t id)
{
    for (size_t i = 0; i < self->node_count; i++)
        if (self->nodes[i].id == id)
            return &self->nodes[i];
    return NULL;
}

struct map_lambda *map_lambda_find(const struct map *self, const char *name)
{
    for (size_t i = 0; i < self->lambda_count; i++)
        if (self->lambdas[i].name != NULL && strcmp(self->lambdas[i].name, name) == 0)
            return &self->lambdas[i];
    return NULL;
}

struct map_graph *map_graph_find(const struct map *self, const char *name)
{
    for (size_t i = 0; i < self->graph_count; i++)
        if (strcmp(self->graphs[i].name, name) == 0)
            return &self->graphs[i];
    return NULL;
}

struct map_hold *map_hold_find(const struct map *self, const char *name)
{
    for (size_t i = 0; i < self->hold_count; i++)
        if (self->holds[i].name != NULL && strcmp(self->holds[i].name, name) == 0)
            return &self->holds[i];
    return NULL;
}

struct map_key *map_key_find(const struct map *self, const char *name)
{
    for (size_t i = 0; i < self->key_count; i++)
        if (strcmp(self->keys[i].name, name) == 0)
            return &self->keys[i];
    return NULL;
}

/* The finisher of MurmurHash3 (Appleby, 2011). A CRC is linear: keys that differ in a digit, as cow1 … cow8 do, would
 * meet in half of the shards or fewer. */
static uint32_t mix(uint32_t hash)
{
    hash = (hash ^ hash >> 16) * 0x85ebca6bu;
    hash = (hash ^ hash >> 13) * 0xc2b2ae35u;
    return hash ^ hash >> 16;
}

/* CRC32C with the usual inversions, mixed. ISA-L takes an int as size; tokens are keys or parts of them. */
static uint32_t token_hash(const char *token, size_t size)
{
    uint32_t hash = ~0u;
    while (size > 0) {
        int step = size > INT_MAX ? INT_MAX : (int)size;
        hash = crc32_iscsi((unsigned char *)(uintptr_t)token, step, hash);
        token += step;
        size -= (size_t)step;
    }
    return mix(~hash);
}

uint32_t map_shard_of(const struct map_pool *pool, const char *token, size_t size)
{
    return pool->shards[token_hash(token, size) % pool->shard_count];
}

/* By the hash's upper end, of which the choice of a shard says nothing. */
uint32_t map_key_place(const char *key, size_t size)
{
    return (uint32_t)((uint64_t)token_hash(key, size) * MAP_SHARE_WHOLE >> 32);
}

const char *map_pool_kind_name(enum map_pool_kind kind)
{
    static const char *const names[] = {
        [MAP_POOL_PERSISTENT] = "persistent", [MAP_POOL_VOLATILE] = "volatile", [MAP_POOL_TRIGGER] = "trigger"};
    return names[kind];
}

const char *map_pool_state_name(enum map_pool_state state)
{
    static const char *const names[] = {
        [MAP_POOL_LIVE] = "live", [MAP_POOL_CREATING] = "creating", [MAP_POOL_DELETING] = "deleting"};
    return names[state];
}

/* ---- Members ---- */

const struct map_replica *map_replica_find(const struct map_shard *shard, uint16_t node)
{
    for (size_t i = 0; i < shard->replica_count; i++)
        if (shard->replicas[i].node == node)
            return &shard->replicas[i];
    for (size_t i = 0; i < shard->leaving_count; i++)
        if (shard->leaving[i].node == node)
            return &shard->leaving[i];
    return NULL;
}

uint64_t map_wanted(const struct map_shard *shard)
{
    uint64_t mask = 0;
    for (size_t i = 0; i < shard->replica_count; i++)
        if (shard->replicas[i].node < 64)
            mask |= UINT64_C(1) << shard->replicas[i].node;
    return mask;
}

uint64_t map_selected(const struct map *self, const char *selector)
{
    uint64_t mask = 0;
    for (size_t i = 0; i < self->node_count; i++) {
        const struct map_node *node = &self->nodes[i];
        if (node->id < 64 && node->state != MAP_NODE_GONE && selector_matches(selector, node->labels))
            mask |= UINT64_C(1) << node->id;
    }
    return mask;
}

const char *map_role_name(bool compute)
{
    return compute ? "compute" : "storage";
}

const char *map_absence_name(enum map_node_absence absence)
{
    return absence == MAP_NODE_DEAD ? "dead" : absence == MAP_NODE_RETURNED ? "returned" : NULL;
}

const char *map_node_state_name(enum map_node_state state)
{
    static const char *const names[] = {"up", "joining", "draining", "gone"};
    return names[state];
}
