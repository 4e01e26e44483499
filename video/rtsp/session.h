/* The RTSP requests that start a camera's video, keep it coming, and end it. Failures set the input's error. */
#ifndef VIDEO_RTSP_SESSION_H
#define VIDEO_RTSP_SESSION_H

#include "video/rtsp/auth.h"
#include "video/rtsp/connection.h"

/* Credentials, and the address that they came with. */
struct rtsp_login {
    char *user, *password, *host;
    bool secure;
};

/* Start with zeros and the connection's input. */
struct rtsp_session {
    struct rtsp_connection connection;
    struct rtsp_auth auth;
    struct rtsp_login login;
    struct bytes url, media_url; /* without credentials */
    struct bytes description;    /* in SDP, of the video alone */
    char id[RTSP_VALUE_BYTES];
    const char *keep_alive; /* a method */
    uint64_t keep_alive_ns, requested_ns;
    unsigned sequence, challenges;
    int payload_type;
    bool is_elsewhere; /* a redirect has left the login's host, or TLS */
    bool encrypted, playing, has_packets;
};

/* `url` has the credentials. Call rtsp_session_close also after a failure. */
enum input_result rtsp_session_open(struct rtsp_session *self, const char *url);
/* The video's next RTP or RTCP packet, which is borrowed until the next call. */
enum input_result rtsp_session_read(struct rtsp_session *self, struct slice *out);
void rtsp_session_close(struct rtsp_session *self);

#endif
