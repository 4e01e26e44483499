#include "video/clip/mp4.h"

#include <unistd.h>

#include "cli/common/partial.h"
#include "core/base/clock.h"
#include "video/bitstream.h"
#include "video/orientation.h"

#define TICKS_PER_S      90000
#define DEFAULT_DURATION (TICKS_PER_S / 25)
#define GAP_NS_MAX       ((int64_t)(3600 * NS_PER_S)) /* a frame's duration has 31 bits */

static bool check(const struct mp4 *self, int code)
{
    if (code < 0)
        cli_complain(self->common, "cannot write %s: %s", self->path, av_err2str(code));
    return code >= 0;
}

static bool begin(struct mp4 *self, struct frame *first)
{
    char time[CLOCK_TEXT_BYTES];
    clock_format_rfc3339((uint64_t)first->time_ns, time);
    if (!frame_probe(first)) {
        cli_complain(self->common, "the key frame at %s is not valid %s", time,
                     codec_content_type(first->format.codec));
        return false;
    }
    cli_must_status(
        bytes_printf(&self->temporary, "%s%s.%d.partial", *self->path == '/' ? "" : "./", self->path, getpid()));
    const char *temporary = cli_text(&self->temporary);
    partial_guard(temporary);
    if (!check(self, avformat_alloc_output_context2(&self->muxer, NULL, "mp4", temporary)) ||
        !check(self, avio_open(&self->muxer->pb, temporary, AVIO_FLAG_WRITE)))
        return false;
    /* The muxer takes the parameter sets from the first frame. */
    AVStream *stream = cli_must(avformat_new_stream(self->muxer, NULL));
    stream->time_base = (AVRational){1, TICKS_PER_S};
    stream->codecpar->codec_type = AVMEDIA_TYPE_VIDEO;
    stream->codecpar->codec_id = first->format.codec;
    stream->codecpar->width = first->format.width;
    stream->codecpar->height = first->format.height;
    self->orientation = first->format.orientation;
    orientation_set(stream, self->orientation);
    if (first->format.codec == AV_CODEC_ID_HEVC && !self->sets_change) {
        stream->codecpar->codec_tag = MKTAG('h', 'v', 'c', '1');
        self->sets.h265 = true;
        (void)parameter_sets_read(&self->sets, first->data->data, first->data->size);
    }
    /* The muxer's edit list hides frames with negative timestamps. */
    self->first_ns = self->origin_ns = FFMAX(self->first_ns, first->time_ns);
    self->last_dts = INT64_MIN;
    self->duration = DEFAULT_DURATION;
    AVDictionary *settings = NULL;
    (void)av_dict_set(&settings, "movflags", "+faststart", 0);
    (void)av_dict_set(&self->muxer->metadata, "creation_time", time, 0);
    const int code = avformat_write_header(self->muxer, &settings);
    av_dict_free(&settings);
    return check(self, code);
}

static bool resume(struct mp4 *self, const struct frame *key)
{
    const char *why = NULL;
    if (key->format.codec != self->muxer->streams[0]->codecpar->codec_id)
        why = "the codec changes";
    else if (key->format.orientation != self->orientation)
        why = "the orientation changes";
    else if (key->gap != NULL && key->refreshing)
        why = "intra refresh, which players garble after a gap, resumes the recording";
    else if (key->gap != NULL && key->format.codec == AV_CODEC_ID_H264 &&
             !h264_is_idr(key->data->data, key->data->size))
        why = "an open group of H.264, which players garble after a gap, resumes the recording";
    if (why != NULL) {
        char time[CLOCK_TEXT_BYTES];
        clock_format_rfc3339((uint64_t)key->time_ns, time);
        cli_complain(self->common, "%s at %s; export the parts before and from then separately", why, time);
        return false;
    }
    const int64_t pause_ns = key->time_ns - self->last_ns;
    if (pause_ns <= 0 || pause_ns > GAP_NS_MAX)
        self->origin_ns += pause_ns - (int64_t)NS_PER_S;
    if (key->gap != NULL && key->format.codec == AV_CODEC_ID_HEVC)
        h265_mark_splice(key->data->data, key->data->size);
    return true;
}

static int64_t ticks(const struct mp4 *self, int64_t time_ns)
{
    return av_rescale(time_ns - self->origin_ns, TICKS_PER_S, NS_PER_S);
}

static int compare_times(const void *left, const void *right)
{
    return FFDIFFSIGN(*(const int64_t *)left, *(const int64_t *)right);
}

static bool has_other_sets(const struct mp4 *self, const struct frame *frame)
{
    struct parameter_sets own = {.h265 = true};
    (void)parameter_sets_read(&own, frame->data->data, frame->data->size);
    const bool other = !parameter_sets_include(&self->sets, &own);
    parameter_sets_deinit(&own);
    return other;
}

bool mp4_write_group(struct mp4 *self, struct frame *frames, size_t count)
{
    if (!(self->muxer == NULL ? begin(self, frames) : resume(self, frames)))
        return false;
    for (size_t i = 0; self->sets.h265 && i < count; i++) {
        self->sets_change = has_other_sets(self, &frames[i]);
        if (self->sets_change)
            return false;
    }
    /* Decode times are not stored. They are the sorted event times, moved so that none is after its frame's own. */
    int64_t *sorted = cli_must(calloc(count, sizeof(*sorted)));
    for (size_t i = 0; i < count; i++)
        sorted[i] = frames[i].time_ns;
    qsort(sorted, count, sizeof(*sorted), compare_times);
    for (size_t i = 0; i < count; i++)
        self->lead = FFMAX(self->lead, ticks(self, sorted[i]) - ticks(self, frames[i].time_ns));
    if (count > 1)
        self->duration = ticks(self, sorted[count - 1]) - ticks(self, sorted[count - 2]);
    AVPacket *packet = cli_must(av_packet_alloc());
    bool written = true;
    for (size_t i = 0; written && i < count; i++) {
        packet->data = frames[i].data->data;
        packet->size = (int)frames[i].data->size;
        /* A player that starts at a recovery point of intra refresh shows incomplete pictures. */
        packet->flags = frames[i].key && (!frames[i].refreshing || self->last_dts == INT64_MIN) ? AV_PKT_FLAG_KEY : 0;
        packet->dts = self->last_dts = FFMAX(ticks(self, sorted[i]) - self->lead, self->last_dts + 1);
        packet->pts = FFMAX(ticks(self, frames[i].time_ns), packet->dts);
        packet->duration = self->duration;
        self->frames += packet->pts >= 0;
        written = check(self, av_interleaved_write_frame(self->muxer, packet));
    }
    self->last_ns = sorted[count - 1];
    av_packet_free(&packet);
    free(sorted);
    return written;
}

bool mp4_finish(struct mp4 *self)
{
    return check(self, av_write_trailer(self->muxer)) && check(self, avio_closep(&self->muxer->pb)) &&
           check(self, rename(cli_text(&self->temporary), self->path) == 0 ? 0 : AVERROR(errno));
}

void mp4_deinit(struct mp4 *self)
{
    if (self->muxer != NULL) {
        (void)avio_closep(&self->muxer->pb);
        (void)unlink(cli_text(&self->temporary));
    }
    avformat_free_context(self->muxer);
    parameter_sets_deinit(&self->sets);
    partial_guard(NULL);
    bytes_free(&self->temporary);
}
