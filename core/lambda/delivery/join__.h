/* Joins by event time (the option wait_for); docs/design/lambdas.md has the reasons. */
#ifndef LAMBDA_JOIN_INTERNAL_H
#define LAMBDA_JOIN_INTERNAL_H

#include "core/lambda/run/run__.h"

static inline bool lambda__joins(const struct lambda *lambda)
{
    return lambda->options.wait_for[0] != '\0';
}

/* These need host->lock. */
/* Takes the pools' lateness from the map. */
void lambda__joins_follow(struct lambda_host *host, const struct map *map);
/* How long after its commit the event may run. */
uint64_t lambda__join_delay(const struct lambda__event *event);
/* Is it still too early for the event to run? */
bool lambda__join_pending(const struct lambda__event *event);
/* The monotonic time until which the event is held back, also for its batch to fill; 0: it is not. */
uint64_t lambda__join_due(struct lambda__event *event);

/* Sets context->join for a run whose events are known. */
void lambda__join_begin(struct sluice_context *context);
/* A timestamp that the writes of the run must follow, as they follow the versions that it joined. */
uint64_t lambda__join_after(const struct lambda__event *event);
/* Lets a read also see all versions up to this timestamp. */
void lambda__join_extend(struct lambda_call *call, uint64_t time);

#endif
