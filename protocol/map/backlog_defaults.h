/* The limits of a pool that sets no "backlog". */
#ifndef PROTOCOL_BACKLOG_DEFAULTS_H
#define PROTOCOL_BACKLOG_DEFAULTS_H

#include <stdint.h>

#define DEFAULT_BACKLOG_NS          (3600 * UINT64_C(1000000000))
#define DEFAULT_BACKLOG_SHARD_BYTES (UINT64_C(1) << 30)

#endif
