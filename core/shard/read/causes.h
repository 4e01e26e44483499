/* Looks up the causes of restored versions. */
#ifndef SHARD_CAUSES_H
#define SHARD_CAUSES_H

#include "core/versions/versions.h"
#include "protocol/lambda/restored.h"

/* The smallest listed number from `least` on, or UINT64_MAX. */
enum sluice_status causes__next(struct versions *versions, uint64_t least, uint64_t *out) SLUICE_MUST_CHECK;
enum sluice_status causes__has(struct versions *versions, uint64_t digest, bool *out) SLUICE_MUST_CHECK;

#endif
