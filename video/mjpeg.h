/* MJPEG over HTTP as an input. Cameras get the boundaries and lengths of multipart wrong in many ways, so it ignores
 * them and looks for the pictures themselves. Both functions return FFmpeg's error codes. */
#ifndef VIDEO_MJPEG_H
#define VIDEO_MJPEG_H

#include "video/input.h"

/* Completes the input's `format`, and removes the settings that it has used. */
int mjpeg_open(struct input *input, const char *url, AVDictionary **settings);
int mjpeg_read(struct input *input, AVPacket *out);

#endif
