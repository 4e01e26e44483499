#include "node/lambda/inner.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "client/lambda/runs/runs.h"
#include "core/base/clock.h"
#include "core/base/system/queue.h"

#define CALLS_MAX     4096u
#define FULL_RETRY_US 100u

struct inner {
    struct sluice_client *client;
    struct queue *calls;
    pthread_t thread;
    inner_round round;
    void *arg;
    atomic_bool stopping;
};

static void sleep_a_while(struct inner *self)
{
    struct pollfd watched[2] = {{.fd = sluice_fd(self->client), .events = POLLIN},
                                {.fd = queue_fd(self->calls), .events = POLLIN}};
    uint64_t timeout = sluice_timeout_ns(self->client);
    struct timespec limit = {.tv_sec = (time_t)(timeout / NS_PER_S), .tv_nsec = (long)(timeout % NS_PER_S)};
    /* The queue is asked last: what was pushed before it announced its sleep is seen here, what comes later rings. */
    if (sluice_arm(self->client) && queue_prepare_sleep(self->calls))
        (void)ppoll(watched, 2, timeout == UINT64_MAX ? NULL : &limit, NULL);
    queue_awake(self->calls);
}

static void *run(void *arg)
{
    struct inner *self = arg;
    prctl(PR_SET_NAME, "inner-client");
    for (;;) {
        struct inner_call *call;
        while ((call = queue_pop(self->calls)) != NULL)
            call->start(self->client, call);
        (void)self->round(self->client, self->arg);
        sluice_process(self->client);
        if (atomic_load(&self->stopping))
            return NULL;
        if (!self->round(self->client, self->arg))
            sleep_a_while(self);
    }
}

enum sluice_status inner_create(const struct sluice_options *options, inner_round round, void *arg, struct inner **out)
{
    struct inner *self = calloc(1, sizeof(*self));
    enum sluice_status status = SLUICE_MEMORY;
    if (self == NULL)
        return status;
    self->round = round;
    self->arg = arg;
    status = queue_create(CALLS_MAX, &self->calls);
    if (status != SLUICE_OK)
        goto fail;
    status = sluice_open(options, &self->client);
    if (status != SLUICE_OK)
        goto fail_after_queue;
    sluice__set_in_node(self->client);
    sluice_show_all_marks(self->client);
    status = SLUICE_MEMORY;
    if (pthread_create(&self->thread, NULL, run, self) != 0)
        goto fail_after_client;
    *out = self;
    return SLUICE_OK;

fail_after_client:
    sluice_close(self->client);
fail_after_queue:
    queue_destroy(self->calls);
fail:
    free(self);
    return status;
}

static void nothing(struct sluice_client *client, struct inner_call *call)
{
    (void)client;
    (void)call;
}

void inner_wake(struct inner *self)
{
    static struct inner_call wake = {.start = nothing};
    (void)queue_push(self->calls, &wake); /* with a full queue, it is awake */
}

void inner_destroy(struct inner *self)
{
    if (self == NULL)
        return;
    atomic_store(&self->stopping, true);
    inner_wake(self);
    pthread_join(self->thread, NULL);
    struct inner_call *left;
    while ((left = queue_pop(self->calls)) != NULL)
        left->start(self->client, left);
    /* Answers everything that is still under way. */
    sluice_close(self->client);
    queue_destroy(self->calls);
    free(self);
}

bool inner_run(struct inner *self, void (*start)(struct sluice_client *client, struct inner_call *call), void *arg)
{
    struct inner_call call = {.start = start, .arg = arg};
    bool taken;
    sem_init(&call.done, 0, 0);
    while (!(taken = inner_post(self, &call)) && !atomic_load(&self->stopping))
        usleep(FULL_RETRY_US);
    while (taken && sem_wait(&call.done) != 0)
        continue; /* interrupted by a signal */
    sem_destroy(&call.done);
    return taken;
}

bool inner_post(struct inner *self, struct inner_call *call)
{
    return !atomic_load(&self->stopping) && queue_push(self->calls, call);
}

void inner_done(struct inner_call *call)
{
    sem_post(&call->done);
}
