/* A call of the user's that is made of several calls of libsluice. */
#include <stdlib.h>

#include "client/client__.h"

void *task__create(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                   void *arg)
{
    struct task *self = calloc(1, size);
    if (self == NULL)
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)});
    else
        *self = (struct task){
            .client = client, .call = *call, .deadline_ns = job__deadline(client, call), .done = done, .arg = arg};
    return self;
}

struct sluice_call task__call(const struct task *self)
{
    const uint64_t now = clock_monotonic_ns(), left = self->deadline_ns > now ? self->deadline_ns - now : 0;
    /* Without a timeout of the caller's, each step has the default: on slow disks, each takes seconds. */
    const bool each = self->call.timeout_ms == 0 && self->client->timeout_ms == CLIENT_TIMEOUT_MS_DEFAULT;
    return (struct sluice_call){.timeout_ms = each ? CLIENT_TIMEOUT_MS_DEFAULT : (uint32_t)(left / NS_PER_MS) + 1,
                                .after_ns = self->call.after_ns,
                                .admin = true};
}

void task__renew(struct task *self)
{
    self->deadline_ns = job__deadline(self->client, &self->call);
}

static void destroy(struct task *self)
{
    if (self->deinit != NULL)
        self->deinit(self);
    free(self);
}

void task__answer(struct task *self, const struct sluice_answer *answer)
{
    self->done(self->arg, answer);
    destroy(self);
}

void task__refuse(struct task *self, enum sluice_status status, const char *why)
{
    struct job *job = job__create(self->client, sizeof(*job), &self->call, self->done, self->arg, NULL);
    if (job != NULL)
        job__refuse(job, status, "%s", why);
    destroy(self);
}
