#include <string.h>
#include <sys/param.h>

#include "core/lambda/patience.h"
#include "core/lambda/watermarks/tracker__.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"

#define SAMPLE_NS (250 * NS_PER_MS) /* a shard that takes longer counts by its lateness */

static uint64_t before(uint64_t time, uint64_t span)
{
    return time > span ? time - span : 0;
}

/* If the ring is full, the newest gives way, because the stages pass the oldest first. */
static void keep(struct tracker *self, struct tracker_sample sample)
{
    if (sample.event_time <= self->latest.event_time)
        return;
    self->sample_count = MIN(self->sample_count, TRACKER_SAMPLES - 1);
    self->samples[self->sample_count++] = self->latest = sample;
}

bool tracker_sample(struct tracker *self, const struct lambda_host *host, struct tracker_demand demand)
{
    const struct lambda_env *env = &host->options.env;
    const uint64_t wanted = demand.last > self->latest.event_time ? MAX(demand.first, self->latest.event_time + 1) : 0;
    struct tracker_sample sample = {.event_time = UINT64_MAX};
    self->now = clock_realtime_ns();
    self->by_clock = self->by_sources = true;
    for (const struct map_timing *pool = self->plan.pools; pool < self->plan.pools + self->plan.pool_count; pool++) {
        const struct lambda_call call = {.deadline_ns = clock_monotonic_ns() + SAMPLE_NS + patience_ns(host)};
        struct lambda_watermark found;
        if (env->watermark(env->arg, &call, pool->prefix, wanted, &found) != SLUICE_OK ||
            found.map_epoch < self->map_epoch) {
            self->by_clock = self->by_sources = false;
            return false;
        }
        self->slowest = found.event_time < sample.event_time ? pool : self->slowest;
        sample = (struct tracker_sample){MIN(sample.event_time, found.event_time), MAX(sample.cut, found.cut)};
        self->now = MAX(self->now, found.now);
        self->by_clock &= found.by_clock;
        self->by_sources &= found.by_sources;
    }
    keep(self, sample);
    return true;
}

static void merge(struct watermark *self, const struct watermark *other)
{
    *self = (struct watermark){MIN(self->time, other->time), MIN(self->history, other->history),
                               MIN(self->window_end, other->window_end), MAX(self->written, other->written)};
}

static struct watermark unmerged(void)
{
    return (struct watermark){UINT64_MAX, UINT64_MAX, UINT64_MAX, 0};
}

static struct stage_input input_of(const struct tracker *self, size_t index)
{
    const struct plan *plan = &self->plan;
    struct stage_input input = {.watermark = unmerged(), .is_present = true, .now = self->now, .depth = SIZE_MAX};
    for (size_t k = 0; k < index; k++)
        if (plan->feeds[index * plan->step_count + k]) {
            merge(&input.watermark, &plan->steps[k].stage.reached);
            input.is_present = false;
        }
    if (input.is_present)
        input.watermark = stage_present(self->now);
    return input;
}

static void advance(struct tracker *self, const struct lambda_host *host, size_t index)
{
    struct plan_step *step = &self->plan.steps[index];
    const struct stage_input input = input_of(self, index);
    const struct stage former = step->stage;
    struct lambda_progress progress = {0};
    if (!step->lambda->enabled && self->now > step->lambda->disabled_ns + STAGES_STOPPED_WAIT_NS) {
        step->stage.reached = input.watermark;
        return;
    }
    if (stage_advance(&step->stage, host, &input, &progress) && progress.map_epoch < self->map_epoch)
        step->stage = former;
    if (!step->tentative)
        return;
    if (progress.stopped && progress.map_epoch >= self->map_epoch)
        step->stage.reached = input.watermark;
    else if (progress.outputs_epoch > self->map_epoch) /* the next map says which stages follow it */
        step->stage = former;
    struct watermark *reached = &step->stage.reached;
    const uint64_t limit = before(self->now, JOINS_NEW_STAGE_NS);
    *reached = (struct watermark){MAX(reached->time, limit), MAX(reached->history, limit),
                                  MAX(reached->window_end, limit), reached->written};
}

void tracker_pass(struct tracker *self, const struct lambda_host *host)
{
    struct watermark all = unmerged();
    for (size_t i = 0; i < self->plan.step_count; i++) {
        advance(self, host, i);
        if (self->plan.steps[i].is_direct && self->plan.steps[i].is_last)
            merge(&all, &self->plan.steps[i].stage.reached);
    }
    struct tracker_sample passed = {self->passed.event_time, self->passed.final_at};
    size_t count = 0;
    while (count < self->sample_count && self->samples[count].cut <= all.time)
        count++;
    /* Stages that are far behind have passed no sample, but whatever the lateness had made final by then. */
    const uint64_t by_clock = MIN(before(all.time, self->plan.lateness_ns), self->latest.event_time);
    const struct tracker_sample next =
        count > 0 ? self->samples[count - 1] : (struct tracker_sample){by_clock, all.time};
    /* A window's result has an event time just below its end. */
    const uint64_t event_time = MIN(next.event_time, before(all.window_end, 2));
    if (event_time > passed.event_time)
        passed = (struct tracker_sample){event_time, MAX(next.cut, passed.cut)};
    count -= count > 0 && event_time < next.event_time;
    self->sample_count -= count;
    memmove(self->samples, self->samples + count, self->sample_count * sizeof(self->samples[0]));
    self->passed = (struct lambda__passed){.event_time = passed.event_time,
                                           .final_at = passed.cut,
                                           .time = MAX(all.time, self->passed.time),
                                           .history = MAX(all.history, self->passed.history),
                                           .written = MAX(all.written, self->passed.written)};
}

const struct plan_step *tracker_laggard(const struct tracker *self)
{
    const struct plan_step *slowest = NULL;
    uint64_t least = UINT64_MAX;
    for (const struct plan_step *step = self->plan.steps; step < self->plan.steps + self->plan.step_count; step++) {
        const struct watermark *reached = &step->stage.reached;
        const uint64_t time = MIN(MIN(reached->time, reached->history), reached->window_end);
        /* Later stages trail the one that holds them back by a few requests. */
        if (slowest == NULL || time + NS_PER_S < least) {
            slowest = step;
            least = time;
        }
    }
    return slowest;
}
