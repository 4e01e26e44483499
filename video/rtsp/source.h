/* An RTSP camera as an input: the session's packets are checked for loss, and then go to FFmpeg's depacketizers. */
#ifndef VIDEO_RTSP_SOURCE_H
#define VIDEO_RTSP_SOURCE_H

#include "video/input.h"

/* Sets the input's `format` and `rtsp`. INPUT_UNSUPPORTED: FFmpeg's own RTSP client may succeed. */
enum input_result rtsp_source_open(struct input *input, const char *url);
/* Like av_read_frame. */
int rtsp_source_read(struct input *input, AVPacket *out);
/* Also after a failure. */
void rtsp_source_close(struct input *input);

#endif
