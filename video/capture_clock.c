#include "video/capture_clock.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define MS              INT64_C(1000000)
#define WINDOW          (2000 * MS)
#define SETTLING        (2000 * MS) /* the time constant of corrections */
#define STEP_MAX        1e17
#define JUMP            (500 * MS)
#define JUMP_REORDERED  (10000 * MS) /* a frame skips the B-frames that follow it, which can take seconds */
#define AHEAD_MAX       (10000 * MS) /* further ahead of this machine's clock, event times jump back */
#define REPORT_AGE_MAX  (500 * MS)
#define LATENCY_MAX     (200 * MS) /* that a report can subtract, because the camera's clock may be wrong by as much */
#define LATENCY_MIN     (-50 * MS)
#define MARGIN          (30 * MS)
#define DRIFT_MAX       0.005 /* up to this, corrections of the offset are smoother than an estimate of the rate */
#define INTERVAL_MIN    MS
#define INTERVAL_FRAMES 32 /* in the mean */
#define JITTER_DIVISOR  16

static int64_t clamp(int64_t value, int64_t low, int64_t high)
{
    return MAX(low, MIN(value, high));
}

void capture_clock_init(struct capture_clock *self, int64_t floor)
{
    *self = (struct capture_clock){.latest.time = floor, .rate = 1};
    for (int i = 0; i < CAPTURE_SLOPES; i++)
        self->slopes[i] = 1;
}

static int64_t scaled_step(const struct capture_clock *self, const struct capture_sample *sample)
{
    return (int64_t)fmax(-STEP_MAX, fmin((double)(sample->pts - self->latest.pts) * self->rate, STEP_MAX));
}

int64_t capture_clock__lateness(const struct capture_clock *self, const struct capture_sample *sample)
{
    return sample->arrival - self->line - scaled_step(self, sample);
}

/* An encoder sends a frame the later, the fewer B-frames it skips. */
int64_t capture_clock__tolerance(const struct capture_clock *self, const struct capture_sample *sample)
{
    const int64_t unit = MAX((self->latest.pts - self->previous.pts) / (self->run + 1), 1);
    const int64_t skipped = (sample->pts - self->latest.pts + unit / 2) / unit - 1;
    const int64_t wait = clamp(self->longest_run - skipped, 0, self->longest_run) * self->interval;
    return MAX(CAPTURE_JITTER, CAPTURE_JITTER / 2 + wait);
}

static int64_t after_latest(const struct capture_clock *self, int64_t time)
{
    return time < self->latest.time - AHEAD_MAX ? time : MAX(time, self->latest.time + INTERVAL_MIN);
}

/* A frame is expected one mean interval after the last. Only a part of its deviation counts. */
static void follow_cadence(struct capture_clock *self, int64_t arrival)
{
    const int64_t frames = self->run + 1, elapsed = (arrival - self->last_arrival) / frames;
    const int64_t expected = self->cadence + frames * self->interval;
    if (self->started) {
        self->count = MIN(self->count + 1, clamp(SETTLING / MAX(self->interval, 1), 2, INTERVAL_FRAMES));
        self->interval += (clamp(elapsed, 0, 2 * self->interval + JUMP) - self->interval) / self->count;
    }
    self->cadence = self->started && self->count > 1 ? expected + (arrival - expected) / JITTER_DIVISOR : arrival;
    self->cadence = clamp(self->cadence, arrival - CAPTURE_JITTER, arrival - LATENCY_MIN);
    self->last_arrival = arrival;
    self->run = 0;
    self->started = true;
}

static int compare_slopes(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

/* The median ignores a step of either clock. */
static void estimate_rate(struct capture_clock *self, struct capture_point from, struct capture_point to)
{
    if (from.time == 0 || to.pts <= from.pts || to.time - from.time < WINDOW / 4)
        return;
    memmove(self->slopes + 1, self->slopes, sizeof(self->slopes) - sizeof(self->slopes[0]));
    self->slopes[0] = (double)(to.time - from.time) / (double)(to.pts - from.pts);
    double sorted[CAPTURE_SLOPES];
    qsort(memcpy(sorted, self->slopes, sizeof(sorted)), CAPTURE_SLOPES, sizeof(sorted[0]), compare_slopes);
    const double median = sorted[CAPTURE_SLOPES / 2];
    /* Jitter gives slopes on both sides of 1. */
    const bool agree = sorted[1] > 1 + DRIFT_MAX || sorted[CAPTURE_SLOPES - 2] < 1 - DRIFT_MAX;
    self->rate = agree ? median : 1;
}

static void move_line(struct capture_clock *self, const struct capture_sample *sample, int64_t tolerance)
{
    struct capture_window *window = &self->window;
    const int64_t lateness = clamp(capture_clock__lateness(self, sample), 0, tolerance);
    self->line = sample->arrival - lateness;
    if (lateness <= window->lateness)
        *window = (struct capture_window){window->start, lateness, {sample->pts, sample->arrival}};
    if (llabs(sample->arrival - window->start) < WINDOW)
        return;
    self->line += window->lateness;
    estimate_rate(self, self->last_window.quickest, window->quickest);
    self->last_window = *window;
    *window = (struct capture_window){.start = sample->arrival, .lateness = INT64_MAX};
}

static int64_t target_time(struct capture_clock *self, const struct capture_sample *sample)
{
    /* Between two reports, the reported times advance with the timestamps. */
    self->uses_rtcp = self->rate == 1 && sample->reported >= self->line - REPORT_AGE_MAX &&
                      sample->reported <= self->line - LATENCY_MIN;
    return self->uses_rtcp ? MAX(sample->reported, self->line - LATENCY_MAX) : self->line;
}

static void restart(struct capture_clock *self, const struct capture_sample *sample)
{
    self->line = sample->arrival;
    self->window = self->last_window = (struct capture_window){.start = sample->arrival, .lateness = INT64_MAX};
    const int64_t time = after_latest(self, target_time(self, sample));
    self->latest = (struct capture_point){sample->pts, time};
    self->previous =
        (struct capture_point){sample->pts - JUMP_REORDERED, time - JUMP_REORDERED}; /* for leading frames */
}

static bool has_jumped(const struct capture_clock *self, const struct capture_sample *sample)
{
    const int64_t limit = sample->reorders ? JUMP_REORDERED : JUMP;
    return sample->pts <= self->latest.pts ||
           (scaled_step(self, sample) > limit && capture_clock__lateness(self, sample) < -limit) ||
           (sample->key && sample->arrival < self->latest.time - AHEAD_MAX);
}

static void advance(struct capture_clock *self, const struct capture_sample *sample)
{
    const int64_t step = scaled_step(self, sample), tolerance = capture_clock__tolerance(self, sample);
    move_line(self, sample, tolerance);
    int64_t time = self->latest.time + step;
    time += (int64_t)((double)(target_time(self, sample) - time) * (double)MIN(step, SETTLING) / SETTLING);
    const int64_t allowed = MAX(tolerance, self->uses_rtcp ? LATENCY_MAX : 0) + MARGIN;
    time = clamp(time, sample->arrival - allowed, sample->arrival + CAPTURE_JITTER);
    const int64_t least_step = MAX(MIN(step, sample->arrival - self->last_arrival) / 2, INTERVAL_MIN);
    self->previous = self->latest;
    self->latest = (struct capture_point){sample->pts, MAX(time, self->latest.time + least_step)};
}

bool capture_clock_next(struct capture_clock *self, const struct capture_sample *sample, int64_t *out_time)
{
    const struct capture_point low = self->previous, high = self->latest;
    const bool timed = sample->pts != CAPTURE_UNKNOWN;
    if (self->started && sample->reorders && !sample->key && sample->pts > low.pts && sample->pts < high.pts) {
        *out_time =
            low.time + (int64_t)((__int128)(sample->pts - low.pts) * (high.time - low.time) / (high.pts - low.pts));
        self->run++;
        self->longest_run = MAX(self->longest_run, self->run);
        return true;
    }
    bool continues = true;
    if (timed && (!self->started || has_jumped(self, sample))) {
        continues = !self->started || !sample->reorders;
        restart(self, sample);
    } else if (timed) {
        advance(self, sample);
    }
    follow_cadence(self, sample->arrival);
    if (!timed)
        self->latest.time = after_latest(self, self->cadence);
    *out_time = self->latest.time;
    return continues && self->latest.time > high.time;
}
