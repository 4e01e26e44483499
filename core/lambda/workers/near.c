/* The worker that is woken on the reactor's own processor.
 *
 * A processor that has nothing to do sleeps, and takes 10 to 30 us until it runs a thread that was woken for it; a
 * processor whose thread goes to sleep runs the next one in 3. So where the reactor is about to sleep after it has
 * offered events, one worker is woken where it runs, and does not take the processor from it before (SCHED_BATCH).
 *
 * It is kept there by its affinity, which costs 4 us to change. Users' code does not see that: see threads.c. */
#include <pthread.h>
#include <sched.h>
#include <unistd.h>

#include "core/lambda/workers/workers__.h"

bool lambda__near_take(struct lambda_host *self)
{
    struct lambda__near *near = &self->near;
    if (!self->options.gathers || near->taken)
        return false;
    struct sched_param parameters = {0};
    /* Whoever was started with less than the usual claims keeps to them. */
    if (sched_getscheduler(0) == SCHED_OTHER)
        (void)sched_setscheduler(0, SCHED_BATCH, &parameters);
    near->thread = gettid();
    atomic_init(&near->processor, -1);
    near->taken = true;
    return true;
}

static void keep_to(struct lambda__near *near, int processor)
{
    (void)lambda__keep_to(near->thread, processor);
    atomic_store(&near->processor, processor);
}

void lambda__near_sleep(struct lambda_host *self)
{
    struct lambda__near *near = &self->near;
    atomic_store(&near->asleep, true);
    /* What came before is seen here; who brings something later sees that this thread sleeps. */
    if (atomic_load(&self->delivery.intake) == NULL || !lambda__near_claim(near))
        lambda__wait_wake(&near->wake);
    /* Unless the reactor called it on its way to sleep, it would wait behind a busy reactor at its lower priority. */
    if (!atomic_exchange(&near->called, false) && atomic_load(&near->processor) >= 0)
        keep_to(near, -1);
}

void lambda__near_begin(struct lambda_host *self, const struct lambda *lambda)
{
    if (!lambda->isolated && !lambda->library.single_threaded && atomic_load(&self->near.processor) >= 0)
        keep_to(&self->near, -1);
}

static void wake_owed(struct lambda_host *self)
{
    if (!self->delivery.owed)
        return;
    self->delivery.owed = false;
    lambda__worker_wake(self);
}

/* Is there a run that has to be let go of when it lasts? */
static bool watched(struct lambda__near *near)
{
    if (atomic_load(&near->asleep))
        near->called_ns = 0;
    return near->called_ns != 0;
}

static void release_if_long(struct lambda__near *near)
{
    if (clock_monotonic_ns() < near->called_ns + LAMBDA__NEAR_NS)
        return;
    keep_to(near, -1);
    near->called_ns = 0;
}

/* A reactor that never sleeps must release the pinned worker too. */
void lambda_host_call(struct lambda_host *self)
{
    wake_owed(self);
    if (watched(&self->near))
        release_if_long(&self->near);
}

bool lambda_host_rest(struct lambda_host *self, uint64_t *timeout_ns)
{
    struct lambda__near *near = &self->near;
    bool called = self->delivery.owed && lambda__near_claim(near);
    if (called) {
        int processor = sched_getcpu();
        if (processor != atomic_load(&near->processor))
            keep_to(near, processor);
        self->delivery.owed = false;
        near->called_ns = clock_monotonic_ns();
        atomic_store(&near->called, true);
        sem_post(&near->wake);
    }
    wake_owed(self);
    if (watched(near) && *timeout_ns > LAMBDA__NEAR_NS)
        *timeout_ns = LAMBDA__NEAR_NS;
    return called;
}

void lambda_host_rise(struct lambda_host *self)
{
    struct lambda__near *near = &self->near;
    if (!watched(near))
        return;
    /* There was work for the reactor before it slept: another processor may be sooner. */
    if (atomic_exchange(&near->called, false))
        lambda__worker_wake(self);
    release_if_long(near);
}
