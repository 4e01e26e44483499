/* Makes frames in the stored format from an input's packets: Annex B, with parameter sets in every key frame. */
#ifndef VIDEO_FRAMER_H
#define VIDEO_FRAMER_H

#include <libavcodec/bsf.h>

#include "video/bitstream.h"
#include "video/capture_clock.h"
#include "video/frame.h"
#include "video/input.h"
#include "video/syntax/continuity.h"

struct framer {
    struct input *input;
    AVPacket *packet;
    int consumed; /* bytes of the packet */
    AVBSFContext *to_annex_b;
    AVCodecParserContext *parser; /* NULL for MJPEG, like the filter */
    AVCodecContext *parser_codec;
    struct parameter_sets sets;
    struct continuity continuity;
    struct video_format format;
    struct capture_sample packet_times, frame_times;
    int64_t misordered;
    int64_t last_pts;
    int last_position;      /* of the last frame, in display order */
    size_t pending_bytes;   /* in the parser */
    bool splits;            /* packets are parts of frames */
    int suspect;            /* how many of the next frames may be incomplete */
    bool has_key, has_loss; /* a key frame since the last loss; any loss so far */
    bool has_invalid_key;
    bool lost; /* since the last frame */
};

/* Takes an open input. Call framer_deinit also after a failure. */
enum input_result framer_init(struct framer *self, struct input *input);
/* Before the first frame: takes over the state of a stream that this one continues. False: their formats differ. */
bool framer_continue(struct framer *self, struct framer *previous);
/* The next frame in decode order, still without its event time. The caller owns its data. For a file,
 * `packet` and `parser` then describe that frame. */
enum input_result framer_next(struct framer *self, struct frame *out, struct capture_sample *out_times);
void framer_deinit(struct framer *self);

#endif
