/* A run with refused writes commits a second time. The outbox of that commit holds only the record of those writes, and
 * replaces the first, so that whoever finishes the run stores the record and does not send the writes again. */
#ifndef PROTOCOL_REFUSALS_H
#define PROTOCOL_REFUSALS_H

#include "protocol/lambda/run.h"
#include "protocol/lambda/waiting.h"

/* In the sequence of run_own_client. Frozen. */
constexpr uint32_t REFUSALS_RECORD_INDEX = RUN_OWN_COMMIT_INDEX + 1;
constexpr uint32_t REFUSALS_COMMIT_INDEX = RUN_OWN_COMMIT_INDEX + 2;

/* In wire_commit.outbox: this shard has the second commit, so the event's outboxes in other shards are void. */
constexpr uint64_t REFUSALS_REPLACED = UINT64_MAX;

static inline bool refusals_is_commit(uint64_t feed, uint64_t client, uint64_t sequence)
{
    return client == run_own_client(feed) && run_sequence_index(sequence) == REFUSALS_COMMIT_INDEX;
}

/* Such a request commits, and then stores the record. Its state only names the shard of the first commit. */
static inline bool refusals_is_request(const struct run_commit *commit)
{
    return commit->write_count == 1 && commit->writes[0].internal &&
           run_sequence_index(commit->writes[0].sequence) == REFUSALS_RECORD_INDEX;
}

#endif
