/* The thread that connects to a camera again and again, gives its frames their event times, and queues them. */
#include <math.h>

#include "video/framer.h"
#include "video/output/store.h"
#include "video/rtsp/choice.h"

#define WAITING_MAX      1024
#define RATE_ERROR       0.1 /* before a warning */
#define PAUSE_NS_MIN     (100 * NS_PER_MS)
#define PAUSE_NS_MAX     (2 * NS_PER_S)
#define PAUSE_NS_REFUSED (30 * NS_PER_S) /* some cameras lock an account after many attempts */
#define GROUP_FRAMES_MAX 2000            /* before a warning */

struct reader {
    struct camera *camera;
    struct capture_clock clock;
    const char *gap; /* before the next frame */
    uint64_t key_frames, since_key_frame;
    struct rtsp_choice choice;
    bool warned_of_rate;
    /* The frames whose event times depend on later ones. */
    struct frame frames[WAITING_MAX];
    struct capture_sample times[WAITING_MAX];
    int waiting;
    uint64_t waiting_bytes;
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
    if (fabs(self->clock.rate - 1) > RATE_ERROR && !self->warned_of_rate) {
        self->warned_of_rate = true;
        LOG_WARN(CAMERA_LOG, "%s: the camera's timestamps run at %.2f times real time; correcting its event times",
                 options->key, 1 / self->clock.rate);
    }
    camera->connected = true;
    camera->uses_rtcp = self->clock.uses_rtcp;
    if (!backlog_push(&camera->frames, frame, false))
        LOG_WARN_ONCE(CAMERA_LOG, "%s: --buffer is full; dropping frames until the store catches up", options->key);
    if (options->pictures != NULL && !backlog_push(&camera->pictures, frame, false))
        LOG_WARN_ONCE(CAMERA_LOG, "%s: --buffer is full; dropping pictures until the decoder and the store catch up",
                      options->pictures);
    buf_unref(frame->data);
}

static void release_frames(struct reader *self, bool all)
{
    while (self->waiting > 0) {
        const bool full = self->waiting == WAITING_MAX || self->waiting_bytes > self->camera->options->buffer_bytes / 2;
        const int count = capture_clock_release(&self->clock, self->times, self->waiting, all || full);
        if (count == 0) {
            if (self->times[self->waiting - 1].arrival - self->times[0].arrival > (int64_t)NS_PER_S)
                diagnosis_set_cause("frames arrive late, and wait for their event times; lower the camera's bit rate, "
                                    "or check the network");
            return;
        }
        for (int i = 0; i < count; i++) {
            self->waiting_bytes -= self->frames[i].data->size;
            queue(self, &self->frames[i], &self->times[i]);
        }
        self->waiting -= count;
        memmove(self->frames, self->frames + count, (size_t)self->waiting * sizeof(self->frames[0]));
        memmove(self->times, self->times + count, (size_t)self->waiting * sizeof(self->times[0]));
    }
}

static enum input_result read_frames(struct reader *self, struct input *input)
{
    struct framer framer;
    enum input_result result = framer_init(&framer, input);
    capture_clock_init(&self->clock, self->clock.latest.time);
    while (result == INPUT_OK) {
        result = framer_next(&framer, &self->frames[self->waiting], &self->times[self->waiting]);
        if (result == INPUT_OK)
            self->waiting_bytes += self->frames[self->waiting++].data->size;
        release_frames(self, result != INPUT_OK);
    }
    framer_deinit(&framer);
    return result;
}

static void read_until_stopped(struct reader *self)
{
    struct camera *camera = self->camera;
    const struct camera_options *options = camera->options;
    for (uint64_t pause_ns = 0; camera_sleep(&camera->stopping, pause_ns);) {
        struct input input = {.options = options, .stopping = &camera->stopping, .choice = &self->choice};
        enum input_result result = input_open(&input);
        if (result == INPUT_OK)
            result = read_frames(self, &input);
        if (!input.frozen || input.stream == NULL) /* otherwise the framer knows more */
            diagnosis_set_cause(input.error);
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
    diagnosis_attach(&self.camera->diagnosis);
    capture_clock_init(&self.clock, store_recording_end(camera).latest_ns);
    read_until_stopped(&self);
    backlog_close(&self.camera->frames);
    backlog_close(&self.camera->pictures);
    return NULL;
}
