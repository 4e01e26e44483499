/* Containers differ in what they know. MP4 has a presentation time for each frame, MPEG-PS for some, AVI only decode
 * times, and a raw stream only a frame rate. For each run, therefore:
 *
 * 1. Sort the frames into display order, which the bitstream tells.
 * 2. Deal the sorted timestamps out to them. A frame without one of its own follows its predecessor.
 * 3. Add an offset, which changes only where the timestamps start again. */
#include "video/files/file.h"

#include <libavutil/avstring.h>
#include <libavutil/parseutils.h>

#include "video/orientation.h"

#define SECOND         ((int64_t)NS_PER_S)
#define STEP_MIN       (SECOND / 10000) /* between frames whose times would not rise */
#define RESTART_FRAMES 8                /* a smaller step back is jitter */
#define TIME_MAX       (INT64_MAX / 2)
#define STAMP_MAX      (INT64_MAX / 4)    /* so that sums cannot overflow */
#define CREATED_S_MIN  INT64_C(631152000) /* 1990; a clock that was never set says 1904 or 1970 */
#define DEFAULT_RATE   25

static int64_t nanoseconds(int64_t count, AVRational unit)
{
    const int64_t ns =
        count != AV_NOPTS_VALUE ? av_rescale_q(count, unit, (AVRational){1, (int)SECOND}) : CAPTURE_UNKNOWN;
    return ns > -STAMP_MAX && ns < STAMP_MAX ? ns : CAPTURE_UNKNOWN;
}

static bool is_raw(const struct file *self)
{
    return av_match_name(self->input.format->iformat->name, "h264,hevc,mjpeg") != 0;
}

static AVRational frame_rate(const struct file *self)
{
    AVStream *stream = self->input.stream;
    /* Where only some frames have timestamps, FFmpeg's guess is the rate of those. */
    if (!is_raw(self) && stream->avg_frame_rate.num > 0)
        return stream->avg_frame_rate;
    /* FFmpeg prefers the rate that a raw stream declares to the user's. */
    AVDictionary *settings = NULL;
    AVRational rate;
    (void)av_dict_parse_string(&settings, self->options.input_options, "=", ",", 0);
    const AVDictionaryEntry *given = av_dict_get(settings, "framerate", NULL, 0);
    if (given == NULL || av_parse_video_rate(&rate, given->value) < 0)
        rate = av_guess_frame_rate(self->input.format, stream, NULL);
    av_dict_free(&settings);
    return rate;
}

enum input_result file_open(struct file *self, struct camera *camera, const char *path)
{
    *self =
        (struct file){.options = *camera->options, .input = {.options = &self->options, .stopping = &camera->stopping}};
    self->options.source = path;
    const enum input_result result = input_open(&self->input);
    if (result != INPUT_OK)
        return result;
    const int64_t interval_ns = nanoseconds(1, av_inv_q(frame_rate(self)));
    self->interval_ns = interval_ns > 0 ? interval_ns : SECOND / DEFAULT_RATE;
    self->orientation = orientation_of_stream(self->input.stream);
    return framer_init(&self->framer, &self->input);
}

int64_t file_duration_ns(const struct file *self)
{
    const AVFormatContext *format = self->input.format;
    const int64_t stated = nanoseconds(format->duration, AV_TIME_BASE_Q);
    if ((stated > 0 && format->duration_estimation_method != AVFMT_DURATION_FROM_BITRATE) || format->pb == NULL ||
        !format->pb->seekable)
        return FFMAX(stated, 0);
    struct input again = {.options = &self->options, .stopping = self->input.stopping};
    AVPacket *packet = cli_must(av_packet_alloc());
    int64_t duration_ns = 0;
    if (input_open(&again) == INPUT_OK)
        while (duration_ns < STAMP_MAX && input_read(&again, packet) == INPUT_OK)
            duration_ns += self->interval_ns;
    input_close(&again);
    av_packet_free(&packet);
    return duration_ns;
}

int64_t file_created_ns(const struct file *self)
{
    /* An iPhone's export renews the second, but keeps the first. */
    static const char *const names[] = {"com.apple.quicktime.creationdate", "creation_time"};
    for (size_t i = 0; i < FF_ARRAY_ELEMS(names); i++) {
        const AVDictionaryEntry *entry = av_dict_get(self->input.format->metadata, names[i], NULL, 0);
        int64_t us = 0;
        if (entry != NULL && av_parse_time(&us, entry->value, 0) == 0 && us / AV_TIME_BASE >= CREATED_S_MIN &&
            us < TIME_MAX / 1000)
            return us * 1000;
    }
    return 0;
}

void file_continue(struct file *self, struct file *previous)
{
    self->continues = self->orientation == previous->orientation && framer_continue(&self->framer, &previous->framer);
}

static bool read_frame(struct file *self)
{
    struct file_frame *out = &self->run[self->count];
    struct capture_sample unused;
    if (self->result == INPUT_OK)
        self->result = framer_next(&self->framer, &out->frame, &unused);
    if (self->result != INPUT_OK)
        return false;
    const AVPacket *packet = self->framer.packet;
    const AVCodecParserContext *parser = self->framer.parser;
    const AVRational unit = self->input.stream->time_base;
    out->pts = is_raw(self) ? CAPTURE_UNKNOWN : nanoseconds(packet->pts, unit);
    out->dts = is_raw(self) ? CAPTURE_UNKNOWN : nanoseconds(packet->dts, unit);
    out->position = parser != NULL ? parser->output_picture_number : 0;
    out->bidirectional = parser != NULL && parser->pict_type == AV_PICTURE_TYPE_B;
    out->hidden = (packet->flags & AV_PKT_FLAG_DISCARD) != 0;
    out->frame.format.orientation = self->orientation;
    if (out->frame.format.codec == AV_CODEC_ID_MJPEG)
        orientation_tag_jpeg(&out->frame.data, self->orientation);
    self->has_pts |= !self->started && self->count == 0 && out->pts != CAPTURE_UNKNOWN;
    self->count++;
    return true;
}

static bool is_stamped_before(const struct file_frame *left, const struct file_frame *right)
{
    return left->pts != CAPTURE_UNKNOWN && left->pts < right->pts;
}

static bool continues_run(const struct file_frame *first, const struct file_frame *frame)
{
    return !frame->frame.key && frame->frame.gap == NULL && frame->position < first->position &&
           (frame->bidirectional || is_stamped_before(frame, first));
}

static int compare_positions(const void *left, const void *right)
{
    return FFDIFFSIGN((*(struct file_frame *const *)left)->position, (*(struct file_frame *const *)right)->position);
}

static int compare_stamps(const void *left, const void *right)
{
    return FFDIFFSIGN(*(const int64_t *)left, *(const int64_t *)right);
}

/* Takes the frames' stamps in display order. Returns the time since the first. */
static int64_t elapsed_at(struct file *self, int64_t stamp)
{
    const int64_t expected = self->count_shown++ > 0 ? self->elapsed_ns + self->interval_ns : 0;
    if (stamp == CAPTURE_UNKNOWN || (self->stamp_shown > 0 && stamp == self->last_stamp))
        return expected;
    if (self->stamp_shown == 0 || (self->last_stamp - stamp) / RESTART_FRAMES >= self->interval_ns)
        self->offset_ns = expected - stamp;
    else if (stamp > self->last_stamp) /* a pause in the recording is no new frame rate */
        self->interval_ns = av_clip64((stamp - self->last_stamp) / (self->count_shown - self->stamp_shown),
                                      (self->interval_ns + 1) / 2, FFMIN(2 * self->interval_ns, STAMP_MAX));
    self->last_stamp = stamp;
    self->stamp_shown = self->count_shown;
    return stamp + self->offset_ns;
}

static void time_run(struct file *self)
{
    struct file_frame *shown[FILE_RUN_MAX], *first = self->run;
    int64_t stamps[FILE_RUN_MAX];
    const size_t count = (size_t)self->timed;
    bool complete = true;
    for (size_t i = 0; i < count; i++)
        shown[i] = &self->run[i];
    qsort(shown, count, sizeof(struct file_frame *), compare_positions);
    for (size_t i = 0; i < count; i++) {
        stamps[i] = self->has_pts ? shown[i]->pts : self->run[i].dts;
        complete &= stamps[i] != CAPTURE_UNKNOWN;
    }
    if (complete)
        qsort(stamps, count, sizeof(*stamps), compare_stamps);
    for (size_t i = 0; i < count; i++)
        shown[i]->frame.time_ns = self->elapsed_ns = av_clip64(elapsed_at(self, stamps[i]), -STAMP_MAX, STAMP_MAX);
    /* Leading frames of the first key frame, and frames that an edit list hides, come before the start. */
    if (!self->started && !self->continues)
        self->start_ns -= first->frame.time_ns;
    if (!self->started && first->hidden && self->has_pts && first->pts < 0)
        self->start_ns += first->pts;
    self->started = true;
    for (size_t i = 0; i < count; i++)
        shown[i]->frame.time_ns = self->latest_ns =
            FFMAX(av_sat_add64(self->start_ns, shown[i]->frame.time_ns), FFMIN(self->latest_ns, TIME_MAX) + STEP_MIN);
}

static void read_run(struct file *self)
{
    self->count -= self->timed;
    memmove(self->run, self->run + self->timed, (size_t)self->count * sizeof(*self->run));
    self->next = self->timed = 0;
    if (self->count == 0 && !read_frame(self))
        return;
    self->timed = 1;
    while (self->timed < FILE_RUN_MAX && read_frame(self) && continues_run(self->run, &self->run[self->timed]))
        self->timed++;
    time_run(self);
}

enum input_result file_next(struct file *self, struct frame *out)
{
    if (self->next == self->timed)
        read_run(self);
    if (self->timed == 0)
        return self->result;
    if (self->latest_ns > TIME_MAX || self->elapsed_ns == STAMP_MAX)
        return input_refuse(&self->input, "the file's timestamps are corrupt, or reach beyond the year 2115");
    *out = self->run[self->next++].frame;
    return INPUT_OK;
}

void file_close(struct file *self)
{
    while (self->next < self->count)
        buf_unref(self->run[self->next++].frame.data);
    framer_deinit(&self->framer);
    input_close(&self->input);
}
