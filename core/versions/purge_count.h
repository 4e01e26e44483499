/* Lets a cache of values notice a purge without the reactor's help. */
#ifndef VERSIONS_PURGE_COUNT_H
#define VERSIONS_PURGE_COUNT_H

#include <stdint.h>

/* Any thread. It rises whenever a shard of this process applies a purge, before the client gets its response. */
uint64_t floors_purge_count(void);

#endif
