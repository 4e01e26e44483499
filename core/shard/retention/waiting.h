/* Responds to WIRE_WAITING: see protocol/lambda/waiting.h. Private to core/shard. */
#ifndef SHARD_WAITING_H
#define SHARD_WAITING_H

#include "core/shard/host__.h"

void waiting__serve(struct replica *replica, void *link, const struct wire_header *header, const uint8_t *body);

#endif
