/* The marks that a version gives to the origin of its event: see protocol/lambda/run.h. */
#ifndef SHARD_READ_MARKS_H
#define SHARD_READ_MARKS_H

#include "core/shard/host__.h"
#include "protocol/lambda/run.h"

/* The origin of the event that `command` has made. NOT_FOUND: the backfill skips it. AGAIN: the index is being read. */
enum sluice_status marks__origin(const struct replica *replica, const struct host_backfill *backfill,
                                 const struct wire_command *command, const struct version *version,
                                 struct run_origin *out) SLUICE_MUST_CHECK;
/* May a join that waits for the version's key have run without it? */
[[nodiscard]] enum sluice_status marks__changes_final(const struct replica *replica, const struct wire_command *command,
                                                      const struct version *version, bool *out);
/* May events with later times have run before it came? */
[[nodiscard]] enum sluice_status marks__is_out_of_order(const struct replica *replica,
                                                        const struct wire_command *command,
                                                        const struct version *version, bool *out);

#endif
