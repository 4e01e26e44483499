/* The host itself: which lambdas there are by the map, its start and its end. */
#include "core/lambda/effects/effects__.h"
#include "core/lambda/lambda.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/system/cgroup.h"
#include "core/lambda/load/load__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/timers/timed__.h"
#include "core/lambda/watermarks/windows__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/map/takeover.h"

/* --- Lambdas --------------------------------------------------------------------------------------------------------
 */

void lambda_host_each(struct lambda_host *self, void (*each)(void *arg, struct lambda *lambda), void *arg)
{
    pthread_mutex_lock(&self->lock);
    for (struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next)
        if (slot->current != NULL && lambda_active(slot->current))
            each(arg, slot->current);
    pthread_mutex_unlock(&self->lock);
}

bool lambda_host_loading(struct lambda_host *self)
{
    bool loading = false;
    pthread_mutex_lock(&self->lock);
    for (const struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next)
        loading |= slot->current == NULL && slot->upcoming != NULL && slot->upcoming->stand_in_ns == 0;
    pthread_mutex_unlock(&self->lock);
    return loading;
}

bool lambda_canary(const struct lambda *self, struct lambda **canary, uint32_t *share)
{
    const struct lambda__slot *slot = self->slot;
    bool here = slot->canary != NULL && lambda_active(slot->canary);
    *canary = here ? slot->canary : NULL;
    *share = here ? slot->share : 0;
    return here || slot->canary_upcoming == NULL || slot->canary_until_ns == 0;
}

struct lambda *lambda_upcoming(const struct lambda *self)
{
    struct lambda *upcoming = self->slot->upcoming;
    if (upcoming == NULL || upcoming == self)
        return NULL;
    return upcoming->placement == self->placement ? upcoming : NULL;
}

/* --- The map --------------------------------------------------------------------------------------------------------
 */

/* Under the lock: takes the canary out of service; the other version has all keys. */
static bool canary_drop(struct lambda__slot *slot)
{
    struct lambda *canary = slot->canary, *upcoming = slot->canary_upcoming;
    slot->canary = slot->canary_upcoming = NULL;
    slot->share = 0;
    if (canary != NULL) {
        atomic_store(&canary->active, false);
        lambda__versions_follow(slot);
    }
    lambda_unref(canary);
    lambda_unref(upcoming);
    return canary != NULL;
}

/* Under the lock: takes all versions out of service. */
static bool slot_drop(struct lambda__slot *slot)
{
    struct lambda *current = slot->current, *upcoming = slot->upcoming;
    slot->current = slot->upcoming = NULL;
    if (current != NULL)
        atomic_store(&current->active, false);
    bool changed = canary_drop(slot);
    lambda_unref(current);
    lambda_unref(upcoming);
    lambda_unref(slot->fallback);
    slot->fallback = NULL;
    return changed || current != NULL;
}

/* Under the lock: the lambda was removed. */
static bool slot_forget(struct lambda__slot *slot)
{
    bool changed = slot_drop(slot);
    lambda__slot_clear(slot);
    slot->present = false;
    return changed;
}

static bool same(const struct lambda *lambda, const struct map_lambda *map)
{
    return lambda->version == map->version && strcmp(lambda->sha256, map->sha256) == 0 &&
           lambda->isolated == lambda__isolated(map) && lambda->placement == lambda__placed(map) &&
           lambda->order == lambda__ordered(map) && permissions_equal(lambda->permissions, map->permissions) &&
           strcmp(lambda->config, map->config == NULL ? "{}" : map->config) == 0;
}

/* The version that the map wants is loaded, unless it is in this place already. */
static enum sluice_status place_follow(struct lambda__slot *slot, const struct lambda *current,
                                       struct lambda **upcoming, const struct map *map, const struct map_lambda *entry)
{
    const struct lambda *latest = *upcoming != NULL ? *upcoming : current;
    if (latest != NULL && same(latest, entry))
        return SLUICE_OK;
    struct lambda *fresh = lambda__create(slot->host, slot, map, entry);
    if (fresh == NULL)
        return SLUICE_MEMORY;
    lambda_unref(*upcoming);
    *upcoming = fresh;
    if (fresh->stand_in_ns != 0)
        lambda__keeper_due(slot->host, fresh->stand_in_ns);
    lambda__loader_push(slot->host, lambda_ref(fresh));
    return SLUICE_OK;
}

/* After a restart, the version that the map names may be one that has never taken over. */
static enum sluice_status fallback_follow(struct lambda__slot *slot, const struct map *map,
                                          const struct map_lambda *entry)
{
    struct map_lambda serving;
    slot->map_has_serving = entry->serving != NULL;
    if (entry->serving == NULL || slot->current != NULL)
        return SLUICE_OK;
    slot->upcoming->stand_in_ns = 0; /* other nodes do not run it either */
    if (slot->fallback != NULL)
        return SLUICE_OK;
    const bool found = takeover_read(map, entry, &serving);
    slot->fallback = found ? lambda__create(slot->host, slot, map, &serving) : NULL;
    slot->fallback_loads = false;
    map_lambda_clear(&serving);
    return found && slot->fallback == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* The canary that the map has put into service changes places: it has been loaded, and has its keys. */
static bool promote(struct lambda__slot *slot, const struct map_lambda *entry)
{
    struct lambda *former = slot->current;
    if (slot->canary_upcoming != NULL && same(slot->canary_upcoming, entry)) {
        lambda_unref(slot->upcoming);
        slot->upcoming = slot->canary_upcoming;
        slot->canary_upcoming = NULL;
        return false;
    }
    if (slot->canary == NULL || slot->canary_upcoming != NULL || !same(slot->canary, entry))
        return false;
    slot->current = slot->canary;
    slot->canary = NULL;
    lambda_unref(slot->upcoming);
    slot->upcoming = NULL;
    if (former != NULL)
        atomic_store(&former->active, false);
    lambda__versions_follow(slot);
    lambda_unref(former);
    lambda__print(slot, "version %llu has all keys", (unsigned long long)entry->version);
    return true;
}

static enum sluice_status canary_follow(struct lambda__slot *slot, const struct map *map,
                                        const struct map_lambda *canary, bool *changed)
{
    if (canary == NULL) {
        *changed |= canary_drop(slot);
        return SLUICE_OK;
    }
    *changed |= slot->share != canary->share;
    slot->share = canary->share;
    const struct lambda *before = slot->canary_upcoming;
    enum sluice_status status = place_follow(slot, slot->canary, &slot->canary_upcoming, map, canary);
    if (slot->canary_upcoming != before) {
        slot->canary_until_ns = clock_monotonic_ns() + slot->host->options.canary_ns;
        lambda__keeper_wake(slot->host);
    }
    return status;
}

/* Was it removed since the last map, and uploaded again? An upgrade keeps the time of the first upload, unless it leads
 * from the leader to all replicas or back. */
static bool begins_anew(const struct lambda__slot *slot, const struct map_lambda *entry)
{
    const struct lambda *latest = slot->upcoming != NULL ? slot->upcoming : slot->current;
    return slot->present && slot->registered_ns != entry->registered_ns &&
           (latest == NULL || (latest->placement == LAMBDA_ALL) == (lambda__placed(entry) == LAMBDA_ALL));
}

static enum sluice_status slot_follow(struct lambda__slot *slot, const struct map *map, const struct map_lambda *entry,
                                      bool *changed)
{
    if (begins_anew(slot, entry))
        *changed |= slot_forget(slot);
    slot->present = true;
    slot->registered_ns = entry->registered_ns;
    slot->enabled = entry->enabled;
    slot->wanted = entry->version;
    if (!entry->enabled) {
        *changed |= slot_drop(slot);
        return SLUICE_OK;
    }
    *changed |= promote(slot, entry);
    enum sluice_status status = place_follow(slot, slot->current, &slot->upcoming, map, entry);
    status = status == SLUICE_OK ? fallback_follow(slot, map, entry) : status;
    return status == SLUICE_OK ? canary_follow(slot, map, entry->canary, changed) : status;
}

enum sluice_status lambda_host_apply_map(struct lambda_host *self, const struct map *map)
{
    enum sluice_status status = SLUICE_OK;
    bool changed = false;
    atomic_store(&self->delivery.level, map->level);
    atomic_store(&self->restored, map->history.restore.until_ns);
    atomic_store(&self->copied, map_image_copied_ns(map));
    atomic_store(&self->delivery.map_stamp, run_map_stamp(map_stamp_generation(map), map->epoch));
    bundle_cache_follow(self->bundles, map);
    struct map *pools = map->lambda_count > 0 ? lambda__pools_copy(map) : NULL;
    pthread_mutex_lock(&self->lock);
    struct map *former_pools = self->pools;
    self->pools = pools;
    for (struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next) {
        bool kept = false;
        for (size_t i = 0; i < map->lambda_count && !kept; i++)
            kept = strcmp(map->lambdas[i].name, slot->name) == 0;
        if (!kept && slot->present)
            changed |= slot_forget(slot);
    }
    for (size_t i = 0; i < map->lambda_count && status == SLUICE_OK; i++) {
        const struct map_lambda *each = &map->lambdas[i];
        if (map_lambda_name_error(each->name) != NULL) {
            LOG_WARN("lambda", "the cluster map has the invalid lambda name \"%s\"; that lambda is not loaded",
                     each->name);
            continue;
        }
        struct lambda__slot *slot = lambda__slot_find(self, each->name);
        if (slot == NULL) {
            slot = calloc(1, sizeof(*slot));
            if (slot == NULL) {
                status = SLUICE_MEMORY;
                break;
            }
            memcpy(slot->name, each->name, strlen(each->name));
            slot->host = self;
            slot->delivery = &self->delivery;
            slot->next = self->delivery.slots;
            self->delivery.slots = slot;
        }
        status = slot_follow(slot, map, each, &changed);
        lambda__recent_advance(slot, clock_monotonic_ns());
    }
    lambda__arrivals_follow(self, map);
    lambda__scheduler_map(self, map);
    lambda__watermarks_follow(self, map);
    lambda__unlock(self);
    lambda__pools_free(former_pools);
    if (changed)
        self->options.env.changed(self->options.env.arg);
    return status;
}

/* --- Start and end --------------------------------------------------------------------------------------------------
 */

static void defaults(struct lambda_host_options *options)
{
    const unsigned cpus = cgroup_cpus();
    if (options->workers == 0)
        options->workers = cpus < LANES_MAX ? cpus : LANES_MAX;
    if (options->deadline_ns == 0)
        options->deadline_ns = 5 * NS_PER_S;
    if (options->away_ns == 0) /* it may have to wait there */
        options->away_ns = 3 * options->deadline_ns;
    if (options->away_ns > 60 * NS_PER_S)
        options->away_ns = 60 * NS_PER_S;
    if (options->retry_first_ns == 0)
        options->retry_first_ns = 100 * NS_PER_MS;
    if (options->tries == 0)
        options->tries = 5;
    if (options->tries > 20)
        options->tries = 20;
    if (options->cursor_ns == 0)
        options->cursor_ns = 100 * NS_PER_MS;
    if (options->watermark_ns == 0)
        options->watermark_ns = 5 * NS_PER_S;
    if (options->canary_ns == 0)
        options->canary_ns = 10 * NS_PER_S;
    if (options->check_ns == 0)
        options->check_ns = 5 * NS_PER_S;
    if (options->queue_events_max == 0)
        options->queue_events_max = 1024;
    if (options->queue_bytes_max == 0)
        options->queue_bytes_max = 16u << 20;
    /* A longer --lambda-deadline-ms raises the default cap. */
    bool capped = options->caps.deadline_ms != 0;
    lambda_caps_complete(&options->caps);
    if (!capped && options->caps.deadline_ms < options->deadline_ns / NS_PER_MS)
        options->caps.deadline_ms = (uint32_t)(options->deadline_ns / NS_PER_MS);
    if (capped && options->deadline_ns > options->caps.deadline_ms * NS_PER_MS)
        options->deadline_ns = options->caps.deadline_ms * NS_PER_MS;
}

/* Makes the directory, or empties it of what a former process left. */
static enum sluice_status directory_prepare(const char *path, char *error, size_t error_size)
{
    if (mkdir(path, 0700) != 0 && errno != EEXIST) {
        snprintf(error, error_size, "cannot create %s: %s", path, strerror(errno));
        return SLUICE_IO;
    }
    if (access(path, R_OK | W_OK | X_OK) != 0) {
        snprintf(error, error_size, "%s can't be used: %s", path, strerror(errno));
        return SLUICE_IO;
    }
    lambda__folder_empty(path);
    return SLUICE_OK;
}

static void host_free(struct lambda_host *self)
{
    lambda__resources_destroy(self);
    while (self->delivery.slots != NULL) {
        struct lambda__slot *slot = self->delivery.slots;
        self->delivery.slots = slot->next;
        lambda__slot_clear(slot);
        free(slot);
    }
    bundle_cache_destroy(self->bundles);
    lambda__crash_unwatch(self);
    delivery_deinit(&self->delivery);
    lambda__pools_free(self->pools);
    pool_windows_free(self->pool_windows);
    pthread_cond_destroy(&self->spawn_wake);
    pthread_cond_destroy(&self->loader_wake);
    pthread_cond_destroy(&self->gone);
    pthread_mutex_destroy(&self->spawn_lock);
    pthread_mutex_destroy(&self->loader_lock);
    pthread_mutex_destroy(&self->report_lock);
    pthread_mutex_destroy(&self->lock);
    sem_destroy(&self->keeper_wake);
    sem_destroy(&self->watermarks_wake);
    sem_destroy(&self->near.wake);
    sem_destroy(&self->wake);
    free(self->program);
    free(self->directory);
    free(self);
}

/* Under the lock: until somebody left, or a moment. */
static void wait_gone(struct lambda_host *self)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    uint64_t ns = (uint64_t)until.tv_nsec + 10 * NS_PER_MS;
    until.tv_sec += (time_t)(ns / NS_PER_S);
    until.tv_nsec = (long)(ns % NS_PER_S);
    pthread_cond_clockwait(&self->gone, &self->lock, CLOCK_MONOTONIC, &until);
}

/* All but those that are held by runs that do not return. */
static void workers_leave(struct lambda_host *self)
{
    pthread_mutex_lock(&self->lock);
    self->stopping = true;
    lambda__warmers_stop(self);
    for (const uint64_t until_ns = clock_monotonic_ns() + self->options.deadline_ns;
         self->warmers != NULL && clock_monotonic_ns() < until_ns;)
        wait_gone(self);
    while (self->threads > self->delivery.abandoned) {
        lambda__worker_wake(self);
        wait_gone(self);
    }
    pthread_mutex_unlock(&self->lock);
}

static void wake_for_intake(struct delivery *delivery)
{
    lambda__worker_wake((struct lambda_host *)(void *)((char *)delivery - offsetof(struct lambda_host, delivery)));
}

static void delivery_configure(struct lambda_host *self)
{
    const struct lambda_host_options *options = &self->options;
    self->delivery.wake = options->gathers ? NULL : wake_for_intake;
    self->delivery.options = (struct delivery_options){.deadline_ns = options->deadline_ns,
                                                       .away_ns = options->away_ns,
                                                       .retry_first_ns = options->retry_first_ns,
                                                       .cursor_ns = options->cursor_ns,
                                                       .watermark_ns = options->watermark_ns,
                                                       .queue_bytes_max = options->queue_bytes_max,
                                                       .workers = options->workers,
                                                       .tries = options->tries,
                                                       .queue_events_max = options->queue_events_max,
                                                       .node = options->node,
                                                       .watermarks = options->env.watermark != NULL};
}

enum sluice_status lambda_host_create(const struct lambda_host_options *options, struct lambda_host **out, char *error,
                                      size_t error_size)
{
    enum sluice_status status = directory_prepare(options->directory, error, error_size);
    if (status != SLUICE_OK)
        return status;
    snprintf(error, error_size, "no memory or threads for the lambda host");
    struct lambda_host *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->options = *options;
    defaults(&self->options);
    delivery_configure(self);
    ASSERT(self->options.watermark_ns >= LAMBDA__WRITE_MS * NS_PER_MS + LAMBDA__ALIVE_NS);
    pthread_mutex_init(&self->lock, NULL);
    pthread_mutex_init(&self->report_lock, NULL);
    pthread_mutex_init(&self->loader_lock, NULL);
    pthread_mutex_init(&self->spawn_lock, NULL);
    pthread_cond_init(&self->gone, NULL);
    pthread_cond_init(&self->loader_wake, NULL);
    pthread_cond_init(&self->spawn_wake, NULL);
    sem_init(&self->wake, 0, 0);
    sem_init(&self->near.wake, 0, 0);
    sem_init(&self->keeper_wake, 0, 0);
    sem_init(&self->watermarks_wake, 0, 0);
    self->directory = strdup(options->directory);
    self->program = strdup(options->program == NULL ? "/proc/self/exe" : options->program);
    status = SLUICE_MEMORY;
    if (self->directory == NULL || self->program == NULL || lambda__resources_create(self) != SLUICE_OK)
        goto fail;
    self->options.directory = self->directory;
    self->options.program = self->program;
    self->bundles = bundle_cache_create(&self->options);
    if (self->bundles == NULL)
        goto fail;
    lambda__crash_watch(self);
    status = lambda__spawner_start(self);
    if (status != SLUICE_OK)
        goto fail;
    status = lambda__loader_start(self);
    if (status != SLUICE_OK)
        goto fail_after_spawner;
    status = lambda__keeper_start(self);
    if (status != SLUICE_OK)
        goto fail_after_loader;
    status = lambda__scheduler_start(self);
    if (status == SLUICE_OK)
        status = lambda__watermarks_start(self);
    if (status == SLUICE_OK)
        status = lambda__workers_start(self);
    if (status != SLUICE_OK)
        goto fail_after_keeper;
    *out = self;
    return SLUICE_OK;

fail_after_keeper:
    lambda__watermarks_stop(self);
    lambda__scheduler_stop(self);
    workers_leave(self);
    lambda__keeper_stop(self);
fail_after_loader:
    (void)lambda__loader_stop(self); /* it has had no job */
fail_after_spawner:
    lambda__spawner_stop(self);
fail:
    host_free(self);
    return status;
}

/* Feeds that nothing but a run that does not return keeps in memory count as over. */
static bool feeds_over(const struct lambda_host *self)
{
    for (const struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next) {
        for (const struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next) {
            ASSERT(lambda__feed_stopping(feed));
            if (feed->abandoned == 0 || feed->oldest != NULL || feed->reports > 0 || feed->hurry == LAMBDA__HURRY)
                return false;
        }
    }
    return self->delivery.guests == NULL;
}

void lambda_host_destroy(struct lambda_host *self)
{
    if (self == NULL)
        return;
    bundle_cache_stop(self->bundles);
    lambda__checks_stop(self);
    lambda__watermarks_stop(self);
    lambda__scheduler_stop(self);
    pthread_mutex_lock(&self->lock);
    lambda__step(self, &(struct delivery_input){.fact = DELIVERY_CLOSING});
    lambda__unlock(self);
    pthread_mutex_lock(&self->lock);
    while (!feeds_over(self))
        wait_gone(self);
    for (struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next)
        slot_drop(slot);
    lambda__unlock(self);
    workers_leave(self);
    lambda__keeper_stop(self);
    while (atomic_load(&self->responding) > 0) /* its thread may yet release a lambda */
        usleep(1000);
    /* A run that returns from now on may release its lambda after the loader has gone. */
    pthread_mutex_lock(&self->lock);
    unsigned stuck = self->threads + (self->warmers != NULL);
    pthread_mutex_unlock(&self->lock);
    bool loader_left = lambda__loader_stop(self);
    lambda__spawner_stop(self);
    atomic_store(&self->closed, true);
    while (atomic_load(&self->env_calls) > 0)
        usleep(1000);
    unsigned kept = atomic_load(&self->kept);
    if (stuck == 0 && kept == 0 && loader_left) {
        host_free(self);
        return;
    }
    /* Their memory and the code that they run must stay. */
    if (stuck > 0)
        LOG_WARN("lambda", "%u lambda run%s did not return; abandoning %s", stuck, stuck == 1 ? "" : "s",
                 stuck == 1 ? "its thread" : "their threads");
}
