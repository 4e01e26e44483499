/* Responses to QUERY_PRECEDENCE: see protocol/lambda/backfill/precedence.h. */
#ifndef SHARD_READ_PRECEDENCE_H
#define SHARD_READ_PRECEDENCE_H

#include "core/shard/host__.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/query/query.h"

/* The statuses and `damaged` are those of read_author__reply. */
enum sluice_status precedence__find(struct replica *replica, const struct query *query, struct wire_precedence *out,
                                    uint64_t *damaged) SLUICE_MUST_CHECK;

/* Gives `labeled` the label with the origin of the key's value as of `version`, if that is a result without an event
 * time. Its stored type is then in `field`. The label also says whether the value is replaced by the time `until`.
 * AGAIN: an entry is being read from the disk. */
enum sluice_status precedence__label_origin(struct replica *replica, const struct version *version, uint64_t until,
                                            struct version *labeled,
                                            char field[WIRE_STORED_TYPE_BYTES_MAX]) SLUICE_MUST_CHECK;

#endif
