/* The pools of `sluice bench`. They are internal, so that no listing, watch, lambda or backup sees their keys. Unlike
 * other internal pools they can be removed, and their removal invalidates no cursor and no chain of backups. */
#ifndef PROTOCOL_BENCH_H
#define PROTOCOL_BENCH_H

#include <stdbool.h>
#include <string.h>

#define BENCH_LEVEL       4u
#define BENCH_POOL_PREFIX "_sluice/bench-"

static inline bool bench_is_pool(const char *prefix)
{
    return strncmp(prefix, BENCH_POOL_PREFIX, strlen(BENCH_POOL_PREFIX)) == 0;
}

#endif
