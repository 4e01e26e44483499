/* A survey adds the keys of one expectation to the table: the prefix itself, and all below it. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_labels.h"
#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "gateway/service/inputs/monitor__.h"
#include "protocol/map/map.h"

#define PERIOD_NS_MIN (30 * NS_PER_S) /* a listing can cost each shard a sync */
#define PERIOD_NS_MAX (600 * NS_PER_S)
#define RETRY_NS      (10 * NS_PER_S)

struct survey {
    struct input_monitor *monitor;
    json_t *plan; /* its member of monitor->surveys */
    size_t keys;
    bool lacks_room;
    char prefix[KEY_BYTES_MAX + 1];
};

static uint64_t number(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static json_t *warning_of(const struct survey *self, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_TRIGGER_POOL)
        return json_sprintf("%s is not monitored, because a trigger pool stores no keys", self->prefix);
    if (self->keys > EXPECTATION_KEYS_MAX)
        return json_sprintf("%s has more than %u keys, and the others are not monitored; expect narrower prefixes",
                            self->prefix, EXPECTATION_KEYS_MAX);
    if (self->lacks_room)
        return json_sprintf("some keys of %s are not monitored, because the cluster has its limit of %u sensors",
                            self->prefix, INPUTS_SENSORS_MAX);
    return NULL;
}

static void finish(struct survey *self, const struct sluice_answer *answer)
{
    struct input_table *table = self->monitor->table;
    const bool complete = answer->status == SLUICE_OK || answer->status == SLUICE_TRIGGER_POOL;
    const uint64_t period_ns = MIN(MAX(number(self->plan, "every_ms") * NS_PER_MS, PERIOD_NS_MIN), PERIOD_NS_MAX);
    const uint64_t due_ns = clock_monotonic_ns() + (complete ? period_ns : RETRY_NS);
    (void)json_integer_set(json_object_get(self->plan, "due_ns"), (json_int_t)due_ns);
    if (complete && json_object_get(self->monitor->surveys, self->prefix) == self->plan) {
        pthread_mutex_lock(&table->lock);
        (void)json_object_del(table->warnings, self->prefix);
        (void)json_object_set_new(table->warnings, self->prefix, warning_of(self, answer)); /* ignores NULL */
        pthread_mutex_unlock(&table->lock);
    }
    json_decref(self->plan);
    free(self);
}

static void add_keys(struct survey *self, const struct sluice_answer *answer)
{
    struct input_table *table = self->monitor->table;
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        struct sluice_label label;
        /* A notice that became a sensor would cause further notices. */
        if (!sluice_labels_find(object->labels, object->labels_size, NOTICE_LABEL, &label) &&
            ++self->keys <= EXPECTATION_KEYS_MAX && !input_table__add(table, object->key, object->key_size))
            self->lacks_room = true;
    }
    pthread_mutex_unlock(&table->lock);
}

static void list(struct survey *self, const char *cursor);

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct survey *self = arg;
    if (answer->status == SLUICE_OK)
        add_keys(self, answer);
    if (answer->status == SLUICE_OK && answer->cursor != NULL && self->keys <= EXPECTATION_KEYS_MAX)
        list(self, answer->cursor);
    else
        finish(self, answer);
}

static void list(struct survey *self, const char *cursor)
{
    char folder[KEY_BYTES_MAX + 2];
    const size_t size = (size_t)snprintf(folder, sizeof(folder), "%s/", self->prefix);
    const struct sluice_list request = {.prefix = folder, .prefix_size = size, .cursor = cursor, .gaps = true};
    const struct map *map = sluice__map(self->monitor->service->client);
    const struct map_pool *pool = map != NULL ? map_pool_of(map, folder, size) : NULL;
    if (pool != NULL && pool->kind == MAP_POOL_TRIGGER) /* its listing would be empty */
        finish(self, &(struct sluice_answer){.status = SLUICE_TRIGGER_POOL});
    else if (size < KEY_BYTES_MAX)
        sluice_list(self->monitor->service->client, &request, on_page, self);
    else
        finish(self, &(struct sluice_answer){.status = SLUICE_OK});
}

static void on_own_key(void *arg, const struct sluice_answer *answer)
{
    struct survey *self = arg;
    if (answer->status == SLUICE_OK)
        add_keys(self, answer);
    if (answer->status == SLUICE_OK || inputs_absent(answer))
        list(self, NULL);
    else
        finish(self, answer);
}

static void start(struct input_monitor *monitor, const char *prefix, json_t *plan)
{
    struct survey *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return;
    self->monitor = monitor;
    self->plan = json_incref(plan);
    (void)snprintf(self->prefix, sizeof(self->prefix), "%s", prefix);
    (void)json_integer_set(json_object_get(plan, "due_ns"), INT64_MAX);
    inputs_get(&(struct inputs_caller){.client = monitor->service->client, .arg = self}, prefix, true, on_own_key);
}

/* An expectation that is new, or has a new interval, is surveyed at once. */
static void update_plans(struct input_monitor *monitor)
{
    struct input_table *table = monitor->table;
    const char *prefix = NULL;
    json_t *each = NULL;
    void *next = NULL;
    pthread_mutex_lock(&table->lock);
    json_object_foreach_safe(monitor->surveys, next, prefix, each)
    {
        if (number(json_object_get(table->expectations, prefix), "every_ms") != number(each, "every_ms")) {
            (void)json_object_del(table->warnings, prefix);
            (void)json_object_del(monitor->surveys, prefix);
        }
    }
    json_object_foreach(table->expectations, prefix, each)
    {
        const json_int_t every_ms = (json_int_t)number(each, "every_ms");
        if (every_ms != 0 && json_object_get(monitor->surveys, prefix) == NULL)
            (void)json_object_set_new(monitor->surveys, prefix,
                                      json_pack("{s:I, s:i}", "every_ms", every_ms, "due_ns", 0));
    }
    pthread_mutex_unlock(&table->lock);
}

void survey__start_due(struct input_monitor *monitor)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const char *prefix = NULL;
    json_t *plan = NULL;
    update_plans(monitor);
    json_object_foreach(monitor->surveys, prefix, plan)
    {
        if (number(plan, "due_ns") <= now_ns)
            start(monitor, prefix, plan);
    }
}
