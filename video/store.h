/* A camera's requests to the gateway, which outlast an outage. Any thread. */
#ifndef VIDEO_STORE_H
#define VIDEO_STORE_H

#include "video/camera.h"

/* The latest version of the camera's key, as far as the bridge knows. All zero: unknown. */
struct expectation {
    bool absent;
    char etag[64];
};

/* The highest event time of the key's last frames; 0 if it has none, or if the token may only write. */
int64_t store_latest_time(struct camera *camera);
void store_expect_latest(struct camera *camera, const atomic_bool *interrupt, struct expectation *out);
/* These write one version exactly once, and count it. False: it was refused, or the camera has given up. */
bool store_put_picture(struct camera *camera, const struct frame *picture);
/* Also refuses the frame if another writer keeps changing the key, because mixed streams cannot be decoded. */
bool store_put_frame(struct camera *camera, const struct frame *frame, json_t *labels, struct expectation *expected);
/* Writes several frames to the camera's key in one request. Returns how many are stored, or -1 if that is unknown. It
 * does not report a refusal. */
ssize_t store_put_many(struct camera *camera, const struct frame *frames, json_t *const *labels, size_t count);

#endif
