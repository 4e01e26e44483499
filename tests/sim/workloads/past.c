/* What was: a backup that is brought back while nodes end and links break, and ranges, which show all that happened
 * between two times, in its order. A restore is repeated until it is taken, and must be there once then; what a range
 * showed is held to the plain reference of cuts.c in the end. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "tests/sim/sim.h"

#define CALL_MS      3000u
#define OLD_KEYS     4u
#define OLD_VERSIONS 6u
#define OLD_COUNT    (OLD_KEYS * OLD_VERSIONS)
#define OLD_NS       (SIM_EPOCH_NS - 3600 * NS_PER_S) /* long before anything else happened */
#define RANGES_MAX   256u

/* A set of versions, whatever their order. */
struct digest {
    uint64_t count, sum;
};

/* One that has come to its end. */
struct range {
    uint64_t from, to;
    struct digest shown;
};

struct sim_past {
    struct random random;
    struct sim_user *user;
    struct sluice_version versions[OLD_COUNT];
    char names[OLD_KEYS][8];
    uint32_t taken, part; /* versions that are restored, and those of the request under way */
    bool restored;
    /* The range under way: of the restored keys, or of those that are written. */
    bool of_old;
    struct range now;
    uint64_t last; /* time of the version that came last */
    struct range ranges[RANGES_MAX];
    uint32_t range_count;
};

static uint64_t draw(uint64_t below)
{
    return random_below(&sim.past->random, below);
}

static void add(struct digest *self, uint32_t key, uint64_t number, uint64_t time, bool deleted, uint32_t crc)
{
    const uint64_t words[5] = {key, number, time, deleted, deleted ? 0 : crc};
    self->count++;
    self->sum += (uint64_t)crc32c(words, sizeof(words)) * UINT64_C(0x9e3779b97f4a7c15);
}

static void later(void (*run)(struct sim_event *event))
{
    if (!sim.ending)
        sim_after(1 + draw(300 * NS_PER_MS), run, NULL);
}

/* ---- The way back ---- */

static void restore(struct sim_event *event);
static void range(struct sim_event *event);

static void read_back(void *arg, const struct sluice_answer *answer)
{
    const struct sluice_version *wanted = arg;
    if (answer->status == SLUICE_NOT_FOUND ||
        (answer->status == SLUICE_OK && answer->objects[0].version != wanted->version))
        sim_fail("a follower read does not show version %llu of %s, which its client has restored",
                 (unsigned long long)wanted->version, wanted->key);
}

/* Followers may not have applied the restore yet. */
static void read_from_followers(struct sim_past *self)
{
    for (uint32_t i = 0; i < OLD_KEYS; i++) {
        struct sluice_version *version = &self->versions[self->taken - 1 - i];
        const struct sluice_get get = {.call = {.timeout_ms = CALL_MS},
                                       .key = version->key,
                                       .key_size = version->key_size,
                                       .at_ns = version->time_ns,
                                       .stable = true};
        sluice_get(self->user->client, &get, read_back, version);
    }
}

static void restored(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status == SLUICE_CONFLICT)
        sim_fail("a backup is not taken back: %s", answer->detail);
    if (answer->status == SLUICE_OK) {
        sim.past->taken += sim.past->part;
        sim.past->part = 0;
    }
    sim.past->restored = sim.past->taken == OLD_COUNT;
    sim.totals.restores += sim.past->restored;
    if (answer->status == SLUICE_OK && !sim.ending)
        read_from_followers(sim.past);
    later(sim.past->restored ? range : restore);
}

/* One node hears nothing from its peers, so it misses the restore. Its clients still reach it. */
static void isolate_a_node(void)
{
    if (sim.healing || sim.memory_only || sim.node_count < 3)
        return;
    uint32_t isolated = 1 + (uint32_t)draw(sim.node_count);
    for (uint32_t from = 1; from <= sim.node_count; from++)
        for (uint32_t to = 1; to <= sim.node_count; to++)
            sim.cut[from][to] = from != to && (from == isolated || to == isolated);
}

static void restore(struct sim_event *event)
{
    struct sim_past *self = sim.past;
    const struct sluice_call call = {.timeout_ms = CALL_MS, .admin = true};
    free(event);
    if (self->user->client == NULL || sim.ending)
        return;
    if (self->part == 0)
        self->part = sim.healing || draw(6) == 0 ? OLD_COUNT - self->taken : OLD_KEYS;
    isolate_a_node();
    sim.user = self->user;
    sluice_restore(self->user->client, &call, self->versions + self->taken, self->part, restored, NULL);
    sim.user = NULL;
    sim_user_turn(self->user);
}

static void make_backup(struct sim_past *self)
{
    static const char value[] = "what was";
    for (uint32_t i = 0; i < OLD_COUNT; i++) {
        uint32_t key = i % OLD_KEYS, number = i / OLD_KEYS + 1;
        bool deleted = number == 3;
        snprintf(self->names[key], sizeof(self->names[key]), "old%u", key);
        self->versions[i] = (struct sluice_version){.key = self->names[key],
                                                    .key_size = 4,
                                                    .data = value,
                                                    .data_size = deleted ? 0 : number,
                                                    .version = number,
                                                    .time_ns = OLD_NS + i * NS_PER_S,
                                                    .object_time_ns = OLD_NS + i * NS_PER_S,
                                                    .deleted = deleted};
    }
}

static struct digest old_between(const struct range *range)
{
    struct digest digest = {0};
    for (uint32_t i = 0; i < OLD_COUNT; i++) {
        const struct sluice_version *version = &sim.past->versions[i];
        if (version->time_ns >= range->from && version->time_ns <= range->to)
            add(&digest, i % OLD_KEYS, version->version, version->time_ns, version->deleted,
                crc32c(version->data, version->data_size));
    }
    return digest;
}

/* ---- Ranges ---- */

static void ask(const char *cursor);

static void check_old(const struct range *range)
{
    const struct digest wanted = old_between(range);
    if (wanted.count != range->shown.count || wanted.sum != range->shown.sum)
        sim_fail("of %llu versions that were restored a range shows %llu, or others", (unsigned long long)wanted.count,
                 (unsigned long long)range->shown.count);
}

static void came(void *arg, const struct sluice_answer *answer)
{
    struct sim_past *self = sim.past;
    (void)arg;
    if (answer->status == SLUICE_GONE)
        sim_fail("a range hears that something has gone, and all is kept");
    if (answer->status != SLUICE_OK) {
        later(range);
        return;
    }
    self->now.to = answer->at_ns;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (object->time_ns < self->last || object->time_ns < self->now.from || object->time_ns > self->now.to)
            sim_fail("a range shows version %llu of %.*s out of its order", (unsigned long long)object->version,
                     (int)object->key_size, object->key);
        self->last = object->time_ns;
        add(&self->now.shown, (uint32_t)(object->key[object->key_size - 1] - '0'), object->version, object->time_ns,
            object->deleted, crc32c(object->data, object->data_size));
    }
    sim.totals.ranged += answer->object_count;
    if (answer->cursor != NULL) {
        ask(answer->cursor);
        return;
    }
    if (self->of_old)
        check_old(&self->now);
    else if (self->range_count < RANGES_MAX)
        self->ranges[self->range_count++] = self->now;
    later(range);
}

static void ask(const char *cursor)
{
    struct sim_past *self = sim.past;
    const struct sluice_range request = {.call = {.timeout_ms = CALL_MS},
                                         .prefix = self->of_old ? "old" : "key",
                                         .prefix_size = 3,
                                         .time_from_ns = self->now.from,
                                         .time_to_ns = self->now.to,
                                         .limit = 1 + (uint32_t)draw(60),
                                         .cursor = cursor,
                                         .values = true};
    sluice_range(self->user->client, &request, came, NULL);
}

static void range(struct sim_event *event)
{
    struct sim_past *self = sim.past;
    free(event);
    if (self->user->client == NULL || sim.ending)
        return;
    uint64_t now = sim_realtime(&sim.nodes[1]);
    self->of_old = draw(4) == 0;
    self->now = (struct range){0};
    self->last = 0;
    if (draw(2) == 0)
        self->now.from = self->of_old ? OLD_NS + draw(OLD_COUNT * NS_PER_S) : now - draw(5 * NS_PER_S);
    if (draw(2) == 0)
        self->now.to = now - draw(NS_PER_S);
    if (self->now.to != 0 && self->now.to < self->now.from)
        self->now.to = self->now.from;
    sim.user = self->user;
    ask(NULL);
    sim.user = NULL;
    sim_user_turn(self->user);
}

/* ---- Beginning and end ---- */

void sim_past_start(void)
{
    /* Of the seed alone, so that other runs are what they were. What a range shows is judged by whole histories. */
    if (sim.seed % 16 != 9 || sim.user_count == 0 || sim.retains)
        return;
    sim.past = calloc(1, sizeof(*sim.past));
    ASSERT(sim.past != NULL);
    random_seed(&sim.past->random, sim.seed ^ UINT64_C(0x70617374));
    sim.past->user = &sim.users[0];
    make_backup(sim.past);
    later(restore);
}

void sim_check_past(void)
{
    const struct sim_past *self = sim.past;
    if (self == NULL)
        return;
    if (!self->restored)
        sim_fail("liveness: a backup was not taken back, long after the last fault");
    for (uint32_t i = 0; i < self->range_count; i++) {
        const struct range *range = &self->ranges[i];
        struct digest wanted = {0};
        for (uint32_t key = 0; key < SIM_KEYS; key++)
            for (size_t n = 0; n < sim.models[key].count; n++) {
                const struct sim_state *state = &sim.models[key].states[n];
                if (state->time >= range->from && state->time <= range->to)
                    add(&wanted, key, n + 1, state->time, state->version == SIM_CUT_DELETED, state->crc);
            }
        if (wanted.count != range->shown.count || wanted.sum != range->shown.sum)
            sim_fail("a range from %llu to %llu showed %llu versions, and by the log there were %llu, or others",
                     (unsigned long long)range->from, (unsigned long long)range->to,
                     (unsigned long long)range->shown.count, (unsigned long long)wanted.count);
    }
}

void sim_past_free(void)
{
    free(sim.past);
    sim.past = NULL;
}
