/* One thread's event loop: a service and its HTTP server. One epoll holds libmicrohttpd's own epoll, libsluice's
 * descriptor, the doorbell of jobs from other threads, and the sockets of event streams (for their clients' departure).
 */
#ifndef GATEWAY_LOOP_H
#define GATEWAY_LOOP_H

#include "gateway/service/service.h"

struct loop {
    struct service service;
    struct http_server *http;
    struct listener *listener; /* NULL: another loop accepts */
    int epoll_fd;
    bool http_due; /* libmicrohttpd has something to read */
};

/* After service_init. The loop also wakes when `wake_fd` is readable, until loop_ignore. On failure `error` names the
 * cause, and loop_deinit is still due. */
enum sluice_status loop_init(struct loop *self, int wake_fd, char *error, size_t error_size) SLUICE_MUST_CHECK;
void loop_deinit(struct loop *self);
void loop_ignore(struct loop *self, int wake_fd);

/* Does the work that is there: reads all requests, then writes all responses. */
void loop_turn(struct loop *self);
/* Sleeps until there is work, or for `limit_ns`. */
void loop_wait(struct loop *self, uint64_t limit_ns);

#endif
