/* A camera works while its frames are stored. A file that ends is not an input, so it has no heartbeats. */
#include "video/heartbeats.h"

#include "cli/common/heartbeat.h"

static struct heartbeat_thread thread;
static struct progress {
    struct heartbeat heartbeat;
    uint64_t stored, stored_ns; /* the count of frames, and when it last rose */
} progress[CAMERAS_MAX];

static void report_camera(struct camera *camera, struct progress *self)
{
    const uint64_t stored = camera->stored, now_ns = clock_monotonic_ns();
    struct bytes cause = {0};
    if (stored != self->stored)
        self->stored_ns = now_ns;
    self->stored = stored;
    const bool works = stored > 0 && now_ns - self->stored_ns < camera->options->frozen_s * NS_PER_S;
    if (!works && (camera->store_waiting > 0 || camera->frames.count > 1 || camera->store_refuses))
        cli_must_status(bytes_printf(&cause, "the store does not accept frames"));
    else if (!works)
        diagnosis_append(&camera->diagnosis, &cause);
    heartbeat_report(&thread, &self->heartbeat, works ? NULL : cli_text(&cause));
    bytes_free(&cause);
}

static void report(struct heartbeat_thread *self)
{
    struct camera *cameras = self->arg;
    for (size_t i = 0; i < cameras->bridge->count; i++) {
        const bool live = cameras[i].options->kind != SOURCE_FILE || cameras[i].options->loop;
        if (live && !cameras[i].stopping && !cameras[i].standing_by)
            report_camera(&cameras[i], &progress[i]);
    }
}

int heartbeats_start(struct camera *cameras)
{
    for (size_t i = 0; i < cameras->bridge->count; i++)
        progress[i].heartbeat = (struct heartbeat){.name = cameras[i].options->key, .kind = "camera"};
    thread = (struct heartbeat_thread){.common = &cameras->bridge->common, .report = report, .arg = cameras};
    return heartbeat_start(&thread);
}

void heartbeats_stop(void)
{
    heartbeat_stop(&thread);
}
