/* Ends runs that take too long: an exception is raised in their thread, at the next step of the interpreter. Code in C
 * (a sleep, a large matrix) is ended by nothing; the exception comes when it returns. */
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <time.h>

#include "python/adapter/python__.h"

#define AGAIN_NS 1000000000u /* whoever catches the exception gets another one */
#define NEVER    UINT64_MAX

PyObject *python_deadline;
static struct python_run *runs;
static __thread struct python_run *own;
static uint64_t wakes_ns = NEVER; /* when the thread below looks again */
static sem_t wake;

uint64_t python_now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void raise_if_due(struct python_run *run, uint64_t now)
{
    if (run->until_ns <= now) {
        run->late = true;
        run->until_ns = now + AGAIN_NS;
        (void)PyThreadState_SetAsyncExc(run->thread, python_deadline);
    }
}

/* Raises what is due, and says when to look again. */
static uint64_t look(uint64_t now)
{
    /* A short run has ended before this thread gets Python's lock. Its deadline stays, or the next run would wake the
     * thread again. */
    uint64_t next = wakes_ns > now ? wakes_ns : NEVER;
    for (struct python_run *run = runs; run != NULL; run = run->next) {
        if (run->paused)
            continue;
        raise_if_due(run, now);
        next = run->until_ns < next ? run->until_ns : next;
    }
    return next;
}

static void *watch(void *arg)
{
    (void)arg;
    for (;;) {
        PyGILState_STATE state = PyGILState_Ensure();
        uint64_t until = wakes_ns = look(python_now_ns());
        PyGILState_Release(state);
        if (until == NEVER) {
            (void)sem_wait(&wake);
        } else {
            const struct timespec at = {.tv_sec = (time_t)(until / 1000000000u),
                                        .tv_nsec = (long)(until % 1000000000u)};
            (void)sem_clockwait(&wake, CLOCK_MONOTONIC, &at);
        }
    }
    return NULL;
}

bool python_deadlines_start(void)
{
    pthread_t thread;
    pthread_attr_t attributes;
    sigset_t all, before;
    sem_init(&wake, 0, 0);
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* signals are the node's */
    bool started = pthread_create(&thread, &attributes, watch, NULL) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    return started;
}

static void wake_by(uint64_t until_ns)
{
    if (until_ns < wakes_ns) {
        wakes_ns = until_ns;
        sem_post(&wake);
    }
}

void python_run_begin(struct python_run *self, uint64_t timeout_ns)
{
    *self = (struct python_run){.next = runs,
                                .outer = own,
                                .thread = PyThread_get_thread_ident(),
                                .until_ns = timeout_ns == 0 ? NEVER : python_now_ns() + timeout_ns};
    if (runs != NULL)
        runs->previous = self;
    runs = own = self;
    wake_by(self->until_ns);
}

struct python_run *python_run_own(void)
{
    return own;
}

void python_run_pause(void)
{
    if (own != NULL)
        own->paused = true;
}

void python_run_resume(uint64_t load_ns)
{
    if (own == NULL)
        return;
    own->until_ns += own->until_ns == NEVER ? 0 : load_ns;
    own->paused = false;
    /* The other thread may get Python's lock only during pauses. */
    raise_if_due(own, python_now_ns());
    wake_by(own->until_ns);
}

bool python_run_extend(const struct sluice_host *host, struct sluice_context *context, uint64_t duration_ns)
{
    const bool granted = host->extend_deadline(context, duration_ns) == 0;
    if (granted)
        python_run_resume(duration_ns);
    return granted;
}

PyObject *python_time_left(PyObject *module, PyObject *unused)
{
    uint64_t now = python_now_ns();
    (void)module;
    (void)unused;
    return PyFloat_FromDouble(own == NULL || own->late || own->until_ns <= now ? 0
                                                                               : (double)(own->until_ns - now) / 1e9);
}

void python_run_end(struct python_run *self)
{
    own = self->outer;
    if (self->previous != NULL)
        self->previous->next = self->next;
    else
        runs = self->next;
    if (self->next != NULL)
        self->next->previous = self->previous;
    if (self->late) /* it may not have come yet, and is not for the next run */
        (void)PyThreadState_SetAsyncExc(self->thread, NULL);
}
