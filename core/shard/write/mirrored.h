/* The prefixes that mirrors write: leaders take only mirrored writes there, and none elsewhere. */
#ifndef SHARD_MIRRORED_H
#define SHARD_MIRRORED_H

#include "core/shard/host.h"
#include "protocol/map/mirror.h"

/* Call it with each cluster map. MEMORY is the only error. */
enum sluice_status mirrored_follow(struct host *self, const struct map *map) SLUICE_MUST_CHECK;
/* Why a leader does not take the command, as static text; NULL: it does. */
const char *mirrored__refusal(const struct host *self, const struct wire_header *header,
                              const struct wire_command *command, enum sluice_status *status);

#endif
