#include <sys/param.h>

#include "core/lambda/patience.h"
#include "core/lambda/timers/upstream__.h"
#include "core/lambda/watermarks/stage__.h"
#include "protocol/lambda/graph/stages.h"

#define CALL_NS (1 * NS_PER_S)

struct open_windows {
    uint64_t size;
    size_t depth;
    uint64_t first_end;
};

static bool note_window(void *arg, const struct lambda_object *object)
{
    struct open_windows *self = arg;
    struct lambda__timer timer;
    if (lambda__timer_read(&timer, object->value, object->value_size) && timer.timed.kind == LAMBDA__WINDOW &&
        (timer.timed.span == self->size || self->size == STAGE_ALL_WINDOWS) &&
        timer.head.since + timer.timed.span < self->first_end && upstream__depth(timer.upstream) < self->depth)
        self->first_end = timer.head.since + timer.timed.span;
    return true;
}

static void pass_windows(struct stage *self, const struct lambda_env *env, const struct lambda_call *call,
                         const struct stage_input *input, uint64_t identity)
{
    struct open_windows open = {self->window_size, input->depth, input->watermark.window_end};
    struct lambda__state_key prefix;
    struct lambda_progress afterwards;
    lambda__state_prefix(self->lambda, identity, &prefix);
    prefix.text[prefix.size++] = LAMBDA__STATE_TIMER;
    if (env->state_list(env->arg, call, prefix.text, prefix.size, true, note_window, &open) == SLUICE_OK &&
        env->progress(env->arg, call, self->lambda, &afterwards) == SLUICE_OK)
        self->reached =
            (struct watermark){input->watermark.time, input->watermark.history, open.first_end, afterwards.now};
}

static void pass_events(struct stage *self, const struct stage_input *input, const struct lambda_progress *progress)
{
    const uint64_t history = self->reached.history;
    if (input->is_present) {
        self->reached = stage_present(MIN(progress->oldest, input->now));
    } else if (progress->oldest > self->awaited.written) {
        self->reached = progress->oldest > input->watermark.written ? input->watermark : self->awaited;
        self->awaited = input->watermark;
    } else {
        return;
    }
    self->reached.written = progress->now;
    if (progress->backfills)
        self->reached.history = history;
}

bool stage_advance(struct stage *self, const struct lambda_host *host, const struct stage_input *input,
                   struct lambda_progress *progress)
{
    const struct lambda_env *env = &host->options.env;
    const struct lambda_call call = {.lambda = self->lambda,
                                     .deadline_ns = clock_monotonic_ns() + CALL_NS + patience_ns(host)};
    const enum sluice_status status = env->progress(env->arg, &call, self->lambda, progress);
    if (status == SLUICE_NOT_FOUND || (status == SLUICE_OK && self->window_size != 0 && !progress->timed)) {
        self->reached = input->watermark;
    } else if (status != SLUICE_OK) {
        return false;
    } else if (progress->stopped) {
        self->reached = input->watermark;
        self->reached.time = MIN(self->reached.time, input->now - STAGES_STOPPED_WAIT_NS);
    } else if (self->window_size != 0) {
        pass_windows(self, env, &call, input, progress->identity);
    } else {
        pass_events(self, input, progress);
    }
    return true;
}
