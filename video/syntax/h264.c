/* frame_num counts reference frames, so a gap in it is a loss. Section numbers are those of ITU-T H.264. */
#include <string.h>
#include <sys/param.h>

#include "video/syntax/headers.h"

#define GAP_WEIGHT    8 /* gaps that are further apart than this many frames never add up */
#define GAP_HABIT     32
#define GAP_SCORE_MAX 64

enum { NON_IDR = 1, IDR = 5, SEI = 6, SPS = 7, PPS = 8 };
enum { SLICE_P, SLICE_B, SLICE_I, SLICE_SP, SLICE_SI, SLICE_TYPES };
enum { END_OF_MODIFICATIONS = 3, MARK_LONG_TERM = 3, MARK_RESET = 5, MARK_MAX = 6 };

static void skip_scaling_lists(struct bits *bits, unsigned count)
{
    for (unsigned list = 0; list < count; list++)
        if (bits_flag(bits))
            for (int i = 0, scale = 8; i < (list < 6 ? 16 : 64) && scale != 0; i++)
                scale = (scale + bits_signed(bits)) & 0xff;
}

/* 7.3.2.1.1 */
static void read_sps(struct h264_stream *self, struct bits *bits)
{
    static const uint8_t high_profiles[] = {44, 83, 86, 100, 110, 118, 122, 128, 134, 135, 138, 139, 244};
    const unsigned profile = bits_read(bits, 24) >> 16, id = bits_number(bits, 31);
    struct h264_sps sps = {.has_chroma = true};
    if (memchr(high_profiles, (int)profile, sizeof(high_profiles)) != NULL) {
        const unsigned chroma = bits_number(bits, 3);
        sps.separate_planes = chroma == 3 && bits_flag(bits);
        sps.has_chroma = chroma != 0 && !sps.separate_planes;
        bits_skip_numbers(bits, 2); /* bit depths */
        (void)bits_flag(bits);
        if (bits_flag(bits))
            skip_scaling_lists(bits, chroma == 3 ? 12 : 8);
    }
    sps.frame_num_bits = bits_number(bits, 12) + 4;
    sps.order_type = bits_number(bits, 2);
    if (sps.order_type == 0)
        sps.order_bits = bits_number(bits, 12) + 4;
    if (sps.order_type == 1) {
        sps.zero_deltas = bits_flag(bits);
        bits_skip_numbers(bits, 2);
        bits_skip_numbers(bits, bits_number(bits, 255));
    }
    bits_skip_numbers(bits, 1); /* max_num_ref_frames */
    sps.allows_gaps = bits_flag(bits);
    bits_skip_numbers(bits, 2); /* the size */
    sps.frames_only = bits_flag(bits);
    self->sps[id] = bits->failed ? (struct h264_sps){0} : sps;
}

/* 7.3.2.2 */
static void read_pps(struct h264_stream *self, struct bits *bits)
{
    struct h264_pps *pps = &self->pps[bits_number(bits, 255)];
    pps->sps = bits_number(bits, 31);
    (void)bits_flag(bits); /* CABAC */
    pps->has_bottom_order = bits_flag(bits);
    (void)bits_number(bits, 0); /* FFmpeg cannot decode slice groups either */
    pps->references[0] = bits_number(bits, 31) + 1;
    pps->references[1] = bits_number(bits, 31) + 1;
    pps->weights_p = bits_flag(bits);
    pps->weights_b = bits_read(bits, 2) == 1;
    bits_skip_numbers(bits, 3); /* quantizers */
    (void)bits_read(bits, 2);
    pps->has_redundancy = bits_flag(bits);
    pps->valid = !bits->failed;
}

/* 7.3.3, from direct_spatial_mv_pred_flag to pred_weight_table */
static void skip_prediction(struct bits *bits, const struct h264_sps *sps, const struct h264_pps *pps, bool two_lists)
{
    (void)bits_read(bits, two_lists);
    const bool overrides = bits_flag(bits);
    unsigned references = 0;
    for (int list = 0; list <= two_lists; list++)
        references += overrides ? bits_number(bits, 31) + 1 : pps->references[list];
    for (int list = 0; list <= two_lists; list++)
        if (bits_flag(bits))
            while (bits_number(bits, END_OF_MODIFICATIONS) != END_OF_MODIFICATIONS && !bits->failed)
                bits_skip_numbers(bits, 1);
    if (!(two_lists ? pps->weights_b : pps->weights_p))
        return;
    bits_skip_numbers(bits, 1U + sps->has_chroma);
    for (; references > 0; references--) {
        bits_skip_numbers(bits, bits_flag(bits) ? 2 : 0);
        bits_skip_numbers(bits, sps->has_chroma && bits_flag(bits) ? 4 : 0);
    }
}

/* Reads the rest of a non-IDR reference slice's header, which can restart frame_num (7.3.3.3). */
static bool resets_numbers(struct bits *bits, const struct h264_sps *sps, const struct h264_pps *pps, unsigned type,
                           bool is_field)
{
    (void)bits_read(bits, is_field + sps->order_bits);
    if (sps->order_type == 0 || (sps->order_type == 1 && !sps->zero_deltas))
        bits_skip_numbers(bits, sps->order_type + (pps->has_bottom_order && !is_field));
    bits_skip_numbers(bits, pps->has_redundancy);
    if (type != SLICE_I && type != SLICE_SI)
        skip_prediction(bits, sps, pps, type == SLICE_B);
    if (!bits_flag(bits))
        return false;
    unsigned operation;
    while ((operation = bits_number(bits, MARK_MAX)) != 0 && operation != MARK_RESET)
        bits_skip_numbers(bits, operation == MARK_LONG_TERM ? 2 : 1);
    return operation == MARK_RESET;
}

/* 7.4.3 */
static bool has_gap(struct h264_stream *self, const struct h264_sps *sps, const struct unit_header *slice)
{
    const unsigned step = (slice->number - self->previous) % slice->modulus, next = self->previous + 1;
    /* Some cameras count in fewer bits than they declare. */
    const bool wraps_early = slice->number == 0 && next >= 256 && powerof2(next);
    const bool gap = step != 1 && !(step == 0 && slice->is_field) && !wraps_early;
    /* Many cameras allow gaps and have none. A stream without its upper temporal layers has them all the time, and so
     * does a camera that does not count. */
    self->gap_score = gap ? MIN(self->gap_score + GAP_WEIGHT, GAP_SCORE_MAX) : self->gap_score - (self->gap_score > 0);
    return gap && !((sps->allows_gaps || step == 0) && self->gap_score > GAP_HABIT);
}

static struct unit_header read_slice(struct h264_stream *self, struct bits *bits, bool is_idr, bool is_reference)
{
    struct unit_header slice = {UNIT_SLICE, .address = bits_number(bits, UINT32_MAX), .is_disposable = !is_reference};
    const unsigned type = bits_number(bits, 2 * SLICE_TYPES - 1) % SLICE_TYPES;
    const struct h264_pps *pps = &self->pps[bits_number(bits, 255)];
    const struct h264_sps *sps = &self->sps[pps->sps];
    slice.number = bits_read(bits, sps->frame_num_bits);
    slice.is_field = !sps->frames_only && bits_flag(bits);
    if (bits->failed || !pps->valid || sps->frame_num_bits == 0 || sps->separate_planes)
        return slice;
    slice.modulus = 1U << sps->frame_num_bits;
    if (slice.address != 0)
        return slice;
    slice.lacks_reference = !is_idr && self->started && has_gap(self, sps, &slice);
    self->started = true;
    self->previous = (slice.number - !is_reference) % slice.modulus;
    if (is_reference && !is_idr && resets_numbers(bits, sps, pps, type, slice.is_field))
        self->previous = 0;
    return slice;
}

struct unit_header h264_read_unit(struct h264_stream *self, struct bits *bits)
{
    const unsigned priority = bits_read(bits, 3), type = bits_read(bits, 5);
    if (type == NON_IDR || type == IDR)
        return read_slice(self, bits, type == IDR, priority != 0);
    if (type == SPS)
        read_sps(self, bits);
    if (type == PPS)
        read_pps(self, bits);
    return (struct unit_header){.kind = type == SEI ? UNIT_SEI : UNIT_OTHER};
}
