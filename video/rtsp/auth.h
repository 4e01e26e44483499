/* Basic and digest authentication (RFC 7617 and RFC 7616). No I/O. */
#ifndef VIDEO_RTSP_AUTH_H
#define VIDEO_RTSP_AUTH_H

#include "video/rtsp/message.h"

/* Start with zeros and the credentials. */
struct rtsp_auth {
    const char *user, *password;
    char challenge[RTSP_VALUE_BYTES]; /* empty: the camera has not asked yet */
    unsigned uses;
    unsigned digests; /* that the camera offered and that are supported */
    bool takes_last;  /* of them, instead of the first */
    bool shuns_basic; /* set once the camera has offered a digest */
};

/* Chooses among the challenges of a 401 response. False: none is supported. */
bool rtsp_auth_choose(struct rtsp_auth *self, struct slice head);
/* Whether FFmpeg's client would choose Basic. It reads only the first challenge of each header. */
bool rtsp_auth_leads_with_basic(struct slice head);
/* Appends the Authorization header, if the camera has asked for one. */
void rtsp_auth_append(struct rtsp_auth *self, const char *method, const char *url, struct bytes *out);

#endif
