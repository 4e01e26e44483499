/* The host's threads, and how they drive the delivery engine. */
#ifndef LAMBDA_WORKERS_INTERNAL_H
#define LAMBDA_WORKERS_INTERNAL_H

#include "core/lambda/delivery/job__.h"
#include "core/lambda/services/wake__.h"

/* steps.c; under host->lock. */
/* Makes a step, tells its notes and sends its requests. It reads the clocks, unless input->now_ns is set. The caller
 * must give up the lock with one of the next two. */
void lambda__step(struct lambda_host *self, struct delivery_input *input);
/* Wakes the keeper if need be, and frees what steps have left. For a worker, which looks for work itself. */
void lambda__release(struct lambda_host *self);
/* The same for other threads: it also finds a worker for what has become ready. */
void lambda__unlock(struct lambda_host *self);

static inline void lambda__versions_follow(struct lambda__slot *slot)
{
    lambda__step(slot->host, &(struct delivery_input){.fact = DELIVERY_VERSIONS, .slot = slot});
}

/* The keeper looks at workers and sandboxes by then. */
static inline void lambda__keeper_due(struct lambda_host *self, uint64_t at_ns)
{
    if (at_ns < self->look_ns)
        self->look_ns = at_ns;
}

/* keeper.c */
enum sluice_status lambda__keeper_start(struct lambda_host *self) SLUICE_MUST_CHECK;
void lambda__keeper_stop(struct lambda_host *self);

/* warmer.c; under host->lock. */
/* For the keeper: starts the warmers that have work, and cancels those of versions that have gone. */
void lambda__warmers_look(struct lambda_host *host, uint64_t now, uint64_t *until);
/* For the loader: may this version take its place? If not, it is being warmed. */
bool lambda__warm_enough(struct lambda *lambda);
/* Cancels all of them. */
void lambda__warmers_stop(struct lambda_host *host);

/* outputs.c; under host->lock. */
/* Gives up the lock while it adds what the cluster map lacks about the slot's lambda. Returns when to call it again,
 * even if nothing changes. */
uint64_t lambda__outputs_record(struct lambda__slot *slot);
void lambda__outputs_follow(struct lambda_host *host, const struct map *map);

/* watermarks.c */
enum sluice_status lambda__watermarks_start(struct lambda_host *host) SLUICE_MUST_CHECK;
void lambda__watermarks_stop(struct lambda_host *host);
/* Under host->lock, once the slots have followed the map. */
void lambda__watermarks_follow(struct lambda_host *host, const struct map *map);

/* workers.c */
enum sluice_status lambda__workers_start(struct lambda_host *self) SLUICE_MUST_CHECK;
/* Under host->lock: if there is work for a further thread, wakes or starts one. */
void lambda__workers_call(struct lambda_host *self);

/* near.c */
/* The calling worker becomes the near one, if there is to be one and is none. Under the lock. */
bool lambda__near_take(struct lambda_host *self);
void lambda__near_sleep(struct lambda_host *self);
/* Before it runs one of the lambda's events. */
void lambda__near_begin(struct lambda_host *self, const struct lambda *lambda);

/* job.c. Called without the lock, and returns with it: does the job, and tells the engine. */
void lambda__run_work(struct lambda_host *host, struct lambda__run *run);

#endif
