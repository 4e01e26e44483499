/* A camera's progress as a source of pools: the event time up to which its frames and pictures are stored. For the
 * recorder's thread. */
#ifndef VIDEO_PROGRESS_H
#define VIDEO_PROGRESS_H

#include "cli/common/service/reporter.h"
#include "video/camera.h"

#define PROGRESS_REORDER_MAX 16 /* of H.264 and H.265 */

struct progress {
    struct camera *camera;
    struct reporter reporter;
    int64_t latest_ns[PROGRESS_REORDER_MAX + 1]; /* the highest times that are stored, in descending order */
    int64_t anchor_ns;                           /* the highest time before latest_ns[0] was stored */
    int reorder;
    uint64_t due_ns; /* monotonic */
};

void progress_init(struct progress *self, struct camera *camera);
/* Call it for each stored frame, in decode order. */
void progress_add(struct progress *self, const struct frame *frame);
void progress_report(struct progress *self);

#endif
