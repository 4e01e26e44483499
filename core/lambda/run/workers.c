/* The threads that run users' code. As many as there are processors, and more, within bounds, while all of them are
 * held by lambdas that take long and another lambda waits. */
#include <errno.h>

#include "core/base/log/log.h"
#include "core/base/thread.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/run__.h"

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
    bool woken = true, extra = self->threads - self->threads_stuck > self->options.workers;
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

static bool runnable(const struct lambda_host *self)
{
    for (const struct lambda *lambda = self->turn_first; lambda != NULL; lambda = lambda->turn_next)
        if (lambda__may_run(self, lambda))
            return true;
    return false;
}

static void *worker(void *arg)
{
    struct lambda_host *self = arg;
    struct lambda__run run;
    bool woken = true;
    uint64_t now = 0;
    thread_runs_user_code();
    void *stack = lambda__crash_join(self);
    pthread_mutex_lock(&self->lock);
    const bool near = lambda__near_take(self);
    while (woken || self->threads - self->threads_stuck <= self->options.workers) {
        lambda__intake_drain(self);
        struct lambda__event *event = lambda__pick(self), *garbage = self->garbage;
        self->garbage = NULL;
        if (event != NULL) {
            lambda__run_begin(self, &run, event, now);
            if (lambda__worker_idle(self) && runnable(self))
                lambda__worker_wake(self);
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

void lambda__workers_grow(struct lambda_host *self)
{
    unsigned able = self->threads - self->threads_stuck;
    bool wanted = able < self->options.workers;
    if (!wanted && !lambda__worker_idle(self) && able < self->options.workers * LAMBDA__GROWTH)
        for (const struct lambda *lambda = self->turn_first; lambda != NULL && !wanted; lambda = lambda->turn_next)
            wanted = (lambda->running == 0 || lambda->placement == LAMBDA_SPREAD || lambda->selects) &&
                     lambda__may_run(self, lambda);
    if (!wanted || self->stopping)
        return;
    if (spawn(self) != SLUICE_OK)
        LOG_WARN("lambda", "cannot start another worker thread; %u are running", self->threads);
}

enum sluice_status lambda__workers_start(struct lambda_host *self)
{
    enum sluice_status status = SLUICE_OK;
    pthread_mutex_lock(&self->lock);
    while (self->threads < self->options.workers && status == SLUICE_OK)
        status = spawn(self);
    pthread_mutex_unlock(&self->lock);
    return status;
}
