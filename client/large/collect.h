/* The collector of chunks, which each node runs on its own client. */
#ifndef CLIENT_LARGE_COLLECT_H
#define CLIENT_LARGE_COLLECT_H

#include "api/sluice.h"

struct activities;
struct large_collector;

/* Chunks that no version has are deleted once they have been left alone for `keep_ns`. NULL: no memory. */
struct large_collector *large_collector_create(uint16_t node, uint64_t keep_ns);
/* On the client's thread, once. It runs until the client is closed. */
void large_collector_start(struct large_collector *self, struct sluice_client *client);
/* Any thread. While the disk is full, the chunks of a removed version are kept for ten seconds at most. Backups keep
 * theirs unless `puts_blocked`. */
void large_collector_hurry(struct large_collector *self, bool hurried, bool puts_blocked);
/* Any thread; see core/base/metrics/activity.h. */
void large_collector_sample(const struct large_collector *self, struct activities *out);
/* After the client has been closed. NULL is ignored. */
void large_collector_destroy(struct large_collector *self);

#endif
