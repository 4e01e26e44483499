/* Simulated cameras with bad clocks, behind a network with jitter. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/base/random.h"
#include "tests/unit/seed.h"
#include "video/capture_clock.h"

#define MS          INT64_C(1000000)
#define SECOND      (1000 * MS)
#define HOUR        (3600 * SECOND)
#define INTERVAL    (40 * MS)
#define LATENCY     (150 * MS)
#define JITTER      (60 * MS)
#define PROMISE     (250 * MS)
#define WAITING_MAX 1024
#define START       (1800000000 * SECOND)

struct world {
    struct capture_clock clock;
    struct random random;
    int64_t now, pts, arrival, time;  /* of the last frame; `now` is its true capture time */
    int64_t interval, step;           /* between captures, and between timestamps */
    int64_t latency, noise, transfer; /* the noise is in the timestamps */
    int64_t report_error;
    bool reports, untimed;
    struct capture_sample samples[WAITING_MAX];
    int64_t captured[WAITING_MAX];
    int waiting, waits, breaks;
    int64_t worst_error, worst_interval; /* in the last run: from the capture time plus `offset`, and from INTERVAL */
};

static struct world make_world(void)
{
    struct world self = {.now = START, .interval = INTERVAL, .step = INTERVAL, .latency = LATENCY};
    capture_clock_init(&self.clock, 0);
    random_seed(&self.random, next_seed());
    return self;
}

static int64_t larger(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static void release(struct world *self, int64_t offset)
{
    for (int count; (count = capture_clock_release(&self->clock, self->samples, self->waiting,
                                                   self->waiting == WAITING_MAX)) > 0;) {
        for (int i = 0; i < count; i++) {
            const int64_t before = self->time;
            if (capture_clock_next(&self->clock, &self->samples[i], &self->time))
                cr_assert(self->time > before);
            else
                self->breaks++;
            self->worst_error = larger(self->worst_error, llabs(self->time - self->captured[i] - offset));
            self->worst_interval = larger(self->worst_interval, llabs(self->time - before - self->interval));
        }
        self->waiting -= count;
        memmove(self->samples, self->samples + count, (size_t)self->waiting * sizeof(self->samples[0]));
        memmove(self->captured, self->captured + count, (size_t)self->waiting * sizeof(self->captured[0]));
    }
    self->waits += self->waiting > 0;
}

static void run(struct world *self, int seconds, int64_t offset)
{
    self->worst_error = self->worst_interval = self->waits = 0;
    for (int i = 0; i < seconds * SECOND / self->interval; i++) {
        self->now += self->interval;
        self->pts += self->step;
        self->arrival = larger(self->arrival + self->transfer,
                               self->now + self->latency + (int64_t)random_below(&self->random, JITTER));
        const int64_t pts = self->pts + (int64_t)random_below(&self->random, (uint64_t)self->noise + 1);
        self->captured[self->waiting] = self->now;
        self->samples[self->waiting++] =
            (struct capture_sample){self->untimed ? CAPTURE_UNKNOWN : pts, self->arrival,
                                    self->reports ? self->now + self->report_error : CAPTURE_UNKNOWN,
                                    .key = i % 25 == 0, .transfer = self->transfer};
        release(self, offset);
    }
}

static void expect_to_settle(struct world *self, int64_t offset)
{
    run(self, 40, offset);
    run(self, 60, offset);
    cr_assert(self->worst_error < 20 * MS && self->worst_interval < MS / 2, "%ld ns, %ld ns", self->worst_error,
              self->worst_interval);
    cr_assert(self->breaks == 0 && self->waits == 0);
}

Test(capture_clock, jitter_and_drift_are_removed)
{
    for (int sign = -1; sign <= 1; sign++) {
        struct world world = make_world();
        world.step += sign * INTERVAL / 2000;
        run(&world, 600, 0);
        expect_to_settle(&world, LATENCY);
    }
}

Test(capture_clock, reports_count_only_while_they_are_plausible)
{
    struct world world = make_world();
    const int64_t errors[] = {0, HOUR, 0, -START, SECOND, -SECOND, 0};
    run(&world, 2, 0);
    world.reports = true;
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        world.report_error = errors[i];
        expect_to_settle(&world, errors[i] == 0 ? 0 : LATENCY);
        cr_assert(world.clock.uses_rtcp == (errors[i] == 0));
    }
}

Test(capture_clock, a_step_of_the_timestamps_does_not_show)
{
    struct world world = make_world();
    const int64_t steps[] = {HOUR, -HOUR, 3 * SECOND, -SECOND, -INTERVAL, SECOND};
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        expect_to_settle(&world, LATENCY);
        world.pts += steps[i];
        run(&world, 5, LATENCY);
        cr_assert(world.worst_error <= JITTER, "step %zu", i);
    }
}

Test(capture_clock, frames_that_a_stall_delays_keep_their_times)
{
    struct world world = make_world();
    expect_to_settle(&world, LATENCY);
    for (int64_t stall = 100 * MS; stall < 8 * SECOND; stall += stall / 4) {
        world.arrival += stall;
        run(&world, 30, LATENCY);
        cr_assert(world.worst_error < 20 * MS, "%ld ns after %ld ms", world.worst_error, stall / MS);
    }
}

Test(capture_clock, frames_on_a_congested_link_keep_their_times)
{
    struct world world = make_world();
    expect_to_settle(&world, LATENCY);
    world.transfer = 2 * INTERVAL;
    run(&world, 5, LATENCY);
    world.transfer = INTERVAL / 4;
    run(&world, 30, LATENCY);
    cr_assert(world.worst_error < JITTER, "%ld ns", world.worst_error);
}

Test(capture_clock, a_relay_that_delivers_in_batches_does_not_show)
{
    struct world world = make_world();
    for (int i = 0; i < 30; i++) {
        world.arrival = world.now + 2 * SECOND + LATENCY;
        run(&world, 2, LATENCY);
        cr_assert(world.worst_error < 2 * JITTER, "batch %d: %ld ns", i, world.worst_error);
    }
}

Test(capture_clock, the_rate_of_the_timestamps_is_learned)
{
    const int64_t steps[] = {INTERVAL / 90, INTERVAL / 2, INTERVAL * 5 / 6, INTERVAL * 6 / 5, INTERVAL * 2};
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        struct world world = make_world();
        world.step = steps[i];
        run(&world, 40, LATENCY);
        world.arrival += 2 * SECOND;
        run(&world, 40, LATENCY);
        cr_assert(world.worst_error < 2 * JITTER && world.worst_interval < INTERVAL / 4, "step %zu: %ld ns, %ld ns", i,
                  world.worst_error, world.worst_interval);
    }
}

#define ONE_OF(world, ...)                                                                                             \
    (int64_t[]){__VA_ARGS__}[random_below(&(world).random, sizeof((int64_t[]){__VA_ARGS__}) / sizeof(int64_t))]

Test(capture_clock, times_are_true_on_a_steady_link_whatever_the_camera_stamps)
{
    for (int camera = 0; camera < 100; camera++) {
        struct world world = make_world();
        world.latency = 0;
        world.reports = ONE_OF(world, 0, 1);
        world.untimed = ONE_OF(world, 0, 0, 0, 0, 1);
        for (int phase = 0; phase < 6; phase++) {
            world.interval = ONE_OF(world, 20, 40, 40, 50, 80, 200, 1000) * MS;
            world.step = ONE_OF(world, world.interval, world.interval, INTERVAL, INTERVAL, world.interval * 101 / 100,
                                MS, 0, -INTERVAL, 4 * SECOND);
            world.noise = ONE_OF(world, 0, 0, 0, 30, 700) * MS;
            world.pts += ONE_OF(world, 0, 0, 300 * MS, -300 * MS, HOUR, -HOUR);
            world.report_error = ONE_OF(world, 0, -450 * MS, 300 * MS, HOUR);
            run(&world, 30, 0);
            cr_assert(world.worst_error < PROMISE && world.breaks == 0,
                      "camera %d, phase %d: %ld ms off with interval %ld, step %ld, noise %ld", camera, phase,
                      world.worst_error / MS, world.interval / MS, world.step / MS, world.noise / MS);
        }
    }
}

Test(capture_clock, a_frame_rate_that_falls_and_rises_around_that_of_the_timestamps_is_no_delay)
{
    for (int camera = 0; camera < 300; camera++) {
        struct world world = make_world();
        world.latency = 0;
        world.interval = SECOND / 15;
        run(&world, 1 + camera % 3, 0);
        const int64_t early_error = world.worst_error;
        world.interval = SECOND / 30;
        run(&world, 30, 0);
        cr_assert(larger(early_error, world.worst_error) < PROMISE, "camera %d: %ld ms", camera,
                  world.worst_error / MS);
    }
}

Test(capture_clock, times_follow_a_step_of_this_machines_clock)
{
    struct world world = make_world();
    const int64_t steps[] = {0, HOUR, -3 * SECOND, -HOUR};
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        world.now += steps[i];
        world.arrival += steps[i];
        world.breaks = steps[i] == -HOUR ? -1 : 0;
        expect_to_settle(&world, LATENCY);
    }
}

Test(capture_clock, arrival_times_alone_are_smoothed)
{
    struct world world = make_world();
    world.untimed = true;
    run(&world, 10, LATENCY);
    run(&world, 60, LATENCY);
    cr_assert(world.worst_error < JITTER && world.worst_interval < JITTER / 4 && world.breaks == 0);
}

Test(capture_clock, a_first_burst_of_old_frames_lies_in_the_past)
{
    struct world world = make_world();
    struct capture_sample burst[50];
    for (int i = 0; i < 50; i++)
        burst[i] = (struct capture_sample){i * INTERVAL, START, .reported = CAPTURE_UNKNOWN};
    cr_assert(capture_clock_release(&world.clock, burst, 50, false) == 0);
    cr_assert(capture_clock_release(&world.clock, burst, 50, true) == 50);
    for (int i = 0; i < 50; i++)
        cr_assert(capture_clock_next(&world.clock, &burst[i], &world.time) &&
                  world.time == START - (49 - i) * INTERVAL);
}

Test(capture_clock, a_first_burst_may_take_seconds_on_a_slow_link)
{
    for (int seconds = 1; seconds <= 8; seconds++) {
        struct world world = make_world();
        world.arrival = START + seconds * SECOND;
        world.transfer = INTERVAL / 3;
        run(&world, 30, LATENCY);
        cr_assert(world.worst_error < PROMISE, "%ld ms after %d s", world.worst_error / MS, seconds);
    }
}

struct lossy_start {
    int64_t early, late; /* the intervals before and after frame 46 */
    int64_t percent;     /* the speed of the timestamps */
    bool reorders;
    int from, lost; /* frames, in decode order */
};

static int64_t captured_at(const struct lossy_start *plan, int64_t shown)
{
    return shown * plan->early + larger(shown - 46, 0) * (plan->late - plan->early);
}

/* The worst error among the frames before the loss. */
static int64_t error_before_loss(const struct lossy_start *plan)
{
    struct capture_clock clock;
    struct capture_sample samples[256];
    int64_t worst = 0, time;
    int count = 0, done = 0;
    capture_clock_init(&clock, 0);
    for (int i = 0; done < plan->from; i += i + 1 == plan->from ? plan->lost + 1 : 1) {
        const int shown = i == 0 || !plan->reorders ? i : i + (int[]){-1, 3, 0, -2}[i % 4];
        const int latest = plan->reorders ? (i + 3) / 4 * 4 : i;
        cr_assert(count < 256);
        samples[count++] =
            (struct capture_sample){captured_at(plan, shown) * plan->percent / 100, START + captured_at(plan, latest),
                                    CAPTURE_UNKNOWN, plan->reorders, .key = i == 0};
        for (int ready;
             done < plan->from && (ready = capture_clock_release(&clock, samples + done, count - done, false)) > 0;)
            for (; ready > 0 && done < plan->from; ready--, done++) {
                (void)capture_clock_next(&clock, &samples[done], &time);
                worst = larger(worst, llabs(time - START - samples[done].pts * 100 / plan->percent));
            }
    }
    return worst;
}

Test(capture_clock, a_loss_in_the_first_seconds_does_not_make_earlier_frames_a_burst)
{
    const int64_t intervals[][2] = {{20, 20}, {20, 40}, {40, 40}, {33, 66}, {66, 33}};
    const int64_t percents[] = {100, 150, 300, 1000};
    for (int i = 0; i < 5 * 4 * 2; i++) {
        struct lossy_start plan = {intervals[i / 8][0] * MS, intervals[i / 8][1] * MS, percents[i / 2 % 4],
                                   .reorders = i % 2};
        for (plan.lost = 1; plan.lost <= 64; plan.lost *= 4)
            for (plan.from = 1; plan.from < 100; plan.from++) {
                const int64_t error = error_before_loss(&plan);
                cr_assert(error < PROMISE, "camera %d, %d lost from %d: %ld ms", i, plan.lost, plan.from, error / MS);
            }
    }
}

Test(capture_clock, the_first_b_frames_keep_their_spacing)
{
    struct world world = make_world();
    for (int i = 0; i <= 100; i++) {
        const int shown = i == 0 ? 0 : i + (int[]){-1, 3, 0, -2}[i % 4];
        world.samples[i] =
            (struct capture_sample){shown * INTERVAL, START + i * INTERVAL, CAPTURE_UNKNOWN, true, .key = i == 0};
    }
    cr_assert(capture_clock_release(&world.clock, world.samples, 11, false) > 0);
    for (int i = 0; i <= 100; i++)
        cr_assert(capture_clock_next(&world.clock, &world.samples[i], &world.time) &&
                  world.time == START - 3 * INTERVAL + world.samples[i].pts);
}

Test(capture_clock, corrections_keep_b_frames_in_display_order)
{
    struct world world = make_world();
    int64_t times[1001];
    for (int i = 0; i <= 1000; i++) {
        const int shown = i == 0 ? 0 : i + (int[]){-1, 3, 0, -2}[i % 4];
        const int64_t reported = START + shown * INTERVAL - (int64_t)random_below(&world.random, SECOND);
        const struct capture_sample sample = {shown * INTERVAL, START + i * INTERVAL, reported, true, .key = i == 0};
        cr_assert(capture_clock_next(&world.clock, &sample, &times[shown]));
    }
    for (int i = 1; i <= 1000; i++)
        cr_assert(times[i] - times[i - 1] >= INTERVAL / 2);
}
