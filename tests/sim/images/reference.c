#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/versions/dedup/dedup.h"
#include "core/versions/versions__.h"
#include "tests/sim/images/images.h"
#include "tests/sim/platform/replay.h"

static struct sim_replay replays[SIM_GROUPS_MAX + 1];

static void discard(uint32_t group)
{
    versions_destroy(sim_replay_finish(&replays[group]));
}

void sim_reference_free(void)
{
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++)
        discard(group);
}

static const struct sim_replay *replay_to(uint32_t group, uint64_t revision)
{
    struct sim_replay *self = &replays[group];
    if (self->versions != nullptr && versions_applied(self->versions, nullptr) > revision)
        discard(group);
    if (self->versions == nullptr)
        sim_replay_init(self, group);
    for (uint64_t index = versions_applied(self->versions, nullptr); index < revision; index++)
        sim_replay_apply(self, &sim.logs[group].entries[index].entry);
    return self;
}

uint64_t sim_revision_at(uint32_t group, uint64_t time)
{
    uint64_t count = sim.logs[group].count;
    while (count > 0 && sim.logs[group].entries[count - 1].time > time)
        count--;
    return count;
}

char *sim_reference_map(uint64_t time)
{
    return strdup(cluster_map_text(replay_to(MAP_GROUP, sim_revision_at(MAP_GROUP, time))->cluster));
}

/* --- The models --- */

/* These writes precede all operations of the clients. */
static void note_write(struct versions *versions, uint32_t key)
{
    char name[16];
    struct version version;
    ASSERT(versions_latest(versions, (struct slice){name, sim_key_name(key, name)}, true, &version) == SLUICE_OK);
    const bool deleted = (version.flags & VERSION_TOMBSTONE) != 0;
    sim_note(&(struct sim_operation){.kind = deleted ? SIM_DELETE : SIM_PUT,
                                     .key = key,
                                     .group = sim_group_of_key(key),
                                     .started = 2 * version.version,
                                     .ended = 2 * version.version + 1,
                                     .value = sim_meaning(version.value, version.value_size),
                                     .version = version.version,
                                     .time = version.time,
                                     .seen = true,
                                     .deleted = deleted});
    version_release(&version);
}

void sim_reference_to_models(void)
{
    const struct sim_totals totals = sim.totals;
    size_t noted[SIM_KEYS] = {0};
    sim_model_free();
    for (uint32_t group = 1; group <= sim.group_count; group++)
        for (uint64_t index = 1; index <= sim.logs[group].count; index++) {
            struct versions *versions = replay_to(group, index)->versions;
            sim_model_take(versions, &sim.logs[group].entries[index - 1].entry);
            for (uint32_t key = 0; key < SIM_KEYS; key++)
                for (; noted[key] < sim.models[key].count; noted[key]++)
                    note_write(versions, key);
        }
    sim.totals = totals;
}

/* --- Comparing --- */

struct pair {
    const struct replica *replica;
    struct versions *sides[2]; /* the reference's, the replica's */
};

[[noreturn]] static void differs(const struct pair *pair, const char *what, struct slice name, uint64_t number)
{
    sim_fail("restore: group %u on node %u differs from the original at revision %llu, in %s \"%.*s\" (%llu)",
             pair->replica->group, pair->replica->host->options.pairs.node,
             (unsigned long long)versions_applied(pair->sides[0], nullptr), what, (int)name.size,
             (const char *)name.data, (unsigned long long)number);
}

/* A restore replaces the members, their map and the opening ballot. The samples of superseded bytes are estimates, in
 * which replicas differ too. */
static void add_fact(void *facts, struct slice name, struct slice value)
{
    if (name.size != 1 || strchr("VOWS", *(const char *)name.data) == nullptr)
        json_object_setn_new_nocheck(facts, name.data, name.size, json_stringn_nocheck(value.data, value.size));
}

static void compare_facts(const struct pair *pair)
{
    json_t *facts[2] = {json_object(), json_object()}, *value;
    const char *name;
    size_t size;
    for (int side = 0; side < 2; side++)
        ASSERT(versions_facts(pair->sides[side], add_fact, facts[side]) == SLUICE_OK);
    machine_each_answer(pair->replica->machine, add_fact, facts[1]);
    for (int side = 0; side < 2; side++)
        json_object_keylen_foreach(facts[side], name, size,
                                   value) if (!json_equal(value, json_object_getn(facts[!side], name, size)))
            differs(pair, "its replicated state", (struct slice){name, size}, size);
    json_decref(facts[0]);
    json_decref(facts[1]);
}

static void compare_idempotency_keys(const struct pair *pair)
{
    struct dedup_record record, found;
    for (uint64_t from = 1;; from = record.revision + 1) {
        uint32_t count = 1;
        ASSERT(dedup_read(pair->sides[0], from, versions_applied(pair->sides[0], nullptr), &record, &count) ==
               SLUICE_OK);
        if (count == 0)
            return;
        if (dedup_find(pair->sides[0], record.key, &found) == SLUICE_OK &&
            (dedup_find(pair->sides[1], record.key, &found) != SLUICE_OK ||
             memcmp(&found, &record, sizeof(found)) != 0))
            differs(pair, "the idempotency key of a revision", (struct slice){"", 0}, record.revision);
    }
}

static uint64_t digest_of(const struct version *version)
{
    const uint64_t words[] = {crc32c(version->key, version->key_size),
                              crc32c(version->content_type, version->content_type_size),
                              version->value == nullptr ? 0 : crc32c(version->value, version->value_size),
                              version->flags & VERSION_FLAGS,
                              version->version,
                              version->revision,
                              version->operation,
                              version->time,
                              version->object_time};
    return UINT64_C(1) << 32 | crc32c(words, sizeof(words));
}

enum read { BY_VERSION, BY_COMMIT_TIME, BY_EVENT_TIME };

static uint64_t respond(struct versions *versions, enum read read, struct slice key, uint64_t at)
{
    struct version version;
    const enum sluice_status status = read == BY_VERSION ? versions_by_version(versions, key, at, true, &version)
                                      : read == BY_COMMIT_TIME
                                          ? versions_by_time(versions, key, at, false, &version)
                                          : versions_by_object_time(versions, key, at, UINT64_MAX, false, &version);
    if (status != SLUICE_OK)
        return status;
    const uint64_t digest = digest_of(&version);
    version_release(&version);
    return digest;
}

static void compare_read(const struct pair *pair, enum read read, struct slice key, uint64_t at)
{
    static const char *const names[] = {"a read by version of", "a read by commit time of", "a read by event time of"};
    const uint64_t expected = respond(pair->sides[0], read, key, at), found = respond(pair->sides[1], read, key, at);
    sim.totals.reads_compared++;
    if (expected == found)
        return;
    sim_say("expected the status or digest %llx, found %llx", (unsigned long long)expected, (unsigned long long)found);
    differs(pair, names[read], key, at);
}

/* Reads each key at and around every version that it ever had. */
static void compare_keys(const struct pair *pair)
{
    for (const struct hot_object *object = hot_seek(&pair->sides[0]->hot, (struct slice){"", 0}, false);
         object != nullptr; object = hot_next(object)) {
        const struct slice key = {hot_key(object), object->key_size};
        for (uint32_t i = 0; i < object->count; i++) {
            const struct hot_version *version = &object->versions[object->start + i];
            compare_read(pair, BY_VERSION, key, object->first + i);
            compare_read(pair, BY_COMMIT_TIME, key, version->time);
            compare_read(pair, BY_EVENT_TIME, key, version->object_time);
        }
        compare_read(pair, BY_VERSION, key, object->first + object->count);
        compare_read(pair, BY_COMMIT_TIME, key, UINT64_MAX);
    }
}

static bool add_listed(void *sum, const struct version *version)
{
    *(uint64_t *)sum += digest_of(version);
    return true;
}

static void compare_listings(const struct pair *pair)
{
    uint64_t sums[2] = {0};
    for (int side = 0; side < 2; side++)
        ASSERT(versions_list(pair->sides[side], &(struct versions_range){.at = UINT64_MAX}, add_listed, &sums[side]) ==
               SLUICE_OK);
    if (sums[0] != sums[1])
        differs(pair, "the listing of", (struct slice){"", 0}, 0);
}

void sim_reference_check(const struct replica *replica)
{
    const bool was_looking = sim.looking;
    sim.looking = true;
    const struct pair pair = {
        replica,
        {replay_to(replica->group, versions_applied(replica->versions, nullptr))->versions, replica->versions}};
    compare_facts(&pair);
    compare_idempotency_keys(&pair);
    compare_keys(&pair);
    compare_listings(&pair);
    sim.looking = was_looking;
}
