/* Values over WIRE_VALUE_BYTES_MAX, as events and from `get`. The worker assembles one from its chunks when the run
 * needs it, and the run releases it when its callbacks return. The outbox, which may wait for long, never holds one. */
#ifndef LAMBDA_LARGE_INTERNAL_H
#define LAMBDA_LARGE_INTERNAL_H

#include "core/lambda/run/run__.h"
#include "core/lambda/run/values__.h"

#define LAMBDA__LARGE_BYTES_MAX (2047u << 20) /* a shared value is smaller than 2 GiB */

struct lambda__large {
    struct lambda__large *next;
    struct lambda__value value;
    uint64_t version, time;
    char key[];
};

/* Under host->lock, where the engine reads it. The difference wraps around if the deadline comes sooner. */
static inline void lambda__deadline_move(struct sluice_context *context, uint64_t deadline_ns)
{
    context->run->started_ns += deadline_ns - context->call.deadline_ns;
    context->call.deadline_ns = deadline_ns;
}

/* Sets the value of an object that has only its metadata. The load timeout applies instead of the run's deadline.
 * Returns a result as `get` does, but never NOT_FOUND; context->error explains a failure. */
int lambda__large_load(struct sluice_context *context, struct sluice_lambda_object *object) SLUICE_MUST_CHECK;
/* The run's large value that begins at `data`; NULL: none. */
struct lambda__value *lambda__large_find(const struct sluice_context *context, const void *data);
void lambda__large_release(struct sluice_context *context);

#endif
