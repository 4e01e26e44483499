/* REST and server-sent events on libmicrohttpd, driven by the loop of one service. */
#ifndef GATEWAY_HTTP_HTTP_H
#define GATEWAY_HTTP_HTTP_H

#include "gateway/service/service.h"

struct http_server;
struct listener;

/* Serves its share of the listener's connections, and adds its descriptors to `epoll_fd`. After a failure, `error`
 * names the cause and `*out` may still need http_destroy. */
enum sluice_status http_start(struct service *service, struct listener *listener, int epoll_fd,
                              struct http_server **out, char *error, size_t error_size) SLUICE_MUST_CHECK;

/* Handles an epoll event of one of its descriptors. True: http_receive has work. */
bool http_on_event(struct http_server *self, void *mark);
/* Reads the requests that have arrived, and starts their calls. */
void http_receive(struct http_server *self);
/* Sends the responses that are ready. */
void http_respond(struct http_server *self);
/* True: the loop must not sleep. */
bool http_has_work(struct http_server *self);
uint64_t http_timeout_ns(struct http_server *self);

/* The steps of a shutdown, in order. */
void http_end_events(struct http_server *self);         /* ends the event streams, whose clients resume elsewhere */
uint64_t http_requests(const struct http_server *self); /* in flight; any thread may ask */
void http_log_cut(const struct http_server *self);      /* logs every request in flight as cut off */
void http_cut(struct http_server *self);                /* breaks off all streams */
void http_destroy(struct http_server *self);            /* after service_close; NULL is ignored */

#endif
