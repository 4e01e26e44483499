/* The thread that connects to a camera again and again, gives its frames their event times, and queues them. */
#include "video/framer.h"
#include "video/store.h"

#define PREVIEW_FRAMES   256
#define PREVIEW_NS       ((int64_t)(300 * NS_PER_MS))
#define PAUSE_NS_MIN     (100 * NS_PER_MS)
#define PAUSE_NS_MAX     (2 * NS_PER_S)
#define PAUSE_NS_REFUSED (30 * NS_PER_S) /* some cameras lock an account after many attempts */
#define GROUP_FRAMES_MAX 2000            /* before a warning */

struct reader {
    struct camera *camera;
    struct capture_clock clock;
    const char *gap; /* before the next frame */
    uint64_t key_frames, since_key_frame;
};

/* Takes the frame's data. */
static void queue(struct reader *self, struct frame *frame, const struct capture_sample *times)
{
    struct camera *camera = self->camera;
    const struct camera_options *options = camera->options;
    const bool is_file = options->kind == SOURCE_FILE;
    if (!capture_clock_next(&self->clock, times, &frame->time_ns) && frame->gap == NULL)
        frame->gap = "clock";
    if (self->gap != NULL)
        frame->gap = self->gap;
    self->gap = NULL;
    self->key_frames += frame->key;
    self->since_key_frame = frame->key ? 0 : self->since_key_frame + 1;
    if (self->since_key_frame == GROUP_FRAMES_MAX)
        LOG_WARN(CAMERA_LOG,
                 "%s: no key frame in %d frames; shorten the camera's key frame interval, and turn intra refresh off",
                 options->key, GROUP_FRAMES_MAX);
    camera->connected = true;
    camera->uses_rtcp = self->clock.uses_rtcp;
    const int64_t early_ns = frame->time_ns - (int64_t)clock_realtime_ns();
    if ((options->realtime || options->loop) && early_ns > 0)
        (void)camera_sleep(&camera->stopping, (uint64_t)early_ns);
    if (!backlog_push(&camera->frames, frame, is_file))
        LOG_WARN_ONCE(CAMERA_LOG, "%s: --buffer is full; dropping frames until the store catches up", options->key);
    if (options->pictures != NULL && !backlog_push(&camera->pictures, frame, is_file))
        LOG_WARN_ONCE(CAMERA_LOG, "%s: --buffer is full; dropping pictures until the decoder and the store catch up",
                      options->pictures);
    buf_unref(frame->data);
}

static enum input_result begin_stream(struct reader *self, struct framer *framer)
{
    struct frame frames[PREVIEW_FRAMES];
    struct capture_sample times[PREVIEW_FRAMES] = {0};
    enum input_result result = INPUT_OK;
    int count = 0;
    while (result == INPUT_OK && count < PREVIEW_FRAMES &&
           (count == 0 || times[count - 1].arrival - times[0].arrival < PREVIEW_NS)) {
        result = framer_next(framer, &frames[count], &times[count]);
        count += result == INPUT_OK;
    }
    capture_clock_init(&self->clock, self->clock.latest.time);
    capture_clock_preview(&self->clock, times, count);
    for (int i = 0; i < count; i++)
        queue(self, &frames[i], &times[i]);
    return result;
}

static enum input_result begin_file(struct reader *self, struct input *input)
{
    const char *given = self->camera->bridge->start;
    const AVRational rate = av_guess_frame_rate(input->format, input->stream, NULL);
    const int64_t interval = rate.num > 0 && rate.den > 0 ? av_rescale(NS_PER_S, rate.den, rate.num) : 1;
    const int64_t latest = self->clock.latest.time, now = (int64_t)clock_realtime_ns();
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
    capture_clock_init(&self->clock, (int64_t)start - 1);
    return INPUT_OK;
}

static enum input_result read_frames(struct reader *self, struct input *input)
{
    struct framer framer;
    enum input_result result = framer_init(&framer, input);
    if (result == INPUT_OK)
        result = input->options->kind == SOURCE_FILE ? begin_file(self, input) : begin_stream(self, &framer);
    while (result == INPUT_OK) {
        struct frame frame;
        struct capture_sample times;
        result = framer_next(&framer, &frame, &times);
        if (result == INPUT_OK)
            queue(self, &frame, &times);
    }
    if (result == INPUT_END && self->key_frames == 0)
        result = input_refuse(input, "the file has no valid key frame");
    else if (result == INPUT_END && framer.lost)
        result = input_refuse(input, "the file's end is truncated or corrupt");
    framer_deinit(&framer);
    return result;
}

static void read_until_stopped(struct reader *self)
{
    struct camera *camera = self->camera;
    const struct camera_options *options = camera->options;
    for (uint64_t pause_ns = 0; camera_sleep(&camera->stopping, pause_ns);) {
        struct input input = {.options = options, .stopping = &camera->stopping};
        enum input_result result = input_open(&input);
        if (result == INPUT_OK)
            result = read_frames(self, &input);
        input_close(&input);
        const bool was_connected = atomic_exchange(&camera->connected, false);
        const bool imports = options->kind == SOURCE_FILE && !options->realtime && !options->loop;
        if (imports && camera->stopping && result != INPUT_END && !camera->failed)
            camera_refused(camera, false, options->key, "stopped before the end of the file");
        if (camera->stopping || (result == INPUT_END && !options->loop))
            return;
        self->gap = result == INPUT_END ? "start" : "camera";
        camera->disconnects += was_connected && result != INPUT_END;
        if (result == INPUT_REFUSED) {
            camera_refused(camera, self->key_frames == 0, options->key, input.error);
            /* A camera that is starting may refuse a few times. */
            pause_ns = was_connected ? PAUSE_NS_MAX : FFMIN(FFMAX(2 * pause_ns, PAUSE_NS_MAX), PAUSE_NS_REFUSED);
        } else if (result == INPUT_UNAVAILABLE) {
            LOG_WARN_ONCE(CAMERA_LOG, "%s: %s; reconnecting", options->key, input.error);
            pause_ns = was_connected ? PAUSE_NS_MIN : FFMIN(FFMAX(2 * pause_ns, PAUSE_NS_MIN), PAUSE_NS_MAX);
        }
    }
}

void *reader_run(void *camera)
{
    struct reader self = {.camera = camera};
    capture_clock_init(&self.clock, store_latest_time(camera));
    read_until_stopped(&self);
    backlog_close(&self.camera->frames);
    backlog_close(&self.camera->pictures);
    return NULL;
}
