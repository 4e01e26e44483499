/* The threads that run users' code. Each lambda has its own limit of runs, and the pool grows to serve all of them, so
 * no lambda waits for a thread that another holds. */
#include <errno.h>
#include <sched.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/thread.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/run__.h"

#define RESIDENT_MAX 4u /* threads that stay while the node is idle */

static void grow(struct lambda_host *self);

static unsigned resident_threads(const struct lambda_host *self)
{
    return self->options.workers < RESIDENT_MAX ? self->options.workers : RESIDENT_MAX;
}

/* Threads that hold no event: they sleep, are starting, or are about to look for one. */
static unsigned free_threads(const struct lambda_host *self)
{
    return self->threads - self->threads_stuck - self->held;
}

static bool has_extra_threads(const struct lambda_host *self)
{
    return self->threads - self->threads_stuck > resident_threads(self);
}

/* Takes back one's own announcement of sleep. False: somebody has promised a wake-up for it already. */
static bool sleep_withdraw(struct lambda_host *self)
{
    unsigned sleepers = atomic_load(&self->sleepers);
    while (sleepers > 0)
        if (atomic_compare_exchange_weak(&self->sleepers, &sleepers, sleepers - 1))
            return true;
    return false;
}

void lambda__worker_wake(struct lambda_host *self)
{
    /* Whoever takes a sleeper off the count wakes one: a burst of events does not wake the same thread many times. */
    if (sleep_withdraw(self))
        sem_post(&self->wake);
    else
        (void)lambda__near_wake(self);
}

bool lambda__worker_idle(const struct lambda_host *self)
{
    return atomic_load(&self->sleepers) > 0 || atomic_load(&self->near.asleep);
}

void lambda__wait_wake(sem_t *wake)
{
    while (sem_wait(wake) != 0)
        ASSERT(errno == EINTR);
}

static void unlock(struct lambda_host *self)
{
    bool owed = self->keeper_owed;
    self->keeper_owed = false;
    pthread_mutex_unlock(&self->lock);
    if (owed)
        lambda__keeper_wake(self);
}

/* Sleeps, with the lock held at both ends. False: nothing came for so long that an additional thread may leave. */
static bool worker_sleep(struct lambda_host *self)
{
    bool woken = true, extra = has_extra_threads(self);
    atomic_fetch_add(&self->sleepers, 1);
    bool work = atomic_load(&self->intake) != NULL;
    unlock(self);
    if (!work) {
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += (time_t)(LAMBDA__EXTRA_IDLE_NS / NS_PER_S);
        int result;
        do
            result = extra ? sem_clockwait(&self->wake, CLOCK_MONOTONIC, &until) : sem_wait(&self->wake);
        while (result != 0 && errno == EINTR);
        woken = result == 0;
    }
    if ((work || !woken) && !sleep_withdraw(self)) {
        lambda__wait_wake(&self->wake);
        woken = true;
    }
    pthread_mutex_lock(&self->lock);
    return woken;
}

static inline bool runnable(const struct lambda_host *self)
{
    for (struct lambda *lambda = self->turn_first; lambda != NULL; lambda = lambda->turn_next)
        if (lambda__slots_next(lambda) != NULL)
            return true;
    return self->routes != NULL && lambda__routes_due(self);
}

/* Beside slow runs, one thread waits for events that have yet to come. Beside quick ones, waking it would cost more
 * than it saves. */
void lambda__worker_relieve(struct lambda_host *self, const struct lambda *lambda)
{
    if (lambda__worker_idle(self)) {
        if (runnable(self))
            lambda__worker_wake(self);
    } else if (free_threads(self) == 0 &&
               (lambda->trial.run_ns > lambda->trial.runs * LAMBDA__NEAR_NS || runnable(self))) {
        grow(self);
    }
}

/* A thread that the near worker has started inherits its CPU and its policy. */
static void reset_scheduling(void)
{
    (void)lambda__keep_to(0, -1);
    if (sched_getscheduler(0) == SCHED_BATCH && sched_getscheduler(getpid()) == SCHED_OTHER)
        (void)sched_setscheduler(0, SCHED_OTHER, &(struct sched_param){0});
}

static void *worker(void *arg)
{
    struct lambda_host *self = arg;
    struct lambda__run run;
    bool woken = true;
    uint64_t now = 0;
    reset_scheduling();
    thread_runs_user_code();
    void *stack = lambda__crash_join(self);
    pthread_mutex_lock(&self->lock);
    const bool near = lambda__near_take(self);
    while (woken || !has_extra_threads(self) || free_threads(self) == 1) {
        if (atomic_load(&self->intake) != NULL)
            lambda__intake_drain(self);
        struct lambda__event *event = self->turn_first != NULL || self->routes != NULL ? lambda__pick(self) : NULL;
        struct lambda__event *garbage = self->garbage;
        self->garbage = NULL;
        if (event != NULL) {
            lambda__run_begin(self, &run, event, now);
            lambda__worker_relieve(self, event->lambda);
            woken = true;
        }
        if (event != NULL || garbage != NULL) {
            unlock(self);
            lambda__garbage_free(garbage);
            if (near && event != NULL)
                lambda__near_begin(self, event->lambda);
            if (event != NULL)
                lambda__run_work(self, &run);
            else
                pthread_mutex_lock(&self->lock);
            now = event != NULL ? run.ended_ns : 0;
            continue;
        }
        if (self->stopping)
            break;
        now = 0;
        if (near) {
            unlock(self);
            lambda__near_sleep(self);
            pthread_mutex_lock(&self->lock);
        } else {
            woken = worker_sleep(self);
        }
    }
    if (near)
        self->near.taken = false;
    lambda__crash_part(stack);
    self->threads--;
    pthread_cond_broadcast(&self->gone);
    pthread_mutex_unlock(&self->lock);
    return NULL;
}

static enum sluice_status spawn(struct lambda_host *self)
{
    pthread_attr_t attributes;
    pthread_t thread;
    if (pthread_attr_init(&attributes) != 0)
        return SLUICE_MEMORY;
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    int failed = pthread_create(&thread, &attributes, worker, self);
    pthread_attr_destroy(&attributes);
    if (failed != 0)
        return SLUICE_MEMORY;
    self->threads++;
    return SLUICE_OK;
}

static void grow(struct lambda_host *self)
{
    if (!self->stopping && spawn(self) != SLUICE_OK)
        LOG_WARN("lambda", "cannot start another worker thread; %u are running", self->threads);
}

void lambda__workers_grow(struct lambda_host *self)
{
    if (self->threads - self->threads_stuck < resident_threads(self) || (free_threads(self) == 0 && runnable(self)))
        grow(self);
}

enum sluice_status lambda__workers_start(struct lambda_host *self)
{
    enum sluice_status status = SLUICE_OK;
    pthread_mutex_lock(&self->lock);
    while (self->threads < resident_threads(self) && status == SLUICE_OK)
        status = spawn(self);
    pthread_mutex_unlock(&self->lock);
    return status;
}
