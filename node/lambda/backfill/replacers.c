#include "node/lambda/backfill/replacers.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/random.h"
#include "node/lambda/backfill/replacer__.h"
#include "protocol/text/fnv.h"

#define RESTART_NS (20 * NS_PER_MS)

struct thread {
    struct replacer replacer;
    struct thread *next;
    pthread_t id;
    atomic_bool ended;
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    uint64_t stamp;
    char *map_text; /* which the thread parses */
};

struct replacers {
    struct inner *inner;
    struct thread *threads;
    uint64_t map_epoch; /* that the threads follow; 0: none */
    uint64_t due_ns;    /* when to look again although the map is the same; 0: never */
};

enum sluice_status replacers_create(struct inner *inner, struct replacers **out)
{
    *out = calloc(1, sizeof(**out));
    if (*out == NULL)
        return SLUICE_MEMORY;
    (*out)->inner = inner;
    return SLUICE_OK;
}

static void *work(void *arg)
{
    struct thread *self = arg;
    struct replacer *replacer = &self->replacer;
    char error[256];
    if (map_parse(self->map_text, strlen(self->map_text), &replacer->map, error) == SLUICE_OK) {
        replacer->lambda = map_lambda_find(replacer->map, self->name);
        replacer__run(replacer);
        map_destroy(replacer->map);
    }
    atomic_store(&self->ended, true);
    return NULL;
}

static void release(struct thread **link)
{
    struct thread *thread = *link;
    ASSERT(atomic_load(&thread->ended) || atomic_load(&thread->replacer.stop)); /* or the join would not return */
    *link = thread->next;
    (void)pthread_join(thread->id, NULL);
    free(thread->map_text);
    free(thread);
}

void replacers_destroy(struct replacers *self)
{
    for (struct thread *each = self != NULL ? self->threads : NULL; each != NULL; each = each->next)
        atomic_store(&each->replacer.stop, true);
    while (self != NULL && self->threads != NULL)
        release(&self->threads);
    free(self);
}

static bool has_pending(const struct map_lambda *lambda)
{
    for (const struct map_background *each = &lambda->background; each != NULL; each = each->next)
        if (replace_is_pending(each))
            return true;
    return false;
}

/* Changes with what a phase has taken from the map. 0: the lambda has no phase that could go on now. */
static uint64_t stamp_of(const struct map *map, const struct map_lambda *lambda)
{
    if (map->level < RUN_REVISIONS_LEVEL || lambda == NULL || !lambda->enabled ||
        !replace_is_pending(&lambda->background))
        return 0;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        if (lambda->background.replace.phase == REPLACE_WAITING && each != lambda && has_pending(each) &&
            stages_reaches(map, each, lambda) && !stages_reaches(map, lambda, each))
            return 0;
    char *outputs = json_dumps(lambda->outputs, JSON_COMPACT);
    uint64_t stamp = fnv1a(FNV_BASIS, outputs, outputs != NULL ? strlen(outputs) : 0);
    free(outputs);
    const uint64_t numbers[] = {lambda->background.started_ns, lambda->background.replace.phase, lambda->version};
    uint8_t bytes[sizeof(numbers)];
    memcpy(bytes, numbers, sizeof(bytes));
    return fnv1a(stamp, bytes, sizeof(bytes)) | 1;
}

static bool start(struct replacers *self, const struct map *map, const struct map_lambda *lambda, uint64_t stamp)
{
    struct thread *thread = calloc(1, sizeof(*thread));
    if (thread == NULL)
        return false;
    thread->replacer.inner = self->inner;
    thread->replacer.client = random_os() | 1;
    thread->stamp = stamp;
    thread->map_text = map_format(map);
    memcpy(thread->name, lambda->name, strlen(lambda->name) + 1);
    if (thread->map_text == NULL || pthread_create(&thread->id, NULL, work, thread) != 0) {
        free(thread->map_text);
        free(thread);
        return false;
    }
    thread->next = self->threads;
    self->threads = thread;
    return true;
}

static bool has_thread(const struct replacers *self, const char *name)
{
    for (const struct thread *each = self->threads; each != NULL; each = each->next)
        if (strcmp(each->name, name) == 0)
            return true;
    return false;
}

/* A lambda's next thread starts only when the last one has ended, so that no retraction overtakes a run. */
void replacers_round(struct replacers *self, const struct map *map)
{
    const uint64_t epoch = map != NULL ? map->epoch : 0;
    if (epoch == self->map_epoch && (self->due_ns == 0 || clock_monotonic_ns() < self->due_ns))
        return;
    bool is_busy = false;
    for (struct thread **link = &self->threads; *link != NULL;) {
        struct thread *each = *link;
        if (epoch != self->map_epoch && (map == NULL || stamp_of(map, map_lambda_find(map, each->name)) != each->stamp))
            atomic_store(&each->replacer.stop, true);
        if (atomic_load(&each->ended))
            release(link);
        else
            link = &each->next;
    }
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
        const uint64_t stamp = has_thread(self, map->lambdas[i].name) ? 0 : stamp_of(map, &map->lambdas[i]);
        is_busy |= stamp != 0 && !start(self, map, &map->lambdas[i], stamp);
    }
    self->map_epoch = epoch;
    self->due_ns = is_busy || self->threads != NULL ? clock_monotonic_ns() + RESTART_NS : 0;
}

void replacers_sample(const struct replacers *self, struct activities *out)
{
    for (const struct thread *each = self != NULL ? self->threads : NULL; each != NULL; each = each->next)
        if (atomic_load(&each->replacer.lacks_space))
            activities_note(
                out,
                (struct activity_sample){.kind = ACTIVITY_BACKFILL, .shard = ACTIVITY_NO_SHARD, .lambda = each->name},
                REPLACE_AWAITS_SPACE);
}
