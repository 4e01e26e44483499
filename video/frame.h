/* An encoded frame, and the codecs that Sluice stores. */
#ifndef VIDEO_FRAME_H
#define VIDEO_FRAME_H

#include <libavcodec/avcodec.h>
#include <stdbool.h>

#include "core/base/memory/buf.h"

struct video_format {
    enum AVCodecID codec;
    int width, height;
    int reorder;     /* how many frames can precede a frame in decode order and follow it in display order */
    int orientation; /* how to turn the decoded picture, as in Exif; 0 or 1: it is upright */
};

struct frame {
    struct buf *data;
    struct video_format format;
    int64_t time_ns;
    const char *gap; /* static: why the frame before it is missing; NULL if it is not */
    bool key;
    bool refreshing; /* intra refresh: its picture also needs the previous group */
};

/* A key frame and the frames after it. */
struct frame_group {
    int64_t time_ns;
    uint64_t count; /* so far */
};

/* NULL, or AV_CODEC_ID_NONE, for a codec that Sluice does not store. */
const char *codec_content_type(enum AVCodecID codec);
enum AVCodecID codec_of_content_type(const char *type);
/* A decoder with one thread. Exits if FFmpeg was built without it. */
AVCodecContext *decoder_create(enum AVCodecID codec);
int decoder_send(AVCodecContext *decoder, const struct frame *frame);
/* Completes the format of a key frame from its data. False: it is not a valid frame. */
bool frame_probe(struct frame *self);

#endif
