/* Reads with a cut: which versions a run of a lambda sees. */
#ifndef SHARD_READ_CUT_H
#define SHARD_READ_CUT_H

#include "core/versions/versions.h"
#include "protocol/query/query.h"

/* Does the query see the version of this time, which this operation made? */
enum sluice_status read_cut__sees(const struct query *query, uint64_t time, const struct wire_command *command,
                                  const struct wire_operation_view *view, bool *seen) SLUICE_MUST_CHECK;
/* The same for a stored version. Reads its log entry only if the timestamp does not decide. */
enum sluice_status read_cut__sees_version(struct versions *versions, const struct query *query,
                                          const struct version *version, bool *seen) SLUICE_MUST_CHECK;

#endif
