/* Tells frames that the network delayed from frames whose timestamps are wrong: only the former come in a burst. */
#include <stdlib.h>
#include <sys/param.h>

#include "video/capture_clock.h"

#define MS           INT64_C(1000000)
#define PREVIEW      (400 * MS)
#define WAIT         (3000 * MS)
#define WAIT_BURST   (10000 * MS) /* for the end of a first burst that fills the link */
#define WAIT_MAX     (20000 * MS) /* while the link looks congested */
#define WAIT_FRAMES  3
#define LOSS_STEPS   3
#define DISTRUST     (10000 * MS)
#define STALL        (500 * MS)
#define INTERVAL_MAX (2000 * MS)

/* The second half of the time that the frames have waited. */
struct tail {
    int64_t interval, longest_pause;
    double rate; /* seconds in a second of the timestamps, at most 1; unlike the interval, a loss does not change it */
    bool saturated; /* packets came most of the time */
};

static int64_t highest_pts(const struct capture_sample *samples, int count)
{
    int64_t highest = samples[0].pts;
    for (int i = 1; i < count; i++)
        highest = MAX(highest, samples[i].pts);
    return highest;
}

static struct tail measure_tail(const struct capture_sample *samples, int count)
{
    const int64_t end = samples[count - 1].arrival, middle = end - (end - samples[0].arrival) / 2;
    struct tail tail = {0};
    int64_t busy = 0;
    int first = count - 1;
    for (; first > 0 && samples[first].arrival > middle; first--) {
        tail.longest_pause = MAX(tail.longest_pause, samples[first].arrival - samples[first - 1].arrival);
        busy += samples[first - 1].transfer;
    }
    const int64_t elapsed = end - samples[first].arrival;
    const int64_t stamped = highest_pts(samples, count) - highest_pts(samples, first + 1);
    tail.interval = elapsed / MAX(count - 1 - first, 1);
    tail.rate = elapsed > 0 && stamped > elapsed ? (double)elapsed / (double)stamped : 1;
    tail.saturated = busy > elapsed / 2;
    return tail;
}

/* The mean step of the timestamps, or 0 if they go back. The highest is left out, because its B-frames are still to
 * come. So is a single long step, which is a loss. */
static int64_t stamped_interval(const struct capture_sample *samples, int count)
{
    int64_t step = 0, sum = 0, longest = 0;
    int highest = 0, longest_frames = 0;
    for (int i = 1; i < count; i++) {
        if (samples[i].pts < samples[highest].pts && !samples[i].reorders)
            return 0;
        if (samples[i].pts <= samples[highest].pts)
            continue;
        longest_frames = step > longest ? i - highest : longest_frames;
        longest = MAX(longest, step);
        sum += step;
        step = samples[i].pts - samples[highest].pts;
        highest = i;
    }
    const int frames = highest - 1;
    const int64_t others = (sum - longest) / MAX(frames - longest_frames, 1);
    const bool lost = others > 0 && longest / MAX(longest_frames, 1) / LOSS_STEPS > others;
    return MIN(lost ? others : frames > 0 ? sum / frames : step, INTERVAL_MAX);
}

/* Moves the frames before the quickest one onto its line, as far as jitter and B-frames explain. Returns its index. */
static int align_with_quickest(struct capture_sample *samples, int count, int64_t interval)
{
    int quickest = 0, highest = 0, longest_run = 0;
    for (int i = 1; i < count; i++) {
        if (samples[i].arrival - samples[quickest].arrival < samples[i].pts - samples[quickest].pts)
            quickest = i;
        highest = samples[i].pts >= samples[highest].pts ? i : highest;
        longest_run = MAX(longest_run, i - highest);
    }
    for (int i = 0; i < quickest; i++) {
        samples[i].arrival = MAX(samples[quickest].arrival - (samples[quickest].pts - samples[i].pts),
                                 samples[i].arrival - CAPTURE_JITTER - longest_run * interval);
        samples[i].reported = CAPTURE_UNKNOWN; /* the two corrections must not add up */
    }
    return quickest;
}

static bool runs_fast(const struct capture_sample *samples, int count)
{
    const int64_t stamped = stamped_interval(samples, count);
    const struct tail tail = measure_tail(samples, count);
    return tail.interval < stamped * 4 / 5 || (stamped > 0 && tail.rate < 0.8);
}

static int count_within(const struct capture_sample *samples, int count, int64_t span)
{
    while (count > 1 && samples[count - 1].arrival - samples[0].arrival > span)
        count--;
    return count;
}

/* How long the first frames wait. */
static int64_t first_wait(const struct capture_sample *samples, int count, int64_t waited, bool fast)
{
    /* B-frames lag behind a lost frame that they refer to, so the latest arrivals alone must not end the wait. */
    if (!fast && !(samples[0].reorders && runs_fast(samples, count_within(samples, count, waited / 4 * 3))))
        return PREVIEW;
    return measure_tail(samples, count_within(samples, count, WAIT / 2)).saturated ? WAIT_BURST : WAIT;
}

/* A camera may start with a burst of old frames. If that seems not to end, its timestamps run fast instead. */
static int release_first(struct capture_clock *self, struct capture_sample *samples, int count, bool force)
{
    const int64_t waited = llabs(samples[count - 1].arrival - samples[0].arrival);
    const bool fast = waited >= PREVIEW && runs_fast(samples, count);
    if (!force && waited < first_wait(samples, count, waited, fast))
        return 0;
    const int64_t stamped = stamped_interval(samples, count);
    const struct tail tail = measure_tail(samples, count);
    const int64_t interval = fast ? MIN(tail.interval, (int64_t)((double)stamped * tail.rate)) : stamped;
    int64_t gain = CAPTURE_JITTER / 2, ahead = 0;
    int last = 0;
    for (int i = 1; i < count; i++) {
        /* A link is hardly idle during a burst, unlike with a higher frame rate. */
        const int64_t elapsed = samples[i].arrival - samples[i - 1].arrival;
        ahead += interval - elapsed * 3 / 2 - 2 * MAX(elapsed - samples[i - 1].transfer, 0);
        last = ahead > gain ? i : last;
        gain = MAX(gain, ahead);
    }
    for (int i = last - 1; i >= 0; i--)
        samples[i].arrival = MIN(samples[i].arrival, samples[i + 1].arrival - interval);
    self->interval = interval;
    const int quickest = !fast && stamped > 0 ? align_with_quickest(samples, count, interval) : 0;
    return MAX(last, quickest) + 1;
}

/* How far a frame is behind the rhythm of the earlier arrivals. */
static int64_t lag_of(const struct capture_clock *self, const struct capture_sample *samples, int i)
{
    return samples[i].arrival - self->cadence - (self->run + 1 + i) * self->interval;
}

/* How much of a fall in lateness from frame i - 1 to frame i is the network's. A link that catches up is hardly idle,
 * unlike that of a camera whose frame rate has risen above the one of its timestamps. A longer pause is a stall. */
static int64_t caught_up(const struct capture_clock *self, const struct capture_sample *samples, int i, int64_t fall)
{
    const int64_t idle = samples[i].arrival - samples[i - 1].arrival - samples[i - 1].transfer;
    return fall - MIN(MAX(idle, 0), self->interval) / 2;
}

/* Subtracts from each frame as much as later frames have caught up, by both the timestamps and the rhythm. The
 * timestamps are more exact, but may be wrong. */
static void subtract_delay(const struct capture_clock *self, struct capture_sample *samples, int count,
                           int64_t interval)
{
    int64_t delay = 0, earliest = INT64_MAX;
    for (int i = count - 1; i >= 0; i--) {
        earliest = MIN(earliest - interval, samples[i].arrival);
        const int64_t arrival = MAX(earliest, samples[i].arrival - delay);
        if (i > 0) {
            const int64_t fall = MAX(capture_clock__lateness(self, &samples[i - 1]), 0) -
                                 MAX(capture_clock__lateness(self, &samples[i]), 0);
            delay = MAX(delay + caught_up(self, samples, i, fall), 0);
        }
        samples[i].arrival = arrival;
    }
}

static bool is_regular(const struct capture_clock *self, const struct capture_sample *samples, int i)
{
    const double step = (double)(samples[i].pts - (i > 0 ? samples[i - 1].pts : self->latest.pts)) * self->rate;
    return samples[i].reorders || (step > 0 && step < (double)(2 * self->interval + CAPTURE_JITTER));
}

/* Returns 0 unless a frame is back on the line. */
static int release_burst(const struct capture_clock *self, struct capture_sample *samples, int count)
{
    int64_t peak = lag_of(self, samples, 0), lateness = capture_clock__lateness(self, samples), regained = 0;
    int64_t worst = peak;
    for (int last = 1; last < count; last++) {
        const int64_t lag = lag_of(self, samples, last), before = lateness;
        peak = MAX(peak, lag);
        worst = MAX(worst, MAX(lag, before));
        lateness = capture_clock__lateness(self, &samples[last]);
        /* A camera that could not send for a while drops frames, so its timestamps can end the burst with a jump. */
        if (is_regular(self, samples, last))
            regained = MAX(regained + caught_up(self, samples, last, before - lateness), 0);
        if (lateness > CAPTURE_JITTER)
            continue;
        const bool bursts =
            MIN(peak - lag, regained) > MIN(worst / 2, 2 * CAPTURE_JITTER) && lateness > -CAPTURE_JITTER;
        for (int i = 0; i < last && bursts; i++)
            if (samples[i].pts > self->latest.pts)
                samples[i].arrival -= MAX(capture_clock__lateness(self, &samples[i]), 0);
        if (bursts || (peak < 2 * CAPTURE_JITTER && samples[last].arrival - samples[0].arrival > STALL))
            return last;
    }
    return 0;
}

/* Whether a frame is late by its timestamp and by the rhythm. If only by the former, the timestamps are wrong. */
static bool may_be_delayed(struct capture_clock *self, const struct capture_sample *sample)
{
    const int64_t lateness = capture_clock__lateness(self, sample), lag = lag_of(self, sample, 0);
    if (sample->pts <= self->latest.pts ? sample->reorders : lateness <= capture_clock__tolerance(self, sample))
        return false;
    if (sample->pts <= self->latest.pts || lag <= lateness / 4) {
        if (lateness > 2 * CAPTURE_JITTER || sample->pts <= self->latest.pts)
            self->distrusted_until = sample->arrival + WAIT;
        return false;
    }
    return sample->arrival > self->distrusted_until || sample->arrival < self->distrusted_until - DISTRUST - WAIT_MAX;
}

int capture_clock_release(struct capture_clock *self, struct capture_sample *samples, int count, bool force)
{
    if (count == 0 || samples[0].pts == CAPTURE_UNKNOWN || samples[count - 1].pts == CAPTURE_UNKNOWN)
        return count;
    if (!self->started)
        return release_first(self, samples, count, force);
    if (!may_be_delayed(self, samples))
        return 1;
    const int delayed = release_burst(self, samples, count);
    if (delayed > 0)
        return delayed;
    const int64_t waited = llabs(samples[count - 1].arrival - samples[0].arrival);
    const struct tail tail = measure_tail(samples, count);
    const bool congested = tail.saturated || tail.interval < self->interval * 3 / 4 || count < WAIT_FRAMES ||
                           tail.longest_pause > MAX(STALL, 4 * waited / count);
    if (!force && waited < (congested ? WAIT_MAX : WAIT))
        return 0;
    subtract_delay(self, samples, count, waited < PREVIEW ? self->interval : MIN(self->interval, tail.interval));
    self->distrusted_until = samples[count - 1].arrival + DISTRUST;
    return count;
}
