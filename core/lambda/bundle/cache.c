/* Keeps unpacked bundles and wheels for the lambdas that use them. A thread removes the others, and has the store's
 * unused wheels collected. It starts when there is a first bundle or wheel. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/system/thread.h"
#include "core/lambda/bundle/bundle__.h"
#include "core/lambda/load/load__.h"

#define KEEP_NS       (3600 * NS_PER_S)
#define PASSES_A_KEEP 4

/* --- Removing what is unused --- */

/* Renews the time of the bundle that a layout names, or removes a layout whose file has gone. */
static bool renew(const struct bundle_cache *self, const char *name)
{
    char file[PATH_MAX];
    struct bundle_layout layout;
    int size = (int)strlen(name) - (int)strlen(BUNDLE__LAYOUT_SUFFIX);
    if (size <= 0 || strcmp(name + size, BUNDLE__LAYOUT_SUFFIX) != 0)
        return true;
    (void)snprintf(file, sizeof(file), "%s/%.*s", self->options.directory, size, name);
    if (access(file, F_OK) != 0 && errno == ENOENT)
        bundle_layout_remove(file);
    bool good =
        bundle_layout_read(file, &layout) && (layout.root == NULL || utimensat(AT_FDCWD, layout.root, NULL, 0) == 0);
    bundle_layout_free(&layout);
    return good;
}

uint64_t bundle__changed_ns(const struct stat *facts)
{
    return (uint64_t)facts->st_ctim.tv_sec * NS_PER_S + (uint64_t)facts->st_ctim.tv_nsec;
}

static void remove_if_unused(const struct bundle_cache *self, const char *name, uint64_t before_ns)
{
    char path[PATH_MAX], used[PATH_MAX + 8];
    struct stat facts;
    bool wheel = strncmp(name, "wheel.", 6) == 0;
    (void)snprintf(path, sizeof(path), "%s/%s", self->folder, name);
    (void)snprintf(used, sizeof(used), "%s%s", path, wheel ? "/used" : "");
    if (name[0] != '.' && stat(used, &facts) == 0 && (!wheel || facts.st_nlink == 1) &&
        bundle__changed_ns(&facts) < before_ns)
        bundle__remove(path);
}

/* Under the lock. The present is read from the file system, before the renewals, so neither a step of the clock nor a
 * slow pass makes a bundle in use look old. */
static void sweep(const struct bundle_cache *self)
{
    struct stat now;
    if (self->folder == NULL || utimensat(AT_FDCWD, self->folder, NULL, 0) != 0 || stat(self->folder, &now) != 0)
        return;
    DIR *entries = opendir(self->options.directory);
    if (entries == NULL)
        return;
    bool renewed = true;
    for (const struct dirent *entry; renewed && (entry = readdir(entries)) != NULL;)
        renewed = renew(self, entry->d_name);
    (void)closedir(entries);
    entries = renewed ? opendir(self->folder) : NULL;
    if (entries == NULL)
        return;
    for (const struct dirent *entry; !atomic_load(&self->stopping) && (entry = readdir(entries)) != NULL;)
        remove_if_unused(self, entry->d_name, bundle__changed_ns(&now) - self->options.wheel_keep_ns);
    (void)closedir(entries);
}

static void pause_for(struct bundle_cache *self, uint64_t ns)
{
    struct timespec until;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    ns += (uint64_t)until.tv_nsec;
    until.tv_sec += (time_t)(ns / NS_PER_S);
    until.tv_nsec = (long)(ns % NS_PER_S);
    while (sem_clockwait(&self->wake, CLOCK_MONOTONIC, &until) != 0 && errno == EINTR)
        continue;
}

static void *collector(void *arg)
{
    struct bundle_cache *self = arg;
    const struct lambda_env *env = &self->options.env;
    thread_runs_user_code();
    for (;;) {
        pause_for(self, self->options.wheel_keep_ns / PASSES_A_KEEP);
        if (atomic_load(&self->stopping))
            return NULL;
        if (atomic_load(&self->stores_wheels) && env->wheels_collect != NULL)
            env->wheels_collect(env->arg, self->options.wheel_keep_ns, &self->stopping);
        pthread_mutex_lock(&self->lock);
        sweep(self);
        pthread_mutex_unlock(&self->lock);
        pthread_mutex_lock(&self->folders_lock);
        bundle__folders_sweep(self, "", self->options.wheel_keep_ns);
        pthread_mutex_unlock(&self->folders_lock);
    }
}

void bundle__collector_start(struct bundle_cache *self)
{
    pthread_mutex_lock(&self->thread_lock);
    if (!self->started && !atomic_load(&self->stopping))
        self->started = pthread_create(&self->thread, NULL, collector, self) == 0;
    pthread_mutex_unlock(&self->thread_lock);
}

/* --- The cache --- */

struct bundle_cache *bundle_cache_create(const struct lambda_host_options *options)
{
    struct bundle_cache *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->options = *options;
    if (self->options.wheel_keep_ns == 0)
        self->options.wheel_keep_ns = KEEP_NS;
    pthread_mutex_init(&self->lock, NULL);
    pthread_mutex_init(&self->thread_lock, NULL);
    pthread_mutex_init(&self->folders_lock, NULL);
    (void)sem_init(&self->wake, 0, 0);
    return self;
}

void bundle_cache_follow(struct bundle_cache *self, const struct map *map)
{
    if (map_pool_find(map, WHEELS_POOL, strlen(WHEELS_POOL)) == NULL)
        return;
    atomic_store(&self->stores_wheels, true);
    bundle__collector_start(self);
}

void bundle_cache_stop(struct bundle_cache *self)
{
    pthread_mutex_lock(&self->thread_lock);
    atomic_store(&self->stopping, true);
    bool started = self->started;
    self->started = false;
    pthread_mutex_unlock(&self->thread_lock);
    (void)sem_post(&self->wake);
    if (started)
        pthread_join(self->thread, NULL);
}

void bundle_cache_destroy(struct bundle_cache *self)
{
    if (self == NULL)
        return;
    bundle_cache_stop(self);
    (void)sem_destroy(&self->wake);
    pthread_mutex_destroy(&self->thread_lock);
    pthread_mutex_destroy(&self->lock);
    pthread_mutex_destroy(&self->folders_lock);
    if (self->folders != NULL)
        bundle__remove(self->folders);
    free(self->folders);
    free(self->folder);
    free(self);
}

/* --- Unpacking --- */

static bool folder_make(struct bundle__job *job)
{
    struct bundle_cache *self = job->cache;
    char path[PATH_MAX];
    return self->folder != NULL ||
           (bundle__path(job, path, self->options.directory, "bundles") && bundle__mkdir(job, path) &&
            ((self->folder = realpath(path, NULL)) != NULL || bundle__io_failed(job, path)));
}

/* Under the lock. */
static bool provide(struct bundle__job *job, const struct bundle *bundle, const char *sha256, char root[PATH_MAX])
{
    struct bundle__budget budget = {
        .subject = "the bundle", .files_max = BUNDLE_FILES_MAX, .bytes_max = BUNDLE_UNPACKED_BYTES_MAX};
    char name[80], partial[PATH_MAX], code[PATH_MAX];
    (void)snprintf(name, sizeof(name), "bundle.%s", sha256);
    if (!folder_make(job) || !bundle__path(job, root, job->cache->folder, name) ||
        !bundle__path(job, partial, job->cache->folder, "partial-bundle") || !bundle__path(job, code, partial, "code"))
        return false;
    if (utimensat(AT_FDCWD, root, NULL, 0) == 0)
        return true;
    bool named = json_object_get(bundle->manifest, "environment") != NULL;
    bool good = bundle__mkdir(job, partial) && bundle__unpack(job, bundle->zip, bundle->skip, false, &budget, code) &&
                (named || bundle__packages_install(job, bundle, partial)) &&
                (rename(partial, root) == 0 || bundle__io_failed(job, "the bundle"));
    bundle__remove(partial);
    return good;
}

/* The loader has other lambdas to load, and comes back. */
static bool lock(struct bundle__job *job, bool waits)
{
    if ((waits ? pthread_mutex_lock(&job->cache->lock) : pthread_mutex_trylock(&job->cache->lock)) == 0)
        return true;
    (void)bundle__refuse(job, "the node is unpacking another bundle");
    job->status = SLUICE_UNAVAILABLE;
    return false;
}

enum sluice_status bundle_install(struct bundle_cache *self, const char *file, const void *data, size_t size,
                                  bool upload, char error[BUNDLE_ERROR_BYTES])
{
    char words[BUNDLE_ERROR_BYTES], sha256[65], root[PATH_MAX];
    struct bundle__job job = {.cache = self, .error = error};
    struct bundle bundle;
    if (!bundle_open(&bundle, data, size, words)) {
        (void)bundle__refuse(&job, "%s", words);
        return job.status;
    }
    lambda__sha256(data, size, sha256);
    if ((!upload || bundle__wheels_claim(&job, &bundle)) && lock(&job, upload)) {
        if (provide(&job, &bundle, sha256, root))
            (void)bundle__layout_write(&job, &bundle, root, file);
        pthread_mutex_unlock(&self->lock);
        bundle__collector_start(self);
    }
    bundle_close(&bundle);
    return job.status;
}
