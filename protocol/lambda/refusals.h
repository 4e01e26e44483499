/* How a refused write gives way to its record, so that only the record's retry can apply it.
 *
 * 1. Once the run has committed, its feed logs the refusal under the write's identity, in the key's shard of each pool
 *    that holds or encloses the key. It then reads the cluster map, and repeats this for pools that are new. If a
 * ledger has the write already, it was not refused.
 * 2. A write goes to a shard that is newer than its run only if none of those ledgers has its identity.
 * 3. The run commits a second time. The outbox of that commit holds only the record, and replaces the first. */
#ifndef PROTOCOL_REFUSALS_H
#define PROTOCOL_REFUSALS_H

#include "protocol/lambda/run.h"
#include "protocol/lambda/waiting.h"

/* Of a WIRE_COMMAND_COMMIT that has an effect's identity and no WIRE_RUN_COMMITS, from PARKED_RETRY_LEVEL on. Unless
 * the ledger has that identity, the shard responds with the status in the operation's `if_version`, and records it. */
constexpr uint32_t WIRE_RUN_REFUSES = 1024;
/* No ledger records this status, so a command with it only asks. */
constexpr enum sluice_status REFUSAL_NONE = SLUICE_IDEMPOTENCY_MISMATCH;

/* In the sequence of run_own_client. Frozen. */
constexpr uint32_t REFUSALS_RECORD_INDEX = RUN_OWN_COMMIT_INDEX + 1;
constexpr uint32_t REFUSALS_COMMIT_INDEX = RUN_OWN_COMMIT_INDEX + 2;

/* In wire_commit.outbox: this shard has the second commit, so the event's outboxes in other shards are void. */
constexpr uint64_t REFUSALS_REPLACED = UINT64_MAX;

/* A record has to fit into one value, so each large value of its writes is an object below this prefix. The write names
 * that as its source, of which the latest version counts. No lambda has such a name, so they outlast it as records do.
 */
#define REFUSALS_VALUES RUN_STATE_POOL "/+refused."

static inline bool refusals_is_value(const char *key, size_t size)
{
    return size > strlen(REFUSALS_VALUES) && memcmp(key, REFUSALS_VALUES, strlen(REFUSALS_VALUES)) == 0;
}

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
