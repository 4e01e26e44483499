/* The thread that labels a camera's frames and stores them. docs/design/formats.md defines the labels. */
#include "video/output/progress.h"
#include "video/output/store.h"

#define BATCH_FRAMES 32
#define BATCH_BYTES  (2u << 20)
#define TICK_NS      (40 * NS_PER_MS)
#define TICK_CAMERAS 4
#define SINGLY_NS    (10 * NS_PER_S)

struct recorder {
    struct camera *camera;
    struct video_format format;
    int64_t latest_ns;
    uint64_t singly_until_ns;
    struct expectation expected;
    struct progress progress;
};

static void add_label(json_t *labels, const char *name, json_t *value)
{
    if (json_object_set_new(labels, name, value) != 0)
        cli_must(NULL);
}

static json_t *next_labels(struct frame_group *group, const struct frame *frame)
{
    json_t *labels = json_object();
    if (frame->key) {
        add_label(labels, "video-size", json_sprintf("%dx%d", frame->format.width, frame->format.height));
        add_label(labels, "video-reorder", json_sprintf("%d", frame->format.reorder));
        if (frame->format.orientation > 1)
            add_label(labels, "video-orientation", json_sprintf("%d", frame->format.orientation));
        if (frame->gap != NULL)
            add_label(labels, "video-gap", json_string(frame->gap));
        else
            add_label(labels, "video-follows", json_sprintf("%" PRId64 ":%" PRIu64, group->time_ns, group->count));
        group->time_ns = frame->time_ns;
        group->count = 0;
    }
    if (frame->refreshing)
        add_label(labels, "video-refresh", json_string("1"));
    add_label(labels, "video-group", json_sprintf("%" PRId64, group->time_ns));
    add_label(labels, "video-index", json_sprintf("%" PRIu64, group->count++));
    return labels;
}

static void report(struct recorder *self, const struct frame *frame)
{
    const char *key = self->camera->options->key;
    const struct video_format *format = &frame->format;
    if (format->codec != self->format.codec || format->width != self->format.width ||
        format->height != self->format.height)
        LOG_INFO(CAMERA_LOG, "%s: recording %s at %dx%d", key, codec_content_type(format->codec), format->width,
                 format->height);
    if (frame->gap != NULL && strcmp(frame->gap, "start") != 0 && self->latest_ns != 0) {
        self->camera->gaps++;
        LOG_WARN(CAMERA_LOG, "%s: resumed after a gap of %.3f s reason=%s", key,
                 (double)(frame->time_ns - self->latest_ns) / NS_PER_S, frame->gap);
    }
    self->format = *format;
    self->latest_ns = frame->key ? frame->time_ns : FFMAX(self->latest_ns, frame->time_ns);
    self->camera->stored_bytes += frame->data->size;
    progress_add(&self->progress, frame);
}

/* The other writer has recorded that time. */
static void drop_backlog(struct backlog *backlog)
{
    for (struct frame frame; backlog_pop(backlog, false, &frame); backlog->gap = "store") {
        backlog->dropped++;
        buf_unref(frame.data);
    }
}

/* Takes the frames' data. */
static void store_frames(struct recorder *self, const struct frame *frames, size_t count)
{
    struct camera *camera = self->camera;
    json_t *labels[BATCH_FRAMES];
    for (size_t i = 0; i < count; i++)
        labels[i] = next_labels(&camera->group, &frames[i]);
    const ssize_t together = count > 1 ? store_put_many(camera, frames, labels, count) : 0;
    size_t stored = (size_t)FFMAX(together, 0);
    if (count > 1 && stored < count) /* frames that exceed the pool's lateness */
        self->singly_until_ns = clock_monotonic_ns() + SINGLY_NS;
    if (together != 0) /* a bulk write returns no ETag */
        self->expected = (struct expectation){0};
    while (together >= 0 && stored < count && store_put_frame(camera, &frames[stored], labels[stored], &self->expected))
        stored++;
    for (size_t i = 0; i < count; i++) {
        if (i < stored)
            report(self, &frames[i]);
        json_decref(labels[i]);
        buf_unref(frames[i].data);
    }
    camera->store_refuses = stored < count;
    if (stored == count)
        return;
    camera->frames.gap = "store";
    camera->frames.dropped += count - stored;
    if (camera->standing_by)
        drop_backlog(&camera->frames);
    if (camera->abandoning && !atomic_exchange(&camera->failed, true))
        LOG_ERROR(CAMERA_LOG, "%s: stopped before the store took the buffered frames", camera->options->key);
}

/* Many cameras write at the same instants. Their frames then share the store's wake-ups and disk syncs, which halves
 * its processor time. */
static bool next_frame(struct camera *camera, struct frame *out)
{
    const bool ticks = camera->one_of >= TICK_CAMERAS && camera->options->kind != SOURCE_FILE;
    while (ticks && camera->frames.count == 0 && camera->connected && !camera->stopping)
        (void)camera_sleep(&camera->stopping, TICK_NS - clock_monotonic_ns() % TICK_NS);
    return backlog_pop(&camera->frames, true, out);
}

void *recorder_run(void *camera)
{
    struct recorder self = {.camera = camera};
    struct backlog *backlog = &self.camera->frames;
    struct frame frames[BATCH_FRAMES];
    progress_init(&self.progress, camera);
    store_expect_latest(camera, &self.camera->stopping, &self.expected);
    while (next_frame(camera, &frames[0])) {
        /* Single puts could never catch up if each takes as long as a frame. A file can wait. A bulk write has no
         * condition, so a single put must have shown that the key has no other writer. */
        const bool behind = backlog->count >= BATCH_FRAMES && self.camera->options->kind != SOURCE_FILE &&
                            self.camera->stored > 0 && !self.camera->standing_by &&
                            clock_monotonic_ns() >= self.singly_until_ns;
        size_t count = 1, bytes = frames[0].data->size;
        while (behind && count < BATCH_FRAMES && bytes < BATCH_BYTES && backlog_pop(backlog, false, &frames[count]))
            bytes += frames[count++].data->size;
        store_frames(&self, frames, count);
        progress_report(&self.progress);
        late_log_flush(&self.camera->late, CAMERA_LOG, false);
    }
    late_log_flush(&self.camera->late, CAMERA_LOG, true);
    return NULL;
}
