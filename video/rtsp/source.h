/* An RTSP camera as an input: the session's packets are checked for loss, and then go to FFmpeg's depacketizers. */
#ifndef VIDEO_RTSP_SOURCE_H
#define VIDEO_RTSP_SOURCE_H

#include "video/input.h"

/* The name of an input option that only FFmpeg's client has, or NULL. */
const char *rtsp_source_unknown_option(const struct input *input);
/* Sets the input's `format` and `rtsp`. INPUT_UNSUPPORTED: the camera has a dialect that this client lacks. */
enum input_result rtsp_source_open(struct input *input, const char *url);
/* Like av_read_frame. */
int rtsp_source_read(struct input *input, AVPacket *out);
/* Whether any packet has arrived, even one that is not of the video. */
bool rtsp_source_has_packets(const struct input *input);
/* Some cameras agree to a transport, and then send no video over it. */
bool rtsp_source_is_silent_over_tcp(const struct input *input);
/* Also after a failure. */
void rtsp_source_close(struct input *input);

#endif
