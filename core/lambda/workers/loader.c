/* The thread that fetches, loads, initialises and unloads. User code runs here too (initialize, shutdown), one at a
 * time. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/system/thread.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/load/load__.h"
#include "core/lambda/resources/warm__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/parked__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/run/resumed__.h"
#include "core/lambda/slots/slots__.h"
#include "core/lambda/timers/timed__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/lambda/options/conventions.h"
#include "protocol/map/takeover.h"

#define FETCH_PAUSE_NS    (500 * NS_PER_MS) /* the shard that holds the file may have no leader yet */
#define LOADING_PAUSE_NS  (20 * NS_PER_MS)  /* its first process is still loading it */
#define INSTANCE_PAUSE_NS (100 * NS_PER_MS) /* a former instance of the same file is still in use */
#define STAND_IN_NS       (1 * NS_PER_S)    /* events wait so long for a version to load before other nodes get them */
#define RECORD_NS         (1 * NS_PER_S)    /* until the map learns of a slow takeover, and between tries */
#define RETRY_MIN_NS      (2 * NS_PER_S)    /* after a failure; it doubles */
#define RETRY_MAX_NS      (300 * NS_PER_S)

/* --- Lambdas in memory ----------------------------------------------------------------------------------------------
 */

bool lambda__isolated(const struct map_lambda *map)
{
    return map->isolation != NULL && strcmp(map->isolation, "process") == 0;
}

enum lambda_placement lambda__placed(const struct map_lambda *map)
{
    const char *placement = map->placement == NULL ? "" : map->placement;
    return strcmp(placement, "all") == 0      ? LAMBDA_ALL
           : strcmp(placement, "spread") == 0 ? LAMBDA_SPREAD
           : strcmp(placement, "auto") == 0   ? LAMBDA_AUTO
                                              : LAMBDA_LEADER;
}

enum lambda__order lambda__ordered(const struct map_lambda *map)
{
    const char *order = map->options.batch > 1 ? "shard" : map_lambda_order(map); /* see delivery/batch.c */
    return strcmp(order, "shard") == 0 ? LAMBDA__BY_SHARD : strcmp(order, "free") == 0 ? LAMBDA__FREE : LAMBDA__BY_KEY;
}

/* A version whose registrations are refused here is refused everywhere. */
static bool may_stand_in(const struct lambda *self, const struct map *map)
{
    char error[LAMBDA__ERROR_BYTES];
    const uint64_t others = map_loaders(map, self->options.selector) & ~(UINT64_C(1) << self->host->options.node);
    return self->routes != NULL && !self->unselected && others != 0 && lambda__timed_error(self) == NULL &&
           lambda__permit_load(self, error);
}

struct lambda *lambda__create(struct lambda_host *host, struct lambda__slot *slot, const struct map *map,
                              const struct map_lambda *entry)
{
    struct lambda *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->host = host;
    self->slot = slot;
    atomic_init(&self->refs, 1);
    self->version = entry->version;
    self->registered_ns = slot->registered_ns; /* a canary's entry has one of its own */
    memcpy(self->sha256, entry->sha256, sizeof(self->sha256));
    signature_claim_make(map, entry->image != NULL ? entry->image : entry->name, entry->signature, &self->claim);
    self->isolated = lambda__isolated(entry);
    self->placement = lambda__placed(entry);
    self->order = lambda__ordered(entry);
    self->options = entry->options;
    self->permissions = json_incref(entry->permissions);
    self->selects = entry->options.selector[0] != '\0';
    self->absent = self->unselected = !map_loads(entry->options.selector, host->options.compute, host->options.labels);
    (void)lambda__limits_resolve(host, &self->options, &self->limits, self->error); /* judged by load */
    self->identity = entry->identity;
    self->from_ns = entry->from_ns;
    self->pins = json_incref(entry->pins);
    self->pins_until_ns = entry->pins_until_ns != 0 ? entry->pins_until_ns : self->registered_ns;
    (void)snprintf(self->first_name, sizeof(self->first_name), "%s", map_lambda_first_name(entry));
    map_cursor_name(self->first_name, entry->from_ns, self->registered_ns, self->cursor);
    self->latest = strcmp(map_lambda_order(entry), "latest") == 0;
    /* Another leader may skip other events or form other batches, so its runs are not the same. */
    if (self->latest || self->options.batch > 1)
        self->options.deterministic = 0;
    self->config = strdup(entry->config == NULL ? "{}" : entry->config);
    self->wanted = calloc(entry->watch_count + 1, sizeof(*self->wanted));
    if (self->config == NULL || self->wanted == NULL || !map_background_copy(&self->background, &entry->background) ||
        lambda__parked_pattern(self->first_name, &self->replays) != SLUICE_OK ||
        lambda__resumed_pattern(self->first_name, &self->resumed) != SLUICE_OK)
        goto fail;
    if ((self->selects || self->placement != LAMBDA_ALL) &&
        (self->routes = calloc(lambda__routes_count(self), sizeof(*self->routes))) == NULL)
        goto fail;
    for (size_t i = 0; i < entry->watch_count; i++) {
        self->wanted[i].kind = entry->watches[i].kind;
        self->wanted[i].text = strdup(entry->watches[i].pattern);
        if (self->wanted[i].text == NULL)
            goto fail;
        self->wanted_count++;
        /* One that is none is refused when the lambda is loaded. */
        if (self->wanted[i].kind < MAP_WATCH_DELTAS &&
            pattern_compile(self->wanted[i].kind, self->wanted[i].text, strlen(self->wanted[i].text),
                            &self->wanted[i].pattern, self->error, sizeof(self->error)) == SLUICE_MEMORY)
            goto fail;
    }
    if (!lambda__slots_init(self) || !lambda__timed_adopt(self))
        goto fail;
    if (host->options.env.takeover != NULL && (self->entry = takeover_format(entry)) == NULL)
        goto fail;
    self->may_stand_in = may_stand_in(self, map);
    self->stand_in_ns = self->may_stand_in && !lambda__keeps_to_leader(self) ? clock_monotonic_ns() + STAND_IN_NS : 0;
    return self;

fail:
    lambda__free(self);
    return NULL;
}

void lambda__free(struct lambda *self)
{
    for (size_t i = 0; i < self->wanted_count; i++) {
        free(self->wanted[i].text);
        pattern_destroy(self->wanted[i].pattern);
    }
    free(self->wanted);
    free(self->routes);
    free(self->keys);
    for (unsigned i = 0; i < self->warmth.key_count; i++)
        free(self->warmth.keys[i].key);
    free(self->warmth.keys);
    pattern_destroy(self->replays);
    pattern_destroy(self->resumed);
    lambda__timed_release(self);
    json_decref(self->permissions);
    json_decref(self->pins);
    map_background_clear(&self->background);
    free(self->config);
    free(self->entry);
    free(self->path);
    free(self);
}

/* --- Loading --------------------------------------------------------------------------------------------------------
 */

/* The file is what the map names, and may run here: whoever changed the map is not believed. */
static enum sluice_status judge(const struct lambda *self, const struct lambda_object *object, char *error,
                                size_t error_size)
{
    char sha256[65], words[LAMBDA__ERROR_BYTES];
    const char *why = words;
    lambda__sha256(object->value, object->value_size, sha256);
    if (strcmp(sha256, self->sha256) != 0) {
        snprintf(error, error_size, "the file that was stored does not have the checksum of the upload");
        return SLUICE_CORRUPT;
    }
    enum sluice_status status = signature_admit(&self->claim, sha256, &why);
    if (status == SLUICE_OK && (why = lambda__file_error(object->value, object->value_size, words)) != NULL)
        status = SLUICE_UNPROCESSABLE;
    if (status != SLUICE_OK)
        snprintf(error, error_size, "%s", why);
    return status == SLUICE_MEMORY ? SLUICE_AGAIN : status;
}

/* Brings the file to the disk. AGAIN: the store can't answer just now. */
static enum sluice_status fetch(struct lambda_host *host, struct lambda *self, char error[LAMBDA__ERROR_BYTES])
{
    const struct lambda_env *env = &host->options.env;
    const size_t error_size = LAMBDA__ERROR_BYTES;
    struct lambda_object object = {0};
    enum sluice_status status = env->fetch(env->arg, lambda_name(self), self->version, &object);
    if (status == SLUICE_UNAVAILABLE || status == SLUICE_DEADLINE || status == SLUICE_OUTCOME_UNKNOWN ||
        status == SLUICE_BUSY || status == SLUICE_NOT_LEADER || status == SLUICE_STALE_MAP || status == SLUICE_AGAIN ||
        status == SLUICE_CLOSED || status == SLUICE_NOT_FOUND || status == SLUICE_MEMORY) {
        snprintf(error, error_size, "its file can't be read yet: %s", sluice_status_text(status));
        return SLUICE_AGAIN;
    }
    if (status != SLUICE_OK) {
        snprintf(error, error_size, "its file can't be read: %s", sluice_status_text(status));
        return status;
    }
    if (object.deleted || object.value_size > LAMBDA_FILE_BYTES_MAX) {
        snprintf(error, error_size, object.deleted ? "its file was deleted" : "its file is larger than %u MiB",
                 LAMBDA_FILE_BYTES_MAX >> 20);
        status = SLUICE_UNPROCESSABLE;
    } else {
        status = judge(self, &object, error, error_size);
        if (status == SLUICE_OK)
            status = lambda__file_make(host, self->path, object.value, object.value_size, NULL, error);
        if (status == SLUICE_DEADLINE || status == SLUICE_UNAVAILABLE)
            status = SLUICE_AGAIN; /* the machine is busy: it was compiled when it was uploaded */
    }
    if (object.owner != NULL)
        env->release(env->arg, object.owner);
    return status;
}

/* After lambda__processes_start or lambda__processes_resume. */
static enum sluice_status started(struct lambda *self, enum sluice_status status)
{
    if (status == SLUICE_OK || self->loading != NULL)
        return status;
    lambda__library_close(&self->library);
    (void)unlink(self->path);
    /* A machine that has no process or time to spare now has them later. */
    return status == SLUICE_UNAVAILABLE || status == SLUICE_MEMORY || status == SLUICE_DEADLINE ? SLUICE_AGAIN : status;
}

static enum sluice_status load(struct lambda_host *host, struct lambda *self, char error[LAMBDA__ERROR_BYTES])
{
    const size_t error_size = LAMBDA__ERROR_BYTES;
    if (self->loading != NULL)
        return started(self, lambda__processes_resume(self, error));
    if (lambda__timed_error(self) != NULL) {
        snprintf(error, error_size, "%s", lambda__timed_error(self));
        return SLUICE_UNPROCESSABLE;
    }
    if (!lambda__permit_load(self, error))
        return SLUICE_FORBIDDEN;
    if (self->unselected)
        return SLUICE_OK;
    if (!lambda__limits_resolve(host, &self->options, &(struct lambda_limits){0}, error))
        return SLUICE_FORBIDDEN;
    if (!self->isolated && !host->options.allow_inprocess) {
        snprintf(error, error_size,
                 "this node does not run lambdas in its process (allow-inprocess): upload it with the isolation "
                 "\"process\"");
        return SLUICE_FORBIDDEN;
    }
    if (!self->isolated && lambda__crash_untold(host, self)) {
        snprintf(error, error_size, "it crashed this node, and is not loaded until the cluster map records the crash");
        return SLUICE_AGAIN;
    }
    if (self->path == NULL && asprintf(&self->path, "%s/%s.%llu.so", host->directory, lambda_name(self),
                                       (unsigned long long)self->version) < 0) {
        self->path = NULL;
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    enum sluice_status status = fetch(host, self, error);
    if (status != SLUICE_OK)
        return status;
    if (self->isolated)
        return started(self, lambda__processes_start(self, error));
    status = lambda__library_open(&self->library, self->path, error, error_size);
    if (status != SLUICE_OK)
        goto fail;
    self->library.slot = self->slot;
    self->library.host.conventions = lambda_conventions_level(self->options.conventions);
    lambda__crash_watch_exit();
    lambda__work_begin(self, 0, 0);
    status = lambda__library_initialize(&self->library, self->config, error, error_size);
    lambda__work_end();
    if (status != SLUICE_OK)
        goto fail_after_open;
    status = SLUICE_UNPROCESSABLE;
    if (!lambda__watches_equal(&self->library, self->wanted, self->wanted_count, error, error_size))
        goto fail_after_open;
    return SLUICE_OK;

fail_after_open:
    lambda__library_close(&self->library);
fail:
    (void)unlink(self->path);
    return status;
}

/* --- Jobs -----------------------------------------------------------------------------------------------------------
 */

/* dlopen gives what is loaded already for the same name, with all that it remembers. */
static bool instance_in_use(const struct lambda_host *self, const struct lambda *lambda)
{
    for (const struct lambda *each = self->instances; each != NULL; each = each->next_instance)
        if (each != lambda && each->slot == lambda->slot && each->version == lambda->version)
            return true;
    return false;
}

/* False: it is not an instance. */
static bool instance_remove(struct lambda_host *self, const struct lambda *lambda)
{
    struct lambda **link = &self->instances;
    while (*link != NULL && *link != lambda)
        link = &(*link)->next_instance;
    if (*link == NULL)
        return false;
    *link = lambda->next_instance;
    return true;
}

/* Under the lock: is it what its place waits for? */
static bool is_upcoming(const struct lambda *lambda)
{
    const struct lambda__slot *slot = lambda->slot;
    return slot->upcoming == lambda || slot->canary_upcoming == lambda || slot->fallback == lambda;
}

/* Under the lock: has it taken its place, and failed to load? */
static bool awaits_retry(const struct lambda *lambda)
{
    return lambda->state == LAMBDA__FAILED && (lambda->slot->current == lambda || lambda->slot->canary == lambda);
}

static bool still_wanted(struct lambda_host *self, const struct lambda *lambda)
{
    pthread_mutex_lock(&self->lock);
    bool wanted = is_upcoming(lambda) || awaits_retry(lambda);
    pthread_mutex_unlock(&self->lock);
    return wanted;
}

/* Under the lock: the reference of the upcoming one passes to the place, that of the one before to the caller. What
 * that one had not begun is taken over. */
static struct lambda *take_place(struct lambda *lambda, bool good)
{
    struct lambda__slot *slot = lambda->slot;
    bool canary = slot->canary_upcoming == lambda;
    struct lambda **place = canary ? &slot->canary : &slot->current, *former = *place;
    *place = lambda;
    *(canary ? &slot->canary_upcoming : slot->fallback == lambda ? &slot->fallback : &slot->upcoming) = NULL;
    if (!canary) {
        lambda_unref(slot->fallback);
        slot->fallback = NULL;
    }
    if (former != NULL)
        atomic_store(&former->active, false);
    /* The keys of a canary that has failed stay with the other version. */
    atomic_store(&lambda->active, good || (lambda->may_stand_in && !canary));
    atomic_store(&lambda->refused, false);
    /* The two are compared by what they do from now on. */
    if (canary && slot->current != NULL)
        memset(&slot->current->trial, 0, sizeof(slot->current->trial));
    lambda__versions_follow(slot);
    return former;
}

bool lambda__stand_in(struct lambda__slot *slot, uint64_t now, uint64_t *until)
{
    struct lambda *lambda = slot->upcoming, *former = slot->current;
    if (lambda == NULL || lambda->stand_in_ns == 0 || (former != NULL && lambda_active(former) && !former->absent))
        return false;
    if (now < lambda->stand_in_ns) {
        *until = MIN(*until, lambda->stand_in_ns);
        return false;
    }
    lambda->stand_in_ns = 0;
    lambda->absent = true;
    slot->current = lambda_ref(lambda);
    if (former != NULL)
        atomic_store(&former->active, false);
    atomic_store(&lambda->active, true);
    lambda__versions_follow(slot);
    lambda_unref(former);
    return true;
}

/* Puts a lambda that was loaded, or that failed to, into its place. */
static void install(struct lambda_host *self, struct lambda *lambda, enum sluice_status status, const char *error)
{
    pthread_mutex_lock(&self->lock);
    struct lambda__slot *slot = lambda->slot;
    const bool recovered = status == SLUICE_OK && awaits_retry(lambda);
    lambda->state = status == SLUICE_OK ? LAMBDA__ACTIVE : LAMBDA__FAILED;
    lambda->absent = lambda->unselected || (status != SLUICE_OK && lambda->may_stand_in);
    lambda->stand_in_ns = 0;
    snprintf(lambda->error, sizeof(lambda->error), "%s", error);
    bool wanted = is_upcoming(lambda);
    struct lambda *former = wanted ? take_place(lambda, status == SLUICE_OK) : NULL;
    if (recovered) {
        atomic_store(&lambda->active, true);
        lambda__versions_follow(slot);
    }
    lambda__unlock(self);
    if (!wanted && !recovered)
        return;
    if (status == SLUICE_OK && !lambda->unselected)
        lambda__print(slot, "version %llu is active", (unsigned long long)lambda->version);
    else if (status != SLUICE_OK)
        lambda__print_lines(slot, "version %llu can't be loaded: %s", (unsigned long long)lambda->version, error);
    LOG_INFO("lambda", "%s version %llu: %s%s", slot->name, (unsigned long long)lambda->version,
             status != SLUICE_OK  ? "failed: "
             : lambda->unselected ? "runs on other nodes"
                                  : "active",
             error);
    lambda_unref(former);
    lambda__tell_changed(self);
}

/* Not now, but later: `error` says why. */
static void postpone(struct lambda_host *self, struct lambda *lambda, const char *error, uint64_t pause_ns)
{
    pthread_mutex_lock(&self->lock);
    if (lambda->state != LAMBDA__FAILED)
        snprintf(lambda->error, sizeof(lambda->error), "%s", error);
    pthread_mutex_unlock(&self->lock);
    lambda->job_at_ns = clock_monotonic_ns() + pause_ns;
    lambda__loader_push(self, lambda);
}

static void record_takeover(struct lambda_host *self, const struct lambda *lambda, const char *serving)
{
    const struct lambda_env *env = &self->options.env;
    if (env->takeover == NULL || !lambda__env_enter(self))
        return;
    env->takeover(env->arg, lambda_name(lambda), lambda->version, serving);
    lambda__env_leave(self);
}

/* Under the lock, while the upcoming version cannot take over: makes sure that the previous one serves, also after a
 * restart. Returns it with a reference if the cluster map has yet to name it. */
static struct lambda *keep_previous(struct lambda *lambda)
{
    struct lambda__slot *slot = lambda->slot;
    struct lambda__warmth *warmth = &lambda->warmth;
    const uint64_t now = clock_monotonic_ns();
    if (slot->fallback != NULL && !slot->fallback_loads && warmth->takeover == TAKEOVER_REFUSED) {
        slot->fallback_loads = true;
        lambda__loader_push(lambda->host, lambda_ref(slot->fallback));
    }
    warmth->record_ns = warmth->record_ns ?: now + RECORD_NS;
    const bool is_due = now >= warmth->record_ns || (!warmth->has_recorded && warmth->takeover != TAKEOVER_WARMING);
    if (!is_due || slot->map_has_serving || slot->current == NULL)
        return NULL;
    warmth->has_recorded = true;
    warmth->record_ns = now + RECORD_NS;
    return lambda_ref(slot->current);
}

/* Its code has loaded. The version that it replaces serves until it is warm. */
static void install_when_warm(struct lambda_host *self, struct lambda *lambda)
{
    pthread_mutex_lock(&self->lock);
    lambda->awaits_warm_up = !lambda__warm_enough(lambda);
    const bool is_refused = lambda->warmth.takeover == TAKEOVER_REFUSED;
    const bool replaces = lambda->slot->upcoming == lambda;
    const bool is_recorded = replaces && (lambda->slot->map_has_serving || lambda->warmth.has_recorded);
    struct lambda *previous = replaces && lambda->awaits_warm_up ? keep_previous(lambda) : NULL;
    lambda__unlock(self);
    if (previous != NULL)
        record_takeover(self, lambda, previous->entry);
    lambda_unref(previous);
    if (lambda->awaits_warm_up) {
        postpone(self, lambda, "", is_refused ? INSTANCE_PAUSE_NS : LOADING_PAUSE_NS);
        return;
    }
    install(self, lambda, SLUICE_OK, "");
    lambda__keeper_wake(self);
    if (is_recorded)
        record_takeover(self, lambda, NULL);
    lambda_unref(lambda);
}

static void job_load(struct lambda_host *self, struct lambda *lambda)
{
    char error[LAMBDA__ERROR_BYTES] = "";
    if (!still_wanted(self, lambda)) {
        lambda_unref(lambda);
        return;
    }
    if (lambda->awaits_warm_up) {
        install_when_warm(self, lambda);
        return;
    }
    if (instance_in_use(self, lambda)) {
        postpone(self, lambda, "waits for runs of its former instance to return", INSTANCE_PAUSE_NS);
        return;
    }
    (void)instance_remove(self, lambda);
    enum sluice_status status = load(self, lambda, error);
    if ((status == SLUICE_OK && !lambda->unselected) || lambda->loading != NULL) {
        lambda->next_instance = self->instances;
        self->instances = lambda;
    }
    if (status == SLUICE_AGAIN) {
        postpone(self, lambda, error, lambda->loading != NULL ? LOADING_PAUSE_NS : FETCH_PAUSE_NS);
        return;
    }
    if (status == SLUICE_OK && !lambda->unselected) {
        lambda__warm_declare(lambda);
        install_when_warm(self, lambda);
        return;
    }
    install(self, lambda, status, error);
    if (status == SLUICE_OK || status == SLUICE_FORBIDDEN) {
        lambda_unref(lambda);
        return;
    }
    /* It loaded when it was uploaded, so the cause may pass: a full disk, or a device or service that is not up yet. */
    lambda->retry_pause_ns = MIN(MAX(2 * lambda->retry_pause_ns, RETRY_MIN_NS), RETRY_MAX_NS);
    postpone(self, lambda, error, lambda->retry_pause_ns);
}

static void job_unload(struct lambda_host *self, struct lambda *lambda)
{
    if (instance_remove(self, lambda)) {
        lambda__processes_kill(lambda->loading);
        lambda__processes_end(lambda->idle);
        lambda__resources_unload(lambda);
        lambda__library_close(&lambda->library);
        (void)unlink(lambda->path);
        LOG_INFO("lambda", "%s version %llu: unloaded", lambda_name(lambda), (unsigned long long)lambda->version);
    }
    lambda__free(lambda);
}

/* Takes the first job that is due, under the loader's lock; else the time when one will be. */
static struct lambda *job_take(struct lambda_host *self, uint64_t *due)
{
    uint64_t now = clock_monotonic_ns();
    *due = UINT64_MAX;
    struct lambda *before = NULL;
    for (struct lambda *job = self->jobs_first; job != NULL; before = job, job = job->next_job) {
        if (!job->unload && !self->loader_stop && job->job_at_ns > now) {
            *due = job->job_at_ns < *due ? job->job_at_ns : *due;
            continue;
        }
        if (before != NULL)
            before->next_job = job->next_job;
        else
            self->jobs_first = job->next_job;
        if (self->jobs_last == job)
            self->jobs_last = before;
        return job;
    }
    return NULL;
}

/* Under the loader's lock: until then, or until somebody wakes it. */
static void wait_until(struct lambda_host *self, uint64_t due)
{
    /* Condition variables know no CLOCK_BOOTTIME. */
    uint64_t now = clock_monotonic_ns();
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    uint64_t ns = (uint64_t)until.tv_nsec + (due > now ? due - now : 0);
    until.tv_sec += (time_t)(ns / NS_PER_S);
    until.tv_nsec = (long)(ns % NS_PER_S);
    pthread_cond_clockwait(&self->loader_wake, &self->loader_lock, CLOCK_MONOTONIC, &until);
}

static void *loader(void *arg)
{
    struct lambda_host *self = arg;
    thread_runs_user_code();
    void *stack = lambda__crash_join(self);
    pthread_mutex_lock(&self->loader_lock);
    for (;;) {
        uint64_t due;
        struct lambda *job = job_take(self, &due);
        self->job_since_ns = clock_monotonic_ns();
        if (job != NULL) {
            snprintf(self->job_name, sizeof(self->job_name), "%s", lambda_name(job));
            pthread_mutex_unlock(&self->loader_lock);
            if (job->unload)
                job_unload(self, job);
            else
                job_load(self, job);
            pthread_mutex_lock(&self->loader_lock);
            continue;
        }
        if (self->loader_stop)
            break;
        if (due == UINT64_MAX) {
            pthread_cond_wait(&self->loader_wake, &self->loader_lock);
            continue;
        }
        wait_until(self, due);
    }
    self->loader_left = true;
    pthread_cond_signal(&self->loader_wake);
    pthread_mutex_unlock(&self->loader_lock);
    lambda__crash_part(stack);
    return NULL;
}

enum sluice_status lambda__loader_start(struct lambda_host *self)
{
    return pthread_create(&self->loader, NULL, loader, self) == 0 ? SLUICE_OK : SLUICE_MEMORY;
}

bool lambda__loader_stop(struct lambda_host *self)
{
    const uint64_t patience_ns = 2 * self->options.deadline_ns;
    pthread_mutex_lock(&self->loader_lock);
    self->loader_stop = true;
    self->job_since_ns = clock_monotonic_ns(); /* whatever it is at has as long from now on */
    pthread_cond_signal(&self->loader_wake);
    while (!self->loader_left && clock_monotonic_ns() < self->job_since_ns + patience_ns)
        wait_until(self, self->job_since_ns + patience_ns);
    bool left = self->loader_left;
    if (!left)
        LOG_WARN("lambda", "%s did not return from its initialize or shutdown; abandoning its thread", self->job_name);
    pthread_mutex_unlock(&self->loader_lock);
    if (left)
        pthread_join(self->loader, NULL);
    return left;
}
