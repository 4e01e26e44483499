/* A camera works while its frames are stored. A file that ends is not an input, so it has no heartbeats. */
#include "video/heartbeats.h"

#include "video/roster.h"

static struct heartbeat_thread thread;

static void report_camera(struct camera *camera, void *unused)
{
    (void)unused;
    if ((camera->options->kind == SOURCE_FILE && !camera->options->loop) || camera->stopping || camera->standing_by)
        return;
    struct camera_progress *self = &camera->progress;
    const uint64_t stored = camera->stored, now_ns = clock_monotonic_ns();
    struct bytes cause = {0};
    if (stored != self->stored)
        self->stored_ns = now_ns;
    self->stored = stored;
    const bool works = stored > 0 && now_ns - self->stored_ns < camera->options->frozen_s * NS_PER_S;
    if (!works)
        camera_explain_silence(camera, &cause);
    self->heartbeat.name = camera->options->key;
    self->heartbeat.kind = "camera";
    heartbeat_report(&thread, &self->heartbeat, works ? NULL : cli_text(&cause));
    bytes_free(&cause);
}

static void report(struct heartbeat_thread *self)
{
    roster_visit(report_camera, self);
}

int heartbeats_start(const struct cli_common *common)
{
    thread = (struct heartbeat_thread){.common = common, .report = report};
    return heartbeat_start(&thread);
}

void heartbeats_stop(void)
{
    heartbeat_stop(&thread);
}
