/* Answers to QUERY_AUTHOR and QUERY_AUTHORS: see protocol/lambda/author.h. */
#ifndef SHARD_READ_AUTHOR_H
#define SHARD_READ_AUTHOR_H

#include "core/shard/host__.h"
#include "protocol/query/query.h"

/* An operation of an entry. */
struct logged {
    struct entry entry;
    const struct wire_command *command;
    struct wire_operation_view view;
};

/* GONE: the entry is not kept, or has no such operation. The caller releases the entry's body in any case. */
enum sluice_status logged__read(struct versions *versions, uint64_t revision, uint32_t operation, struct logged *out,
                                uint64_t *damaged) SLUICE_MUST_CHECK;

/* Appends the reply's body. `flags` are those of the request. AGAIN: the entry is being read from the disk. CORRUPT:
 * `*damaged` is the revision of the entry that cannot be read, or 0 if the index is damaged. */
enum sluice_status read_author__reply(struct replica *self, const struct query *query, uint32_t flags,
                                      struct bytes *out, uint64_t *damaged) SLUICE_MUST_CHECK;

#endif
