/* Turns a live stream's timestamps into event times. Pure: it reads no clock. All times are nanoseconds.
 *
 * 1. The network only ever adds delay, so the quickest frames define a line from timestamps to arrival times without
 *    jitter. Its slope is the rate of the camera's timestamps.
 * 2. A frame that arrives well behind the line was either delayed, or has a wrong timestamp. Only the next frames tell,
 *    so it waits for them. If they catch up in a burst, the delay is subtracted (capture_delay.c).
 * 3. Otherwise the line moves, so that no frame is far from it.
 * 4. An RTCP report that nearly agrees with the line subtracts the camera's latency.
 * 5. Event times approach this target gradually, by a function of the timestamps that is piecewise linear and rising,
 *    and so keeps the display order. */
#ifndef VIDEO_CAPTURE_CLOCK_H
#define VIDEO_CAPTURE_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#define CAPTURE_UNKNOWN INT64_MIN
#define CAPTURE_JITTER  INT64_C(120000000) /* the most that a frame may be behind the line */
#define CAPTURE_SLOPES  5

struct capture_sample {
    int64_t pts;      /* the stream's timestamp, or CAPTURE_UNKNOWN */
    int64_t arrival;  /* of the first packet, by this machine's clock; CAPTURE_UNKNOWN for a file */
    int64_t reported; /* the capture time according to RTCP, or CAPTURE_UNKNOWN */
    bool reorders;    /* the stream has B-frames */
    bool key;
    int64_t transfer; /* from the first packet to the last */
};

struct capture_point {
    int64_t pts, time;
};

struct capture_clock {
    struct capture_point latest, previous; /* the last two frames that were later than all before them */
    int64_t line;                          /* its value at latest.pts */
    double rate, slopes[CAPTURE_SLOPES];   /* seconds in a second of the timestamps: the median, and of each window */
    struct capture_window {
        int64_t start, lateness;
        struct capture_point quickest;
    } window, last_window;
    int64_t interval, cadence;   /* the mean time between frames, and the last one's arrival according to that */
    int64_t last_arrival, count; /* for that mean */
    int64_t run, longest_run;    /* of B-frames */
    int64_t distrusted_until;    /* late frames do not wait until then */
    bool started, uses_rtcp;
};

/* Event times will be later than `floor`, unless that is far in the future. */
void capture_clock_init(struct capture_clock *self, int64_t floor);
/* Takes the frames that wait, in decode order. Returns how many can go to capture_clock_next, and subtracts the
 * network's delay from their arrival times. With `force`, that is at least one. */
int capture_clock_release(struct capture_clock *self, struct capture_sample *samples, int count, bool force);
/* False: a clock has jumped so that the frame cannot continue the previous ones. */
bool capture_clock_next(struct capture_clock *self, const struct capture_sample *sample, int64_t *out_time);

/* How far a frame is behind the line, and how far it may be. */
int64_t capture_clock__lateness(const struct capture_clock *self, const struct capture_sample *sample);
int64_t capture_clock__tolerance(const struct capture_clock *self, const struct capture_sample *sample);

#endif
