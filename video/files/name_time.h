/* The start of a recording, as recorders write it into a file's path. */
#ifndef VIDEO_FILES_NAME_TIME_H
#define VIDEO_FILES_NAME_TIME_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

struct name_time {
    int64_t ns;
    int64_t resolution_ns; /* the true start can be up to this much later */
    bool local;            /* the name has no zone, so the process's applies */
};

/* `modified` decides the hour that occurs twice when daylight saving time ends. False: the path has no time. */
bool name_time_read(const char *path, time_t modified, struct name_time *out);

#endif
