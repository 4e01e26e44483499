/* What users' code was doing when this process ended without a word: killed for want of memory, or by the lambda's own
 * _exit. A file that is mapped says so to the next start, whatever the end was.
 *
 * One end proves nothing, since nodes are killed for many reasons. An event is taken for the cause when several ends in
 * a row come upon it:
 *
 * - Two, if the process has ended itself, or the kernel has killed a process for want of memory.
 * - Five of any other kind. An operator's SIGKILL looks like that of a service manager which watches the memory.
 *   A load takes longer and follows each start, so it always needs five.
 * - A restart of the machine never counts, and leaves a file that may be outdated. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/lambda/run/crash__.h"

#define THREADS_MAX  256u
#define OWN_ENDS_MAX 2u
#define ENDS_MAX     5u

struct computer {
    char boot_id[40]; /* empty: unknown */
    uint64_t oom_kills;
};

/* The file of release 0.7.0 ends after `before`, and gets zeros for the rest. */
struct marks {
    struct lambda__at_work running[THREADS_MAX]; /* by thread */
    struct lambda__at_work before[THREADS_MAX];  /* what ran at the last end, and at so many before it */
    struct computer computer;                    /* at the last start */
    uint32_t ends_itself;                        /* 1: by _exit or a fault */
    uint32_t own_ends;                           /* in a row: like that, or perhaps for want of memory */
};

static struct marks *_Atomic own_marks;
static pid_t own_pid; /* a forked child shares the mapping */

_Thread_local struct lambda__at_work *lambda__at_work;

static bool same(const struct lambda__at_work *a, const struct lambda__at_work *b)
{
    return a->version == b->version && a->revision == b->revision && a->shard == b->shard &&
           memcmp(a->name, b->name, sizeof(a->name)) == 0;
}

static struct computer read_computer(void)
{
    static const char counter[] = "oom_kill ";
    struct computer machine = {0};
    char line[128];
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    if (file != NULL && fgets(machine.boot_id, sizeof(machine.boot_id), file) == NULL)
        machine.boot_id[0] = '\0';
    if (file != NULL)
        (void)fclose(file);
    file = fopen("/proc/vmstat", "re"); /* it counts the kills in all cgroups */
    while (file != NULL && fgets(line, sizeof(line), file) != NULL)
        if (strncmp(line, counter, strlen(counter)) == 0)
            machine.oom_kills = strtoull(line + strlen(counter), NULL, 10);
    if (file != NULL)
        (void)fclose(file);
    return machine;
}

static void classify_end(struct marks *marks)
{
    const struct computer now = read_computer();
    const bool known = marks->computer.boot_id[0] != '\0';
    const bool rebooted = known && memcmp(now.boot_id, marks->computer.boot_id, sizeof(now.boot_id)) != 0;
    const bool is_own = marks->ends_itself != 0 || (known && now.oom_kills != marks->computer.oom_kills);
    if (rebooted)
        memset(marks->running, 0, sizeof(marks->running));
    marks->own_ends = is_own && !rebooted ? marks->own_ends + 1 : 0;
    marks->ends_itself = 0;
    marks->computer = now;
}

static void judge(struct lambda_host *host, struct marks *marks)
{
    classify_end(marks);
    for (size_t i = 0; i < THREADS_MAX; i++) {
        struct lambda__at_work *last = &marks->running[i];
        last->name[sizeof(last->name) - 1] = '\0';
        bool ran = last->version != 0 && last->asks == 0;
        last->ends = ran ? 1 : 0;
        for (size_t k = 0; k < THREADS_MAX && ran; k++)
            if (same(last, &marks->before[k]))
                last->ends = marks->before[k].ends + 1;
        const bool loads = last->shard == 0;
        if (last->ends < (loads || marks->own_ends < OWN_ENDS_MAX ? ENDS_MAX : OWN_ENDS_MAX) ||
            host->crashed[0] != '\0')
            continue;
        snprintf(host->crashed, sizeof(host->crashed), "%s %llu", last->name, (unsigned long long)last->version);
        if (loads)
            snprintf(host->crash_words, sizeof(host->crash_words),
                     "the process ended %u times while the lambda was loading", last->ends);
        else
            snprintf(host->crash_words, sizeof(host->crash_words),
                     "the process ended %u times in the callback for revision %llu of shard %u", last->ends,
                     (unsigned long long)last->revision, last->shard);
        last->ends = 0; /* it is told to run again, or does not */
    }
    memcpy(marks->before, marks->running, sizeof(marks->before));
    memset(marks->running, 0, sizeof(marks->running));
}

void lambda__marks_open(struct lambda_host *host)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s.running", host->directory);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    /* On a full disk, a write to a mapped hole would raise SIGBUS. */
    void *memory = fd < 0 || posix_fallocate(fd, 0, sizeof(struct marks)) != 0
                       ? MAP_FAILED
                       : mmap(NULL, sizeof(struct marks), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (fd >= 0)
        close(fd);
    if (memory == MAP_FAILED) {
        LOG_WARN("lambda", "cannot use %s: this node cannot detect a lambda that repeatedly terminates its process",
                 path);
        return;
    }
    host->marks = memory;
    judge(host, host->marks);
    own_pid = getpid();
    own_marks = memory;
}

void lambda__marks_close(struct lambda_host *host)
{
    char path[4096];
    if (host->marks == NULL)
        return;
    snprintf(path, sizeof(path), "%s.running", host->directory);
    (void)unlink(path);
    own_marks = NULL;
    (void)munmap(host->marks, sizeof(struct marks));
}

void lambda__marks_join(struct lambda_host *host)
{
    /* Threads come and go: of two that share a place the later run is told. */
    unsigned number = atomic_fetch_add(&host->marked, 1) % THREADS_MAX;
    lambda__at_work = host->marks == NULL ? NULL : &host->marks->running[number];
}

void lambda__marks_own_end(void)
{
    struct marks *marks = own_marks;
    if (marks != NULL && getpid() == own_pid)
        marks->ends_itself = 1;
}

/* These two replace the C library's, also for lambdas. Nothing else tells their calls from a SIGKILL. */
[[gnu::visibility("default")]] void _exit(int status)
{
    lambda__marks_own_end();
    for (;;)
        (void)syscall(SYS_exit_group, status);
}

[[gnu::visibility("default")]] void _Exit(int status)
{
    _exit(status);
}
