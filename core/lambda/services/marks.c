/* What users' code was doing when this process ended without a word: killed for want of memory, or by the lambda's own
 * _exit. A file that is mapped says so to the next start, whatever the end was.
 *
 * One end proves nothing, since nodes are killed for many reasons. When two in a row come upon the same event, it is
 * taken for the cause. A load takes longer and follows each start, so it needs more. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/lambda/run/crash__.h"

#define THREADS_MAX   256u
#define ENDS_MAX      2u
#define LOAD_ENDS_MAX 5u

struct marks {
    struct lambda__at_work running[THREADS_MAX]; /* by thread */
    struct lambda__at_work before[THREADS_MAX];  /* what ran at the last end, and at so many before it */
};

_Thread_local struct lambda__at_work *lambda__at_work;

static bool same(const struct lambda__at_work *a, const struct lambda__at_work *b)
{
    return a->version == b->version && a->revision == b->revision && a->shard == b->shard &&
           memcmp(a->name, b->name, sizeof(a->name)) == 0;
}

static void judge(struct lambda_host *host, struct marks *marks)
{
    for (size_t i = 0; i < THREADS_MAX; i++) {
        struct lambda__at_work *last = &marks->running[i];
        last->name[sizeof(last->name) - 1] = '\0';
        bool ran = last->version != 0 && last->asks == 0;
        last->ends = ran ? 1 : 0;
        for (size_t k = 0; k < THREADS_MAX && ran; k++)
            if (same(last, &marks->before[k]))
                last->ends = marks->before[k].ends + 1;
        const bool loads = last->shard == 0;
        if (last->ends < (loads ? LOAD_ENDS_MAX : ENDS_MAX) || host->crashed[0] != '\0')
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
}

void lambda__marks_close(struct lambda_host *host)
{
    char path[4096];
    if (host->marks == NULL)
        return;
    snprintf(path, sizeof(path), "%s.running", host->directory);
    (void)unlink(path);
    (void)munmap(host->marks, sizeof(struct marks));
}

void lambda__marks_join(struct lambda_host *host)
{
    /* Threads come and go: of two that share a place the later run is told. */
    unsigned number = atomic_fetch_add(&host->marked, 1) % THREADS_MAX;
    lambda__at_work = host->marks == NULL ? NULL : &host->marks->running[number];
}
