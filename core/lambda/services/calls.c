/* Calls from any part of the host to the node and to the loader. */
#include <string.h>

#include "core/lambda/lambda__.h"
#include "core/lambda/run/crash__.h"

bool lambda__env_enter(struct lambda_host *self)
{
    atomic_fetch_add(&self->env_calls, 1);
    lambda__work_asks(true);
    if (!atomic_load(&self->closed))
        return true;
    lambda__env_leave(self);
    return false;
}

void lambda__env_leave(struct lambda_host *self)
{
    lambda__work_asks(false);
    atomic_fetch_sub(&self->env_calls, 1);
}

void lambda__tell_changed(struct lambda_host *self)
{
    if (lambda__env_enter(self)) {
        self->options.env.changed(self->options.env.arg);
        lambda__env_leave(self);
    }
}

void lambda__loader_push(struct lambda_host *self, struct lambda *lambda)
{
    pthread_mutex_lock(&self->loader_lock);
    lambda->next_job = NULL;
    if (self->jobs_last != NULL)
        self->jobs_last->next_job = lambda;
    else
        self->jobs_first = lambda;
    self->jobs_last = lambda;
    pthread_cond_signal(&self->loader_wake);
    pthread_mutex_unlock(&self->loader_lock);
}

void lambda_unref(struct lambda *self)
{
    if (self == NULL || atomic_fetch_sub(&self->refs, 1) != 1)
        return;
    self->unload = true;
    lambda__loader_push(self->host, self);
}

struct lambda__slot *lambda__slot_find(struct lambda_host *self, const char *name)
{
    struct lambda__slot *slot = self->delivery.slots;
    while (slot != NULL && strcmp(slot->name, name) != 0)
        slot = slot->next;
    return slot;
}
