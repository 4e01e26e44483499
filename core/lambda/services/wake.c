#include <errno.h>
#include <sched.h>
#include <unistd.h>

#include "core/lambda/services/wake__.h"

bool lambda__sleep_withdraw(struct lambda_host *self)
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
    if (lambda__sleep_withdraw(self))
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

bool lambda__near_claim(struct lambda__near *near)
{
    return atomic_load(&near->asleep) && atomic_exchange(&near->asleep, false);
}

bool lambda__near_wake(struct lambda_host *self)
{
    if (!lambda__near_claim(&self->near))
        return false;
    sem_post(&self->near.wake);
    return true;
}

bool lambda__keep_to(pid_t thread, int processor)
{
    cpu_set_t allowed;
    CPU_ZERO(&allowed);
    if (processor >= 0)
        CPU_SET((size_t)processor, &allowed);
    else if (sched_getaffinity(getpid(), sizeof(allowed), &allowed) != 0)
        return false;
    return sched_setaffinity(thread, sizeof(allowed), &allowed) == 0;
}

void lambda__keeper_wake(struct lambda_host *self)
{
    if (atomic_exchange(&self->keeper_asleep, false))
        sem_post(&self->keeper_wake);
}
