#include "gateway/service/service.h"

#include <stdio.h>

#include "api/sluice_group.h"
#include "core/base/clock.h"
#include "core/base/system/queue.h"
#include "gateway/service/auth/audit.h"
#include "gateway/service/pace.h"

#define JOBS_MAX 65536u

void service_timer_clear(struct service *self, struct service_timer *timer)
{
    if (!timer->armed)
        return;
    if (timer->previous != NULL)
        timer->previous->next = timer->next;
    else
        self->timers = timer->next;
    if (timer->next != NULL)
        timer->next->previous = timer->previous;
    timer->armed = false;
}

/* Few timers are armed at once: those of the whole gateway, and of watches that are not ready yet. */
void service_timer_set(struct service *self, struct service_timer *timer, uint64_t due_ns)
{
    service_timer_clear(self, timer);
    timer->due_ns = due_ns;
    struct service_timer *previous = NULL, *next = self->timers;
    while (next != NULL && next->due_ns <= due_ns) {
        previous = next;
        next = next->next;
    }
    timer->previous = previous;
    timer->next = next;
    if (previous != NULL)
        previous->next = timer;
    else
        self->timers = timer;
    if (next != NULL)
        next->previous = timer;
    timer->armed = true;
}

static void run_timers(struct service *self)
{
    struct service_timer *timer;
    while ((timer = self->timers) != NULL && timer->due_ns <= self->now_ns) {
        service_timer_clear(self, timer);
        timer->run(timer);
    }
}

bool service_post(struct service *self, struct service_job *job)
{
    return queue_push(self->jobs, job);
}

static void run_jobs(struct service *self)
{
    /* At most as many as may wait, so that a job that posts itself again holds nobody up. */
    for (unsigned i = 0; i < JOBS_MAX; i++) {
        struct service_job *job = queue_pop(self->jobs);
        if (job == NULL)
            break;
        job->run(job);
    }
}

void service_run_due(struct service *self)
{
    self->now_ns = clock_monotonic_ns();
    run_timers(self);
    run_jobs(self);
}

bool service_charge(struct service *self, uint64_t bytes)
{
    if (!budget_take(&self->shared->memory, bytes))
        return false;
    metrics_add(&self->metrics.memory, bytes);
    return true;
}

void service_refund(struct service *self, uint64_t bytes)
{
    budget_return(&self->shared->memory, bytes);
    metrics_add(&self->metrics.memory, -bytes);
}

static void publish_figures(struct service *self)
{
    struct sluice_figures figures = {0};
    sluice_figures(self->client, &figures);
    metrics_set_client(&self->metrics, &figures);
}

void service_publish(struct service *self)
{
    if (self->shared->count > 1)
        publish_figures(self);
}

void service_emit_metrics(struct service *self, struct emit *out)
{
    struct metrics total;
    if (metrics_init(&total) != SLUICE_OK) {
        out->failed = true;
        return;
    }
    publish_figures(self);
    for (size_t i = 0; i < self->shared->count; i++)
        metrics_merge(&total, &self->shared->services[i]->metrics);
    metrics_emit(&total, self->route_name, sluice_ready(self->client), out);
    metrics_deinit(&total);
    audit_emit_metrics(self->audit, out);
    self->transport_metrics(self->transport_arg, out);
}

uint64_t service_timeout_ns(const struct service *self)
{
    uint64_t ns = sluice_timeout_ns(self->client);
    if (self->timers == NULL)
        return ns;
    uint64_t now = clock_monotonic_ns(), due = self->timers->due_ns > now ? self->timers->due_ns - now : 0;
    return due < ns ? due : ns;
}

struct sluice_options service_client_options(const struct gateway_options *options)
{
    return (struct sluice_options){.size = sizeof(struct sluice_options),
                                   .nodes = options->nodes,
                                   .node_count = options->node_count,
                                   .in_flight_max = options->connections_max + 4096,
                                   .prefer_tcp = options->prefer_tcp,
                                   .trust_verbs_network = options->trust_verbs_network,
                                   .verbs_traffic_class = options->verbs_traffic_class,
                                   .tls = {options->core_tls_ca, options->core_tls_certificate, options->core_tls_key}};
}

enum sluice_status service_init(struct service *self, const struct gateway_options *options, uint64_t object_bytes_max,
                                const struct auth *auth, char *error, size_t error_size)
{
    *self = (struct service){
        .options = options, .object_bytes_max = object_bytes_max, .auth = auth, .now_ns = clock_monotonic_ns()};
    char why[256] = "";
    struct sluice_options client = service_client_options(options);
    client.error = why;
    client.error_size = sizeof(why);
    enum sluice_status status = sluice_open(&client, &self->client);
    if (status != SLUICE_OK) {
        (void)snprintf(error, error_size, "cannot open the store's client: %s", why);
        return status;
    }
    sluice_show_all_marks(self->client);
    status = sluice_monitor(self->client);
    if (status == SLUICE_OK)
        status = metrics_init(&self->metrics);
    if (status == SLUICE_OK)
        status = queue_create(JOBS_MAX, &self->jobs);
    if (status != SLUICE_OK)
        (void)snprintf(error, error_size, "cannot set up the service: %s", sluice_status_text(status));
    return status;
}

void service_join(struct service *self, struct service_shared *shared)
{
    ASSERT(shared->count < GATEWAY_THREADS_MAX);
    self->shared = shared;
    self->index = shared->count++;
    shared->services[self->index] = self;
    if (shared->clients != NULL)
        sluice_group_join(shared->clients, self->client);
}

void service_close(struct service *self)
{
    if (self->jobs != NULL)
        run_jobs(self);
    self->closing = true;
    pace_stop(self);
    if (self->client != NULL)
        sluice_close(self->client);
}

void service_deinit(struct service *self)
{
    if (self->jobs != NULL) {
        run_jobs(self);
        queue_destroy(self->jobs);
    }
    metrics_deinit(&self->metrics);
}
