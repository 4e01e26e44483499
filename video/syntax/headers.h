/* Reads parameter sets and slice headers as far as they tell which frames a frame refers to. */
#ifndef VIDEO_SYNTAX_HEADERS_H
#define VIDEO_SYNTAX_HEADERS_H

#include "video/syntax/bits.h"

#define H265_REFERENCES_MAX 32
#define H265_SETS_MAX       64

struct unit_header {
    enum { UNIT_OTHER, UNIT_SEI, UNIT_SLICE } kind;
    /* The rest is for slices. A header that cannot be read has no modulus, and counts as complete. */
    unsigned address;             /* 0 for the first slice of a picture */
    unsigned number, modulus;     /* frame_num in H.264, and the picture order count in H.265 */
    bool is_field, is_disposable; /* only in H.264; no frame refers to a disposable one */
    bool lacks_reference;
};

/* Start with zeros. */
struct h264_stream {
    struct h264_sps {
        unsigned frame_num_bits, order_type, order_bits;
        bool separate_planes, has_chroma, zero_deltas, allows_gaps, frames_only;
    } sps[32];
    struct h264_pps {
        unsigned sps, references[2];
        bool valid, has_bottom_order, weights_p, weights_b, has_redundancy;
    } pps[256];
    unsigned previous;  /* PrevRefFrameNum */
    unsigned gap_score; /* rises with each gap in frame_num, and falls with each frame */
    bool started;
};

struct h265_references {
    unsigned count;
    struct h265_reference {
        int offset; /* in the picture order count */
        bool used;  /* by this picture, and not only by later ones */
    } items[H265_REFERENCES_MAX];
};

/* Start with zeros. */
struct h265_stream {
    struct h265_sps {
        unsigned order_bits, address_bits, set_count;
        bool separate_planes, has_long_term;
        struct h265_references sets[H265_SETS_MAX], long_term;
    } * sps[16];
    struct h265_pps {
        unsigned sps, extra_bits;
        bool valid, has_dependent_slices, has_output_flag;
    } pps[64];
    unsigned kept[H265_REFERENCES_MAX + 1], kept_count; /* the pictures that a decoder has now */
    uint64_t since_idr;                                 /* pictures */
    bool skips_leading;                                 /* their references preceded a gap */
};

/* Both take all NAL units in decode order. For an SEI, `bits` is left at its first message. */
struct unit_header h264_read_unit(struct h264_stream *self, struct bits *bits);
struct unit_header h265_read_unit(struct h265_stream *self, struct bits *bits);
void h265_stream_deinit(struct h265_stream *self);

#endif
