/* What a camera sends on an RTSP connection (RFC 2326), and its session description (RFC 8866). No I/O. */
#ifndef VIDEO_RTSP_MESSAGE_H
#define VIDEO_RTSP_MESSAGE_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

#define RTSP_VALUE_BYTES 2048

struct rtsp_message {
    enum { RTSP_JUNK, RTSP_PACKET, RTSP_RESPONSE, RTSP_REQUEST } kind;
    int number; /* a packet's channel, or a response's status */
    struct slice head, body;
};

/* Returns the size of the first message, or 0 if it is incomplete. `out` borrows from `data`. A packet has a low
 * channel or one of the pair from `channel`, so that a stray "$" rarely looks like one. */
size_t rtsp_message_parse(const uint8_t *data, size_t size, int channel, struct rtsp_message *out);
/* Finds the next line that begins with `name`, in any case, and moves `lines` past it. `out` gets the trimmed rest of
 * the line. A line that does not fit is skipped. */
bool rtsp_next_value(struct slice *lines, const char *name, char out[RTSP_VALUE_BYTES]);
/* The first such line. `out` is empty if there is none. */
bool rtsp_value(struct slice lines, const char *name, char out[RTSP_VALUE_BYTES]);
/* The number after `name` in a value such as "RTP/AVP;server_port=6970-6971", or `otherwise`. */
int rtsp_parameter(const char *value, const char *name, int otherwise);

struct sdp_video {
    struct slice session, media; /* the lines before all media, and those of the first video */
    int payload_type;
    bool encrypted; /* with SRTP, and a key in the description (RFC 4568) */
};

bool sdp_find_video(struct slice description, struct sdp_video *out);

#endif
