/* Finds JPEG pictures in a stream of bytes by their markers (ITU-T T.81, annex B). No I/O. */
#ifndef VIDEO_SYNTAX_JPEG_H
#define VIDEO_SYNTAX_JPEG_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

/* Start with zeros, and append to `data`. */
struct jpeg_scanner {
    struct bytes data;
    size_t start, at; /* of the current picture, and of the next byte to look at */
    size_t skipped;   /* bytes of the segment before `at` */
    bool inside;
    bool lost; /* a picture was truncated; the caller resets it */
};

/* The next complete picture, which is borrowed until `data` changes. False: it needs more data. */
bool jpeg_scan(struct jpeg_scanner *self, struct slice *out);

#endif
