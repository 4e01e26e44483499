#include "video/output/progress.h"

#define PERIOD_NS (50 * NS_PER_MS)

void progress_init(struct progress *self, struct camera *camera)
{
    *self = (struct progress){
        .camera = camera,
        .reporter = {.common = &camera->bridge->common, .name = camera->options->key, .component = CAMERA_LOG}};
}

void progress_add(struct progress *self, const struct frame *frame)
{
    if (frame->gap != NULL) /* the clock may have jumped back */
        memset(self->latest_ns, 0, sizeof(self->latest_ns));
    if (frame->time_ns > self->latest_ns[0])
        self->anchor_ns = self->latest_ns[0];
    self->reorder = av_clip(frame->format.reorder, 0, PROGRESS_REORDER_MAX);
    int64_t time_ns = frame->time_ns;
    for (size_t i = 0; i < FF_ARRAY_ELEMS(self->latest_ns); i++)
        if (time_ns > self->latest_ns[i])
            FFSWAP(int64_t, time_ns, self->latest_ns[i]);
}

/* At most `reorder` stored frames are later than a B-frame that is still to come. A stream may understate that number,
 * but the capture clock never goes back beyond the anchor. */
static int64_t frames_until(const struct progress *self)
{
    const int64_t time_ns =
        self->reorder == 0 ? self->latest_ns[0] : FFMIN(self->latest_ns[self->reorder], self->anchor_ns);
    return time_ns - (self->camera->options->kind == SOURCE_FILE); /* frames of overlapping files can share a time */
}

void progress_report(struct progress *self)
{
    const struct camera_options *options = self->camera->options;
    const uint64_t now_ns = clock_monotonic_ns();
    if (now_ns < self->due_ns || (options->kind == SOURCE_FILE && !options->loop && !options->realtime))
        return;
    const int64_t until_ns =
        FFMIN(frames_until(self), options->pictures != NULL ? self->camera->pictured_ns : INT64_MAX);
    self->due_ns = now_ns + PERIOD_NS;
    if (until_ns > 0)
        reporter_advance(&self->reporter, (uint64_t)until_ns);
}
