/* How to turn a decoded picture upright. An orientation is one of Exif's numbers from 1 to 8; 0 means 1. */
#ifndef VIDEO_ORIENTATION_H
#define VIDEO_ORIENTATION_H

#include <libavformat/avformat.h>
#include <stdbool.h>

#include "core/base/memory/buf.h"

#define ORIENTATION_MAX 8

/* The one that is nearest to the stream's display matrix. */
int orientation_of_stream(const AVStream *stream);
/* Gives a stream whose size is set its display matrix. */
void orientation_set(AVStream *stream, int orientation);
bool orientation_swaps_sides(int orientation);
/* Replaces a picture in 8-bit planar 4:2:0 with the upright one. */
void orientation_apply(AVFrame **picture, int orientation);
/* Replaces a JPEG with one that has the orientation in an Exif segment, which image readers obey. */
void orientation_tag_jpeg(struct buf **jpeg, int orientation);

#endif
