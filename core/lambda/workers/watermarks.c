/* The thread that finds out how far the inputs of joins and windows have got, while any of them waits. It also adds
 * what lambdas write to the cluster map, and reports for the lambdas that pools list as sources. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/patience.h"
#include "core/lambda/watermarks/readers__.h"
#include "core/lambda/watermarks/windows__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/rename.h"

#define REST_US      1000U /* between two rounds */
#define PAUSE_NS     (5 * NS_PER_MS)
#define PAUSE_MAX_NS (200 * NS_PER_MS)
#define SOURCES_NS   (500 * NS_PER_MS)
#define LOG_AFTER_NS (5 * NS_PER_S)
#define LOG_EVERY_NS (60 * NS_PER_S)
#define VERSIONS     4U

struct lambda__watermarks {
    struct lambda_host *host;
    pthread_t thread;
    /* host->lock */
    bool stop;
    bool has_new_map;
    char *map_text; /* NULL: nothing in it waits, or no memory */
    /* The thread's. */
    struct readers readers;
    uint64_t due_ns, sources_ns; /* monotonic */
};

static void versions_of(const struct lambda__slot *slot, struct lambda *out[VERSIONS])
{
    out[0] = slot->current;
    out[1] = slot->upcoming;
    out[2] = slot->canary;
    out[3] = slot->canary_upcoming;
}

/* The functions of a round are called under the host's lock, and give it up while they ask the nodes. Slots stay. */

/* A reader is asked less often the longer nothing moves. False: it is not its turn. */
static bool step(struct lambda__watermarks *self, struct reader *reader, struct tracker_demand demand)
{
    const uint64_t began_ns = clock_monotonic_ns();
    if (demand.first != reader->first_demanded) {
        reader->first_demanded = demand.first;
        reader->demanded_ns = reader->next_ns = began_ns;
    }
    const bool is_due = began_ns >= reader->next_ns;
    if (is_due) {
        lambda__unlock(self->host);
        (void)readers_step(&self->readers, reader, demand);
        const uint64_t ended_ns = clock_monotonic_ns();
        reader->next_ns =
            ended_ns + MIN(PAUSE_NS + (ended_ns - began_ns) + (ended_ns - reader->demanded_ns) / 16, PAUSE_MAX_NS);
        pthread_mutex_lock(&self->host->lock);
    }
    self->due_ns = MIN(self->due_ns, reader->next_ns);
    return is_due && !self->has_new_map;
}

/* --- Joins --- */

/* The lambdas of another team stay unnamed, except in the node's log. */
static void explain(struct lambda__slot *slot, struct reader *reader, struct tracker_demand demand)
{
    char words[LAMBDA__AWAITED_BYTES];
    const uint64_t now_ns = clock_monotonic_ns();
    readers_explain(reader, demand, slot->current != NULL && slot->current->permissions == NULL, slot->awaited);
    if (slot->awaited[0] == '\0' || now_ns < reader->demanded_ns + LOG_AFTER_NS || now_ns < reader->log_ns)
        return;
    reader->log_ns = now_ns + LOG_EVERY_NS;
    readers_explain(reader, demand, true, words);
    lambda__print(slot, "its events wait for %s", slot->awaited);
    LOG_WARN("lambda", "events of the lambda %s wait for %s", slot->name, words);
}

static void publish(struct lambda__slot *slot, const struct reader *reader)
{
    const struct tracker *tracker = &reader->tracker;
    const bool clock_suffices = reader->state == READER_PLANNED && tracker->plan.step_count == 0 && tracker->by_clock;
    struct lambda *versions[VERSIONS];
    versions_of(slot, versions);
    for (size_t i = 0; i < VERSIONS; i++) {
        if (versions[i] == NULL || strcmp(versions[i]->options.wait_for, reader->prefixes) != 0)
            continue;
        struct lambda__passed passed = tracker->passed;
        if (versions[i]->inputs.lowered && clock_suffices) { /* earlier event times became final with that entry */
            versions[i]->inputs.lowered = false;
            passed.written = tracker->now;
        }
        lambda__inputs_pass(&versions[i]->inputs, &passed, clock_suffices);
    }
    lambda__step(slot->host, &(struct delivery_input){.fact = DELIVERY_INPUTS, .slot = slot});
}

static void serve_join(struct lambda__watermarks *self, struct lambda__slot *slot, size_t index)
{
    struct lambda *versions[VERSIONS];
    versions_of(slot, versions);
    const struct lambda *lambda = versions[index];
    if (lambda == NULL || lambda->inputs.first == 0)
        return;
    const struct tracker_demand demand = {lambda->inputs.first, lambda->inputs.last};
    struct reader *reader = readers_find(&self->readers, READER_JOIN, slot->name, lambda->options.wait_for);
    if (reader == NULL) {
        self->due_ns = MIN(self->due_ns, clock_monotonic_ns() + PAUSE_MAX_NS);
    } else if (step(self, reader, demand)) {
        explain(slot, reader, demand);
        publish(slot, reader);
    }
}

/* --- Windows --- */

static void serve_windows(struct lambda__watermarks *self)
{
    for (struct pool_windows *pool = self->host->pool_windows; pool != NULL && !self->has_new_map; pool = pool->next) {
        struct reader *reader = pool->first != 0 ? readers_find(&self->readers, READER_POOL, pool->prefix, "") : NULL;
        if (reader != NULL && step(self, reader, (struct tracker_demand){pool->first, pool->last}))
            pool_windows_pass(pool, &reader->tracker.passed);
    }
}

/* --- Sources --- */

static void note_source(void *arg, const struct map_timing *timing)
{
    struct lambda__watermarks *self = arg;
    for (size_t i = 0; i < json_array_size(timing->sources); i++) {
        const char *name = map_source_lambda(json_string_value(json_array_get(timing->sources, i)));
        const struct map_lambda *lambda = name != NULL ? rename_resolve(self->readers.survey.map, name) : NULL;
        const struct lambda__slot *slot = lambda != NULL ? lambda__slot_find(self->host, lambda->name) : NULL;
        struct reader *reader =
            slot != NULL && slot->feeds != NULL ? readers_find(&self->readers, READER_RESULTS, name, "") : NULL;
        if (name != NULL)
            self->sources_ns = clock_monotonic_ns() + SOURCES_NS;
        if (reader == NULL)
            continue;
        lambda__unlock(self->host);
        (void)readers_step(&self->readers, reader, (struct tracker_demand){0});
        pthread_mutex_lock(&self->host->lock);
    }
}

/* --- The thread --- */

static void take_map(struct lambda__watermarks *self)
{
    char error[256], *text = self->map_text;
    struct map *map = NULL;
    self->map_text = NULL;
    self->has_new_map = false;
    lambda__unlock(self->host);
    if (text != NULL && map_parse(text, strlen(text), &map, error) != SLUICE_OK)
        LOG_ERROR("lambda", "joins wait for the next cluster map, because this one cannot be copied: %s", error);
    free(text);
    readers_reset(&self->readers, map);
    self->sources_ns = 0;
    pthread_mutex_lock(&self->host->lock);
}

static void make_round(struct lambda__watermarks *self)
{
    self->due_ns = UINT64_MAX;
    if (self->has_new_map)
        take_map(self);
    for (struct lambda__slot *slot = self->host->delivery.slots; slot != NULL; slot = slot->next) {
        const uint64_t due_ns = lambda__outputs_record(slot);
        self->due_ns = MIN(self->due_ns, due_ns);
    }
    if (self->readers.survey.map == NULL)
        return;
    self->readers.round++;
    for (struct lambda__slot *slot = self->host->delivery.slots; slot != NULL; slot = slot->next)
        for (size_t i = 0; i < VERSIONS && !self->has_new_map && !self->stop; i++)
            serve_join(self, slot, i);
    serve_windows(self);
    if (clock_monotonic_ns() >= self->sources_ns) {
        self->sources_ns = UINT64_MAX;
        map_timings_each(self->readers.survey.map, "", 0, note_source, self);
    }
    self->due_ns = MIN(self->due_ns, self->sources_ns);
}

static void *work(void *arg)
{
    struct lambda__watermarks *self = arg;
    struct lambda_host *host = self->host;
    pthread_mutex_lock(&host->lock);
    while (!self->stop) {
        make_round(self);
        lambda__unlock(host);
        const struct timespec until = {(time_t)(self->due_ns / NS_PER_S), (long)(self->due_ns % NS_PER_S)};
        (void)usleep(REST_US);
        if (self->due_ns == UINT64_MAX)
            (void)sem_wait(&host->watermarks_wake);
        else
            (void)sem_clockwait(&host->watermarks_wake, CLOCK_MONOTONIC, &until);
        while (sem_trywait(&host->watermarks_wake) == 0)
            continue;
        pthread_mutex_lock(&host->lock);
    }
    pthread_mutex_unlock(&host->lock);
    return NULL;
}

enum sluice_status lambda__watermarks_start(struct lambda_host *host)
{
    if (!host->delivery.options.watermarks)
        return SLUICE_OK;
    struct lambda__watermarks *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->host = host;
    self->readers.survey.host = host;
    if (pthread_create(&self->thread, NULL, work, self) != 0) {
        free(self);
        return SLUICE_MEMORY;
    }
    host->watermarks = self;
    return SLUICE_OK;
}

void lambda__watermarks_stop(struct lambda_host *host)
{
    struct lambda__watermarks *self = host->watermarks;
    if (self == NULL)
        return;
    pthread_mutex_lock(&host->lock);
    self->stop = true;
    host->watermarks = NULL;
    pthread_mutex_unlock(&host->lock);
    sem_post(&host->watermarks_wake);
    pthread_join(self->thread, NULL);
    readers_deinit(&self->readers);
    free(self->map_text);
    free(self);
}

/* --- The reactor's side --- */

static void note_timing(void *arg, const struct map_timing *timing)
{
    *(bool *)arg |= timing->sources != NULL;
}

static bool has_sources(const struct map *map, const char *prefixes)
{
    bool found = false;
    for (; *prefixes != '\0'; prefixes = wait_for_next(prefixes))
        map_timings_each(map, prefixes, wait_for_size(prefixes), note_timing, &found);
    return found;
}

/* Any change of the map may add a stage, so joins wait until the thread has looked at it. True: the lambda joins. */
static bool joins_follow(struct lambda__slot *slot, const struct map *map, bool tracked)
{
    struct lambda *versions[VERSIONS];
    bool joins = false;
    versions_of(slot, versions);
    for (size_t i = 0; i < VERSIONS; i++) {
        if (versions[i] == NULL || !lambda__joins(versions[i]))
            continue;
        joins = true;
        const uint64_t lateness = wait_for_lateness(versions[i]->options.wait_for, map);
        versions[i]->inputs.lowered |= atomic_exchange(&versions[i]->lateness_ns, lateness) > lateness;
        lambda__inputs_reset(&versions[i]->inputs, tracked, has_sources(map, versions[i]->options.wait_for));
    }
    if (joins)
        lambda__versions_follow(slot);
    return joins;
}

void lambda__watermarks_follow(struct lambda_host *host, const struct map *map)
{
    struct lambda__watermarks *self = host->watermarks;
    bool waits = has_sources(map, "/\n");
    host->map_epoch = map->epoch;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        const struct map_lambda *entry = map_lambda_find(map, slot->name);
        waits |= joins_follow(slot, map, self != NULL) || (entry != NULL && stages_waits(entry));
    }
    lambda__outputs_follow(host, map);
    if (self == NULL)
        return;
    free(self->map_text);
    self->map_text = waits ? map_format(map) : NULL;
    self->has_new_map = true;
    sem_post(&host->watermarks_wake);
}
