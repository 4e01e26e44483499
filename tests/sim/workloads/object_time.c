/* Sensors: puts that carry times of their own, early, late and out of order, and reads by them. What is drawn for them
 * comes from a source of its own, so that the rest of a run is what it was without them.
 *
 * At the end every read is judged by the versions that there are: it must have shown what the object clock showed once
 * all that was acknowledged before it had come, at one instant for all its keys; and where it was called fixed, it
 * shows that still. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_series.h"
#include "client/objects/progress.h"
#include "core/shard/host__.h"
#include "core/versions/versions__.h"
#include "protocol/event_time/late.h"
#include "tests/sim/sim.h"
#include "tests/sim/upgrade.h"

#define CALL_MS      1500u
#define LATENESS_MAX (300 * NS_PER_MS)

/* One read: what it showed of each key that it asked for. */
struct sim_sight {
    uint64_t at;
    uint64_t since; /* platform time of the newest version that was acknowledged before */
    uint32_t keys;  /* a mask */
    bool done, fixed;
    uint64_t cut; /* not 0: an aggregate at this commit timestamp, for which `versions` counts the values up to `at` */
    uint64_t versions[SIM_KEYS]; /* SIM_CUT_DELETED; 0: none */
};

static uint64_t reported; /* the furthest that the pool's source has claimed to be */

static uint64_t draw(uint64_t below)
{
    return random_below(&sim.sensors, below);
}

/* 0: the pool has none, and nothing is ever fixed. */
static uint64_t draw_lateness(void)
{
    uint64_t lateness = draw(4) == 0 ? 0 : 1 + draw(LATENESS_MAX);
    if (lateness < sim.lateness_min)
        sim.lateness_min = lateness;
    return lateness;
}

uint64_t sim_sensors_begin(void)
{
    random_seed(&sim.sensors, sim.seed ^ UINT64_C(0x73656e736f7273));
    sim.lateness_min = UINT64_MAX;
    reported = 0;
    /* What they saw is judged by whole histories. */
    sim.has_sensors = sim.user_count > 0 && draw(3) != 0 && !sim.retains;
    sim.sights = calloc(SIM_SIGHTS_MAX, sizeof(*sim.sights));
    ASSERT(sim.sights != NULL);
    return sim.has_sensors ? draw_lateness() : 0;
}

static uint64_t some_time(void)
{
    uint64_t now = sim_realtime(&sim.nodes[1 + draw(sim.node_count)]);
    return draw(20) == 0 ? now - draw(3600 * NS_PER_S) + draw(3600 * NS_PER_S)
                         : now - draw(2 * LATENESS_MAX) + draw(LATENESS_MAX / 4);
}

uint64_t sim_sensor_time(void)
{
    return sim.has_sensors && draw(4) != 0 ? some_time() : 0;
}

/* ---- Reads ---- */

static void see(struct sim_sight *sight, uint32_t key, const struct sluice_object *object)
{
    sight->versions[key] = object->deleted ? SIM_CUT_DELETED : object->version;
}

static void seen(void *arg, const struct sluice_answer *answer)
{
    struct sim_sight *sight = arg;
    bool all = (sight->keys & (sight->keys - 1)) != 0;
    if (answer->status != SLUICE_OK &&
        (all || (answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED)))
        return;
    for (size_t i = 0; i < answer->object_count; i++) {
        uint32_t key = sim_key_number(answer->objects[i].key, answer->objects[i].key_size);
        if (key >= SIM_KEYS || !(sight->keys >> key & 1))
            sim_fail("a read by object time shows a key that was not asked for");
        see(sight, key, &answer->objects[i]);
    }
    sight->done = true;
    sight->fixed = answer->fixed;
    sim.totals.sights++;
    sim.totals.fixed += answer->fixed;
}

static struct sim_sight *sight_begin(uint32_t keys)
{
    struct sim_sight *sight = &sim.sights[sim.sight_count++];
    *sight = (struct sim_sight){.at = some_time(), .keys = keys};
    for (size_t i = 0; i < sim.history_count; i++) {
        const struct sim_operation *write = &sim.history[i];
        if (write->kind <= SIM_DELETE && write->ended != 0 && !write->failed && (keys >> write->key & 1) &&
            !write->provisional && write->time > sight->since)
            sight->since = write->time;
    }
    return sight;
}

static void look_at_all(struct sim_user *user)
{
    char names[SIM_KEYS][16];
    const char *keys[SIM_KEYS];
    size_t sizes[SIM_KEYS];
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        sizes[key] = sim_key_name(key, names[key]);
        keys[key] = names[key];
    }
    struct sim_sight *sight = sight_begin((1u << SIM_KEYS) - 1);
    const struct sluice_snapshot snapshot = {.call = {.timeout_ms = CALL_MS},
                                             .keys = keys,
                                             .key_sizes = sizes,
                                             .key_count = SIM_KEYS,
                                             .at_ns = sight->at,
                                             .by_object_time = true};
    sluice_snapshot(user->client, &snapshot, seen, sight);
}

static void look_at_one(struct sim_user *user)
{
    char name[16];
    uint32_t key = (uint32_t)draw(SIM_KEYS);
    struct sim_sight *sight = sight_begin(1u << key);
    const struct sluice_get get = {.call = {.timeout_ms = CALL_MS},
                                   .key = name,
                                   .key_size = sim_key_name(key, name),
                                   .at_ns = sight->at,
                                   .by_object_time = true};
    sluice_get(user->client, &get, seen, sight);
}

static void counted(void *arg, const struct sluice_answer *answer)
{
    struct sim_sight *sight = arg;
    sight->done = answer->status == SLUICE_OK && answer->cursor == NULL;
    sight->fixed = answer->fixed;
    sight->cut = answer->at_ns;
    for (size_t i = 0; answer->object_count > 0 && i < answer->objects->data_size / sizeof(struct sluice_step); i++) {
        const struct sluice_step *step = (const struct sluice_step *)answer->objects->data + i;
        sight->versions[__builtin_ctz(sight->keys)] += step->count + step->skipped;
    }
}

static void aggregate_one(struct sim_user *user)
{
    char name[16];
    const uint32_t key = (uint32_t)draw(SIM_KEYS);
    struct sim_sight *sight = sight_begin(1u << key);
    const struct sluice_series series = {.call = {.timeout_ms = CALL_MS},
                                         .key = name,
                                         .key_size = sim_key_name(key, name),
                                         .time_to_ns = sight->at,
                                         .step_ns = NS_PER_S,
                                         .by_object_time = true};
    sluice_series(user->client, &series, counted, sight);
}

static bool has_source(void)
{
    return sim.seed % 4 == 1;
}

static void ignore(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    (void)answer;
}

/* The sensors do not heed it, so some of their puts become late. */
static void report(struct sim_user *user)
{
    const uint64_t until = sim_realtime(&sim.nodes[1 + draw(sim.node_count)]) - draw(LATENESS_MAX / 2);
    reported = MAX(reported, until);
    sluice__report_progress(user->client, &(struct sluice_call){.timeout_ms = CALL_MS}, "source", until, ignore, NULL);
}

/* The pool becomes more or less patient: what was fixed stays so. */
static void change_lateness(void)
{
    char change[128];
    struct sim_node *node = &sim.nodes[1 + draw(sim.node_count)];
    if (!node->up || sim.now < node->paused_until || participant_map(node->participant) == NULL)
        return;
    const uint64_t lateness = draw_lateness();
    const int size =
        snprintf(change, sizeof(change), "{\"change\":\"pool_begin\",\"prefix\":\"\",\"policy\":{\"lateness\":%llu%s}}",
                 (unsigned long long)lateness, has_source() && lateness != 0 ? ",\"sources\":[\"source\"]" : "");
    sim_say("node %u is told: %s", node->id, change);
    participant_change(node->participant, change, (size_t)size);
    sim_node_round(node);
}

void sim_sensors_turn(struct sim_user *user)
{
    if (!sim.has_sensors || sim.sight_count == SIM_SIGHTS_MAX || draw(6) != 0)
        return;
    if (draw(has_source() ? 15 : 60) == 0 && !sim.healing)
        change_lateness();
    sim.user = user;
    if (has_source())
        report(user);
    if (draw(3) == 0)
        look_at_all(user);
    else if (sim.seed % 8 == 7 && draw(2) == 0)
        aggregate_one(user);
    else
        look_at_one(user);
    sim.user = NULL;
    sim_user_turn(user);
}

/* ---- What there is, at the end ---- */

struct made {
    uint32_t key;
    uint64_t version, time, object_time;
    bool deleted, late;
    uint64_t counts_from; /* a commit timestamp; UINT64_MAX: never */
};

struct all {
    struct made *made;
    size_t count, capacity;
    uint32_t key;
    uint64_t late_since; /* of that key's shard */
};

static bool gather(void *arg, const struct version *version)
{
    struct all *all = arg;
    if (all->count == all->capacity) {
        all->capacity = all->capacity == 0 ? 1024 : 2 * all->capacity;
        all->made = realloc(all->made, all->capacity * sizeof(*all->made));
        ASSERT(all->made != NULL);
    }
    const bool late = (version->flags & VERSION_LATE) != 0;
    all->made[all->count++] = (struct made){.key = all->key,
                                            .version = version->version,
                                            .time = version->time,
                                            .object_time = version->object_time,
                                            .deleted = (version->flags & VERSION_TOMBSTONE) != 0,
                                            .late = late,
                                            .counts_from = late ? all->late_since : version->time};
    return true;
}

static void gather_key(struct all *all, uint32_t key, uint32_t node)
{
    const struct versions_span span = {.version_to = UINT64_MAX, .time_to = UINT64_MAX};
    char name[16];
    const struct slice slice = {name, sim_key_name(key, name)};
    struct versions *versions = host_group_versions(sim.nodes[node].host, sim_group_of_key(key));
    all->key = key;
    all->late_since = versions->late.since ?: UINT64_MAX;
    if (versions_history(versions, slice, &span, gather, all) != SLUICE_OK)
        sim_fail("node %u cannot show the history of key %u", node, key);
}

/* Every replica has taken the same versions for late. */
static void compare(const struct all *all, size_t first, uint32_t key, uint32_t node)
{
    struct all other = {0};
    gather_key(&other, key, node);
    if (other.count != all->count - first)
        sim_fail("node %u has %zu versions of key %u, and not %zu", node, other.count, key, all->count - first);
    for (size_t i = 0; i < other.count; i++)
        if (other.made[i].counts_from != all->made[first + i].counts_from ||
            other.made[i].object_time != all->made[first + i].object_time)
            sim_fail("node %u takes version %llu of key %u for %s, another one does not", node,
                     (unsigned long long)other.made[i].version, key, other.made[i].late ? "late" : "in time");
    free(other.made);
}

static int by_time(const void *left, const void *right)
{
    const struct made *a = left, *b = right;
    if (a->counts_from != b->counts_from)
        return a->counts_from < b->counts_from ? -1 : 1;
    return (a->key > b->key) - (a->key < b->key);
}

static bool is_upgraded(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].host != NULL && sim.nodes[id].host->level < COUNTS_LATE_LEVEL)
            return false;
    return true;
}

static void gather_all(struct all *all)
{
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        uint64_t wanted = sim_wanted(sim_group_of_key(key));
        size_t first = all->count;
        uint32_t from = 0;
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            if (!(wanted >> id & 1))
                continue;
            if (from != 0)
                compare(all, first, key, id);
            else
                gather_key(all, key, id);
            from = id;
        }
    }
    if (all->count > 0)
        qsort(all->made, all->count, sizeof(*all->made), by_time);
    for (size_t i = 0; i < all->count; i++) {
        const struct made *made = &all->made[i];
        sim.totals.late += made->late;
        if (made->late &&
            (sim_founded_level() >= COUNTS_LATE_LEVEL || (made->counts_from == UINT64_MAX && is_upgraded())))
            sim_fail("version %llu of key %u does not count", (unsigned long long)made->version, made->key);
        if (made->late && made->object_time + sim.lateness_min >= made->time && made->object_time > reported)
            sim_fail("version %llu of key %u is late, and no lateness of its pool was that short",
                     (unsigned long long)made->version, made->key);
    }
}

/* Was its writer told that it came before its event time was final? A repeated response may not know any more. */
static bool was_on_time(const struct made *made)
{
    for (const struct sim_operation *write = sim.history; write < sim.history + sim.history_count; write++)
        if (write->kind <= SIM_DELETE && write->key == made->key && write->time == made->time && write->on_time)
            return true;
    return false;
}

static bool shows(const struct sim_sight *sight, const struct made *const shown[SIM_KEYS])
{
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        if (!(sight->keys >> key & 1))
            continue;
        uint64_t version = shown[key] == NULL ? 0 : shown[key]->deleted ? SIM_CUT_DELETED : shown[key]->version;
        if (version != sight->versions[key])
            return false;
    }
    return true;
}

static void judge(const struct sim_sight *sight, const struct all *all)
{
    const struct made *shown[SIM_KEYS] = {0};
    bool ever = sight->since == 0 && shows(sight, shown);
    for (size_t i = 0; i < all->count; i++) {
        const struct made *made = &all->made[i], **best = &shown[made->key];
        if (made->counts_from != UINT64_MAX && made->object_time <= sight->at &&
            (*best == NULL || made->object_time > (*best)->object_time ||
             (made->object_time == (*best)->object_time && made->version > (*best)->version)))
            *best = made;
        bool whole = i + 1 == all->count || all->made[i + 1].counts_from > made->counts_from;
        if (whole && (i + 1 == all->count || all->made[i + 1].counts_from > sight->since))
            ever = ever || shows(sight, shown);
    }
    if (!ever)
        sim_fail("a read by object time %llu showed what was there at no instant since it was asked for",
                 (unsigned long long)sight->at);
    for (uint32_t key = 0; sight->fixed && key < SIM_KEYS; key++) {
        struct sim_sight one = *sight;
        one.keys &= 1U << key;
        if (!shows(&one, shown) && (shown[key] == NULL || was_on_time(shown[key])))
            sim_fail("an answer by object time %llu was fixed, and a write that was not late has changed it",
                     (unsigned long long)sight->at);
    }
}

static void judge_aggregate(const struct sim_sight *sight, const struct all *all)
{
    const uint32_t key = (uint32_t)__builtin_ctz(sight->keys);
    uint64_t count = 0;
    for (const struct made *made = all->made; made < all->made + all->count; made++)
        count += made->key == key && !made->deleted && made->object_time <= sight->at &&
                 (made->counts_from <= sight->cut || (sight->fixed && was_on_time(made)));
    if (sight->cut < sight->since)
        sim_fail("the cut of an aggregate is before an acknowledged write");
    if (count != sight->versions[key])
        sim_fail("an aggregate of key %u has %llu values instead of %llu", key,
                 (unsigned long long)sight->versions[key], (unsigned long long)count);
}

void sim_check_sensors(void)
{
    struct all all = {0};
    if (!sim.has_sensors)
        return;
    gather_all(&all);
    for (size_t i = 0; i < sim.sight_count; i++)
        if (sim.sights[i].done)
            (sim.sights[i].cut != 0 ? judge_aggregate : judge)(&sim.sights[i], &all);
    free(all.made);
}
