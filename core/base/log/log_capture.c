#include "core/base/log/log_capture.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/log/log__.h"

#define PIECE_BYTES   600 /* fits a JSON line even if every byte takes an escape */
#define UNFINISHED_MS 200 /* a line without its end is written after this much silence */
#define END_WAIT_MS   1000

struct stream {
    const char *name;
    enum log_level level;
    int fd, original_fd, pipe_fd;
    char text[PIECE_BYTES];
    size_t size;
};

static struct stream streams[] = {{.name = "stderr", .level = LOG_LEVEL_WARN, .fd = STDERR_FILENO},
                                  {.name = "stdout", .level = LOG_LEVEL_INFO, .fd = STDOUT_FILENO}};
static size_t stream_count;
static pid_t owner;        /* a forked child has no reader, and must leave the pipes alone */
static atomic_bool ending; /* a signal handler sets it, so the reader looks at it instead of being joined */
static atomic_bool ended;

static void emit(struct stream *self, size_t size, size_t skipped)
{
    if (size > 0)
        log_always(self->level, self->name, self->text, size);
    self->size -= size + skipped;
    memmove(self->text, self->text + size + skipped, self->size);
}

/* Returns false if there was nothing to read. */
static bool relay(struct stream *self)
{
    const ssize_t got = read(self->pipe_fd, self->text + self->size, sizeof(self->text) - self->size);
    if (got <= 0)
        return false;
    self->size += (size_t)got;
    for (const char *end; (end = memchr(self->text, '\n', self->size)) != NULL;)
        emit(self, (size_t)(end - self->text), 1);
    if (self->size == sizeof(self->text)) {
        size_t last = self->size - 1; /* the last character may be incomplete, so it waits */
        while (last > self->size - 4 && ((unsigned char)self->text[last] & 0xc0) == 0x80)
            last--;
        emit(self, last, 0);
    }
    return true;
}

static void *read_streams(void *arg)
{
    (void)arg;
    struct pollfd watched[2] = {{.fd = streams[0].pipe_fd, .events = POLLIN},
                                {.fd = streams[1].pipe_fd, .events = POLLIN}};
    while (!atomic_load(&ending)) {
        const bool silent =
            poll(watched, stream_count, streams[0].size + streams[1].size > 0 ? UNFINISHED_MS : -1) == 0;
        for (size_t i = 0; i < stream_count; i++) {
            if (silent)
                emit(&streams[i], streams[i].size, 0);
            else if (watched[i].revents != 0 && !relay(&streams[i]))
                watched[i].fd = -1; /* a lambda has closed the descriptor */
        }
    }
    for (size_t i = 0; i < stream_count; i++) {
        while (relay(&streams[i]))
            continue;
        emit(&streams[i], streams[i].size, 0);
    }
    atomic_store(&ended, true);
    return NULL;
}

static void restore(void)
{
    for (size_t i = 0; i < stream_count; i++)
        (void)dup2(streams[i].original_fd, streams[i].fd);
}

void log_capture_end(void)
{
    if (owner != getpid())
        return;
    if (!atomic_exchange(&ending, true)) {
        ssize_t ignored = write(STDERR_FILENO, "\n", 1); /* wakes the reader; an empty line is not logged */
        (void)ignored;
    }
    for (int waited_ms = 0; waited_ms < END_WAIT_MS && !atomic_load(&ended); waited_ms++)
        (void)poll(NULL, 0, 1);
    restore();
}

static void on_exit_called(int status, void *arg)
{
    (void)status, (void)arg;
    (void)fflush(stdout);
    log_capture_end();
}

/* The C library and the C++ runtime explain an abort on standard error just before it. */
static void on_abort(int number)
{
    log_capture_end();
    (void)raise(number);
}

static bool redirect(struct stream *self)
{
    int ends[2];
    self->original_fd = fcntl(self->fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (self->original_fd < 0)
        return false;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        (void)close(self->original_fd);
        return false;
    }
    self->pipe_fd = ends[0];
    (void)fcntl(self->pipe_fd, F_SETFL, O_NONBLOCK);
    (void)dup2(ends[1], self->fd);
    (void)close(ends[1]);
    stream_count++;
    return true;
}

static int start_reader(void)
{
    pthread_t thread;
    sigset_t all, before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(&thread, NULL, read_streams, NULL);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0)
        (void)pthread_detach(thread);
    return error;
}

void log_capture_begin(bool with_stdout)
{
    if (!log_is_json())
        return;
    int error = redirect(&streams[0]) && (!with_stdout || redirect(&streams[1])) ? 0 : errno;
    if (stream_count > 0)
        log__set_fd(streams[0].original_fd);
    if (error == 0)
        error = start_reader();
    if (error != 0) {
        restore();
        LOG_WARN("log", "the output of libraries cannot be captured, so some lines may not be JSON: %s",
                 strerror(error));
        return;
    }
    if (with_stdout)
        setlinebuf(stdout);
    owner = getpid();
    const struct sigaction action = {.sa_handler = on_abort, .sa_flags = (int)SA_RESETHAND};
    (void)sigaction(SIGABRT, &action, NULL);
    (void)on_exit(on_exit_called, NULL);
}
