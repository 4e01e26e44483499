/* Origin tags, and the backfills that a restore has continued; see protocol/lambda/restored.h. */
#ifndef SHARD_CAUSES_H
#define SHARD_CAUSES_H

#include "core/versions/versions.h"
#include "protocol/backup/restored_order.h"
#include "protocol/lambda/restored.h"

/* The tag of the version that this operation has made in `shard`. */
uint64_t causes__tag(uint32_t shard, const struct wire_command *command, const struct wire_operation_view *view,
                     const struct version *version);
/* Reads the version's entry without its values. After OK, the caller releases the entry's body, which is a command. */
enum sluice_status causes__read(struct versions *versions, const struct version *version, struct entry *entry,
                                struct wire_operation_view *view) SLUICE_MUST_CHECK;
/* The earliest end of a restored backfill's range from `least` on, or UINT64_MAX. */
enum sluice_status causes__backfill_end(struct versions *versions, uint64_t least, uint64_t *out) SLUICE_MUST_CHECK;

#endif
