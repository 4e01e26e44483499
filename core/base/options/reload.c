#include "core/base/options/reload.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/panic.h"

#define STAMP_ERROR (UINT64_C(1) << 63) /* with errno */
#define STAMP_PIPE  (STAMP_ERROR | ESPIPE)

struct reload {
    struct reload *next;
    reload_fn *load; /* NULL: not started */
    void *arg;
    size_t count;
    char *paths[RELOAD_FILES_MAX];
    uint64_t stamps[RELOAD_FILES_MAX];
    uint64_t checked_ns;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct reload *started;
static atomic_bool requested;

uint64_t reload_stamp(const char *path)
{
    struct stat info;
    /* Opening a pipe would take its bytes away from the reader. */
    if (stat(path, &info) == 0 && !S_ISREG(info.st_mode) && !S_ISDIR(info.st_mode))
        return STAMP_PIPE;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return STAMP_ERROR | (uint64_t)errno;
    char block[16 << 10];
    uint32_t crc = 0, size = 0;
    ssize_t got;
    while ((got = read(fd, block, sizeof(block))) > 0) {
        crc = crc32c_extend(crc, block, (size_t)got);
        size += (uint32_t)got;
    }
    uint64_t stamp = got < 0 ? STAMP_ERROR | (uint64_t)errno : ((uint64_t)size << 32 | crc) & ~STAMP_ERROR;
    close(fd);
    return stamp;
}

/* The program may change its directory. Symbolic links stay unresolved, because they may be swapped. */
static char *dup_absolute(const char *path)
{
    char *directory = path[0] != '/' ? get_current_dir_name() : NULL, *joined;
    if (directory == NULL)
        return strdup(path);
    int size = asprintf(&joined, "%s/%s", directory, path);
    free(directory);
    return size >= 0 ? joined : NULL;
}

struct reload *reload_create(const char *const *paths, size_t count)
{
    ASSERT(count <= RELOAD_FILES_MAX);
    struct reload *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->count = count;
    self->checked_ns = clock_monotonic_ns();
    for (size_t i = 0; i < count; i++) {
        self->paths[i] = dup_absolute(paths[i]);
        if (self->paths[i] == NULL) {
            reload_destroy(self);
            return NULL;
        }
        self->stamps[i] = reload_stamp(paths[i]);
    }
    return self;
}

void reload_start(struct reload *self, reload_fn *load, void *arg)
{
    pthread_mutex_lock(&lock);
    ASSERT(self->load == NULL);
    self->load = load;
    self->arg = arg;
    self->next = started;
    started = self;
    pthread_mutex_unlock(&lock);
}

void reload_destroy(struct reload *self)
{
    if (self == NULL)
        return;
    if (self->load != NULL) {
        pthread_mutex_lock(&lock);
        struct reload **link = &started;
        while (*link != self)
            link = &(*link)->next;
        *link = self->next;
        pthread_mutex_unlock(&lock);
    }
    for (size_t i = 0; i < self->count; i++)
        free(self->paths[i]);
    free(self);
}

/* The stamps are taken before the files are loaded, so a change in between causes another load. */
static void check(struct reload *self, bool due)
{
    bool pipe = false;
    self->checked_ns = clock_monotonic_ns();
    for (size_t i = 0; i < self->count; i++) {
        uint64_t stamp = reload_stamp(self->paths[i]);
        due = due || stamp != self->stamps[i];
        pipe = pipe || stamp == STAMP_PIPE;
        self->stamps[i] = stamp;
    }
    if (due && !pipe)
        self->load(self->arg, (const char *const *)self->paths);
}

void reload_request(void)
{
    atomic_store(&requested, true);
}

bool reload_poll(void)
{
    pthread_mutex_lock(&lock);
    bool all = atomic_exchange(&requested, false), files = false;
    for (struct reload *self = started; self != NULL; self = self->next) {
        check(self, all);
        files = files || self->count > 0;
    }
    pthread_mutex_unlock(&lock);
    return files;
}

void reload_check(struct reload *self)
{
    /* The caller is an event loop, which must not wait for another thread's disk. */
    if (pthread_mutex_trylock(&lock) != 0)
        return;
    if (self->load != NULL && clock_monotonic_ns() >= self->checked_ns + NS_PER_S)
        check(self, false);
    pthread_mutex_unlock(&lock);
}
