/* The thread of --pictures. It has its own backlog, so a slow decoder costs pictures but no recorded frame. */
#include <libswscale/swscale.h>

#include "video/orientation.h"
#include "video/output/store.h"

#define JPEG_QUANTIZER 3         /* from 2, the best, to 31 */
#define EARLY_NS       NS_PER_MS /* rounded timestamps must not make a frame miss its turn */
#define UNCHANGED      (1 << 16) /* libswscale's contrast and saturation */

struct pictures {
    struct camera *camera;
    AVCodecContext *decoder;
    struct SwsContext *scaler;
    struct scaler_input {
        int width, height, format, colorspace, full_range, orientation;
    } scaler_input;
    int64_t due_ns;
    int64_t key_ns;        /* the last key frame */
    bool refreshes;        /* its picture needs the frames before it */
    int orientation;       /* which changes only after a gap */
    uint64_t groups;       /* that the decoder has begun */
    int64_t incomplete_ns; /* with intra refresh, the last picture that lacks the group before the first */
};

static bool scale(struct pictures *self, const AVFrame *picture, AVFrame *out)
{
    const struct scaler_input input = {picture->width,
                                       picture->height,
                                       picture->format,
                                       (int)picture->colorspace,
                                       picture->color_range == AVCOL_RANGE_JPEG,
                                       self->orientation};
    const int shown_width = orientation_swaps_sides(self->orientation) ? input.height : input.width;
    const int width = FFMIN(shown_width, (int)self->camera->options->picture_width);
    out->width = FFMAX(1, (int)av_rescale(input.width, width, shown_width));
    out->height = FFMAX(1, (int)av_rescale(input.height, width, shown_width));
    out->format = AV_PIX_FMT_YUVJ420P;
    if (memcmp(&input, &self->scaler_input, sizeof(input)) != 0) {
        self->scaler_input = input;
        sws_freeContext(self->scaler);
        self->scaler = sws_getContext(input.width, input.height, input.format, out->width, out->height, out->format,
                                      SWS_BICUBIC, NULL, NULL, NULL);
        if (self->scaler != NULL) /* JPEG always has the colors of BT.601, in the full range */
            (void)sws_setColorspaceDetails(self->scaler, sws_getCoefficients(input.colorspace), input.full_range,
                                           sws_getCoefficients(SWS_CS_ITU601), 1, 0, UNCHANGED, UNCHANGED);
    }
    return self->scaler != NULL && av_frame_get_buffer(out, 0) >= 0 &&
           sws_scale(self->scaler, (const uint8_t *const *)picture->data, picture->linesize, 0, input.height, out->data,
                     out->linesize) > 0;
}

/* NULL if that fails. */
static struct buf *encode(AVFrame *picture)
{
    AVCodecContext *encoder = cli_must(avcodec_alloc_context3(avcodec_find_encoder(AV_CODEC_ID_MJPEG)));
    AVPacket *packet = cli_must(av_packet_alloc());
    encoder->width = picture->width;
    encoder->height = picture->height;
    encoder->pix_fmt = picture->format;
    encoder->color_range = AVCOL_RANGE_JPEG;
    encoder->time_base = encoder->sample_aspect_ratio = (AVRational){1, 1};
    encoder->flags |= AV_CODEC_FLAG_QSCALE;
    picture->quality = JPEG_QUANTIZER * FF_QP2LAMBDA;
    const bool encoded = avcodec_open2(encoder, NULL, NULL) >= 0 && avcodec_send_frame(encoder, picture) >= 0 &&
                         avcodec_receive_packet(encoder, packet) >= 0;
    struct buf *jpeg = encoded ? buf_dup(packet->data, (uint32_t)packet->size) : NULL;
    av_packet_free(&packet);
    avcodec_free_context(&encoder);
    return jpeg;
}

static void store_picture(struct pictures *self, const AVFrame *picture)
{
    struct camera *camera = self->camera;
    AVFrame *scaled = cli_must(av_frame_alloc());
    const bool is_scaled = scale(self, picture, scaled);
    if (is_scaled)
        orientation_apply(&scaled, self->orientation);
    const struct frame jpeg = {
        .data = is_scaled ? encode(scaled) : NULL, .format.codec = AV_CODEC_ID_MJPEG, .time_ns = picture->pts};
    if (jpeg.data != NULL)
        (void)store_put_picture(camera, &jpeg);
    else
        camera_refused(camera, camera->stored_pictures == 0, camera->options->pictures,
                       "cannot convert a frame to JPEG");
    buf_unref(jpeg.data);
    av_frame_free(&scaled);
}

static bool is_due(const struct pictures *self, int64_t time_ns)
{
    return time_ns + (int64_t)EARLY_NS >= self->due_ns;
}

static void receive(struct pictures *self)
{
    const double rate = self->camera->options->picture_rate;
    const int64_t period_ns = rate > 0 ? (int64_t)(NS_PER_S / rate) : 0;
    AVFrame *picture = cli_must(av_frame_alloc());
    while (avcodec_receive_frame(self->decoder, picture) >= 0) {
        const bool wanted = picture->pts > self->incomplete_ns && (rate > 0 || picture->pts == self->key_ns);
        if (wanted && is_due(self, picture->pts) && picture->decode_error_flags == 0 && !self->camera->standing_by) {
            self->due_ns = (picture->pts - self->due_ns < period_ns ? self->due_ns : picture->pts) + period_ns;
            store_picture(self, picture);
        }
        self->camera->pictured_ns = picture->pts; /* the decoder delivers them in display order */
    }
    av_frame_free(&picture);
}

static void drain(struct pictures *self)
{
    if (self->decoder != NULL && avcodec_send_packet(self->decoder, NULL) >= 0)
        receive(self);
    avcodec_free_context(&self->decoder);
}

static void decode(struct pictures *self, const struct frame *frame)
{
    if (frame->gap != NULL) {
        drain(self);
        self->due_ns = self->incomplete_ns = 0;
    }
    if (frame->key) {
        self->groups = self->decoder != NULL ? self->groups + 1 : 1;
        self->key_ns = frame->time_ns;
        self->refreshes = frame->refreshing;
        self->orientation = frame->format.orientation;
    }
    if (frame->refreshing && self->groups == 1)
        self->incomplete_ns = FFMAX(self->incomplete_ns, frame->time_ns);
    const bool only_keys = self->camera->options->picture_rate == 0 && !self->refreshes;
    if ((only_keys && !frame->key) || (frame->format.codec == AV_CODEC_ID_MJPEG && !is_due(self, frame->time_ns))) {
        self->camera->pictured_ns = frame->time_ns; /* the decoder is empty, and the next key frame is later */
        return;
    }
    if (self->decoder == NULL)
        self->decoder = decoder_create(frame->format.codec);
    if (decoder_send(self->decoder, frame) < 0) {
        LOG_WARN_ONCE(CAMERA_LOG, "%s: a frame does not decode; waiting for a key frame",
                      self->camera->options->pictures);
        self->camera->pictures.gap = "corrupt";
    }
    receive(self);
    if (only_keys)
        drain(self);
}

void *pictures_run(void *camera)
{
    struct pictures self = {.camera = camera};
    for (struct frame frame; backlog_pop(&self.camera->pictures, true, &frame); buf_unref(frame.data))
        if (!self.camera->abandoning)
            decode(&self, &frame);
    drain(&self);
    sws_freeContext(self.scaler);
    return NULL;
}
