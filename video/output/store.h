/* A camera's requests to the gateway, which outlast an outage. Any thread. */
#ifndef VIDEO_STORE_H
#define VIDEO_STORE_H

#include "video/camera.h"

/* The latest version of the camera's key, as far as the bridge knows. All zero: unknown. */
struct expectation {
    bool absent;
    char etag[64];
};

/* The end of the key's recording. All zero if it has no frames, or if the token may only write. */
struct recording_end {
    int64_t latest_ns;  /* the highest event time of the last frames */
    int64_t resumed_ns; /* of the last key frame after a gap, if it is among them */
    /* The last version, if it is a frame. */
    int64_t time_ns, size;
    struct frame_group group;
};

struct recording_end store_recording_end(struct camera *camera);
/* The version of the key's frame with this time and size; 0: there is none, or it cannot be read. */
int64_t store_find_frame(struct camera *camera, int64_t time_ns, int64_t size);
void store_expect_latest(struct camera *camera, const atomic_bool *interrupt, struct expectation *out);
/* These write one version exactly once, and count it. False: it was refused, or the camera has given up. */
bool store_put_picture(struct camera *camera, const struct frame *picture);
/* Also refuses the frame if another writer keeps changing the key, because mixed streams cannot be decoded. */
bool store_put_frame(struct camera *camera, const struct frame *frame, json_t *labels, struct expectation *expected);
/* Writes several frames to the camera's key in one request. Returns how many are stored, or -1 if that is unknown. It
 * does not report a refusal. */
ssize_t store_put_many(struct camera *camera, const struct frame *frames, json_t *const *labels, size_t count);

#endif
