/* One connection to a camera, or one pass over a file, through libavformat. For one thread. */
#ifndef VIDEO_INPUT_H
#define VIDEO_INPUT_H

#include <libavformat/avformat.h>

#include "cli/video/options.h"

#define INPUT_ERROR_BYTES 512

enum input_result {
    INPUT_OK,
    INPUT_END,         /* of a file */
    INPUT_UNAVAILABLE, /* a retry may help */
    INPUT_REFUSED,     /* the user has to change something */
};

/* Start with zeros and the first two members. */
struct input {
    const struct camera_options *options;
    const atomic_bool *stopping;
    AVFormatContext *format;
    AVStream *stream;
    uint64_t deadline_ns;
    bool closing, frozen;
    bool lost;                     /* data is missing before the last packet; the caller resets it */
    char error[INPUT_ERROR_BYTES]; /* contains nothing of the address */
};

/* Once for the process. It also silences FFmpeg, whose messages can contain passwords. */
void input_setup(void);
/* Appends the URL to open, with its password. */
enum input_result input_url(struct input *self, struct bytes *out);
/* Call input_close also after a failure. */
enum input_result input_open(struct input *self);
/* The next video packet. Over RTSP it may be part of a frame. */
enum input_result input_read(struct input *self, AVPacket *out);
/* Restarts the time after which the stream counts as frozen. */
void input_extend_deadline(struct input *self);
/* Sets the error, and returns INPUT_REFUSED. */
enum input_result input_refuse(struct input *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
void input_close(struct input *self);

#endif
