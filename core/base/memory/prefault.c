#include "core/base/memory/prefault.h"

#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/clock.h"

#define STEP_BYTES   ((size_t)2 << 20)
#define PAUSE_NS_MAX (10 * NS_PER_MS)

static struct {
    pthread_once_t once;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    char *next;
    size_t left;
} work = {.once = PTHREAD_ONCE_INIT, .lock = PTHREAD_MUTEX_INITIALIZER, .wake = PTHREAD_COND_INITIALIZER};

/* A step holds a lock of the address space, so the thread pauses between steps instead of lowering its priority. */
static void *run(void *arg)
{
    pthread_setname_np(pthread_self(), "prefault");
    for (;;) {
        pthread_mutex_lock(&work.lock);
        while (work.left == 0)
            pthread_cond_wait(&work.wake, &work.lock);
        char *start = work.next;
        const size_t bytes = MIN(work.left, STEP_BYTES);
        work.next += bytes;
        work.left -= bytes;
        pthread_mutex_unlock(&work.lock);
        const uint64_t began_ns = clock_monotonic_ns();
        (void)madvise(start, bytes, MADV_POPULATE_WRITE);
        const uint64_t pause_ns = 2 * (clock_monotonic_ns() - began_ns);
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)MIN(pause_ns, PAUSE_NS_MAX)}, NULL);
    }
    return arg;
}

static void start_thread(void)
{
    pthread_t thread;
    sigset_t all, before;
    (void)sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, run, NULL) == 0)
        pthread_detach(thread);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void prefault(void *start, size_t bytes)
{
    pthread_once(&work.once, start_thread);
    pthread_mutex_lock(&work.lock);
    work.next = start;
    work.left = bytes;
    pthread_mutex_unlock(&work.lock);
    pthread_cond_signal(&work.wake);
}
