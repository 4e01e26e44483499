/* A client that repeats a request as soon as a quota has refused it would take as much of the gateway as it can get.
 * So a refusal that follows another on the same connection within a second is sent late. Other responses never are,
 * because a proxy can carry several teams' requests on one connection. */
#ifndef GATEWAY_HTTP_PACE_H
#define GATEWAY_HTTP_PACE_H

#include "gateway/service/service.h"

struct http_server;
struct request;

/* The requests whose responses wait, the oldest first. Zeroed at first. */
struct pace {
    struct request *first, *last;
    struct service_timer timer;
};

/* Just before the response to a complete request is queued. If it is to be late, the connection is left suspended. */
void pace__consider(struct request *request);
/* Resumes all connections that wait. */
void pace__stop(struct http_server *server);

#endif
