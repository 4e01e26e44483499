#include "gateway/service/auth/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/memory/buf.h"
#include "core/base/options/reload.h"

#define GATHER_MS 5 /* between two batches, so that a busy gateway does not wake the writer for each line */
#define RETRY_MS  100
#define CLOSE_S   2

struct log_file {
    char *path;
    struct reload *reload;
    pthread_t writer;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct bytes waiting; /* guarded by the lock, like `writing_size` */
    size_t writing_size;
    atomic_bool reopen, closing;
    _Atomic uint64_t dropped;

    /* The writer's own. */
    int fd;
    bool failing;
    uint64_t reported, reported_ns;
};

/* Without O_NONBLOCK, opening a pipe would wait for its reader. */
static int open_path(const char *path)
{
    if (strcmp(path, "-") == 0)
        return fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3);
    return open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK | O_NOCTTY, 0640);
}

static void reopen_if_asked(struct log_file *self)
{
    if (!atomic_exchange(&self->reopen, false))
        return;
    int fd = open_path(self->path);
    if (fd < 0) {
        LOG_ERROR("gateway", "cannot reopen %s, so the log continues in the previous file: %s", self->path,
                  strerror(errno));
        return;
    }
    close(self->fd);
    self->fd = fd;
}

/* Whole lines of at most PIPE_BUF bytes, or one longer line: a pipe does not mix such a write with others. */
static size_t piece_size(const uint8_t *data, size_t size)
{
    const uint8_t *end = memrchr(data, '\n', size < PIPE_BUF ? size : PIPE_BUF);
    if (end == NULL)
        end = memchr(data, '\n', size);
    return end != NULL ? (size_t)(end - data) + 1 : size;
}

static void note_error(struct log_file *self, int error)
{
    if (error != 0 && !self->failing)
        LOG_ERROR("gateway", "cannot write to %s: %s; lines wait in memory, and are dropped once %u MiB are waiting",
                  self->path, strerror(error), LOG_FILE_BUFFER_BYTES >> 20);
    if (error == 0 && self->failing)
        LOG_INFO("gateway", "writing to %s again", self->path);
    self->failing = error != 0;
}

/* Retries until everything is written, or the file is closed while it fails. */
static void write_lines(struct log_file *self, const uint8_t *data, size_t size)
{
    size_t done = 0;
    while (done < size) {
        ssize_t written = write(self->fd, data + done, piece_size(data + done, size - done));
        int error = errno;
        if (written > 0) {
            done += (size_t)written;
            note_error(self, 0);
            continue;
        }
        if (error != EAGAIN)
            note_error(self, error);
        int ready = poll(&(struct pollfd){.fd = error == EAGAIN ? self->fd : -1, .events = POLLOUT}, 1, RETRY_MS);
        if (ready == 0 && atomic_load(&self->closing)) {
            for (; done < size; done++)
                atomic_fetch_add(&self->dropped, data[done] == '\n');
            return;
        }
        int before = self->fd;
        reopen_if_asked(self);
        /* A new file starts with a whole line. */
        while (self->fd != before && done > 0 && data[done - 1] != '\n')
            done--;
    }
}

static void report_dropped(struct log_file *self, bool last)
{
    char line[128], time[CLOCK_TEXT_BYTES];
    uint64_t dropped = atomic_load(&self->dropped), now = clock_monotonic_ns();
    if (dropped == self->reported || (!last && now < self->reported_ns + NS_PER_S))
        return;
    clock_format_rfc3339(clock_realtime_ns(), time);
    int size = snprintf(line, sizeof(line), "{\"time\":\"%s\",\"event\":\"dropped\",\"count\":%llu}\n", time,
                        (unsigned long long)(dropped - self->reported));
    self->reported = dropped;
    self->reported_ns = now;
    write_lines(self, (const uint8_t *)line, (size_t)size);
}

static void *run_writer(void *arg)
{
    struct log_file *self = arg;
    struct bytes writing = {0};
    for (bool last = false; !last;) {
        pthread_mutex_lock(&self->lock);
        self->writing_size = 0;
        while (self->waiting.size == 0 && !self->reopen && !self->closing && self->dropped == self->reported)
            pthread_cond_wait(&self->wake, &self->lock);
        last = self->closing;
        struct bytes spare = {.data = writing.data, .capacity = writing.capacity};
        writing = self->waiting;
        self->waiting = spare;
        self->writing_size = writing.size;
        pthread_mutex_unlock(&self->lock);

        reopen_if_asked(self);
        write_lines(self, writing.data, writing.size);
        report_dropped(self, last);
        (void)poll(NULL, 0, last ? 0 : GATHER_MS);
    }
    bytes_free(&writing);
    return NULL;
}

static void wake(struct log_file *self)
{
    pthread_mutex_lock(&self->lock);
    pthread_cond_signal(&self->wake);
    pthread_mutex_unlock(&self->lock);
}

static void on_hangup(void *arg, const char *const *paths)
{
    struct log_file *self = arg;
    (void)paths;
    atomic_store(&self->reopen, true);
    wake(self);
}

static void release(struct log_file *self)
{
    if (self->fd >= 0)
        close(self->fd);
    reload_destroy(self->reload);
    pthread_cond_destroy(&self->wake);
    pthread_mutex_destroy(&self->lock);
    bytes_free(&self->waiting);
    free(self->path);
    free(self);
}

/* The writer takes no signals: they are for the program's own threads, and SIGPIPE would end the process. */
static int start_writer(struct log_file *self)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&self->writer, NULL, run_writer, self);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0)
        (void)pthread_setname_np(self->writer, "log-file");
    return error;
}

enum sluice_status log_file_create(const char *path, struct log_file **out, char *error, size_t error_size)
{
    struct log_file *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        (void)snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    pthread_mutex_init(&self->lock, NULL);
    pthread_cond_init(&self->wake, NULL);
    self->path = strdup(path);
    self->reload = reload_create(NULL, 0);
    self->fd = open_path(path);
    int cause = self->fd < 0 ? errno : self->path == NULL || self->reload == NULL ? ENOMEM : start_writer(self);
    if (cause != 0) {
        (void)snprintf(error, error_size, "cannot open the log %s: %s", path,
                       cause == ENXIO ? "it is a socket, or a pipe without a reader" : strerror(cause));
        release(self);
        return SLUICE_IO;
    }
    reload_start(self->reload, on_hangup, self);
    *out = self;
    return SLUICE_OK;
}

void log_file_destroy(struct log_file *self)
{
    if (self == NULL)
        return;
    reload_destroy(self->reload);
    self->reload = NULL;
    atomic_store(&self->closing, true);
    wake(self);
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += CLOSE_S;
    if (pthread_timedjoin_np(self->writer, NULL, &until) != 0) {
        /* The writer is stuck in the kernel, and keeps its memory. */
        LOG_WARN("gateway", "a write to %s does not return; its last lines are lost", self->path);
        pthread_detach(self->writer);
        return;
    }
    if (self->dropped > 0)
        LOG_WARN("gateway", "dropped %llu lines of %s in all", (unsigned long long)self->dropped, self->path);
    release(self);
}

void log_file_append(struct log_file *self, const void *line, size_t size, bool important)
{
    size_t limit = important ? LOG_FILE_BUFFER_BYTES : LOG_FILE_BUFFER_BYTES / 2;
    pthread_mutex_lock(&self->lock);
    if (self->waiting.size + self->writing_size + size > limit || bytes_append(&self->waiting, line, size) != SLUICE_OK)
        atomic_fetch_add(&self->dropped, 1);
    pthread_cond_signal(&self->wake);
    pthread_mutex_unlock(&self->lock);
}

void log_file_drop(struct log_file *self)
{
    atomic_fetch_add(&self->dropped, 1);
    wake(self);
}

uint64_t log_file_dropped(const struct log_file *self)
{
    return atomic_load(&self->dropped);
}
