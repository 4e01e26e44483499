/* How far a lambda in a pipeline has come. Windows and joins wait for that; see docs/design/watermarks.md. */
#ifndef LAMBDA_STAGE_INTERNAL_H
#define LAMBDA_STAGE_INTERNAL_H

#include "core/lambda/lambda__.h"

#define STAGE_ALL_WINDOWS UINT64_MAX

/* How far a stage and all before it have come. */
struct watermark {
    uint64_t time;       /* the pipeline's inputs before this timestamp have gone through */
    uint64_t history;    /* so have the background backfills that began before this one */
    uint64_t window_end; /* so have its windows that end before this event time */
    uint64_t written;    /* none of their results has a later timestamp */
};

struct stage {
    char lambda[LAMBDA_NAME_BYTES_MAX + 1]; /* its first name */
    uint64_t window_size; /* 0: the stage is the lambda's events; else its open windows of this size */
    /* The input is kept until this stage reaches it, or a steady lag would never let one pass. */
    struct watermark reached, awaited;
};

struct stage_input {
    struct watermark watermark; /* of the stages before */
    bool is_present;            /* there are none, and the watermark is stage_present(now) */
    uint64_t now;
    size_t depth; /* a window waits only for those of a lower depth, so waits cannot form a cycle */
};

static inline struct watermark stage_present(uint64_t now)
{
    return (struct watermark){.time = now, .history = now, .window_end = UINT64_MAX, .written = now};
}

/* Asks the nodes, and moves `reached`. Ask the stages in pipeline order, so that a result which has left one is seen in
 * the next. False: they could not be asked. */
bool stage_advance(struct stage *self, const struct lambda_host *host, const struct stage_input *input,
                   struct lambda_progress *progress);

#endif
