/* What trimming (trim.h) needs of a shard's log. */
#ifndef VERSIONS_TRIM_LOG_H
#define VERSIONS_TRIM_LOG_H

#include "core/versions/versions.h"

/* The store can free bytes once the log is compacted up to this revision. store_poll has news when it rises. */
uint64_t trim_compact_upto(const struct versions *versions);

#endif
