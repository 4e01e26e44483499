/* NAL units and parameter sets in Annex B, and JPEG's end marker. */
#ifndef VIDEO_BITSTREAM_H
#define VIDEO_BITSTREAM_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

#define PARAMETER_SET_TYPES 3 /* VPS, SPS and PPS */

/* A stream's latest parameter sets. Start with zeros and `h265`. */
struct parameter_sets {
    bool h265;
    bool changed; /* the SPS; the caller resets it */
    struct bytes units[PARAMETER_SET_TYPES];
};

/* Moves `rest` past its next NAL unit. */
bool annex_b_next(struct slice *rest, struct slice *out_unit);
/* Remembers the sets that precede the first slice. Returns whether all types were there. */
bool parameter_sets_read(struct parameter_sets *self, const uint8_t *data, size_t size);
/* A copy of the frame with the remembered sets. */
struct buf *parameter_sets_insert(const struct parameter_sets *self, const uint8_t *data, size_t size);
bool parameter_sets_include(const struct parameter_sets *self, const struct parameter_sets *others);
void parameter_sets_deinit(struct parameter_sets *self);

bool h264_is_idr(const uint8_t *data, size_t size);
/* Marks an H.265 key frame of an open group (CRA) as a splice point without leading frames (BLA). */
void h265_mark_splice(uint8_t *data, size_t size);
bool jpeg_is_complete(const uint8_t *data, size_t size);

#endif
