/* The thread that reads a file, gives its frames their event times, and queues them. */
#include "video/framer.h"
#include "video/store.h"

struct import {
    struct camera *camera;
    int64_t latest_ns, origin_ns;
    uint64_t key_frames;
};

static int64_t input_duration_us(const struct input *self)
{
    const AVRational rate = av_guess_frame_rate(self->format, self->stream, NULL);
    if (self->format->duration > 0 || rate.num <= 0 || self->format->pb == NULL || !self->format->pb->seekable)
        return FFMAX(self->format->duration, 0);
    struct input again = {.options = self->options, .stopping = self->stopping};
    AVPacket *packet = cli_must(av_packet_alloc());
    int64_t frames = 0;
    if (input_open(&again) == INPUT_OK)
        while (input_read(&again, packet) == INPUT_OK)
            frames++;
    input_close(&again);
    av_packet_free(&packet);
    return av_rescale_q(frames, av_inv_q(rate), AV_TIME_BASE_Q);
}

static enum input_result begin_file(struct import *self, struct input *input)
{
    const char *given = self->camera->bridge->start;
    const AVRational rate = av_guess_frame_rate(input->format, input->stream, NULL);
    const int64_t interval = rate.num > 0 && rate.den > 0 ? av_rescale(NS_PER_S, rate.den, rate.num) : 1;
    const int64_t latest = self->latest_ns, now = (int64_t)clock_realtime_ns();
    const bool paced = input->options->realtime || input->options->loop;
    const int64_t duration = paced || *given != '\0' ? 0 : av_clip64(input_duration_us(input), 0, now / 1000) * 1000;
    uint64_t start = (uint64_t)FFMAX(now - duration, latest + interval);
    char end[CLOCK_TEXT_BYTES];
    clock_format_rfc3339((uint64_t)latest, end);
    if (*given != '\0' && (!clock_parse(given, strlen(given), &start) || start == 0 || start > INT64_MAX / 2))
        return input_refuse(input, "--start: expected a time after the start of 1970 and before 2116");
    if ((int64_t)start <= latest)
        return input_refuse(input, "the key has frames until %s; choose a later --start, or another key", end);
    if (*given == '\0' && (int64_t)start == latest + interval && self->key_frames == 0)
        LOG_WARN(CAMERA_LOG, "%s: the key has frames until %s, so the file starts then", input->options->key, end);
    self->origin_ns = (int64_t)start;
    return INPUT_OK;
}

static enum input_result read_frames(struct import *self, struct input *input)
{
    struct camera *camera = self->camera;
    struct framer framer;
    struct frame frame;
    struct capture_sample times;
    const AVRational rate = av_guess_frame_rate(input->format, input->stream, NULL);
    enum input_result result = framer_init(&framer, input);
    if (result == INPUT_OK)
        result = begin_file(self, input);
    for (int64_t count = 0; result == INPUT_OK && (result = framer_next(&framer, &frame, &times)) == INPUT_OK;
         count++) {
        if (times.pts == CAPTURE_UNKNOWN && frame.format.reorder > 0) {
            buf_unref(frame.data);
            result = input_refuse(
                input, "the file has no presentation times; convert it: ffmpeg -i FILE -c:v libx264 new.mp4");
            break;
        }
        if (times.pts == CAPTURE_UNKNOWN)
            times.pts = av_rescale_q(count, av_inv_q(rate), (AVRational){1, (int)NS_PER_S});
        if (count == 0) {
            self->origin_ns -= times.pts;
            frame.gap = "start";
        }
        frame.time_ns = self->origin_ns + times.pts;
        self->latest_ns = FFMAX(self->latest_ns, frame.time_ns);
        self->key_frames += frame.key;
        camera->connected = true;
        const int64_t early_ns = frame.time_ns - (int64_t)clock_realtime_ns();
        if ((camera->options->realtime || camera->options->loop) && early_ns > 0)
            (void)camera_sleep(&camera->stopping, (uint64_t)early_ns);
        (void)backlog_push(&camera->frames, &frame, true);
        if (camera->options->pictures != NULL)
            (void)backlog_push(&camera->pictures, &frame, true);
        buf_unref(frame.data);
    }
    if (result == INPUT_END && self->key_frames == 0)
        result = input_refuse(input, "the file has no valid key frame");
    else if (result == INPUT_END && framer.lost)
        result = input_refuse(input, "the file's end is truncated or corrupt");
    framer_deinit(&framer);
    return result;
}

void *import_run(void *arg)
{
    struct camera *camera = arg;
    const struct camera_options *options = camera->options;
    struct import self = {.camera = camera, .latest_ns = store_latest_time(camera)};
    do {
        struct input input = {.options = options, .stopping = &camera->stopping};
        enum input_result result = input_open(&input);
        if (result == INPUT_OK)
            result = read_frames(&self, &input);
        input_close(&input);
        if (result != INPUT_END && !camera->stopping)
            camera_refused(camera, false, options->key, input.error);
        else if (result != INPUT_END && !camera->failed && !options->realtime && !options->loop)
            camera_refused(camera, false, options->key, "stopped before the end of the file");
    } while (options->loop && !camera->stopping);
    camera->connected = false;
    backlog_close(&camera->frames);
    backlog_close(&camera->pictures);
    return NULL;
}
