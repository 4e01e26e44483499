/* One thread samples the running sandboxes, and kills those that exceed a limit.
 *
 * Resource limits cannot do this. They count address space, of which numeric libraries reserve far more than they use,
 * and they count threads per user. Cgroups could, but a container rarely lets the node create them. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/lambda/process/channel__.h"
#include "core/lambda/sandbox/sandbox__.h"

#define SAMPLE_US_MIN 20000u
#define SAMPLE_US_MAX 100000u
#define BYTES_PER_US  8192u /* several threads hardly touch new memory faster */
#define SCRATCH_NS    (200 * NS_PER_MS)

static struct {
    pthread_mutex_t lock; /* held while sampling, so that no process ID is reused meanwhile */
    struct sandbox *first;
    bool started, warned;
    bool in_container;
    struct cgroup container;
    sem_t wake;
} monitor = {.lock = PTHREAD_MUTEX_INITIALIZER};

struct usage {
    uint64_t bytes; /* of the largest process */
    uint64_t threads;
    uint32_t subprocesses;
};

static uint64_t field(const char *status, const char *name)
{
    const char *at = strstr(status, name);
    return at == NULL ? 0 : strtoull(at + strlen(name), NULL, 10);
}

/* Pages of files on disk do not count: processes share them, and the kernel can drop them. */
static bool add_process(const struct sandbox *self, pid_t pid, struct usage *usage)
{
    char path[32], status[8192];
    (void)snprintf(path, sizeof(path), "/proc/%d/status", pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno != ENOENT && errno != EPERM && errno != EACCES;
    /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): this file of /proc does not wait for a disk */
    ssize_t size = read(fd, status, sizeof(status) - 1);
    close(fd);
    status[size < 0 ? 0 : size] = '\0';
    uint64_t bytes = (field(status, "\nRssAnon:") + field(status, "\nVmSwap:") + field(status, "\nVmPTE:")) << 10;
    uint64_t shared = field(status, "\nRssShmem:") << 10;
    uint64_t exempt = CHANNEL_BYTES + (uint64_t)atomic_load(&self->exempt_bytes);
    bytes += shared > exempt ? shared - exempt : 0;
    usage->bytes = bytes > usage->bytes ? bytes : usage->bytes;
    usage->threads += field(status, "\nThreads:");
    return true;
}

/* The filter keeps every descendant in the process group. */
static void add_subprocesses(const struct sandbox *self, struct usage *usage)
{
    DIR *all = opendir("/proc");
    if (all == NULL)
        return;
    for (const struct dirent *entry = readdir(all); entry != NULL; entry = readdir(all)) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && pid != self->pid && getpgid(pid) == self->pid)
            usage->subprocesses += add_process(self, pid, usage);
    }
    closedir(all);
}

static uint64_t scratch_bytes_if_due(struct sandbox *self)
{
    uint64_t start_ns = clock_monotonic_ns();
    if (self->scratch == NULL || start_ns < self->scratch_due_ns)
        return 0;
    uint64_t bytes = sandbox__scratch_bytes(self->scratch);
    /* A large folder is measured less often. */
    self->scratch_due_ns = start_ns + SCRATCH_NS + 20 * (clock_monotonic_ns() - start_ns);
    return bytes;
}

static void note_bytes(struct sandbox *self, uint64_t bytes)
{
    atomic_store(&self->last_bytes, bytes);
    if (bytes > sandbox_peak_bytes(self))
        atomic_store(&self->peak_bytes, bytes);
}

/* Returns the microseconds until the next sample, which is sooner if little memory is left. */
static uint64_t sample(struct sandbox *self)
{
    const struct lambda_limits *limits = &self->limits;
    const size_t size = sizeof(self->exceeded);
    struct usage usage = {0};
    if (!add_process(self, self->pid, &usage) && !monitor.warned) {
        monitor.warned = true;
        LOG_WARN("lambda", "/proc hides sandboxed processes from the node, so their resident memory is not limited");
    }
    if (limits->subprocesses > 0)
        add_subprocesses(self, &usage);
    self->bytes = usage.bytes;
    note_bytes(self, usage.bytes);
    uint64_t scratch = scratch_bytes_if_due(self);
    if (usage.bytes > SANDBOX_MIB(limits->memory_mib))
        (void)snprintf(self->exceeded, size, "its memory limit of %u MiB (memory_mib)", limits->memory_mib);
    else if (usage.subprocesses > limits->subprocesses)
        (void)snprintf(self->exceeded, size, "its limit of %u subprocesses", limits->subprocesses);
    else if (self->confined && usage.threads > limits->threads + limits->subprocesses)
        (void)snprintf(self->exceeded, size, "its limit of %u threads", limits->threads);
    else if (scratch == UINT64_MAX)
        (void)snprintf(self->exceeded, size, "the scratch folder's limit of %u files or %u levels",
                       SANDBOX_SCRATCH_ENTRIES_MAX, SANDBOX_SCRATCH_DEPTH_MAX);
    else if (scratch > SANDBOX_MIB(limits->scratch_mib))
        (void)snprintf(self->exceeded, size, "its scratch limit of %u MiB (scratch_mib)", limits->scratch_mib);
    if (self->exceeded[0] != '\0')
        (void)kill(-self->pid, SIGKILL);
    return self->exceeded[0] != '\0' ? 0 : (SANDBOX_MIB(limits->memory_mib) - usage.bytes) / BYTES_PER_US;
}

static bool has_exited(const struct sandbox *self)
{
    siginfo_t ended = {0};
    return waitid(P_PID, (id_t)self->pid, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 || ended.si_pid != 0;
}

/* Kills the largest sandbox, even a suspended one, if the container is nearly full. Returns as `sample` does. */
static uint64_t sample_container(void)
{
    struct sandbox *largest = NULL;
    uint64_t living = 0, dying = 0;
    for (struct sandbox *each = monitor.first; each != NULL; each = each->next) {
        if (has_exited(each))
            continue;
        *(each->exceeded[0] == '\0' ? &living : &dying) += each->bytes;
        if (each->exceeded[0] == '\0' && (largest == NULL || each->bytes > largest->bytes))
            largest = each;
    }
    const struct sandbox__memory memory = sandbox__container_memory(&monitor.container);
    const uint64_t used = memory.used > living + dying ? memory.used - dying : living;
    if (used <= memory.allowed)
        return (memory.allowed - used) / BYTES_PER_US;
    if (largest == NULL)
        return SAMPLE_US_MAX;
    (void)snprintf(
        largest->exceeded, sizeof(largest->exceeded),
        "the %llu MiB that the node and all its sandboxes may use, of the container's memory limit of %llu MiB",
        (unsigned long long)(memory.allowed >> 20), (unsigned long long)(memory.limit >> 20));
    (void)kill(-largest->pid, SIGKILL);
    return 0;
}

static void *run(void *arg)
{
    (void)prctl(PR_SET_NAME, "sandbox-monitor");
    for (;;) {
        bool running = false;
        uint64_t pause_us = SAMPLE_US_MAX;
        while (sem_trywait(&monitor.wake) == 0)
            continue;
        pthread_mutex_lock(&monitor.lock);
        for (struct sandbox *each = monitor.first; each != NULL; each = each->next) {
            if (atomic_load(&each->paused) || each->exceeded[0] != '\0')
                continue;
            running = true;
            uint64_t next_us = sample(each);
            pause_us = next_us < pause_us ? next_us : pause_us;
        }
        if (running)
            sandbox__room_measure(monitor.in_container ? &monitor.container : NULL);
        if (running && monitor.in_container) {
            uint64_t next_us = sample_container();
            pause_us = next_us < pause_us ? next_us : pause_us;
        }
        pthread_mutex_unlock(&monitor.lock);
        if (!running)
            (void)sem_wait(&monitor.wake);
        (void)usleep(running && pause_us > SAMPLE_US_MIN ? (useconds_t)pause_us : SAMPLE_US_MIN);
    }
    return arg;
}

/* Under the lock. If it fails, the next sandbox tries again. */
static void start(void)
{
    pthread_t thread;
    sigset_t all, before;
    sem_init(&monitor.wake, 0, 0);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    monitor.started = pthread_create(&thread, NULL, run, NULL) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (monitor.started)
        pthread_detach(thread);
    else
        LOG_WARN("lambda", "cannot start the thread that enforces the limits of sandboxes");
}

void sandbox_watch(struct sandbox *self, pid_t pid)
{
    sandbox__stderr_close(&self->errors, 1);
    pthread_mutex_lock(&monitor.lock);
    if (!monitor.started)
        start();
    monitor.in_container = sandbox__container_find(&monitor.container);
    sandbox__room_measure(monitor.in_container ? &monitor.container : NULL);
    self->pid = pid;
    self->next = monitor.first;
    monitor.first = self;
    pthread_mutex_unlock(&monitor.lock);
    sem_post(&monitor.wake);
}

const char *sandbox_unwatch(struct sandbox *self)
{
    pthread_mutex_lock(&monitor.lock);
    struct sandbox **link = &monitor.first;
    while (*link != NULL && *link != self)
        link = &(*link)->next;
    if (*link != NULL)
        *link = self->next;
    self->pid = 0;
    pthread_mutex_unlock(&monitor.lock);
    return self->exceeded[0] == '\0' ? NULL : self->exceeded;
}

void sandbox_measure(struct sandbox *self)
{
    struct usage usage = {0};
    pthread_mutex_lock(&monitor.lock);
    if (self->pid != 0 && add_process(self, self->pid, &usage))
        note_bytes(self, usage.bytes);
    pthread_mutex_unlock(&monitor.lock);
}

uint64_t sandbox_bytes(const struct sandbox *self)
{
    return atomic_load(&self->last_bytes);
}

uint64_t sandbox_peak_bytes(const struct sandbox *self)
{
    return atomic_load(&self->peak_bytes);
}

void sandbox_pause(struct sandbox *self, bool paused)
{
    atomic_store(&self->paused, paused);
    if (!paused)
        sem_post(&monitor.wake);
}
