#include "gateway/service/pace.h"

#include "core/base/clock.h"
#include "gateway/service/call.h"

#define DELAY_NS          (100 * NS_PER_MS)
#define PROMPT_PER_SECOND 10u

static void resume_until(struct service *service, uint64_t now_ns)
{
    struct pace *self = &service->pace;
    while (self->first != NULL && self->first->paced.due_ns <= now_ns) {
        struct service_call *call = self->first;
        self->first = call->paced.next;
        call->paced.resume(call);
    }
    if (self->first != NULL)
        service_timer_set(service, &self->timer, self->first->paced.due_ns);
    else
        service_timer_clear(service, &self->timer);
}

static void on_timer(struct service_timer *timer)
{
    struct service *service = (struct service *)((char *)timer - offsetof(struct service, pace.timer));
    resume_until(service, service->now_ns);
}

bool pace_delays(struct service_call *call, enum sluice_status status, void (*resume)(struct service_call *call))
{
    if (status != SLUICE_RATE_LIMITED && status != SLUICE_QUOTA_EXCEEDED)
        return false;
    struct service *service = call->service;
    struct pace *self = &service->pace;
    if (service->now_ns - self->second_ns >= NS_PER_S) {
        self->second_ns = service->now_ns;
        self->refusals = 0;
    }
    if (++self->refusals <= PROMPT_PER_SECOND || service->draining || service->closing)
        return false;
    call->paced.next = NULL;
    call->paced.due_ns = service->now_ns + DELAY_NS;
    call->paced.resume = resume;
    *(self->first != NULL ? &self->last->paced.next : &self->first) = call;
    self->last = call;
    if (!self->timer.armed) {
        self->timer.run = on_timer;
        service_timer_set(service, &self->timer, call->paced.due_ns);
    }
    return true;
}

void pace_stop(struct service *service)
{
    resume_until(service, UINT64_MAX);
}
