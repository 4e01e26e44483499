#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/event_time/backdated.h"
#include "tests/sim/sim.h"
#include "tests/sim/workloads/delivered.h"
#include "tests/sim/workloads/quotas.h"

#define CALL_MS     1500u
#define PATIENCE_NS (4 * NS_PER_S)

static void begin(struct sim_event *event);
static void send_now(struct sim_user *user);

size_t sim_key_name(uint32_t key, char out[16])
{
    return (size_t)snprintf(out, 16, "key%s%u", sim_has_quota() ? "/" : "", key);
}

/* The number of a key of ours; SIM_KEYS: it is none. */
uint32_t sim_key_number(const char *key, size_t size)
{
    size_t at = sim_has_quota() ? 4 : 3;
    return size == at + 1 && memcmp(key, "key/", at) == 0 && key[at] >= '0' && key[at] < '0' + SIM_KEYS
               ? (uint32_t)(key[at] - '0')
               : SIM_KEYS;
}

/* ---- The client's turn ---- */

static void wake(struct sim_event *event)
{
    struct sim_user *user = event->arg;
    if (user->client != NULL && user->wake_at == event->time) {
        user->wake_at = 0;
        sim_user_turn(user);
    }
    free(event);
}

void sim_user_turn(struct sim_user *user)
{
    if (user->client == NULL)
        return;
    if (user->in_turn) {
        user->again = true;
        return;
    }
    user->in_turn = true;
    sim.user = user;
    do {
        user->again = false;
        sluice_process(user->client);
    } while (user->again || !sluice_arm(user->client));
    sim.user = NULL;
    user->in_turn = false;
    uint64_t timeout = sluice_timeout_ns(user->client);
    if (timeout == UINT64_MAX)
        return;
    uint64_t at = sim.now + (timeout == 0 ? 1 : timeout);
    if (user->wake_at == 0 || at < user->wake_at) {
        user->wake_at = at;
        sim_after(at - sim.now, wake, user);
    }
}

/* ---- Operations ---- */

static void end(struct sim_user *user, bool answered)
{
    struct sim_operation *all[2] = {user->now, user->pair};
    for (int i = 0; i < 2 && all[i] != NULL; i++) {
        all[i]->ended = answered ? sim.now : 0;
        all[i]->failed = user->now->failed;
        all[i]->provisional = user->now->provisional;
        sim_note(all[i]);
    }
    free(user->now);
    free(user->pair);
    user->now = user->pair = NULL;
    sim_after(random_below(&sim.random, 20 * NS_PER_MS), begin, user);
}

static uint64_t number_of(const struct sluice_object *object)
{
    return sim_meaning(object->data, object->data_size);
}

/* Every third write has a label, whose length follows from the write's number. Returns the size. */
static size_t labels_of(uint64_t number, char out[SLUICE_LABELS_BYTES_MAX])
{
    return number % 3 != 0 ? 0
                           : (size_t)snprintf(out, SLUICE_LABELS_BYTES_MAX, "n=%0*llu\n", (int)(number * 37 % 1000),
                                              (unsigned long long)number);
}

/* A write's response has its own labels. Any other version has none, or those of some write, which a patch has kept. */
static void check_labels(const struct sim_operation *now, const struct sluice_object *object, bool written)
{
    char expected[SLUICE_LABELS_BYTES_MAX];
    size_t size = written && now->kind != SIM_DELETE ? labels_of(now->value, expected) : 0;
    if (size == 0 && object->labels_size > 2)
        size = labels_of(strtoull(object->labels + 2, NULL, 10), expected);
    if (size != object->labels_size || (size > 0 && memcmp(expected, object->labels, size) != 0))
        sim_fail("version %llu of key %u has the wrong labels", (unsigned long long)object->version, now->key);
}

static void take_object(struct sim_operation *now, const struct sluice_object *object)
{
    now->version = object->version;
    now->time = object->time_ns;
    now->deleted = object->deleted;
    if (now->kind >= SIM_GET)
        now->value = number_of(object);
}

static void again(struct sim_event *event)
{
    struct sim_user *user = event->arg;
    if (user->client != NULL && user->now != NULL) {
        user->now->repeated = true;
        sim.totals.repeated++;
        send_now(user);
    }
    free(event);
}

static void done(void *arg, const struct sluice_answer *answer)
{
    struct sim_user *user = arg;
    struct sim_operation *now = user->now;
    bool writes = now->kind <= SIM_DELETE;
    switch (answer->status) {
    case SLUICE_OK:
        if (answer->object_count != (user->pair == NULL ? 1 : 2))
            sim_fail("user %u was answered with %zu objects", user->id, answer->object_count);
        check_labels(now, &answer->objects[0], writes);
        take_object(now, &answer->objects[0]);
        if (user->pair != NULL)
            take_object(user->pair, &answer->objects[1]);
        now->provisional = writes && !sim.memory_only && !answer->durable;
        now->seen = true;
        break;
    case SLUICE_NOT_FOUND:
        now->failed = writes;
        now->seen = true;
        break;
    case SLUICE_DELETED:
    case SLUICE_CONDITION_FAILED:
        now->failed = writes;
        now->seen = answer->object_count == 1;
        if (now->seen)
            take_object(now, &answer->objects[0]);
        now->deleted = !writes;
        break;
    case SLUICE_GONE:
        /* A write that was repeated, and what it made the first time is no longer kept. */
        if (!sim.retains)
            sim_fail("user %u hears that something has gone, and all is kept", user->id);
        end(user, false);
        return;
    case SLUICE_OUTCOME_UNKNOWN:
        if (user->idempotency[0] != '\0' && sim.now < user->patience_until) {
            /* What a user does: the same request with the same key. It must not be applied twice. */
            sim_after(random_below(&sim.random, 300 * NS_PER_MS), again, user);
            return;
        }
        end(user, false);
        return;
    default:
        /* The promise is that nothing was applied, unless an earlier attempt with the same key may have been. */
        now->failed = writes;
        end(user, writes && !now->repeated);
        return;
    }
    end(user, true);
}

/* The texts that an operation of libsluice borrows. */
struct texts {
    char key[16], value[SIM_TEXT_BYTES], labels[SLUICE_LABELS_BYTES_MAX];
};

static struct sluice_operation operation_of(const struct sim_operation *now, struct texts *texts)
{
    size_t size = now->kind == SIM_DELETE ? 0 : sim_text(now->value, texts->value);
    unsigned codec = now->kind == SIM_PUT_IF ? sim_patch(now->value, texts->value, &size) : 0;
    return (struct sluice_operation){
        .kind = now->kind == SIM_DELETE ? SLUICE_DELETE
                : codec != 0            ? SLUICE_PATCH
                                        : SLUICE_PUT,
        .codec = (enum sluice_codec)codec,
        .key = texts->key,
        .key_size = sim_key_name(now->key, texts->key),
        .data = texts->value,
        .data_size = size,
        /* The model is a register, so its puts become current as copies do. delayed.c has the others. */
        .if_version = now->kind == SIM_PUT && now->object_time != 0 ? WIRE_PUT_CURRENT : now->condition,
        .if_match = now->kind == SIM_PUT_IF && now->condition != 0,
        .if_absent = now->kind == SIM_PUT_ABSENT,
        .has_object_time = now->object_time != 0,
        .object_time_ns = now->object_time,
        .labels = texts->labels,
        .labels_size = now->kind == SIM_DELETE ? 0 : labels_of(now->value, texts->labels),
    };
}

static void send_write(struct sim_user *user)
{
    struct texts texts[2];
    struct sluice_operation operations[2] = {operation_of(user->now, &texts[0])};
    if (user->pair != NULL)
        operations[1] = operation_of(user->pair, &texts[1]);
    const struct sluice_write write = {
        .call = {.timeout_ms = CALL_MS},
        .operations = operations,
        .operation_count = user->pair == NULL ? 1 : 2,
        .idempotency_key = user->idempotency[0] == '\0' ? NULL : user->idempotency,
        .idempotency_key_size = strlen(user->idempotency),
        .ack_delivered = sim_delivered_asks(user->now),
    };
    sluice_write(user->client, &write, done, user);
}

static void send_read(struct sim_user *user)
{
    char key[16];
    const struct sluice_get get = {
        .call = {.timeout_ms = CALL_MS},
        .key = key,
        .key_size = sim_key_name(user->now->key, key),
        .at_ns = user->now->kind == SIM_GET_AT ? user->now->at : 0,
    };
    sluice_get(user->client, &get, done, user);
}

static void send_now(struct sim_user *user)
{
    sim.user = user;
    if (user->now->kind <= SIM_DELETE)
        send_write(user);
    else
        send_read(user);
    sim.user = NULL;
    sim_user_turn(user);
}

/* ---- Snapshots: one cut over all shards ---- */

/* A snapshot of now is a linearizable read of each of its keys, and one of the past as well. */
static void note_reads(const struct sim_operation *now, uint64_t at, const struct sluice_object *object, uint32_t key)
{
    struct sim_operation read = {
        .client = now->client, .key = key, .started = now->started, .ended = sim.now, .at = at, .seen = true};
    take_object(&read, object);
    read.group = sim_group_of_key(key);
    read.kind = SIM_GET;
    read.value = number_of(object);
    if (now->at == 0)
        sim_note(&read);
    read.kind = SIM_GET_AT;
    sim_note(&read);
}

static void cut_done(void *arg, const struct sluice_answer *answer)
{
    struct sim_user *user = arg;
    struct sim_operation *now = user->now;
    if (answer->status == SLUICE_OK) {
        sim_cut_take(answer, user->by_prefix);
        for (size_t i = 0; i < answer->object_count; i++) {
            const struct sluice_object *object = &answer->objects[i];
            if (!object->deleted)
                note_reads(now, answer->at_ns, object, sim_key_number(object->key, object->key_size));
        }
    }
    free(now);
    user->now = NULL;
    sim_after(random_below(&sim.random, 20 * NS_PER_MS), begin, user);
}

static void send_snapshot(struct sim_user *user)
{
    char names[SIM_KEYS][16];
    const char *keys[SIM_KEYS];
    size_t sizes[SIM_KEYS];
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        sizes[key] = sim_key_name(key, names[key]);
        keys[key] = names[key];
    }
    const char *prefix = "key";
    const size_t prefix_size = 3;
    user->by_prefix = random_below(&sim.random, 2) == 0;
    const struct sluice_snapshot snapshot = {.call = {.timeout_ms = CALL_MS},
                                             .keys = keys,
                                             .key_sizes = sizes,
                                             .key_count = user->by_prefix ? 0 : SIM_KEYS,
                                             .prefixes = &prefix,
                                             .prefix_sizes = &prefix_size,
                                             .prefix_count = user->by_prefix,
                                             .at_ns = user->now->at};
    sim.user = user;
    sluice_snapshot(user->client, &snapshot, cut_done, user);
    sim.user = NULL;
    sim_user_turn(user);
}

/* A put becomes a batch of two where another key lives in the same shard: one entry, one revision. */
static void make_pair(struct sim_user *user)
{
    uint32_t key = (uint32_t)random_below(&sim.random, SIM_KEYS);
    if (user->now->kind != SIM_PUT || key == user->now->key || sim_group_of_key(key) != user->now->group)
        return;
    user->pair = malloc(sizeof(*user->pair));
    ASSERT(user->pair != NULL);
    *user->pair = *user->now;
    user->pair->key = key;
    user->pair->value = ++sim.values;
    sim.totals.batches++;
}

static void begin(struct sim_event *event)
{
    struct sim_user *user = event->arg;
    free(event);
    if (user->client == NULL || sim.ending)
        return;
    if (sim.now < sim.quiet_until) {
        sim_after(sim.quiet_until - sim.now, begin, user);
        return;
    }
    sim_sensors_turn(user);
    user->now = sim_operation_draw(SIM_CLIENTS_MAX + user->id);
    user->now->object_time = sim_sensor_time();
    user->patience_until = sim.now + PATIENCE_NS;
    user->idempotency[0] = '\0';
    if (random_below(&sim.random, 2) == 0)
        snprintf(user->idempotency, sizeof(user->idempotency), "key-%u-%llu", user->id,
                 (unsigned long long)++sim.numbers);
    if (random_below(&sim.random, 8) == 0) {
        user->now->kind = SIM_GET;
        user->now->at = random_below(&sim.random, 2) == 0 ? 0 : user->now->at;
        send_snapshot(user);
    } else {
        make_pair(user);
        send_now(user);
    }
}

void sim_user_open(struct sim_user *user)
{
    const char *nodes[] = {"tcp:node:1", "tcp:node:2", "tcp:node:3", "tcp:node:4", "tcp:node:5"};
    const struct sluice_options options = {.size = sizeof(options), .nodes = nodes, .node_count = sim.node_count};
    user->wake_at = 0;
    sim.user = user;
    if (sluice_open(&options, &user->client) != SLUICE_OK)
        sim_fail("no memory");
    sim.user = NULL;
}

void sim_user_close(struct sim_user *user)
{
    struct sluice_client *client = user->client;
    user->client = NULL;
    sim.user = user;
    if (client != NULL)
        sluice_close(client);
    sim.user = NULL;
}

void sim_users_start(void)
{
    for (uint32_t i = 0; i < sim.user_count; i++) {
        struct sim_user *user = &sim.users[i];
        user->id = i;
        user->skew_ns = (int64_t)random_below(&sim.random, 20 * NS_PER_S) - (int64_t)(10 * NS_PER_S);
        sim_user_open(user);
        sim_watch_start(user);
        sim_after(random_below(&sim.random, 50 * NS_PER_MS), begin, user);
        sim_user_turn(user);
    }
}

void sim_users_free(void)
{
    for (uint32_t i = 0; i < SIM_USERS_MAX; i++) {
        struct sim_user *user = &sim.users[i];
        struct sim_operation *now = user->now;
        if (user->client == NULL)
            continue;
        sim.ending = true;
        sim_user_close(user);
        if (user->now == now) {
            free(now);
            free(user->pair);
        }
    }
}
