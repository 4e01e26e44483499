/* The HTTP port. One thread accepts, and gives each connection to the server that has the fewest. SO_REUSEPORT would
 * spread them unevenly, and would let a second process take a share of them. */
#ifndef GATEWAY_HTTP_LISTENER_H
#define GATEWAY_HTTP_LISTENER_H

#include "gateway/service/service.h"

struct http_server;
struct listener;

/* Listens on the option `listen`, and accepts in the loop of `service`, whose `epoll_fd` then has events that are
 * marked with the listener. On failure `error` names the cause. */
enum sluice_status listener_create(struct service *service, int epoll_fd, struct listener **out, char *error,
                                   size_t error_size) SLUICE_MUST_CHECK;
/* Checks that option without listening. */
bool listener_check(struct service *service, char *error, size_t error_size);
/* After its servers are destroyed. NULL is ignored. */
void listener_destroy(struct listener *self);
uint16_t listener_port(const struct listener *self);
bool listener_is_loopback(const struct listener *self);

/* Before any loop runs. */
void listener_add_server(struct listener *self, struct http_server *server);
/* Handles an epoll event. */
void listener_accept(struct listener *self);
/* The accepting thread: closes the port. Allowed twice. */
void listener_close(struct listener *self);
/* The server's thread: one of its connections has ended. */
void listener_release(struct listener *self, const struct http_server *server);

#endif
