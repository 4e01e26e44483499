/* How many runs of a lambda this node executes at once, and in which sandboxes. Part of the engine. */
#ifndef LAMBDA_SLOTS_INTERNAL_H
#define LAMBDA_SLOTS_INTERNAL_H

#include "core/lambda/delivery/delivery__.h"

#define LAMBDA__SLOTS_TICK_NS (50 * NS_PER_MS) /* while events wait for a sandbox */

/* A key's backfill has its own ID, which differs in these bits, so that it can have a sandbox of its own. */
#define LAMBDA__BACKGROUND_ID UINT64_C(0x1e3779b97f4a7c14)
static inline uint64_t lambda__stream_id(const struct lambda__event *event, uint64_t id)
{
    return lambda__in_background(event) ? id ^ LAMBDA__BACKGROUND_ID : id;
}

/* The lambda's `processes`, or else the node's workers as far as memory allows. 0 if it has no code here. */
static inline unsigned lambda__slots(const struct lambda *lambda)
{
    return lambda->absent ? 0 : lambda->lanes.limit;
}

/* process/capacity.c; under host->lock. */
/* What sets that number: "workers", "processes" or "memory". */
const char *lambda__slots_limit(const struct lambda *lambda);
/* For a new version, whose limits are resolved. False: no memory. */
bool lambda__slots_init(struct lambda *lambda) SLUICE_MUST_CHECK;
/* Adapts the slots of all lambdas to the free memory, unless that was done a moment ago. */
void lambda__slots_refresh(struct lambda_host *host, uint64_t now);

/* slots.c */
struct lambda__event *lambda__lanes_next(struct lambda *lambda);
/* The first ready event that a worker can take now, or NULL. Sets lambda->choice. */
static inline struct lambda__event *lambda__slots_next(struct lambda *lambda)
{
    struct lambda__event *first = lambda->ready_first;
    if (first == NULL || lambda__event_needs_no_code(first))
        return first;
    if (lambda->calling >= lambda__slots(lambda) || lambda->overdue >= LAMBDA__OVERDUE_MAX)
        return NULL;
    return lambda->isolated ? lambda__lanes_next(lambda) : first;
}
/* The run takes the lane of lambda->choice, and gives it back. */
void lambda__lane_take(struct lambda__run *run);
void lambda__lane_release(struct lambda__run *run);

/* arrived.c */
#define LAMBDA__OWN_PROCESS UINT64_MAX
/* Sets run->arrived, or `arrived` of each event of its batch. `process` is the serial number of a sandbox's. */
void lambda__arrived_mark(struct lambda__run *run, uint64_t process);
/* The handler has failed or was not called, so the keys that had arrived arrive again with their next run. */
void lambda__arrived_undo(const struct lambda__run *run);
/* A run of the event is void, so the next run of its key arrives. */
void lambda__arrived_forget(const struct lambda__event *event);

#endif
