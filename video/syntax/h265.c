/* Each picture lists the pictures that it and later ones refer to. Section numbers are those of ITU-T H.265. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "video/syntax/headers.h"

#define PROFILE_BITS 88
#define LEVEL_BITS   8
#define OFFSET_MAX   32767
#define PIXELS_MAX   65535

enum { RASL_N = 8, RASL_R = 9, BLA_W_LP = 16, IDR_W_RADL = 19, IDR_N_LP = 20, CRA = 21, SPS = 33, PPS = 34, SEI = 39 };

static unsigned bits_for(unsigned count)
{
    return count > 1 ? 32 - (unsigned)__builtin_clz(count - 1) : 0;
}

static unsigned read_index(struct bits *bits, unsigned count)
{
    const unsigned index = bits_read(bits, bits_for(count));
    bits->failed |= index >= count;
    return bits->failed ? 0 : index;
}

static void add(struct h265_references *set, struct bits *bits, int offset, bool used)
{
    bits->failed |= set->count == H265_REFERENCES_MAX;
    if (!bits->failed)
        set->items[set->count++] = (struct h265_reference){offset, used};
}

/* Earlier pictures come first, and in each direction the nearest. */
static int compare_references(const void *left, const void *right)
{
    const int a = ((const struct h265_reference *)left)->offset, b = ((const struct h265_reference *)right)->offset;
    return a < 0 && b < 0 ? b - a : a - b;
}

/* 7.3.7 and 7.4.8 */
static struct h265_references read_set(struct bits *bits, const struct h265_sps *sps, unsigned index)
{
    struct h265_references set = {0};
    if (index > 0 && bits_flag(bits)) {
        const struct h265_references *base =
            &sps->sets[index - 1 - (index == sps->set_count ? bits_number(bits, index - 1) : 0)];
        const int sign = bits_flag(bits) ? -1 : 1, shift = sign * (int)(bits_number(bits, OFFSET_MAX) + 1);
        for (unsigned i = 0; i <= base->count; i++) {
            const int offset = shift + (i < base->count ? base->items[i].offset : 0);
            const bool used = bits_flag(bits);
            if ((used || bits_flag(bits)) && offset != 0)
                add(&set, bits, offset, used);
        }
        qsort(set.items, set.count, sizeof(set.items[0]), compare_references);
        return set;
    }
    const unsigned earlier = bits_number(bits, 16), later = bits_number(bits, 16);
    for (unsigned i = 0, distance = 0; i < earlier + later; i++) {
        distance = (i == earlier ? 0 : distance) + bits_number(bits, OFFSET_MAX) + 1;
        add(&set, bits, i < earlier ? -(int)distance : (int)distance, bits_flag(bits));
    }
    return set;
}

/* 7.3.3 */
static void skip_profiles(struct bits *bits, unsigned sublayers)
{
    (void)bits_read(bits, PROFILE_BITS + LEVEL_BITS);
    unsigned size = sublayers > 0 ? 2 * (8 - sublayers) : 0;
    for (unsigned i = 0; i < sublayers; i++) {
        size += bits_flag(bits) ? PROFILE_BITS : 0;
        size += bits_flag(bits) ? LEVEL_BITS : 0;
    }
    (void)bits_read(bits, size);
}

/* 7.3.4 */
static void skip_scaling_lists(struct bits *bits)
{
    static const unsigned lists[] = {6, 6, 6, 2}, coefficients[] = {16, 64, 65, 65};
    for (int size = 0; size < 4; size++)
        for (unsigned i = 0; i < lists[size]; i++)
            bits_skip_numbers(bits, bits_flag(bits) ? coefficients[size] : 1);
}

/* 7.3.2.2.1 */
static void read_sps(struct h265_stream *self, struct bits *bits)
{
    const unsigned sublayers = bits_read(bits, 8) >> 1 & 7;
    skip_profiles(bits, sublayers);
    const unsigned id = bits_number(bits, 15);
    free(self->sps[id]);
    struct h265_sps *sps = self->sps[id] = cli_must(calloc(1, sizeof(*sps)));
    sps->separate_planes = bits_number(bits, 3) == 3 && bits_flag(bits);
    const unsigned width = bits_number(bits, PIXELS_MAX), height = bits_number(bits, PIXELS_MAX);
    bits_skip_numbers(bits, bits_flag(bits) ? 6 : 2); /* cropping and bit depths */
    sps->order_bits = bits_number(bits, 12) + 4;
    bits_skip_numbers(bits, bits_flag(bits) ? 3 * (sublayers + 1) : 3); /* buffering */
    const unsigned smallest = 8U << bits_number(bits, 3), block = smallest << bits_number(bits, 3);
    sps->address_bits = bits_for(((width + block - 1) / block) * ((height + block - 1) / block));
    bits_skip_numbers(bits, 4); /* transforms */
    const bool scales = bits_flag(bits);
    if (scales && bits_flag(bits))
        skip_scaling_lists(bits);
    (void)bits_read(bits, 2);
    if (bits_flag(bits)) { /* PCM */
        (void)bits_read(bits, 8);
        bits_skip_numbers(bits, 2);
        (void)bits_flag(bits);
    }
    sps->set_count = bits_number(bits, H265_SETS_MAX);
    for (unsigned i = 0; i < sps->set_count; i++)
        sps->sets[i] = read_set(bits, sps, i);
    sps->has_long_term = bits_flag(bits);
    for (unsigned left = sps->has_long_term ? bits_number(bits, H265_REFERENCES_MAX) : 0; left > 0; left--) {
        const int order = (int)bits_read(bits, sps->order_bits);
        add(&sps->long_term, bits, order, bits_flag(bits));
    }
    if (bits->failed || sps->separate_planes) {
        free(sps);
        self->sps[id] = NULL;
    }
}

/* 7.3.2.3.1 */
static void read_pps(struct h265_stream *self, struct bits *bits)
{
    struct h265_pps *pps = &self->pps[bits_number(bits, 63)];
    pps->sps = bits_number(bits, 15);
    pps->has_dependent_slices = bits_flag(bits);
    pps->has_output_flag = bits_flag(bits);
    pps->extra_bits = bits_read(bits, 3);
    pps->valid = !bits->failed;
}

/* 7.3.6.1, from short_term_ref_pic_set_sps_flag */
static struct h265_references read_references(struct bits *bits, const struct h265_sps *sps, unsigned order)
{
    struct h265_references set =
        bits_flag(bits) ? sps->sets[read_index(bits, sps->set_count)] : read_set(bits, sps, sps->set_count);
    const unsigned listed = sps->long_term.count > 0 ? bits_number(bits, H265_REFERENCES_MAX) : 0;
    const unsigned own = sps->has_long_term ? bits_number(bits, H265_REFERENCES_MAX) : 0;
    for (unsigned i = 0; i < listed + own; i++) {
        struct h265_reference item;
        if (i < listed) {
            item = sps->long_term.items[read_index(bits, sps->long_term.count)];
        } else {
            item.offset = (int)bits_read(bits, sps->order_bits);
            item.used = bits_flag(bits);
        }
        bits_skip_numbers(bits, bits_flag(bits));
        add(&set, bits, item.offset - (int)order, item.used);
    }
    return set;
}

/* 8.3.2. Returns whether a picture is missing. Like a decoder, it then goes on with a substitute. */
static bool apply(struct h265_stream *self, const struct h265_references *set, const struct unit_header *slice)
{
    unsigned kept[H265_REFERENCES_MAX + 1] = {slice->number}, count = 1;
    bool missing = false;
    for (const struct h265_reference *item = set->items; item < set->items + set->count; item++) {
        const unsigned order = (slice->number + (unsigned)item->offset) % slice->modulus;
        bool found = false;
        for (unsigned i = 0; i < self->kept_count; i++)
            found |= self->kept[i] == order;
        /* Some cameras use one list for all pictures, which at first reaches back beyond the key frame. */
        const bool never_existed = slice->number == self->since_idr && (int)slice->number + item->offset < 0;
        missing |= item->used && !found && !never_existed;
        if (found || item->used)
            kept[count++] = order;
    }
    memcpy(self->kept, kept, sizeof(kept));
    self->kept_count = count;
    return missing;
}

static struct unit_header read_slice(struct h265_stream *self, struct bits *bits, unsigned type)
{
    struct unit_header slice = {UNIT_SLICE, .address = !bits_flag(bits)};
    const bool is_key = type >= BLA_W_LP, is_idr = type == IDR_W_RADL || type == IDR_N_LP;
    (void)bits_read(bits, is_key);
    const struct h265_pps *pps = &self->pps[bits_number(bits, 63)];
    const struct h265_sps *sps = self->sps[pps->sps];
    if (!pps->valid || sps == NULL)
        return slice;
    const bool dependent = slice.address != 0 && pps->has_dependent_slices && bits_flag(bits);
    if (slice.address != 0)
        slice.address = bits_read(bits, sps->address_bits);
    struct h265_references set = {0};
    if (dependent) {
        slice.number = self->kept[0];
    } else if (!is_idr) {
        (void)bits_read(bits, pps->extra_bits);
        bits_skip_numbers(bits, 1); /* slice_type */
        (void)bits_read(bits, pps->has_output_flag);
        slice.number = bits_read(bits, sps->order_bits);
        set = read_references(bits, sps, slice.number);
    }
    slice.modulus = bits->failed ? 0 : 1U << sps->order_bits;
    if (bits->failed || slice.address != 0)
        return slice;
    self->since_idr = is_idr ? 0 : self->since_idr + 1;
    const bool repeats = self->kept_count > 0 && self->kept[0] == slice.number, missing = apply(self, &set, &slice);
    /* A key frame of an open group lists the references of its leading frames. */
    if (is_key)
        slice.lacks_reference = self->skips_leading = missing || self->kept_count <= set.count;
    else
        slice.lacks_reference = (missing || repeats) && !(self->skips_leading && (type == RASL_N || type == RASL_R));
    return slice;
}

struct unit_header h265_read_unit(struct h265_stream *self, struct bits *bits)
{
    const unsigned type = bits_read(bits, 7), layer = bits_read(bits, 9) >> 3;
    if (layer != 0 || bits->failed)
        return (struct unit_header){.kind = UNIT_OTHER};
    if (type <= RASL_R || (type >= BLA_W_LP && type <= CRA))
        return read_slice(self, bits, type);
    if (type == SPS)
        read_sps(self, bits);
    if (type == PPS)
        read_pps(self, bits);
    return (struct unit_header){.kind = type == SEI ? UNIT_SEI : UNIT_OTHER};
}

void h265_stream_deinit(struct h265_stream *self)
{
    for (size_t i = 0; i < sizeof(self->sps) / sizeof(self->sps[0]); i++)
        free(self->sps[i]);
}
