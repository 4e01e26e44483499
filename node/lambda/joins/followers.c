#include "node/lambda/joins/followers.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "node/lambda/joins/follower__.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/text/fnv.h"

struct thread {
    struct follower follower;
    struct thread *next;
    pthread_t id;
    atomic_bool ended;
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    uint64_t stamp;
    char *map_text; /* which the thread parses */
};

struct followers {
    struct inner *inner;
    struct thread *threads;
    uint64_t map_epoch; /* that the threads follow; 0: none */
    bool is_settled;    /* each lambda of that map has its thread, and no other thread is left */
};

enum sluice_status followers_create(struct inner *inner, struct followers **out)
{
    *out = calloc(1, sizeof(**out));
    if (*out == nullptr)
        return SLUICE_MEMORY;
    (*out)->inner = inner;
    return SLUICE_OK;
}

static void *work(void *arg)
{
    struct thread *self = arg;
    struct follower *follower = &self->follower;
    char error[256];
    (void)pthread_setname_np(pthread_self(), "follower");
    if (map_parse(self->map_text, strlen(self->map_text), &follower->map, error) == SLUICE_OK) {
        follower->lambda = map_lambda_find(follower->map, self->name);
        follower__run(follower);
        map_destroy(follower->map);
    }
    atomic_store(&self->ended, true);
    return nullptr;
}

static void stop(struct thread *thread)
{
    atomic_store(&thread->follower.stop, true);
    sem_post(&thread->follower.wake);
}

static void release(struct followers *self, struct thread *thread)
{
    LL_DELETE(self->threads, thread);
    (void)pthread_join(thread->id, nullptr);
    sem_destroy(&thread->follower.wake);
    free(thread->map_text);
    free(thread);
}

void followers_destroy(struct followers *self)
{
    for (struct thread *each = self != nullptr ? self->threads : nullptr; each != nullptr; each = each->next)
        stop(each);
    while (self != nullptr && self->threads != nullptr)
        release(self, self->threads);
    free(self);
}

/* Until a replacing backfill has ended, its keys also have results that it will take back. */
static bool awaits_backfill(const struct map *map, const struct map_lambda *lambda)
{
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct map_background *backfill = &map->lambdas[i].background;
        while (backfill != nullptr && !replace_is_pending(backfill))
            backfill = backfill->next;
        if (backfill == nullptr)
            continue;
        bool reached[STAGES_LAMBDAS_MAX] = {};
        joins_reached(map, &map->lambdas[i], reached);
        if (reached[lambda - map->lambdas])
            return true;
    }
    return false;
}

/* Changes with what a thread takes from the map. 0: the lambda needs none now. */
static uint64_t stamp_of(const struct map *map, const struct map_lambda *lambda)
{
    if (lambda == nullptr || !lambda->enabled)
        return 0;
    json_auto_t *keys = joins_watched(map, lambda);
    if ((keys == nullptr && json_object_get(lambda->joins, "removed") == nullptr) || awaits_backfill(map, lambda))
        return 0;
    const struct map_timing timing = follower__timing(map, lambda);
    json_auto_t *facts =
        json_pack("[O?, o?, O, I, b, I, I, I]", keys, follower__reached(map, lambda), lambda->joins,
                  (json_int_t)timing.lateness_ns, timing.sources != nullptr, (json_int_t)lambda->version,
                  (json_int_t)lambda->identity, (json_int_t)map->history.id);
    char *text = json_dumps(facts, JSON_COMPACT);
    uint64_t stamp = fnv1a(FNV_BASIS, text, text != nullptr ? strlen(text) : 0);
    free(text);
    return stamp | 1;
}

static bool start(struct followers *self, const struct map *map, const struct map_lambda *lambda, uint64_t stamp)
{
    struct thread *thread = calloc(1, sizeof(*thread));
    if (thread == nullptr)
        return false;
    thread->follower.inner = self->inner;
    thread->follower.map_epoch = map->epoch;
    thread->stamp = stamp;
    thread->map_text = map_format(map);
    memcpy(thread->name, lambda->name, strlen(lambda->name) + 1);
    sem_init(&thread->follower.wake, 0, 0);
    if (thread->map_text == nullptr || pthread_create(&thread->id, nullptr, work, thread) != 0) {
        sem_destroy(&thread->follower.wake);
        free(thread->map_text);
        free(thread);
        return false;
    }
    LL_PREPEND(self->threads, thread);
    return true;
}

static bool has_thread(const struct followers *self, const char *name)
{
    for (const struct thread *each = self->threads; each != nullptr; each = each->next)
        if (!atomic_load(&each->follower.stop) && strcmp(each->name, name) == 0)
            return true;
    return false;
}

/* Two followers of one lambda only repeat more runs, so a new one does not wait for its predecessor. */
static bool follow_map(struct followers *self, const struct map *map)
{
    bool is_complete = true;
    for (struct thread *each = self->threads; each != nullptr; each = each->next)
        if (map == nullptr || stamp_of(map, map_lambda_find(map, each->name)) != each->stamp)
            stop(each);
        else
            atomic_store(&each->follower.map_epoch, map->epoch);
    for (size_t i = 0; map != nullptr && i < map->lambda_count; i++) {
        const uint64_t stamp = has_thread(self, map->lambdas[i].name) ? 0 : stamp_of(map, &map->lambdas[i]);
        is_complete &= stamp == 0 || start(self, map, &map->lambdas[i], stamp);
    }
    return is_complete;
}

void followers_round(struct followers *self, const struct map *map)
{
    const uint64_t epoch = map != nullptr ? map->epoch : 0;
    if (epoch == self->map_epoch && self->is_settled)
        return;
    if (epoch != self->map_epoch && follow_map(self, map))
        self->map_epoch = epoch;
    self->is_settled = true;
    for (struct thread *each = self->threads, *next; each != nullptr; each = next) {
        next = each->next;
        if (atomic_load(&each->ended))
            release(self, each);
        else if (atomic_load(&each->follower.stop))
            self->is_settled = false;
    }
}
