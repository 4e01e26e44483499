#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/admin/pool_health__.h"
#include "protocol/map/pool_patch.h"

#define AGAIN_NS    (100 * NS_PER_MS)
#define ELECTION_NS (2 * NS_PER_S) /* how long to wait for shards without a leader */

static bool contains(const json_t *numbers, json_int_t number)
{
    for (size_t i = 0; i < json_array_size(numbers); i++)
        if (json_integer_value(json_array_get(numbers, i)) == number)
            return true;
    return false;
}

static bool is_text(const json_t *object, const char *name, const char *text)
{
    const char *found = json_string_value(json_object_get(object, name));
    return found != NULL && strcmp(found, text) == 0;
}

static bool is_healthy(const struct gather_node *node)
{
    return node->json != NULL && node->node < 64 &&
           !is_text(json_object_get(node->json, "storage"), "state", "damaged");
}

static const json_t *replica_of(const struct gather_node *node, json_int_t shard)
{
    const json_t *replicas = json_object_get(node->json, "shards");
    for (size_t i = 0; i < json_array_size(replicas); i++)
        if (json_integer_value(json_object_get(json_array_get(replicas, i), "id")) == shard)
            return json_array_get(replicas, i);
    return NULL;
}

/* The voters that follow the leader and know of no corruption. Among divergent replicas, any may hold the only copy of
 * a write, so none can stand in for the others. */
static uint64_t sound_voters(const struct gather *gather, json_int_t shard, const json_t *leader)
{
    uint64_t sound = 0;
    for (size_t i = 0; i < gather->count; i++) {
        const struct gather_node *node = &gather->nodes[i];
        const json_t *scrub = json_object_get(node->json, "scrub");
        if (!contains(json_object_get(leader, "members"), node->node))
            continue;
        if (contains(json_object_get(scrub, "divergent_shards"), shard))
            return 0;
        if (!is_healthy(node) || contains(json_object_get(scrub, "corrupt_shards"), shard))
            continue;
        const json_t *replica = replica_of(node, shard);
        if (json_is_true(json_object_get(replica, "votes")) && json_is_true(json_object_get(replica, "led")))
            sound |= UINT64_C(1) << node->node;
    }
    return sound;
}

/* False: the node has not measured them yet. */
static bool add_led_shards(const struct gather *gather, const struct gather_node *node, json_t *shards)
{
    size_t i;
    const json_t *replica;
    json_array_foreach(json_object_get(node->json, "shards"), i, replica)
    {
        char name[24];
        const json_int_t id = json_integer_value(json_object_get(replica, "id"));
        json_t *bytes = json_object_get(replica, "stored_bytes");
        if (id == MAP_GROUP || !is_text(replica, "role", "leader"))
            continue;
        if (bytes == NULL)
            return false;
        (void)snprintf(name, sizeof(name), "%lld", (long long)id);
        json_t *sound = json_sprintf("%llu", (unsigned long long)sound_voters(gather, id, replica));
        json_object_set_new(shards, name, json_pack("{s:o, s:O}", "sound", sound, "bytes", bytes));
    }
    return true;
}

static void gathered(struct gather *gather)
{
    struct pool_health *self = LIST__OF(gather, struct pool_health, gather);
    const uint64_t now = clock_monotonic_ns();
    json_t *targets = json_array(), *shards = json_object();
    bool measured = true;
    for (size_t i = 0; i < gather->count; i++) {
        const struct gather_node *node = &gather->nodes[i];
        const json_t *storage = json_object_get(node->json, "storage");
        if (is_healthy(node))
            json_array_append_new(targets, json_pack("{s:i, s:O, s:O}", "node", (int)node->node, "room",
                                                     json_object_get(storage, "room_bytes"), "total",
                                                     json_object_get(storage, "total_bytes")));
        measured = add_led_shards(gather, node, shards) && measured;
    }
    const bool led = json_object_size(shards) >= self->job->client->map->shard_count;
    json_t *found = json_pack("{s:o, s:o}", "targets", targets, "shards", shards);
    if (measured && (led || now >= self->patient_until_ns)) {
        self->done(self->job, found);
        return;
    }
    json_decref(found);
    if (job__left_ns(self->job) > 2 * AGAIN_NS)
        timer__set(&self->job->client->timers, &self->again, now + AGAIN_NS);
    else
        job__fail(self->job, SLUICE_UNAVAILABLE,
                  "the nodes have not reported the sizes of their shards yet; nothing was changed, try again");
}

static void ask(struct timer *timer)
{
    struct pool_health *self = LIST__OF(timer, struct pool_health, again);
    if (!gather__start(&self->gather, self->job, WIRE_STATUS, STATUS_WITH_SIZES, strlen(STATUS_WITH_SIZES), gathered))
        job__fail(self->job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void pool_health__start(struct pool_health *self, struct job *job, void (*done)(struct job *job, json_t *found))
{
    *self = (struct pool_health){.job = job,
                                 .again = {.fire = ask},
                                 .patient_until_ns = clock_monotonic_ns() + MIN(ELECTION_NS, job__left_ns(job) / 2),
                                 .done = done};
    ask(&self->again);
}

void pool_health__deinit(struct pool_health *self)
{
    if (self->job != NULL)
        timer__stop(&self->job->client->timers, &self->again);
    gather__deinit(&self->gather);
}
