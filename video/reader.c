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
    if (!backlog_push(&camera->frames, frame, false))
        LOG_WARN_ONCE(CAMERA_LOG, "%s: --buffer is full; dropping frames until the store catches up", options->key);
    if (options->pictures != NULL && !backlog_push(&camera->pictures, frame, false))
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

static enum input_result read_frames(struct reader *self, struct input *input)
{
    struct framer framer;
    enum input_result result = framer_init(&framer, input);
    if (result == INPUT_OK)
        result = begin_stream(self, &framer);
    while (result == INPUT_OK) {
        struct frame frame;
        struct capture_sample times;
        result = framer_next(&framer, &frame, &times);
        if (result == INPUT_OK)
            queue(self, &frame, &times);
    }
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
        if (camera->stopping)
            return;
        self->gap = "camera";
        camera->disconnects += was_connected;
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
