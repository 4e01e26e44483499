/* What the threads of one camera share: one reads, one stores the frames, and one may make pictures. */
#ifndef VIDEO_CAMERA_H
#define VIDEO_CAMERA_H

#include "cli/common/service/heartbeat.h"
#include "cli/common/service/late_log.h"
#include "cli/video/options.h"
#include "core/base/log/repeat.h"
#include "video/diagnosis.h"
#include "video/output/backlog.h"

#define CAMERA_LOG "camera"

struct camera {
    const struct cameras_options *bridge;
    const struct camera_options *options;
    struct backlog frames, pictures;
    struct frame_group group; /* the recorder's; an import can set it before it queues a frame */
    struct diagnosis diagnosis;
    atomic_bool stopping;   /* read no more, but store the backlog */
    atomic_bool abandoning; /* store no more either */
    atomic_bool failed, store_refuses;
    _Atomic uint64_t standing_by; /* another writer has the key */
    _Atomic uint64_t connected, uses_rtcp, disconnects, stored, stored_bytes, stored_pictures, gaps, store_waiting;
    _Atomic uint64_t late_frames;
    _Atomic int64_t pictured_ns; /* all pictures up to this event time are stored */
    struct late_log late;        /* the recorder's */
    atomic_size_t one_of;        /* how many cameras the site has */
    struct {
        uint64_t stored;
        unsigned seconds;
    } idle; /* the main thread's */
    struct camera_progress {
        struct heartbeat heartbeat;
        uint64_t stored, stored_ns; /* the count of frames, and when it last rose */
    } progress;                     /* the heartbeat thread's */
};

/* Reports an error that the user has to correct. It ends the recording of a file, and that of a single camera if
 * `at_start`. */
void camera_refused(struct camera *self, bool at_start, const char *key, const char *error);
/* Appends why no frame is stored. */
void camera_explain_silence(struct camera *self, struct bytes *out);
/* Returns false as soon as `*interrupt` is set. */
bool camera_sleep(const atomic_bool *interrupt, uint64_t duration_ns);

/* The threads. Each takes the camera. The reader closes the backlogs, which ends the other two. */
void *reader_run(void *camera);
void *import_run(void *camera); /* the reader of files */
void *recorder_run(void *camera);
void *pictures_run(void *camera);

#endif
