/* The threads that run users' code. Each lambda has its own limit of runs, and the pool grows to serve all of them, so
 * no lambda waits for a thread that another holds. */
#include <errno.h>
#include <sched.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/system/thread.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/workers/workers__.h"

#define RESIDENT_MAX 4u /* threads that stay while the node is idle */

static void grow(struct lambda_host *self);

static unsigned resident_threads(const struct lambda_host *self)
{
    return self->options.workers < RESIDENT_MAX ? self->options.workers : RESIDENT_MAX;
}

/* Threads that hold no event: they sleep, are starting, or are about to look for one. */
static unsigned free_threads(const struct lambda_host *self)
{
    return self->threads - self->delivery.abandoned - self->delivery.working;
}

static bool has_extra_threads(const struct lambda_host *self)
{
    return self->threads - self->delivery.abandoned > resident_threads(self);
}

/* Sleeps, with the lock held at both ends. False: nothing came for so long that an additional thread may leave. */
static bool worker_sleep(struct lambda_host *self)
{
    bool woken = true, extra = has_extra_threads(self);
    atomic_fetch_add(&self->sleepers, 1);
    bool work = atomic_load(&self->delivery.intake) != NULL;
    lambda__release(self);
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
    if ((work || !woken) && !lambda__sleep_withdraw(self)) {
        lambda__wait_wake(&self->wake);
        woken = true;
    }
    pthread_mutex_lock(&self->lock);
    return woken;
}

/* Beside slow runs, one thread waits for events that have yet to come. Beside quick ones, waking it would cost more
 * than it saves. */
static void relieve(struct lambda_host *self, const struct lambda__run *run)
{
    const struct lambda *lambda = run->event->lambda;
    if (!lambda__worker_idle(self) && free_threads(self) == 0 &&
        (lambda->trial.run_ns > lambda->trial.runs * LAMBDA__NEAR_NS || delivery_has_work(&self->delivery)))
        grow(self);
    else if (lambda__worker_idle(self) && delivery_has_work(&self->delivery))
        lambda__worker_wake(self);
    if (!lambda__worker_idle(self))
        lambda__keeper_due(self, run->started_ns + LAMBDA__TICK_NS);
}

/* Takes a job, if there is one. `now` is 0 if the caller does not know the time. */
static bool take_job(struct lambda_host *self, struct lambda__run *run, uint64_t now)
{
    lambda__step(self, &(struct delivery_input){.fact = DELIVERY_WORKER, .now_ns = now, .run = run});
    if (run->event == NULL)
        return false;
    if (run->opens_lane) /* other lambdas must not count on the same memory */
        self->slots_due_ns = 0;
    if (run->lane != LANE_NONE)
        lambda__slots_refresh(self, run->started_ns);
    relieve(self, run);
    return true;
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
        if (take_job(self, &run, now)) {
            lambda__release(self);
            if (near && run.job == LAMBDA__JOB_CALL)
                lambda__near_begin(self, run.event->lambda);
            lambda__run_work(self, &run);
            now = run.ended_ns;
            woken = true;
            continue;
        }
        if (self->stopping)
            break;
        now = 0;
        if (near) {
            lambda__release(self);
            lambda__near_sleep(self);
            pthread_mutex_lock(&self->lock);
        } else {
            woken = worker_sleep(self);
        }
    }
    lambda__release(self);
    pthread_mutex_lock(&self->lock);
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

void lambda__workers_call(struct lambda_host *self)
{
    const bool has_work = delivery_has_work(&self->delivery);
    if (self->threads - self->delivery.abandoned < resident_threads(self) || (has_work && free_threads(self) == 0))
        grow(self);
    else if (has_work)
        lambda__worker_wake(self);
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
