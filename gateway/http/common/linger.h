/* Lingering close (RFC 9112, 9.6). Closing a socket with unread input resets the connection, and a client that is still
 * sending then never reads its error response. Such sockets stay here, half closed, while their input is discarded.
 * The loop's thread only. */
#ifndef GATEWAY_LINGER_H
#define GATEWAY_LINGER_H

struct service;
struct linger_set;

/* NULL: out of memory or descriptors. */
struct linger_set *linger_create(struct service *service);
/* Closes every socket that still lingers. NULL is ignored. */
void linger_destroy(struct linger_set *self);
/* Readable when linger_process has work. */
int linger_fd(const struct linger_set *self);
void linger_process(struct linger_set *self);
/* Keeps a duplicate of `fd` open; the caller closes its own. */
void linger_add(struct linger_set *self, int fd);

#endif
