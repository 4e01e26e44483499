#include "video/framer.h"

#include "video/camera.h"

#define MISORDERED_MAX 5               /* before a warning; a loss can look like one */
#define TIME_MAX       (INT64_MAX / 4) /* so that differences cannot overflow */
#define NANOSECONDS    ((AVRational){1, (int)NS_PER_S})

static void close_parser(struct framer *self)
{
    av_parser_close(self->parser);
    self->parser = NULL;
    avcodec_free_context(&self->parser_codec);
    av_bsf_free(&self->to_annex_b);
}

/* `header` replaces the stream's, unless it is NULL. */
static enum input_result open_parser(struct framer *self, const uint8_t *header, size_t size)
{
    close_parser(self);
    const AVBitStreamFilter *filter = av_bsf_get_by_name(self->sets.h265 ? "hevc_mp4toannexb" : "h264_mp4toannexb");
    self->parser = av_parser_init((int)self->format.codec);
    if (filter == NULL || self->parser == NULL || av_bsf_alloc(filter, &self->to_annex_b) < 0)
        return input_refuse(self->input, "this system's FFmpeg cannot parse %s", avcodec_get_name(self->format.codec));
    if (!self->splits)
        self->parser->flags |= PARSER_FLAG_COMPLETE_FRAMES;
    self->parser_codec = cli_must(avcodec_alloc_context3(NULL));
    AVCodecParameters *given = self->to_annex_b->par_in, *converted = self->to_annex_b->par_out;
    if (avcodec_parameters_copy(given, self->input->stream->codecpar) < 0)
        cli_must(NULL);
    if (header != NULL) {
        av_free(given->extradata);
        given->extradata = memcpy(cli_must(av_mallocz(size + AV_INPUT_BUFFER_PADDING_SIZE)), header, size);
        given->extradata_size = (int)size;
    }
    if (av_bsf_init(self->to_annex_b) < 0 || avcodec_parameters_to_context(self->parser_codec, converted) < 0)
        return input_refuse(self->input, "the video's header is corrupt");
    (void)parameter_sets_read(&self->sets, converted->extradata, (size_t)converted->extradata_size);
    continuity_read_sets(&self->continuity, (struct slice){converted->extradata, (size_t)converted->extradata_size});
    /* FFmpeg would put the header's sets behind a key frame's own, where they replace newer ones. */
    if (self->sets.h265)
        converted->extradata_size = 0;
    return INPUT_OK;
}

enum input_result framer_init(struct framer *self, struct input *input)
{
    const AVCodecParameters *stream = input->stream->codecpar;
    *self = (struct framer){
        .input = input,
        .packet = cli_must(av_packet_alloc()),
        .sets = {.h265 = stream->codec_id == AV_CODEC_ID_HEVC, .changed = true},
        .continuity.is_h265 = stream->codec_id == AV_CODEC_ID_HEVC,
        .format = {.codec = stream->codec_id, .reorder = stream->video_delay},
        .splits = input->options->kind == SOURCE_RTSP && stream->codec_id != AV_CODEC_ID_MJPEG,
    };
    diagnosis_set_cause("the camera accepts the connection, but sends no frames; check that the stream is enabled, and "
                        "that no firewall blocks UDP");
    return stream->codec_id == AV_CODEC_ID_MJPEG ? INPUT_OK : open_parser(self, NULL, 0);
}

bool framer_continue(struct framer *self, struct framer *previous)
{
    if (self->format.codec != previous->format.codec || !parameter_sets_include(&previous->sets, &self->sets))
        return false;
    FFSWAP(AVCodecParserContext *, self->parser, previous->parser);
    FFSWAP(AVCodecContext *, self->parser_codec, previous->parser_codec);
    FFSWAP(struct parameter_sets, self->sets, previous->sets);
    FFSWAP(struct continuity, self->continuity, previous->continuity);
    self->format = previous->format;
    return true;
}

void framer_deinit(struct framer *self)
{
    close_parser(self);
    av_packet_free(&self->packet);
    parameter_sets_deinit(&self->sets);
    continuity_deinit(&self->continuity);
}

static int64_t nanoseconds(int64_t count, AVRational unit)
{
    const int64_t ns = count != AV_NOPTS_VALUE ? av_rescale_q(count, unit, NANOSECONDS) : CAPTURE_UNKNOWN;
    return ns > -TIME_MAX && ns < 2 * TIME_MAX ? ns : CAPTURE_UNKNOWN;
}

static void read_times(struct framer *self)
{
    struct input *input = self->input;
    struct capture_sample *times = &self->packet_times;
    const AVProducerReferenceTime *report = (void *)av_packet_get_side_data(self->packet, AV_PKT_DATA_PRFT, NULL);
    times->pts = nanoseconds(self->packet->pts, input->stream->time_base);
    times->arrival = times->reported = CAPTURE_UNKNOWN;
    if (input->options->kind != SOURCE_FILE) {
        times->arrival = input->arrival_ns;
        if (report != NULL && !input->options->ignore_rtcp)
            times->reported = nanoseconds(report->wallclock, AV_TIME_BASE_Q);
    }
}

static enum input_result read_packet(struct framer *self)
{
    struct input *input = self->input;
    enum input_result result = input_read(input, self->packet);
    self->consumed = 0;
    if (input->lost) {
        /* The missing packets may have ended the frame in the parser, and begun the next one. */
        self->suspect = self->splits ? 2 : 0;
        self->lost = true;
        input->lost = false;
        input->losses++;
    }
    if (result != INPUT_OK)
        return result;
    self->pending_bytes += (size_t)self->packet->size;
    if (self->pending_bytes > INPUT_FRAME_BYTES_MAX)
        return input_refuse(input, "a frame is larger than the limit of 60 MiB");
    read_times(self);
    if (self->parser == NULL || self->splits)
        return result;
    size_t size = 0;
    const uint8_t *header = av_packet_get_side_data(self->packet, AV_PKT_DATA_NEW_EXTRADATA, &size);
    if (header != NULL && open_parser(self, header, size) != INPUT_OK)
        return INPUT_REFUSED;
    if (av_bsf_send_packet(self->to_annex_b, self->packet) < 0 ||
        av_bsf_receive_packet(self->to_annex_b, self->packet) < 0) {
        av_packet_unref(self->packet);
        self->lost = true;
    }
    return INPUT_OK;
}

/* Consumes some of the packet. Returns the frame that this completes, which is borrowed, or an empty slice. */
static struct slice parse(struct framer *self)
{
    uint8_t *data = self->packet->data + self->consumed;
    int size = self->packet->size - self->consumed, used = size;
    if (self->parser != NULL)
        used = av_parser_parse2(self->parser, self->parser_codec, &data, &size, data, size, 0, 0, 0);
    self->consumed += used;
    /* The parser sees the end of a frame in the next one's first packet. */
    if (!self->splits ||
        (size == 0 && (self->frame_times.pts != self->packet_times.pts || self->frame_times.arrival == 0)))
        self->frame_times = self->packet_times;
    else if (size == 0)
        self->frame_times.transfer = self->packet_times.arrival - self->frame_times.arrival;
    return (struct slice){data, (size_t)size};
}

/* FFmpeg also flags the start of a gradual refresh, which does not decode by itself. */
static bool is_key(const struct framer *self, struct slice bytes)
{
    return self->parser->key_frame == 1 &&
           (self->parser->pict_type == AV_PICTURE_TYPE_I || (!self->sets.h265 && h264_is_idr(bytes.data, bytes.size)));
}

static void check_order(struct framer *self, int64_t pts)
{
    const int position = self->parser->output_picture_number;
    if (self->parser->pict_type == AV_PICTURE_TYPE_B && position < self->last_position && pts > self->last_pts &&
        ++self->misordered == MISORDERED_MAX)
        LOG_WARN(CAMERA_LOG,
                 "%s: the source stamps its B-frames in decode order, so their event times are wrong; turn B-frames "
                 "off",
                 self->input->options->key);
    self->last_position = position;
    self->last_pts = pts;
}

static struct continuity_verdict check_continuity(struct framer *self, struct slice bytes, int64_t pts)
{
    if (self->parser == NULL)
        return (struct continuity_verdict){
            .incomplete = !jpeg_is_complete(bytes.data, bytes.size), .after_loss = self->lost, .key = true};
    const bool live = self->input->options->kind != SOURCE_FILE && pts != CAPTURE_UNKNOWN;
    const struct continuity_frame frame = {bytes, live ? pts : CONTINUITY_NO_TIME, self->parser->output_picture_number,
                                           is_key(self, bytes), self->lost};
    return continuity_next(&self->continuity, &frame);
}

/* Records what the cause would be if nothing were stored from now on. */
static void diagnose(struct framer *self, const struct frame *frame)
{
    const bool loss = self->lost || frame->gap != NULL;
    self->has_loss |= loss;
    self->input->has_key_frame |= !self->lost && frame->key;
    self->has_key = !self->lost && (frame->key || (self->has_key && !loss));
    if (self->has_key)
        diagnosis_set_cause("the camera has stopped sending frames");
    else if (self->has_invalid_key)
        diagnosis_set_cause("the key frames do not decode; turn the camera's stream encryption off, and let it send "
                            "its parameter sets (SPS and PPS)");
    else if (self->has_loss)
        diagnosis_set_cause("data was lost, and no complete key frame has come since; lower the camera's bit rate and "
                            "key-frame interval, or check the network");
    else
        diagnosis_set_cause("the camera sends no key frame; set its key-frame interval to 1 or 2 s, and turn intra "
                            "refresh and smart codecs off");
}

/* False: the frame is corrupt. */
static bool make_frame(struct framer *self, struct slice bytes, int64_t pts, struct frame *out)
{
    const bool jpeg = self->parser == NULL;
    const struct continuity_verdict verdict = check_continuity(self, bytes, pts);
    if (self->suspect > 0) {
        self->suspect--;
        return false;
    }
    if (verdict.incomplete)
        return false;
    /* An H.264 stream need not declare that it reorders frames. */
    if (self->format.codec == AV_CODEC_ID_H264 && !jpeg && self->parser->pict_type == AV_PICTURE_TYPE_B &&
        self->format.reorder == 0)
        self->format.reorder = 2;
    *out = (struct frame){.key = verdict.key,
                          .refreshing = verdict.refreshing,
                          .format = self->format,
                          .gap = verdict.after_loss ? "corrupt" : NULL};
    const bool has_sets = jpeg || parameter_sets_read(&self->sets, bytes.data, bytes.size);
    out->data = out->key && !has_sets ? parameter_sets_insert(&self->sets, bytes.data, bytes.size)
                                      : cli_must(buf_dup(bytes.data, (uint32_t)bytes.size));
    if (!jpeg && !(out->key && self->sets.changed))
        return true;
    self->has_invalid_key = !frame_probe(out);
    if (self->has_invalid_key) {
        buf_unref(out->data);
        return false;
    }
    self->format = out->format;
    self->sets.changed = false;
    return true;
}

enum input_result framer_next(struct framer *self, struct frame *out, struct capture_sample *out_times)
{
    input_extend_deadline(self->input);
    for (;;) {
        while (self->consumed >= self->packet->size) {
            const enum input_result result = read_packet(self);
            if (result != INPUT_OK)
                return result;
        }
        const struct slice bytes = parse(self);
        if (bytes.size == 0)
            continue;
        *out_times = self->frame_times.arrival != 0 ? self->frame_times : self->packet_times;
        self->frame_times = self->packet_times;
        self->pending_bytes = 0;
        self->lost = !make_frame(self, bytes, out_times->pts, out);
        diagnose(self, out);
        if (!self->lost) {
            if (self->parser != NULL && self->input->options->kind != SOURCE_FILE) /* files/file.c repairs the order */
                check_order(self, out_times->pts);
            out_times->key = out->key;
            out_times->reorders = out->format.reorder > 0;
            return INPUT_OK;
        }
    }
}
