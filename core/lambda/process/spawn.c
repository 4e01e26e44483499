/* This program again, to run users' code: as a child that ends with its parent, with one descriptor to talk over. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/system/thread.h"
#include "core/lambda/lambda__.h"
#include "core/lambda/process/child__.h"

#define SAID_BYTES_MAX (256u << 10)

const char *lambda__step_name(char step)
{
    return step == CHILD_STEP_JAIL         ? "entering the sandbox (the kernel must allow seccomp)"
           : step == CHILD_STEP_LOAD       ? "loading it (its constructors)"
           : step == CHILD_STEP_INITIALIZE ? "initialize"
           : step == CHILD_STEP_SHUTDOWN   ? "shutdown"
                                           : "the program";
}

const char *lambda__signal_name(int number)
{
    const char *name = sigabbrev_np(number);
    return name == NULL ? "?" : name;
}

enum sluice_status lambda__spawn(const struct lambda_host *host, const char *const arguments[LAMBDA__SPAWN_ARGUMENTS],
                                 struct sandbox *sandbox, int fd, pid_t *pid, char error[LAMBDA__ERROR_BYTES])
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none;
    char *all[LAMBDA__SPAWN_ARGUMENTS + 2] = {"sluice"};
    for (size_t i = 0; i < LAMBDA__SPAWN_ARGUMENTS; i++)
        all[i + 1] = (char *)(uintptr_t)arguments[i];
    if (posix_spawn_file_actions_init(&actions) != 0)
        return SLUICE_MEMORY;
    if (posix_spawnattr_init(&attributes) != 0) {
        posix_spawn_file_actions_destroy(&actions);
        return SLUICE_MEMORY;
    }
    sigemptyset(&none);
    int failed = posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0) |
                 posix_spawn_file_actions_addopen(&actions, 1, "/dev/null", O_WRONLY, 0) |
                 (sandbox != NULL ? posix_spawn_file_actions_adddup2(&actions, sandbox_stderr_fd(sandbox), 2)
                                  : posix_spawn_file_actions_adddup2(&actions, 1, 2)) |
                 posix_spawn_file_actions_adddup2(&actions, fd, LAMBDA__SPAWN_FD) |
                 posix_spawn_file_actions_addclosefrom_np(&actions, LAMBDA__SPAWN_FD + 1) |
                 posix_spawnattr_setpgroup(&attributes, 0) | posix_spawnattr_setsigmask(&attributes, &none) |
                 posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK);
    if (failed == 0)
        failed = posix_spawn(pid, host->program, &actions, &attributes, all,
                             sandbox == NULL ? environ : sandbox_environment(sandbox));
    if (failed == 0 && sandbox != NULL)
        sandbox_watch(sandbox, *pid);
    if (failed != 0)
        snprintf(error, LAMBDA__ERROR_BYTES, "a process for it can't be started: %s", strerror(failed));
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return failed == 0 ? SLUICE_OK : SLUICE_UNAVAILABLE;
}

int lambda__spawn_reap(pid_t pid)
{
    int status = 0;
    /* Before its number is free for others: what it may have left running. */
    (void)kill(-pid, SIGKILL);
    (void)kill(pid, SIGKILL);
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
        continue;
    /* A node that is process 1 of its container inherits the orphans. */
    while (getpid() == 1 && waitpid(-pid, NULL, 0) > 0)
        continue;
    return status;
}

uint64_t child__starved_ns(pid_t pid)
{
    char path[48], line[80] = "";
    (void)snprintf(path, sizeof(path), "/proc/%d/schedstat", (int)pid);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return 0;
    const char *second = fgets(line, sizeof(line), file) != NULL ? strchr(line, ' ') : NULL;
    (void)fclose(file);
    return second == NULL ? 0 : strtoull(second, NULL, 10);
}

/* Time without a CPU does not count, but an upload waits for only twice the limit. */
static bool has_time(pid_t pid, uint64_t began_ns, uint64_t limit_ns)
{
    const uint64_t spent_ns = clock_monotonic_ns() - began_ns;
    return spent_ns < limit_ns || (spent_ns < 2 * limit_ns && spent_ns - limit_ns < child__starved_ns(pid));
}

/* Reads until the child closes its end, the time is up or it is `stopped`. False: it had to be killed. */
static bool read_all(int fd, pid_t pid, struct sandbox *sandbox, uint64_t limit_ns, const atomic_bool *stopped,
                     struct bytes *said)
{
    const uint64_t began_ns = clock_monotonic_ns();
    while (has_time(pid, began_ns, limit_ns) && (stopped == NULL || !atomic_load(stopped)) &&
           said->size <= SAID_BYTES_MAX) {
        struct pollfd ready = {.fd = fd, .events = POLLIN};
        if (sandbox != NULL)
            sandbox_stderr_read(sandbox, false, NULL, NULL);
        if (poll(&ready, 1, 20) <= 0)
            continue;
        uint8_t chunk[4096];
        ssize_t got = read(fd, chunk, sizeof(chunk));
        if (got == 0)
            return true;
        if (got > 0 && bytes_append(said, chunk, (size_t)got) != SLUICE_OK)
            break;
    }
    /* The whole group: it may have made children. */
    kill(-pid, SIGKILL);
    return false;
}

enum sluice_status lambda__spawn_wait(const struct lambda_host *host,
                                      const char *const arguments[LAMBDA__SPAWN_ARGUMENTS], struct sandbox *sandbox,
                                      const atomic_bool *stopped, struct lambda__ended *out,
                                      char error[LAMBDA__ERROR_BYTES])
{
    int pipes[2];
    pid_t pid;
    memset(out, 0, sizeof(*out));
    if (pipe2(pipes, O_CLOEXEC) != 0) {
        snprintf(error, LAMBDA__ERROR_BYTES, "cannot create a pipe: %s", strerror(errno));
        return SLUICE_UNAVAILABLE;
    }
    enum sluice_status status = lambda__spawn(host, arguments, sandbox, pipes[1], &pid, error);
    close(pipes[1]);
    if (status == SLUICE_OK) {
        uint64_t limit_ns =
            sandbox == NULL ? host->options.check_ns : sandbox_limits(sandbox)->load_timeout_ms * NS_PER_MS;
        out->in_time = read_all(pipes[0], pid, sandbox, limit_ns, stopped, &out->said);
        /* The pipe may be closed and the process go on. */
        siginfo_t ended = {0};
        for (int i = 0; i < 50 && out->in_time && ended.si_pid == 0; i++)
            if (waitid(P_PID, (id_t)pid, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid == 0)
                usleep(2000);
        out->in_time = out->in_time && ended.si_pid != 0;
        out->exceeded = sandbox == NULL ? NULL : sandbox_unwatch(sandbox);
        out->status = lambda__spawn_reap(pid);
    }
    close(pipes[0]);
    return status;
}

/* --- The thread that has the children -------------------------------------------------------------------------------
 * A child dies with the thread that made it, and a worker may leave. */

struct lambda__spawn_job {
    struct lambda__spawn_job *next;
    const char *const *arguments;
    struct sandbox *sandbox;
    int fd;
    pid_t pid;
    char *error;
    enum sluice_status status;
    sem_t done;
};

static void *spawner(void *arg)
{
    struct lambda_host *self = arg;
    thread_runs_user_code();
    pthread_mutex_lock(&self->spawn_lock);
    while (!self->spawner_stop) {
        struct lambda__spawn_job *job = self->spawn_jobs;
        if (job == NULL) {
            pthread_cond_wait(&self->spawn_wake, &self->spawn_lock);
            continue;
        }
        self->spawn_jobs = job->next;
        pthread_mutex_unlock(&self->spawn_lock);
        job->status = lambda__spawn(self, job->arguments, job->sandbox, job->fd, &job->pid, job->error);
        sem_post(&job->done);
        pthread_mutex_lock(&self->spawn_lock);
    }
    pthread_mutex_unlock(&self->spawn_lock);
    return NULL;
}

enum sluice_status lambda__spawn_lasting(struct lambda_host *self, const char *const arguments[LAMBDA__SPAWN_ARGUMENTS],
                                         struct sandbox *sandbox, int fd, pid_t *pid, char error[LAMBDA__ERROR_BYTES])
{
    struct lambda__spawn_job job = {.arguments = arguments, .sandbox = sandbox, .fd = fd, .error = error};
    sem_init(&job.done, 0, 0);
    pthread_mutex_lock(&self->spawn_lock);
    job.next = self->spawn_jobs;
    self->spawn_jobs = &job;
    pthread_cond_signal(&self->spawn_wake);
    pthread_mutex_unlock(&self->spawn_lock);
    while (sem_wait(&job.done) != 0)
        ASSERT(errno == EINTR);
    sem_destroy(&job.done);
    *pid = job.pid;
    return job.status;
}

enum sluice_status lambda__spawner_start(struct lambda_host *self)
{
    sandbox_clean_up(&self->options);
    if (sandbox_warning() != NULL)
        LOG_WARN("lambda", "%s", sandbox_warning());
    return pthread_create(&self->spawner, NULL, spawner, self) == 0 ? SLUICE_OK : SLUICE_MEMORY;
}

void lambda__spawner_stop(struct lambda_host *self)
{
    pthread_mutex_lock(&self->spawn_lock);
    self->spawner_stop = true;
    pthread_cond_signal(&self->spawn_wake);
    pthread_mutex_unlock(&self->spawn_lock);
    pthread_join(self->spawner, NULL);
}
