/* A store that is damaged beyond single entries is set aside, and an empty one takes its place, to be filled by the
 * peers. A mark in the new one says so until the caller has made that durable elsewhere. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/system/files.h"
#include "core/versions/cold/store__.h"
#include "core/versions/usage/space.h"

#define MARK_ASIDE     "SET_ASIDE" /* in a new store: the one before it was set aside */
#define MARK_CONDEMNED "CONDEMNED" /* in a store: it was found damaged while it was used */
#define MARK_UNUSABLE  "UNUSABLE"  /* in a store: and that ended the process */
#define MARK_REST      "REST"      /* in a store: a compaction met a corrupt table, so the next process runs none */
#define ASIDE          ".damaged-" /* behind the store's name, and a time behind it */
#define PATH_BYTES     4096
#define ROOM_PART      10 /* of the disk that must stay free, so that the node goes on taking writes */

static bool join(char out[PATH_BYTES], const char *path, const char *rest)
{
    return snprintf(out, PATH_BYTES, "%s%s", path, rest) < PATH_BYTES;
}

/* Creates an empty file and makes it durable. */
static bool make_mark(const char *path, const char *name)
{
    char file[PATH_BYTES];
    if (!join(file, path, name))
        return false;
    int fd = open(file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    bool made = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0)
        close(fd);
    return made && files_sync_directory(path);
}

static bool has_mark(const char *path, const char *name)
{
    char file[PATH_BYTES];
    return join(file, path, name) && access(file, F_OK) == 0;
}

enum store_verdict store_verdict(const char *path)
{
    if (has_mark(path, "/" MARK_UNUSABLE))
        return STORE_UNUSABLE;
    return has_mark(path, "/" MARK_CONDEMNED) ? STORE_CONDEMNED : STORE_SOUND;
}

enum sluice_status store_pardon(const char *path)
{
    char file[PATH_BYTES];
    return join(file, path, "/" MARK_CONDEMNED) && unlink(file) == 0 ? SLUICE_OK : SLUICE_IO;
}

/* How many entries of a directory begin so, and the bytes of those that are files. */
static size_t count_files(const char *path, const char *begin, uint64_t *bytes)
{
    DIR *directory = opendir(path);
    const struct dirent *entry;
    struct stat info;
    size_t count = 0;
    *bytes = 0;
    while (directory != NULL && (entry = readdir(directory)) != NULL) {
        if (strncmp(entry->d_name, begin, strlen(begin)) != 0)
            continue;
        count++;
        if (fstatat(dirfd(directory), entry->d_name, &info, 0) == 0 && S_ISREG(info.st_mode))
            *bytes += (uint64_t)info.st_blocks * 512; /* value files have holes */
    }
    if (directory != NULL)
        closedir(directory);
    return count;
}

bool store_has_room_aside(const char *path, char *why, size_t why_size)
{
    char parent[PATH_BYTES], begin[PATH_BYTES];
    const char *slash = strrchr(path, '/');
    uint64_t bytes, total, room = store_free_bytes(path, &total);
    snprintf(parent, sizeof(parent), "%.*s", slash == NULL ? 1 : (int)(slash + 1 - path), slash == NULL ? "." : path);
    if (!join(begin, slash == NULL ? path : slash + 1, ASIDE) || count_files(parent, begin, &bytes) > 0) {
        snprintf(why, why_size, "an earlier database is still quarantined: check the disk, then remove %s" ASIDE "*",
                 path);
        return false;
    }
    (void)count_files(path, "", &bytes);
    if (total == 0 || room > bytes + total / ROOM_PART)
        return true;
    snprintf(why, why_size, "the disk has no space for a second database of %llu MiB",
             (unsigned long long)(bytes >> 20));
    return false;
}

bool store__was_set_aside(const char *path)
{
    char fresh[PATH_BYTES];
    /* A process that ended between the two renames left the new store under its first name. */
    if (join(fresh, path, ".new") && access(path, F_OK) != 0 && has_mark(fresh, "/" MARK_ASIDE) &&
        rename(fresh, path) != 0)
        LOG_ERROR("store", "%s cannot be renamed to %s: %s", fresh, path, strerror(errno));
    return has_mark(path, "/" MARK_ASIDE);
}

enum sluice_status store__set_aside(const char *path, char *error, size_t error_size)
{
    char fresh[PATH_BYTES], aside[PATH_BYTES], name[64];
    struct timespec now;
    struct tm day;
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &day);
    size_t size = strftime(name, sizeof(name), ASIDE "%Y%m%dT%H%M%S", &day);
    snprintf(name + size, sizeof(name) - size, ".%06ldZ", now.tv_nsec / 1000);
    bool done = join(fresh, path, ".new") && join(aside, path, name) && (mkdir(fresh, 0700) == 0 || errno == EEXIST) &&
                make_mark(fresh, "/" MARK_ASIDE) && rename(path, aside) == 0 && rename(fresh, path) == 0;
    if (!done) {
        snprintf(error, error_size, "cannot quarantine the corrupt database in %s: %s", path, strerror(errno));
        return SLUICE_IO;
    }
    LOG_ERROR("store", "the corrupt database is quarantined as %s; rebuilding it from replicas", aside);
    return SLUICE_OK;
}

bool store_damaged(const struct store *self)
{
    return atomic_load_explicit(&self->damaged, memory_order_relaxed) ||
           atomic_load_explicit(&self->values_lost, memory_order_relaxed);
}

void store_rest(struct store *self)
{
    atomic_store(&self->rests, true);
    store__measure_space(self);
}

bool store_rest_after_restart(struct store *self)
{
    return atomic_load(&self->error) == SLUICE_CORRUPT && atomic_load(&self->damaged) && !self->began_resting &&
           make_mark(self->path, "/" MARK_REST);
}

/* A read error may pass, so the start after this one tries compactions again. */
bool store__take_rest_mark(const char *path)
{
    char file[PATH_BYTES];
    return join(file, path, "/" MARK_REST) && unlink(file) == 0;
}

void store_condemn(struct store *self, enum store_verdict verdict)
{
    const char *name = verdict == STORE_UNUSABLE ? "/" MARK_UNUSABLE : "/" MARK_CONDEMNED;
    if (self->cold.env == NULL && verdict != STORE_SOUND && !make_mark(self->path, name))
        LOG_ERROR("store", "cannot mark %s as corrupt: %s", self->path, strerror(errno));
}

enum sluice_status store_settle(struct store *self)
{
    char file[PATH_BYTES];
    pthread_mutex_lock(&self->mutex);
    self->replaying = false;
    pthread_cond_signal(&self->reclaim_wanted);
    pthread_mutex_unlock(&self->mutex);
    if (self->cold.env != NULL || !has_mark(self->path, "/" MARK_ASIDE))
        return SLUICE_OK;
    return join(file, self->path, "/" MARK_ASIDE) && unlink(file) == 0 ? SLUICE_OK : SLUICE_IO;
}
