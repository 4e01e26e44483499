/* Receives a large request body straight into its value.
 *
 * libmicrohttpd reads through the connection's pool, about 7 KiB per system call. It has one pool size for all
 * connections and clears the pool for each request, so a large pool would make small requests expensive. It also has no
 * hook for reading. This module therefore defines `recv`, which takes precedence over libc's. For a registered body it
 * reads large pieces into the value, and reports their length to libmicrohttpd without filling its buffer. That is safe
 * because libmicrohttpd only counts the bytes of a body that has a Content-Length. Every other call passes through, and
 * a libmicrohttpd that did not call `recv` would deliver bodies in the ordinary way. */
#ifndef SLUICE_GATEWAY_HTTP_READ_AHEAD_H
#define SLUICE_GATEWAY_HTTP_READ_AHEAD_H

#include <stddef.h>
#include <stdint.h>

#define READ_AHEAD_BODIES_MAX 64u /* per thread; a further body takes the ordinary way until one of them ends */

/* Offsets in the body: reported <= arrived <= end. All are 0 before read_ahead_begin. */
struct read_ahead {
    int fd;
    uint8_t *body;
    size_t reported, arrived, end;
};

struct read_ahead_set {
    struct read_ahead *bodies[READ_AHEAD_BODIES_MAX];
    size_t count;
};

/* Makes this thread's calls of `recv` use `set`, or none if it is NULL. */
void read_ahead_use(struct read_ahead_set *set);
/* The next bytes of `fd` belong at `body + offset`, and libmicrohttpd has buffered none. Does nothing if `self` has
 * begun already, if the set is full, or if little is left. */
void read_ahead_begin(struct read_ahead_set *set, struct read_ahead *self, int fd, uint8_t *body, size_t offset,
                      size_t end);
/* The body's memory is about to be freed. libmicrohttpd still learns of the bytes that have arrived. */
void read_ahead_abandon(struct read_ahead *self);
/* Call it before `self` is freed or its socket is closed. */
void read_ahead_end(struct read_ahead_set *set, const struct read_ahead *self);

#endif
