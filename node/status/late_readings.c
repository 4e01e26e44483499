#include "node/status/late_readings.h"

#include <stdlib.h>
#include <string.h>

#include "core/shard/machine/machine.h"
#include "node/node__.h"

void late_readings_deinit(struct late_readings *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free(self->pools[i].prefix);
        free(self->pools[i].key);
    }
    self->count = 0;
}

/* NULL without memory. */
static struct late_pool *find_or_add(struct late_readings *self, const char *prefix)
{
    struct late_pool *oldest = self->pools;
    for (struct late_pool *pool = self->pools; pool < self->pools + self->count; pool++) {
        if (strcmp(pool->prefix, prefix) == 0)
            return pool;
        oldest = pool->seen_ns < oldest->seen_ns ? pool : oldest;
    }
    char *copy = strdup(prefix);
    if (copy == NULL)
        return NULL;
    struct late_pool *pool = self->count < LATE_POOLS_MAX ? &self->pools[self->count++] : oldest;
    free(pool->prefix);
    free(pool->key);
    *pool = (struct late_pool){.prefix = copy};
    return pool;
}

static void note(struct late_readings *self, const struct map *map, struct slice name, uint32_t count, uint64_t by_ns)
{
    const struct map_pool *owner = map == NULL || name.data == NULL ? NULL : map_pool_of(map, name.data, name.size);
    char *key = owner == NULL ? NULL : strndup(name.data, name.size);
    if (key == NULL)
        return;
    pthread_mutex_lock(&self->mutex);
    struct late_pool *pool = find_or_add(self, *owner->prefix != '\0' ? owner->prefix : "/");
    free(pool != NULL ? pool->key : key);
    if (pool != NULL) {
        pool->readings += count;
        pool->key = key;
        pool->late_by_ns = by_ns;
        pool->seen_ns = clock_monotonic_ns();
    }
    pthread_mutex_unlock(&self->mutex);
}

void late_readings_note(void *arg, const struct machine_outcome *outcome)
{
    struct node *node = arg;
    note(&node->metrics.late, node__map(node), (struct slice){outcome->late_key, outcome->late_key_size}, outcome->late,
         outcome->late_by_ns);
    note(&node->metrics.behind, node__map(node), (struct slice){outcome->behind_key, outcome->behind_key_size}, 1,
         outcome->behind_by_ns);
}

json_t *late_readings_json(const struct late_readings *self)
{
    const uint64_t now_ns = clock_monotonic_ns();
    json_t *list = json_array();
    for (const struct late_pool *pool = self->pools; pool < self->pools + self->count; pool++)
        (void)json_array_append_new(list, json_pack("{s:s, s:I, s:s, s:I, s:I}", "pool", pool->prefix, "count",
                                                    (json_int_t)pool->readings, "key", pool->key, "late_by_ms",
                                                    (json_int_t)(pool->late_by_ns / NS_PER_MS), "age_ms",
                                                    (json_int_t)((now_ns - pool->seen_ns) / NS_PER_MS)));
    return list;
}

void late_readings_write(struct late_readings *self, struct prometheus *page)
{
    pthread_mutex_lock(&self->mutex);
    const uint64_t now_ns = clock_monotonic_ns();
    const struct late_pool *end = self->pools + self->count;
    prometheus_begin(page, "sluiced_pool_late_readings_total",
                     "Readings that came after their event time was final, counted by the leader.");
    for (const struct late_pool *pool = self->pools; pool < end; pool++)
        prometheus_real(page, PROMETHEUS_LABELS({"pool", .text = pool->prefix}), (double)pool->readings);
    prometheus_begin(page, "sluiced_pool_late_age_seconds", "Time since the last of them.");
    for (const struct late_pool *pool = self->pools; pool < end; pool++)
        prometheus_real(page, PROMETHEUS_LABELS({"pool", .text = pool->prefix}),
                        (double)(now_ns - pool->seen_ns) / NS_PER_S);
    pthread_mutex_unlock(&self->mutex);
}
