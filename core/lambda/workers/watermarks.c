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
#include "core/lambda/watermarks/missed__.h"
#include "core/lambda/watermarks/readers__.h"
#include "core/lambda/watermarks/windows__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/lambda/stages.h"
#include "protocol/map/rename.h"

#define REST_US      1000U /* between two rounds */
#define PAUSE_NS     (5 * NS_PER_MS)
#define PAUSE_MAX_NS (200 * NS_PER_MS)
#define SOURCES_NS   (500 * NS_PER_MS)
#define OUTPUTS_NS   (1 * NS_PER_S) /* of a request, and until it is repeated */
#define MAP_LAG_NS   (1 * NS_PER_S) /* of a gateway behind this node */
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

/* --- Outputs and sources --- */

static void list_outputs(struct lambda__watermarks *self, struct lambda__slot *slot)
{
    const struct lambda_env *env = &self->host->options.env;
    const uint64_t now_ns = clock_monotonic_ns(), identity = slot->identity;
    /* The next round first looks for the joins that the new ones concern, which needs a map without them. */
    if (!slot->has_unlisted_outputs || slot->unawaited.new_at != 0 ||
        atomic_load(&self->host->delivery.level) < STAGES_LEVEL)
        return;
    json_auto_t *facts =
        now_ns >= slot->outputs_ns ? json_pack("{s:o}", STAGES_OUTPUTS, json_deep_copy(slot->outputs)) : NULL;
    if (now_ns >= slot->outputs_ns)
        slot->outputs_ns = now_ns + OUTPUTS_NS;
    self->due_ns = MIN(self->due_ns, slot->outputs_ns);
    if (facts == NULL)
        return;
    const struct lambda_call call = {.deadline_ns = now_ns + OUTPUTS_NS + patience_ns(self->host)};
    lambda__unlock(self->host);
    (void)env->note_stage(env->arg, &call, slot->name, identity, facts);
    pthread_mutex_lock(&self->host->lock);
}

/* A join may run without the lambda until the map has its outputs, so the suspects are marked only then. */
static void note_missed(struct lambda__watermarks *self, struct lambda__slot *slot)
{
    if (slot->unawaited.new_at == 0 && slot->unawaited.passed_from == 0 && slot->suspects == NULL)
        return;
    const struct lambda__unawaited results = slot->unawaited;
    const bool is_listed = !slot->has_unlisted_outputs;
    json_auto_t *outputs = json_deep_copy(slot->outputs);
    json_auto_t *suspects = slot->suspects != NULL ? slot->suspects : json_object();
    slot->unawaited = (struct lambda__unawaited){0};
    slot->suspects = NULL;
    lambda__unlock(self->host);
    missed_suspect(&self->readers.survey, slot->name, outputs, &results, suspects);
    if (is_listed)
        missed_mark(&self->readers.survey, suspects);
    pthread_mutex_lock(&self->host->lock);
    if (json_object_size(suspects) > 0) {
        slot->suspects = json_incref(suspects);
        self->due_ns = MIN(self->due_ns, clock_monotonic_ns() + OUTPUTS_NS);
    }
}

/* Other shards and later events may have any older row of the import, so all of the lambda's results are suspect. One
 * mark is enough for the rows that came before it, because a replacing backfill waits for them. */
static void suspect_whole(struct lambda__slot *slot, const char *name, uint64_t imported_at)
{
    struct lambda__unadvised *unadvised = &slot->unadvised;
    if ((uint64_t)json_integer_value(json_object_get(unadvised->named, name)) >= imported_at)
        return;
    const uint64_t covered = clock_realtime_ns() + MAP_LAG_NS;
    unadvised->named = unadvised->named != NULL ? unadvised->named : json_object();
    slot->suspects = slot->suspects != NULL ? slot->suspects : json_object();
    if (json_object_set_new(slot->suspects, name, json_integer(1)) == 0)
        (void)json_object_set_new(unadvised->named, name, json_integer((json_int_t)covered));
}

/* Suspects the lambdas that the advice for an import has left out. Its results can keep coming for hours, so this looks
 * at them only once in a while. */
static void note_unadvised(struct lambda__watermarks *self, struct lambda__slot *slot)
{
    struct lambda__unadvised *unadvised = &slot->unadvised;
    const struct map *map = self->readers.survey.map;
    const uint64_t now_ns = clock_monotonic_ns(), imported_at = unadvised->imported_at;
    if (imported_at == 0)
        return;
    if (now_ns < unadvised->look_ns) {
        self->due_ns = MIN(self->due_ns, unadvised->look_ns);
        return;
    }
    const struct impact_results results = unadvised->results;
    json_auto_t *before =
        json_deep_copy(imported_at <= unadvised->former_until ? unadvised->former : unadvised->listed);
    json_auto_t *after = json_deep_copy(slot->outputs);
    unadvised->imported_at = 0;
    unadvised->results = (struct impact_results){0};
    unadvised->look_ns = now_ns + OUTPUTS_NS;
    lambda__unlock(self->host);
    json_auto_t *names =
        map != NULL ? impact_of_outputs(map, slot->name, before, after, results, clock_realtime_ns()) : NULL;
    pthread_mutex_lock(&self->host->lock);
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at))
        suspect_whole(slot, json_object_iter_key(at), imported_at);
}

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
        note_unadvised(self, slot);
        note_missed(self, slot);
        list_outputs(self, slot);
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

static void note_sources(void *arg, const struct map_timing *timing)
{
    *(bool *)arg |= timing->sources != NULL;
}

static bool has_sources(const struct map *map, const char *prefixes)
{
    bool found = false;
    for (; *prefixes != '\0'; prefixes = wait_for_next(prefixes))
        map_timings_each(map, prefixes, wait_for_size(prefixes), note_sources, &found);
    return found;
}

static void note_lateness(void *arg, const struct map_timing *timing)
{
    *(bool *)arg |= timing->lateness_ns != 0;
}

static void unadvised_follow(struct lambda__unadvised *self, const json_t *outputs)
{
    const uint64_t now = clock_realtime_ns();
    if (self->listed != NULL && (outputs == NULL || json_equal(self->listed, outputs)))
        return;
    if (self->listed != NULL && now > self->former_until) {
        json_decref(self->former);
        self->former = json_incref(self->listed);
    }
    self->former_until = self->listed != NULL ? now + MAP_LAG_NS : 0;
    json_decref(self->listed);
    self->listed = outputs != NULL ? json_deep_copy(outputs) : json_array();
}

static void outputs_follow(struct lambda__slot *slot, const struct map_lambda *entry)
{
    if (entry != NULL)
        unadvised_follow(&slot->unadvised, entry->outputs);
    slot->has_unlisted_outputs = false;
    slot->outputs_ns = 0;
    for (size_t i = 0; entry != NULL && i < json_array_size(slot->outputs); i++) {
        const json_t *output = json_array_get(slot->outputs, i);
        slot->has_unlisted_outputs |=
            !outputs_cover(entry->outputs, json_string_value(output), json_string_length(output));
    }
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
    struct lambda__watermarks *self = map->level >= STAGES_LEVEL ? host->watermarks : NULL;
    bool waits = has_sources(map, "/\n");
    map_timings_each(map, "", 0, note_lateness, &waits); /* an import's results can be late */
    host->map_epoch = map->epoch;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        const struct map_lambda *entry = map_lambda_find(map, slot->name);
        outputs_follow(slot, entry);
        waits |= joins_follow(slot, map, self != NULL) || (entry != NULL && stages_waits(entry));
    }
    if (self == NULL)
        return;
    free(self->map_text);
    self->map_text = waits ? map_format(map) : NULL;
    self->has_new_map = true;
    sem_post(&host->watermarks_wake);
}

uint64_t lambda_host_outputs_epoch(struct lambda_host *self, const char *name)
{
    pthread_mutex_lock(&self->lock);
    const struct lambda__slot *slot = lambda__slot_find(self, name);
    const uint64_t epoch = slot == NULL || slot->outputs == NULL ? 0 : self->map_epoch + slot->has_unlisted_outputs;
    pthread_mutex_unlock(&self->lock);
    return epoch;
}
