/* One pass over a video file, whose frames get event times that rise in display order and span its duration. */
#ifndef VIDEO_FILES_FILE_H
#define VIDEO_FILES_FILE_H

#include "video/camera.h"
#include "video/framer.h"

#define FILE_RUN_MAX 64

struct file_frame {
    struct frame frame;
    int64_t pts, dts; /* nanoseconds, or CAPTURE_UNKNOWN */
    int position;     /* in display order, according to the bitstream */
    bool bidirectional, hidden;
};

struct file {
    struct camera_options options; /* with this file as the source */
    struct input input;
    struct framer framer;
    int64_t start_ns;    /* the caller's: the event time at which playback begins */
    bool continues;      /* the previous file */
    int64_t latest_ns;   /* the highest event time so far, which the caller may initialize */
    int64_t interval_ns; /* between recent frames */
    int orientation;
    /* A run is a frame and the B-frames that follow it, but are shown before it. One more frame is read ahead. */
    struct file_frame run[FILE_RUN_MAX + 1];
    int next, timed, count;                    /* next <= timed <= count */
    enum input_result result;                  /* of the last read */
    int64_t elapsed_ns, offset_ns, last_stamp; /* a stamp plus the offset is the time since the first frame */
    int64_t count_shown, stamp_shown;          /* frames so far, and up to the last stamp */
    bool started, has_pts;
};

/* Call file_close also after a failure. Errors are in `input`. */
enum input_result file_open(struct file *self, struct camera *camera, const char *path);
/* Reads a raw stream once more to find out; 0 if that is a pipe. */
int64_t file_duration_ns(const struct file *self);
/* The creation time in the metadata, or 0. */
int64_t file_created_ns(const struct file *self);
/* Lets the first frames refer to those of a file that was read to its end, if the streams fit together. */
void file_continue(struct file *self, struct file *previous);
/* The next frame in decode order. The caller owns its data. */
enum input_result file_next(struct file *self, struct frame *out);
void file_close(struct file *self);

#endif
