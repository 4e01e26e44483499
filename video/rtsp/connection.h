/* The sockets of an RTSP session: TCP or TLS through libcurl, and a pair for UDP. Failures set the input's error. */
#ifndef VIDEO_RTSP_CONNECTION_H
#define VIDEO_RTSP_CONNECTION_H

#include <curl/curl.h>
#include <netinet/in.h>

#include "video/input.h"
#include "video/rtsp/message.h"

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* Start with zeros and the input. */
struct rtsp_connection {
    struct input *input;
    CURL *curl;
    curl_socket_t socket;
    struct bytes received;
    size_t consumed;
    int64_t arrival_ns; /* of the last message */
    int channel;        /* of the video's RTP packets; RTCP has the next one */
    bool secure;
    bool uses_udp;
    int udp[2];                          /* for RTP and RTCP, which are the channels 0 and 1 */
    union socket_address sender, source; /* the camera, and another address that it may send from */
    int sender_ports[2];                 /* 0: unknown */
    uint8_t datagram[UINT16_MAX];
};

/* Verifies a certificate if the input's settings ask for it. Call rtsp_disconnect also after a failure. */
enum input_result rtsp_connect(struct rtsp_connection *self, const char *host, int port, bool secure);
enum input_result rtsp_send(struct rtsp_connection *self, const struct bytes *data);
/* The message is borrowed until the next call. It is RTSP_JUNK if nothing has come for a moment. */
enum input_result rtsp_receive(struct rtsp_connection *self, bool with_udp, struct rtsp_message *out);
/* Opens two adjacent UDP ports. */
enum input_result rtsp_bind_udp(struct rtsp_connection *self, int *out_port);
/* Takes the sender's ports from the Transport header of the response to SETUP. */
void rtsp_connect_udp(struct rtsp_connection *self, const char *transport);
/* Best effort. */
void rtsp_send_udp(struct rtsp_connection *self, int channel, const void *data, size_t size);
void rtsp_disconnect(struct rtsp_connection *self);

#endif
