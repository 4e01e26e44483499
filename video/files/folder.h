/* The recordings in a folder and its subfolders, in order. */
#ifndef VIDEO_FILES_FOLDER_H
#define VIDEO_FILES_FOLDER_H

#include "video/camera.h"
#include "video/files/name_time.h"

/* Some recorders repeat the end of a file in the next one. */
#define FOLDER_OVERLAP_NS_MAX ((int64_t)(5 * NS_PER_S))

struct recording {
    char *path;
    time_t modified;
    struct name_time start; /* zeros: it follows the previous one, or is unreadable */
    int64_t duration_ns;
};

struct folder {
    struct recording *recordings;
    size_t count;
};

/* Lists the camera's source. With `dated` it sorts by the starts, which it checks, and otherwise by name. False: it has
 * reported an error. Call folder_deinit also then. */
bool folder_init(struct folder *self, struct camera *camera, bool dated);
void folder_deinit(struct folder *self);

#endif
