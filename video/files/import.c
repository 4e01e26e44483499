/* The thread that places a file, or a folder's files, after the key's frames, and queues them. */
#include <sys/stat.h>

#include "video/files/file.h"
#include "video/files/folder.h"
#include "video/output/store.h"

#define SECOND ((int64_t)NS_PER_S)

/* The frames of one file that are not after the stored ones, and that an import would have stored. */
struct overlap {
    int64_t count;
    struct {
        int64_t time_ns, size;
    } first, last;
};

struct import {
    struct camera *camera;
    bool paced, is_folder;
    struct recording_end stored; /* before the import */
    bool queued;
    bool continued;             /* the folder has the last stored frame, and the rest follow it without a gap */
    int64_t latest_ns, end_ns;  /* the last frame that was read, and when the next one is due; 0: none yet */
    struct file files[2];       /* in turns */
    struct file *previous;      /* NULL unless it was read to its end */
    int64_t resumed_ns;         /* of the first key frame since the last gap; 0: none yet */
    int64_t repeated, left_out; /* frames of overlaps that the key has, and of other overlaps */
    size_t failures;
};

static void queue(struct import *self, const struct frame *frame)
{
    struct camera *camera = self->camera;
    const int64_t early_ns = frame->time_ns - (int64_t)clock_realtime_ns();
    camera->connected = true;
    self->queued = true;
    if (self->paced && early_ns > 0)
        (void)camera_sleep(&camera->stopping, (uint64_t)early_ns);
    (void)backlog_push(&camera->frames, frame, true);
    if (camera->options->pictures != NULL)
        (void)backlog_push(&camera->pictures, frame, true);
}

static void skip(struct import *self, struct overlap *overlap, const struct frame *frame)
{
    if (self->resumed_ns != 0 && frame->time_ns >= self->resumed_ns) {
        overlap->last.time_ns = frame->time_ns;
        overlap->last.size = frame->data->size;
        if (overlap->count++ == 0)
            overlap->first = overlap->last;
    }
    if (self->queued || frame->time_ns != self->stored.time_ns || frame->data->size != self->stored.size)
        return;
    self->continued = true;
    self->camera->group = self->stored.group;
    backlog_continue(&self->camera->frames, self->stored.resumed_ns);
}

/* An earlier import has stored the frames if the key has the first and the last, and as many between them. */
static void count_overlap(struct import *self, const struct overlap *overlap)
{
    if (overlap->count == 0)
        return;
    const int64_t first = store_find_frame(self->camera, overlap->first.time_ns, overlap->first.size);
    const bool stored = first != 0 && store_find_frame(self->camera, overlap->last.time_ns, overlap->last.size) ==
                                          first + overlap->count - 1;
    *(stored ? &self->repeated : &self->left_out) += overlap->count;
}

/* A start is usually rounded down, so it can seem to be before the previous file's end. */
static void place_at(const struct import *self, struct file *file, const struct name_time *start)
{
    const int64_t limit_ns = start->ns + start->resolution_ns;
    int64_t end_ns = self->end_ns;
    /* An interrupted import of this folder may have stored the file's first frames, which must keep their times. */
    const bool begun = self->is_folder && (self->end_ns != 0 || self->stored.resumed_ns == start->ns);
    if (!begun && self->stored.latest_ns < limit_ns && self->stored.latest_ns > self->latest_ns) {
        file->latest_ns = self->stored.latest_ns;
        end_ns = self->stored.latest_ns + file->interval_ns;
    }
    file->start_ns = av_clip64(end_ns, start->ns, limit_ns);
    if (self->previous != NULL && llabs(file->start_ns - self->end_ns) < SECOND)
        file_continue(file, self->previous);
    if (self->latest_ns > file->start_ns + SECOND / 4)
        LOG_WARN(CAMERA_LOG,
                 "%s: %s overlaps the previous file by %.1f s; those frames get the time of that file's end",
                 file->options.key, file->options.source, (double)(self->end_ns - file->start_ns) / NS_PER_S);
}

static enum input_result place_first(const struct import *self, struct file *file)
{
    const char *given = self->camera->bridge->start;
    char end[CLOCK_TEXT_BYTES];
    clock_format_rfc3339((uint64_t)self->stored.latest_ns, end);
    if (*given == '\0') {
        const int64_t wanted_ns = (int64_t)clock_realtime_ns() - (self->paced ? 0 : file_duration_ns(file));
        file->latest_ns = self->stored.latest_ns;
        file->start_ns = FFMAX(wanted_ns, self->stored.latest_ns + file->interval_ns);
        if (file->start_ns > wanted_ns)
            LOG_WARN(CAMERA_LOG, "%s: the key has frames until %s, so the file starts then", file->options.key, end);
        return INPUT_OK;
    }
    uint64_t ns = 0;
    if (!clock_parse(given, strlen(given), &ns) || ns == 0 || ns > INT64_MAX / 2)
        return input_refuse(&file->input, "--start: expected a time after the start of 1970 and before 2116");
    const bool rounded = ns % NS_PER_S == 0 && (int64_t)ns <= self->stored.latest_ns;
    const struct name_time start = {.ns = (int64_t)ns, .resolution_ns = rounded ? SECOND : 0};
    if (start.ns + start.resolution_ns <= self->stored.latest_ns)
        return input_refuse(&file->input, "the key has frames until %s; choose a later --start, or another key", end);
    place_at(self, file, &start);
    return INPUT_OK;
}

static enum input_result place(const struct import *self, struct file *file, const struct name_time *start)
{
    file->latest_ns = self->latest_ns;
    if (start->ns != 0 && self->latest_ns - start->ns - start->resolution_ns > FOLDER_OVERLAP_NS_MAX)
        return input_refuse(&file->input, "it overlaps the previous file, which is longer than its header says");
    if (start->ns != 0)
        place_at(self, file, start);
    else if (self->is_folder && !self->paced && *self->camera->bridge->start == '\0')
        return input_refuse(&file->input, "it was not readable when the import began");
    else if (self->end_ns != 0)
        file->start_ns = FFMAX(self->end_ns, self->paced ? (int64_t)clock_realtime_ns() : 0);
    else
        return place_first(self, file);
    return INPUT_OK;
}

static enum input_result read_frames(struct import *self, struct file *file)
{
    enum input_result result;
    struct overlap overlap = {0};
    bool decodable = file->continues, begins = !file->continues;
    for (struct frame frame; (result = file_next(file, &frame)) == INPUT_OK; buf_unref(frame.data)) {
        decodable |= frame.key;
        frame.gap = begins ? "start" : frame.gap;
        begins = false;
        if (frame.gap != NULL || self->resumed_ns == 0)
            self->resumed_ns = frame.key ? frame.time_ns : 0;
        if (self->continued || frame.time_ns > self->stored.latest_ns)
            queue(self, &frame);
        else
            skip(self, &overlap, &frame);
        self->latest_ns = file->latest_ns;
        self->end_ns = file->latest_ns + file->interval_ns;
    }
    count_overlap(self, &overlap);
    if (result == INPUT_END && !decodable)
        return input_refuse(&file->input, "the file has no valid key frame");
    if (result == INPUT_END && file->framer.lost)
        return input_refuse(&file->input, "the file's end is truncated or corrupt");
    return result;
}

/* False: a signal or an error has stopped the import. */
static bool read_file(struct import *self, const char *path, const struct name_time *start)
{
    struct camera *camera = self->camera;
    struct file *file = &self->files[self->previous == self->files];
    enum input_result result = file_open(file, camera, path);
    bool fatal = !self->is_folder;
    if (result == INPUT_OK && (result = place(self, file, start)) != INPUT_OK)
        fatal |= *camera->bridge->start != '\0';
    if (result == INPUT_OK)
        result = read_frames(self, file);
    if (self->previous != NULL)
        file_close(self->previous);
    self->previous = result == INPUT_END ? file : NULL;
    if (result == INPUT_END)
        return true;
    self->failures += !camera->stopping;
    if (camera->stopping && !camera->failed && !self->paced)
        camera_refused(camera, false, file->options.key, "stopped before the end of the file");
    else if (!camera->stopping && fatal)
        camera_refused(camera, false, file->options.key, file->input.error);
    else if (!camera->stopping)
        LOG_ERROR(CAMERA_LOG, "%s: %s: %s", file->options.key, path, file->input.error);
    file_close(file);
    return !camera->stopping;
}

/* One bad file does not keep the others out, but the command fails. */
static bool read_folder(struct import *self)
{
    struct camera *camera = self->camera;
    struct folder folder;
    bool goes_on = folder_init(&folder, camera, !self->paced && *camera->bridge->start == '\0');
    const bool listed = goes_on;
    for (size_t i = 0; goes_on && i < folder.count; i++)
        goes_on = read_file(self, folder.recordings[i].path, &folder.recordings[i].start);
    if (goes_on && self->failures > 0)
        LOG_ERROR(CAMERA_LOG, "%s: %zu of %zu files are not stored completely", camera->options->key, self->failures,
                  folder.count);
    char end[CLOCK_TEXT_BYTES];
    clock_format_rfc3339((uint64_t)self->stored.latest_ns, end);
    if (self->repeated > 0)
        LOG_INFO(CAMERA_LOG, "%s: %" PRId64 " frames were stored already", camera->options->key, self->repeated);
    if (self->left_out > 0)
        LOG_ERROR(CAMERA_LOG,
                  "%s: the key already had frames until %s, so the folder's %" PRId64
                  " frames until then are left out; "
                  "unless an earlier import stored them, choose another key",
                  camera->options->key, end, self->left_out);
    if (!listed || self->failures > 0 || self->left_out > 0)
        camera->failed = true;
    folder_deinit(&folder);
    return goes_on && !camera->failed;
}

void *import_run(void *camera)
{
    const struct camera_options *options = ((struct camera *)camera)->options;
    struct stat source;
    struct import self = {.camera = camera,
                          .paced = options->realtime || options->loop,
                          .is_folder = stat(options->source, &source) == 0 && S_ISDIR(source.st_mode),
                          .stored = store_recording_end(camera)};
    for (bool again = true; again; again &= options->loop)
        again = self.is_folder ? read_folder(&self) : read_file(&self, options->source, &(const struct name_time){0});
    if (self.previous != NULL)
        file_close(self.previous);
    self.camera->connected = false;
    backlog_close(&self.camera->frames);
    backlog_close(&self.camera->pictures);
    return NULL;
}
