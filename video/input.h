/* One connection to a camera, or one pass over a file, through libavformat. For one thread. */
#ifndef VIDEO_INPUT_H
#define VIDEO_INPUT_H

#include <libavformat/avformat.h>

#include "cli/video/options.h"
#include "video/syntax/jpeg.h"

#define INPUT_ERROR_BYTES     512
#define INPUT_FRAME_BYTES_MAX (60u << 20)
#define INPUT_TRUST_ADVICE                                                                                             \
    "to trust a self-signed certificate, save it as FILE and add --input-options ca_file=FILE,verifyhost=ITS-NAME"

enum input_result {
    INPUT_OK,
    INPUT_END,         /* of a file */
    INPUT_UNAVAILABLE, /* a retry may help */
    INPUT_REFUSED,     /* the user has to change something */
    INPUT_UNSUPPORTED, /* only within input_open: another way may work */
};

/* Start with zeros and the first two members, and for RTSP the third. */
struct input {
    const struct camera_options *options;
    const atomic_bool *stopping;
    struct rtsp_choice *choice; /* lasts from one connection to the next */
    AVDictionary *settings;     /* from --input-options */
    bool verifies;              /* the camera's certificate must be trusted */
    struct rtsp_source *rtsp;   /* NULL also with FFmpeg's RTSP client */
    struct jpeg_scanner jpeg;   /* for HTTP */
    AVFormatContext *format;
    AVStream *stream;
    int64_t arrival_ns; /* of the last packet */
    uint64_t opened_ns, deadline_ns;
    bool closing, frozen;
    bool unreachable, unauthorized; /* why it did not open */
    bool has_key_frame;             /* the framer reports this and the losses */
    uint64_t losses;
    bool skipped;                  /* FFmpeg has discarded a packet that is not part of the video */
    bool lost;                     /* data is missing before the last packet; the caller resets it */
    char error[INPUT_ERROR_BYTES]; /* contains nothing of the address */
};

/* Once for the process. FFmpeg's messages, which can contain passwords, then go only to a diagnosis. */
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

/* For the sources in mjpeg.c and rtsp/. */

/* Sets the error from FFmpeg's error code. */
enum input_result input_explain(struct input *self, int code);
const char *input_setting(const struct input *self, const char *name, const char *otherwise);
int input_is_interrupted(void *input);
void input_create_format(struct input *self);
/* `defaults` are FFmpeg's options, as NAME=VALUE,... */
enum input_result input_open_as(struct input *self, const char *url, const char *demuxer, const char *defaults);

#endif
