/* Pins, and the order in which a backup reads the pools and releases them. */
#include <stdlib.h>

#include "client/admin/retained.h"
#include "client/control__.h"
#include "client/objects/gaps__.h"
#include "protocol/retained.h"

#define RANK_STATE      1U /* the state of lambdas precedes all pools */
#define RANK_VOLATILE   (UINT64_C(1) << 32)
#define RANK_PERSISTENT (UINT64_C(2) << 32)

struct sluice__pin {
    struct job *life; /* ends when the client is closed; then NULL */
    uint64_t time_ns;
    uint64_t first; /* the rank of the first pool that is still needed */
    struct timer renewal;
};

/* One command to the shards of the pools with ranks from `first` up to but excluding `end`. */
struct pin_job {
    struct job job;
    struct orders orders;
    struct wire_retain command;
    uint64_t time_ns, first, end;
    bool gone;
};

/* --- Pools --- */

/* 0: no backup reads it. */
static uint64_t rank_of(const struct map_pool *pool)
{
    if (pool == NULL || pool->state != MAP_POOL_LIVE || pool->kind == MAP_POOL_TRIGGER || pool->shard_count == 0)
        return 0;
    if (run_is_internal_pool(pool->prefix))
        return strcmp(pool->prefix, RUN_STATE_POOL) == 0 ? RANK_STATE : 0;
    return (pool->kind == MAP_POOL_VOLATILE ? RANK_VOLATILE : RANK_PERSISTENT) + pool->shards[0];
}

static const struct map_pool *find_pool(const struct map *map, uint32_t number)
{
    const struct map_shard *shard = map == NULL || number == 0 ? NULL : map_shard_find(map, number);
    return shard == NULL ? NULL : &map->pools[shard->pool];
}

uint32_t sluice__backup_pool_after(const struct sluice_client *client, uint32_t pool)
{
    const struct map *map = client->map;
    uint64_t after = pool == 0 ? RANK_STATE : rank_of(find_pool(map, pool)), next = 0;
    for (size_t i = 0; map != NULL && after != 0 && i < map->pool_count; i++) {
        uint64_t rank = rank_of(&map->pools[i]);
        if (rank > after && (next == 0 || rank < next))
            next = rank;
    }
    return (uint32_t)next;
}

const char *sluice__pool_prefix(const struct sluice_client *client, uint32_t pool)
{
    const struct map_pool *found = find_pool(client->map, pool);
    return found != NULL ? found->prefix : "";
}

uint64_t sluice__pool_created_ns(const struct sluice_client *client, uint32_t pool)
{
    const struct map_pool *found = find_pool(client->map, pool);
    return found != NULL ? found->live_ns : 0;
}

/* --- Commands --- */

static void deinit(struct job *job)
{
    orders__drop(&((struct pin_job *)job)->orders);
}

static void finish(struct pin_job *self)
{
    if (self->gone)
        job__fail(&self->job, SLUICE_GONE, "retention has already removed versions of that time");
    else
        job__answer_json(&self->job, SLUICE_OK, "", "{}");
}

/* A shard that takes no pin, for example on a full disk, can still be read. Its pages say that they are not held. */
static void on_reply(struct ask *ask, const struct reply *reply)
{
    struct pin_job *self = ask->owner;
    self->gone |= reply->status == SLUICE_GONE;
    if (orders__answered(&self->orders))
        finish(self);
}

static void send_orders(struct job *job)
{
    struct pin_job *self = (struct pin_job *)job;
    const struct map *map = job->client->map;
    for (size_t i = 0; i < map->shard_count; i++) {
        const struct map_pool *pool = &map->pools[map->shards[i].pool];
        if (rank_of(pool) >= self->first && rank_of(pool) < self->end && gaps__possible(pool) &&
            !orders__add(&self->orders, job, wire_retain_command(&self->command, NULL, &self->time_ns),
                         map->shards[i].id, on_reply)) {
            job__fail(job, SLUICE_MEMORY, "no memory for the request");
            return;
        }
    }
    if (self->orders.count == 0)
        finish(self);
    else
        orders__start(&self->orders);
}

static void send_command(const struct sluice__pin *pin, const struct sluice_call *call, uint8_t kind, uint16_t flags,
                         uint64_t end, sluice_done done, void *arg)
{
    struct pin_job *self = job__create(pin->life->client, sizeof(*self), call, done, arg, deinit);
    if (self == NULL)
        return;
    self->job.admin = true;
    self->command = (struct wire_retain){.version = 1, .kind = kind, .flags = flags, .hold_count = 1};
    self->time_ns = pin->time_ns;
    self->first = pin->first;
    self->end = end;
    job__later(&self->job, send_orders);
}

/* --- Pins --- */

static void renew(struct timer *timer)
{
    struct sluice__pin *self = LIST__OF(timer, struct sluice__pin, renewal);
    timer__set(&self->life->client->timers, timer, clock_monotonic_ns() + PIN_RENEW_MS * NS_PER_MS);
    send_command(self, &(struct sluice_call){0}, WIRE_RETAIN_PIN, WIRE_PIN_HISTORY | WIRE_PIN_RENEW, UINT64_MAX,
                 job__nothing, NULL);
}

static void on_end(void *arg, const struct sluice_answer *answer)
{
    struct sluice__pin *self = arg;
    (void)answer;
    timer__stop(&self->life->client->timers, &self->renewal);
    self->life = NULL;
}

struct sluice__pin *sluice__pin_create(struct sluice_client *client, uint64_t time_ns)
{
    struct sluice__pin *self = malloc(sizeof(*self));
    struct job *life =
        self == NULL ? NULL : job__create(client, sizeof(*life), &(struct sluice_call){0}, job__nothing, self, NULL);
    if (life == NULL) {
        free(self);
        return NULL;
    }
    life->done = on_end;
    *self = (struct sluice__pin){.life = life, .time_ns = time_ns, .first = RANK_STATE, .renewal.fire = renew};
    timer__set(&client->timers, &self->renewal, clock_monotonic_ns());
    return self;
}

void sluice__pin_destroy(struct sluice__pin *self)
{
    if (self != NULL && self->life != NULL)
        job__answer_json(self->life, SLUICE_OK, "", "{}");
    free(self);
}

void sluice__pin_place(struct sluice__pin *self, const struct sluice_call *call, sluice_done done, void *arg)
{
    timer__set(&self->life->client->timers, &self->renewal, clock_monotonic_ns() + PIN_RENEW_MS * NS_PER_MS);
    send_command(self, call, WIRE_RETAIN_PIN, WIRE_PIN_HISTORY, UINT64_MAX, done, arg);
}

void sluice__pin_advance(struct sluice__pin *self, uint32_t pool)
{
    if (self == NULL || self->life == NULL)
        return;
    uint64_t first = pool == 0 ? UINT64_MAX : rank_of(find_pool(self->life->client->map, pool));
    if (first <= self->first)
        return;
    send_command(self, &(struct sluice_call){0}, WIRE_RETAIN_UNPIN, 0, first, job__nothing, NULL);
    self->first = first;
}

/* --- The pins of a shard --- */

void sluice__pins_of(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                     sluice_done done, void *arg)
{
    struct single_job *self = job__single(client, call, done, arg);
    if (self == NULL)
        return;
    job__ask(&self->job, &self->ask, WIRE_PINS, job__pass_reply);
    self->ask.target = ASK_KEY;
    self->ask.key = key;
    self->ask.key_size = key_size;
    ask__start(&self->ask);
}
