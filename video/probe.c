/* bridge camera --probe: watches a camera for a few seconds, and prints what it really sends. It needs no store. */
#include <math.h>

#include "video/camera.h"
#include "video/commands.h"
#include "video/framer.h"
#include "video/rtsp/choice.h"

#define SECOND        ((double)NS_PER_S)
#define DAY_S         86400
#define WARM_UP_S     1 /* a camera may start with a burst of old frames */
#define MEASURE_S_MIN 4
#define MEASURE_S_MAX 20
#define ATTEMPTS_MAX  3    /* over TCP, over UDP, and with FFmpeg's RTSP client */
#define RATE_ERROR    0.03 /* from which the timestamps count as wrong */

/* The totals before a frame. */
struct mark {
    int64_t frames, bytes, time_ns, stamped_ns;
};

struct probe {
    struct video_format format;
    struct mark total, first, last, first_key, last_key;
    int64_t started_ns, highest_pts, key_frames, losses;
    double clock_error_s; /* NAN without RTCP */
    bool warm, refreshes;
};

static void add_frame(struct probe *self, const struct frame *frame, const struct capture_sample *times)
{
    const bool live = times->arrival != CAPTURE_UNKNOWN, timed = times->pts != CAPTURE_UNKNOWN;
    struct mark *total = &self->total;
    if (total->frames == 0) {
        self->started_ns = times->arrival;
        self->highest_pts = times->pts;
    }
    if (!timed || !times->reorders || frame->key || times->pts > self->highest_pts) {
        total->stamped_ns = timed ? self->highest_pts : 0;
        total->time_ns = live ? times->arrival : total->stamped_ns;
        self->highest_pts = times->pts;
        self->last = *total;
        if (!self->warm)
            self->first = *total;
        self->warm = live ? (double)(times->arrival - self->started_ns) >= WARM_UP_S * SECOND : total->frames > 0;
        if (times->reported != CAPTURE_UNKNOWN) /* the quickest frame has the least latency in it */
            self->clock_error_s = fmax(self->clock_error_s, (double)(times->reported - times->arrival) / SECOND);
    }
    if (frame->key) {
        self->first_key = self->key_frames++ == 0 ? *total : self->first_key;
        self->last_key = *total;
        self->format = frame->format;
    }
    self->losses += frame->gap != NULL && total->frames > 0;
    self->refreshes |= frame->refreshing;
    total->frames++;
    total->bytes += frame->data->size;
}

static double measured_s(const struct probe *self)
{
    return (double)(self->last.time_ns - self->first.time_ns) / SECOND;
}

static enum input_result watch(struct probe *self, struct input *input)
{
    struct framer framer;
    enum input_result result = framer_init(&framer, input);
    while (result == INPUT_OK && measured_s(self) < (self->key_frames >= 2 ? MEASURE_S_MIN : MEASURE_S_MAX)) {
        struct frame frame;
        struct capture_sample times;
        result = framer_next(&framer, &frame, &times);
        if (result == INPUT_OK) {
            add_frame(self, &frame, &times);
            buf_unref(frame.data);
        }
    }
    framer_deinit(&framer);
    return result;
}

/* What is unknown is not finite. */
struct findings {
    double rate, stamped_rate, key_interval_s, bytes_per_day;
};

static struct findings evaluate(const struct probe *self)
{
    const double frames = (double)(self->last.frames - self->first.frames), rate = frames / measured_s(self);
    const double grouped = (double)(self->last_key.frames - self->first_key.frames);
    /* Whole groups give the key frames their right weight. */
    const double frame_bytes = grouped > 0 ? (double)(self->last_key.bytes - self->first_key.bytes) / grouped
                                           : (double)self->total.bytes / (double)self->total.frames;
    const double stamped_s = ((double)self->last.stamped_ns - (double)self->first.stamped_ns) / SECOND;
    return (struct findings){rate, stamped_s > 0 ? frames / stamped_s : NAN,
                             grouped > 0 ? grouped / (double)(self->key_frames - 1) / rate : NAN,
                             frame_bytes * rate * DAY_S};
}

static json_t *number_or_null(double value)
{
    return isfinite(value) ? json_real(value) : json_null();
}

static void print_json(const struct probe *self, const struct findings *found, const char *key)
{
    json_auto_t *line =
        json_pack("{s:s*, s:s, s:i, s:i, s:f, s:o, s:o, s:b, s:o, s:I, s:I}", "key", key, "codec",
                  codec_content_type(self->format.codec), "width", self->format.width, "height", self->format.height,
                  "rate", found->rate, "stamped_rate", number_or_null(found->stamped_rate), "key_frame_interval_s",
                  number_or_null(found->key_interval_s), "intra_refresh", self->refreshes, "clock_error_s",
                  number_or_null(self->clock_error_s), "bytes_per_day", (json_int_t)found->bytes_per_day, "losses",
                  (json_int_t)self->losses);
    cli_print_json(line);
}

static void print_text(const struct probe *self, const struct findings *found, const char *key)
{
    if (key != NULL)
        printf("[%s]\n", key);
    printf("codec               %s\n", codec_content_type(self->format.codec));
    printf("size                %dx%d\n", self->format.width, self->format.height);
    printf("rate                %.1f frames a second", found->rate);
    if (fabs(found->stamped_rate / found->rate - 1) > RATE_ERROR)
        printf(" (the timestamps claim %.1f; the bridge corrects them)", found->stamped_rate);
    if (isfinite(found->key_interval_s))
        printf("\nkey-frame interval  %.2f s%s\n", found->key_interval_s, self->refreshes ? " (intra refresh)" : "");
    else
        printf("\nkey-frame interval  only one key frame in %.0f s; set it to 1 or 2 s\n", measured_s(self));
    if (isfinite(self->clock_error_s))
        printf("clock error         %.3f s %s this machine, including the latency\n", fabs(self->clock_error_s),
               self->clock_error_s > 0 ? "ahead of" : "behind");
    else
        printf("clock error         unknown (no RTCP report)\n");
    char size[CLI_NUMBER_BYTES];
    cli_size_text((uint64_t)found->bytes_per_day, size);
    printf("bytes a day         %s\n", size);
    printf("losses              %" PRId64 " in %" PRId64 " frames\n", self->losses, self->total.frames);
}

static bool probe_camera(const struct cameras_options *options, const struct camera_options *camera)
{
    static const atomic_bool never;
    struct diagnosis diagnosis = {.lock = PTHREAD_MUTEX_INITIALIZER};
    struct rtsp_choice choice = {0};
    struct probe self;
    struct input input = {0};
    enum input_result result = INPUT_OK;
    diagnosis_attach(&diagnosis);
    for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        self = (struct probe){.clock_error_s = NAN};
        input = (struct input){.options = camera, .stopping = &never, .choice = &choice};
        result = input_open(&input);
        if (result == INPUT_OK)
            result = watch(&self, &input);
        input_close(&input);
        if (input.has_key_frame || !(choice.prefers_udp || choice.prefers_ffmpeg))
            break;
    }
    const char *key = options->config != NULL ? camera->key : NULL;
    const bool measured = self.key_frames > 0 && measured_s(&self) > 0,
               failed = result != INPUT_OK && result != INPUT_END;
    if (measured) {
        const struct findings found = evaluate(&self);
        (options->common.json ? print_json : print_text)(&self, &found, key);
        (void)fflush(stdout);
    }
    if (failed || !measured) {
        struct bytes text = {0};
        if (result == INPUT_END || (failed && !input.frozen))
            diagnosis_set_cause(failed ? input.error : "the file has too few frames with times");
        diagnosis_append(&diagnosis, &text);
        cli_complain(&options->common, "%s%s%s", key != NULL ? key : "", key != NULL ? ": " : "", cli_text(&text));
        bytes_free(&text);
    }
    diagnosis_attach(NULL);
    return measured;
}

int video_probe(const struct cameras_options *options)
{
    int status = CLI_OK;
    for (size_t i = 0; i < options->count; i++)
        if (!probe_camera(options, &options->cameras[i]))
            status = CLI_ERROR;
    return status;
}
