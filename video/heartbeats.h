#ifndef VIDEO_HEARTBEATS_H
#define VIDEO_HEARTBEATS_H

#include "video/camera.h"

/* Sends a heartbeat for each of the bridge's live cameras until heartbeats_stop. Returns 0 or the error number. */
int heartbeats_start(const struct cli_common *common);
void heartbeats_stop(void);

#endif
