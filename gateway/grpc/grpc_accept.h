/* The limit on gRPC connections. Any thread. */
#ifndef GATEWAY_GRPC_ACCEPT_H
#define GATEWAY_GRPC_ACCEPT_H

#include <stdint.h>

struct accept_limit;

/* Until the limit is destroyed, connections to `port` beyond `connections_max` are closed as they are accepted. NULL:
 * out of memory. */
struct accept_limit *accept_limit_create(uint16_t port, uint32_t connections_max);
/* NULL is ignored. */
void accept_limit_destroy(struct accept_limit *self);
/* How many connections were refused so far. */
uint64_t accept_limit_refused(const struct accept_limit *self);

#endif
