/* One thread's share of a gateway: its client of the store, its timers and its queue of jobs. The transports build on
 * it. Another thread may only call service_post and read `metrics`. */
#ifndef GATEWAY_SERVICE_SERVICE_H
#define GATEWAY_SERVICE_SERVICE_H

#include <stdbool.h>
#include <stdint.h>

#include "api/sluice.h"
#include "gateway/service/auth/auth.h"
#include "gateway/service/budget.h"
#include "gateway/service/config.h"
#include "gateway/service/metrics.h"

#define SERVICE_VALUE_BYTES_MAX (64u << 20) /* of one write; a larger value is sent in chunks */

/* What the services of one process share. Complete before any of them runs. */
struct service_shared {
    struct service *services[GATEWAY_THREADS_MAX];
    size_t count;
    struct budget memory;
    struct sluice_group *clients;    /* NULL with one thread */
    struct certificate *certificate; /* NULL: no TLS */
    struct mirrors *mirrors;
    struct input_table *inputs;
};

/* A point in time at which the loop calls back. The caller's storage; zero-initialise it. The loop's thread alone. */
struct service_timer {
    void (*run)(struct service_timer *self);
    uint64_t due_ns; /* clock_monotonic_ns */
    struct service_timer *previous, *next;
    bool armed;
};

/* The calls whose refusals wait, the oldest first; see pace.h. */
struct pace {
    struct service_call *first, *last;
    struct service_timer timer;
    uint64_t second_ns; /* when the present second began */
    uint64_t refusals;  /* in that second */
};

struct service {
    struct service_shared *shared;
    size_t index;                          /* in shared->services */
    const struct gateway_options *options; /* its value_bytes_max is the limit of one write */
    uint64_t object_bytes_max;             /* the limit of a value that is sent in chunks */
    const struct auth *auth;
    struct audit *audit; /* NULL: neither the audit log nor the access log is on */
    struct sluice_client *client;
    struct queue *jobs;
    struct service_timer *timers; /* sorted by due_ns */
    struct watch_hub *hubs;       /* see watch.c */
    uint64_t now_ns;              /* of this iteration of the loop */
    bool draining;
    bool closing; /* the client is being closed, so no call may start */
    struct pace pace;
    struct metrics metrics;
    metrics_route_name route_name;
    /* Appends the metrics that the transports keep. */
    void (*transport_metrics)(void *arg, struct emit *out);
    void *transport_arg;
};

/* How the gateway's clients reach the nodes. Borrows from `options`. */
struct sluice_options service_client_options(const struct gateway_options *options);
/* Borrows `options` and `auth`. After a failure, `error` names the cause and service_close and service_deinit are still
 * due. */
enum sluice_status service_init(struct service *self, const struct gateway_options *options, uint64_t object_bytes_max,
                                const struct auth *auth, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* After service_init, before any service runs. */
void service_join(struct service *self, struct service_shared *shared);
/* Runs the waiting jobs and closes the client, which answers every call that is still in flight. */
void service_close(struct service *self);
void service_deinit(struct service *self);

/* Takes memory for HTTP bodies and responses from the process's budget. False: there is too little left. */
bool service_charge(struct service *self, uint64_t bytes) SLUICE_MUST_CHECK;
void service_refund(struct service *self, uint64_t bytes);
/* The metrics of the whole process, as Prometheus text. */
void service_emit_metrics(struct service *self, struct emit *out);

/* Work for the loop's thread; the caller's storage, untouched by the gateway once `run` was called. */
struct service_job {
    void (*run)(struct service_job *self);
};
/* Any thread. False when 65,536 jobs wait already (answer BUSY). Jobs run in the order in which they were posted, each
 * exactly once, the last ones before the client is closed. */
bool service_post(struct service *self, struct service_job *job) SLUICE_MUST_CHECK;

/* Arms, or moves. `run` is called once, at or after due_ns; it may arm again. */
void service_timer_set(struct service *self, struct service_timer *timer, uint64_t due_ns);
void service_timer_clear(struct service *self, struct service_timer *timer);

/* Begins an iteration of the loop: reads the clock, and runs the timers and jobs that are due. */
void service_run_due(struct service *self);
/* Ends an iteration of the loop: lets the other threads see the client's figures. */
void service_publish(struct service *self);
/* How long the loop may sleep for the sake of timers and the client; UINT64_MAX: without limit. */
uint64_t service_timeout_ns(const struct service *self);

#endif
