/* Tells from the headers of H.264 or H.265 frames whether something is missing, and where decoding can start. It finds
 * losses that happened before the packets were numbered. No I/O, and no decoder. */
#ifndef VIDEO_SYNTAX_CONTINUITY_H
#define VIDEO_SYNTAX_CONTINUITY_H

#include "core/base/memory/buf.h"
#include "video/syntax/headers.h"

#define CONTINUITY_NO_TIME INT64_MIN

/* Start with zeros and `is_h265`. */
struct continuity {
    bool is_h265;
    struct h264_stream h264;
    struct h265_stream h265;
    struct slice_layout {
        unsigned hash, slices; /* the hash is of their addresses */
        unsigned repeats, misses;
    } layouts[2]; /* of other frames, and of key frames */
    bool layout_varies;

    int64_t index, group_frames; /* frames since the last key frame, and in the last group without a loss */
    int64_t latest_pts, step;    /* of the frame that is shown last */
    int64_t interval, reordered_frames;
    int latest_order;
    int pause_score; /* rises with each pause that may be no loss, and falls with each frame */
    bool counts_group, reorders;

    unsigned number; /* of the last frame */
    enum {
        REFRESH_NONE,
        REFRESH_DUE,     /* the next reference frame starts a group */
        REFRESH_AWAITED, /* the group has started before its recovery point */
        REFRESH_RUNNING,
        REFRESH_ENDING, /* only B-frames can still be incomplete */
    } refresh;
    bool recovered_at_zero; /* the last recovery point had that number */
    int64_t refresh_left;   /* in the frames' numbers */
    int recovered_order;    /* of the first complete picture */
};

struct continuity_frame {
    struct slice data; /* in Annex B */
    int64_t pts;       /* nanoseconds, or CONTINUITY_NO_TIME for a file, where only the headers count */
    int order;         /* its picture order count */
    bool key;          /* it decodes by itself */
    bool after_loss;
};

struct continuity_verdict {
    bool incomplete; /* the frame lacks slices */
    bool after_loss; /* a frame that it may refer to is missing */
    bool key;        /* also for the start of an intra refresh */
    bool refreshing; /* its picture is incomplete if decoding starts at the last key frame */
};

/* For parameter sets that come outside of frames. */
void continuity_read_sets(struct continuity *self, struct slice data);
/* Takes frames in decode order. */
struct continuity_verdict continuity_next(struct continuity *self, const struct continuity_frame *frame);
void continuity_deinit(struct continuity *self);

#endif
