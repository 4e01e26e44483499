/* Which client records an RTSP camera: Sluice's own, or FFmpeg's.
 *
 * Sluice's client detects losses exactly, has SHA-256 and verifies certificates. FFmpeg's knows more dialects. So
 * Sluice's goes first, and whenever one client gets no key frame from a camera that it can reach, the other one tries:
 * at once if the session does not start, and otherwise on the next connection. FFmpeg's is left out if it would skip a
 * verification or reveal the password. */
#ifndef VIDEO_RTSP_CHOICE_H
#define VIDEO_RTSP_CHOICE_H

#include "video/input.h"

/* What a camera's earlier connections have shown. Start with zeros. */
struct rtsp_choice {
    bool prefers_ffmpeg, prefers_udp;
    bool fixed;            /* on this connection, the other client is no alternative */
    bool reveals_password; /* FFmpeg's client might send it as Basic, and Sluice's does not */
    bool proven;           /* Sluice's client got the last key frame */
    unsigned failures;     /* connections of Sluice's client in a row that reached the camera and got no key frame */
    unsigned refusals;     /* of the password, since the last key frame */
};

/* Opens the input with one of the clients. */
enum input_result rtsp_choice_open(struct input *input, const char *url);
/* Whether to end a connection on which frames arrive, but every key frame seems to be damaged. */
bool rtsp_choice_gives_up(const struct input *input);
/* Records how the connection went, and closes Sluice's client. Also after a failure. */
void rtsp_choice_close(struct input *input);

#endif
