/* The cameras that a bridge records, each with its threads. Only the main thread changes the list. */
#ifndef VIDEO_ROSTER_H
#define VIDEO_ROSTER_H

#include "video/camera.h"

/* From now on, the cameras of `wanted` are recorded. Those whose options are unchanged are left alone; the others store
 * their buffered frames first. `bridge` must stay valid. When all cameras have ended, the process gets SIGTERM. */
void roster_set(const struct cameras_options *bridge, const struct cameras_options *wanted);
/* Any thread: calls `visit` for each camera. */
void roster_visit(void (*visit)(struct camera *camera, void *arg), void *arg);
/* The number of cameras that have not ended. */
size_t roster_running(void);
/* Once that is 0: frees the cameras. False: one of them has failed. */
bool roster_clear(void);

#endif
