/* Loads what the next writes need into the processor's cache. */
#ifndef VERSIONS_PREFETCH_H
#define VERSIONS_PREFETCH_H

#include "core/versions/versions.h"

#define PREFETCH_KEYS_MAX 16U

/* Changes nothing, and reads no disk. */
void versions_prefetch(const struct versions *self, const struct slice *keys, uint32_t count);

#endif
