/* Stretches the timeouts of the host's own requests on slow disks. A retry waits for a commit of its own, so attempts
 * that are shorter than a commit would all fail. */
#ifndef LAMBDA_PATIENCE_H
#define LAMBDA_PATIENCE_H

#include <stdint.h>

struct lambda_host;

/* Reactor: a write has lately taken up to `sync_ns` to become durable on the cluster's nodes. */
void patience_set(struct lambda_host *host, uint64_t sync_ns);
/* Any thread: the time to add to a timeout that suits fast disks. */
uint64_t patience_ns(const struct lambda_host *host);

#endif
