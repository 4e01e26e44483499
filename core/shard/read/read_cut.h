/* Reads with WIRE_QUERY_CUT: which versions a run of a lambda sees. */
#ifndef SHARD_READ_CUT_H
#define SHARD_READ_CUT_H

#include "core/versions/versions.h"
#include "protocol/wire.h"

/* Does the query see a version with these times, which this command made? */
bool read_cut__sees(const struct wire_query *query, uint64_t time, uint64_t event_time,
                    const struct wire_command *command);
/* The same for a stored version. Reads its log entry only if the timestamp does not decide. */
enum sluice_status read_cut__sees_version(struct versions *versions, const struct wire_query *query,
                                          const struct version *version, bool *seen) SLUICE_MUST_CHECK;

#endif
