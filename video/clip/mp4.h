/* Writes groups of frames to an MP4 file, which gets its name only when it is complete. */
#ifndef VIDEO_MP4_H
#define VIDEO_MP4_H

#include <libavformat/avformat.h>

#include "cli/common/cli.h"
#include "video/bitstream.h"
#include "video/frame.h"

/* Start with zeros and the first three members. */
struct mp4 {
    const struct cli_common *common;
    const char *path;
    /* Apple's players need H.265 with the sample entry hvc1, which allows no change of the parameter sets. If they do
     * change, a write sets this and fails without a complaint. The caller then starts again with it set. */
    bool sets_change;
    struct parameter_sets sets;
    int orientation;
    struct bytes temporary;
    AVFormatContext *muxer;
    int64_t first_ns, last_ns;        /* event times; the caller may set the first, to hide earlier frames */
    int64_t origin_ns;                /* the event time of timestamp 0 */
    int64_t last_dts, duration, lead; /* in ticks; decode times are `lead` ahead */
    size_t frames;
};

/* These return false after a complaint. */

/* The frames are in decode order, and the first is a key frame. */
bool mp4_write_group(struct mp4 *self, struct frame *frames, size_t count);
bool mp4_finish(struct mp4 *self);
/* Deletes a file that is not finished. */
void mp4_deinit(struct mp4 *self);

#endif
