/* How a node commits the runs of its lambdas, so that the effects of exactly one run of each event are applied. See
 * protocol/lambda/run.h and docs/design/lambdas.md. The rules of api/sluice.h hold. What a request points to must last
 * until `done`. */
#ifndef CLIENT_RUNS_H
#define CLIENT_RUNS_H

#include "api/sluice.h"
#include "protocol/lambda/run_request.h"

/* For a node's own client, whose calls get their `after_ns` from the node and not from a user. A shard whose clock is
 * far behind that time then has the client retry. A refusal would be final, and lose a lambda's write. */
void sluice__set_in_node(struct sluice_client *client);

/* Carries out the request within `timeout_ms`. `done` gets its status, possibly before this call returns. */
void sluice__run_request(struct sluice_client *client, struct run_request *request, uint32_t timeout_ms,
                         sluice_done done, void *arg);

/* For lambda_write.made: the number of the version that has replaced a live one; 0: none has, or that is unknown. */
static inline uint64_t run_write_made(const struct sluice_answer *answer)
{
    const bool replaced = answer->status == SLUICE_OK && answer->object_count == 1 && !answer->objects[0].created;
    return replaced ? answer->objects[0].version : 0;
}

/* As sluice_write, for internal objects that belong in the shard of `key`. */
void sluice__run_write_beside(struct sluice_client *client, const struct sluice_write *request, const char *key,
                              sluice_done done, void *arg);

/* OK once RUN_STATE_POOL is live in the client's map. It creates the pool if need be. */
void sluice__run_state_pool(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg);

/* Applies what is left of the run that committed at this revision, and of the runs that must precede it. A write that
 * its shard refuses counts as applied. Without a ledger, shards remember an effect only for minutes, so the outbox of a
 * commit is left to its feed if it is `stale`. */
struct run_writer {
    uint32_t shard;
    uint64_t revision;
    bool stale;
};
void sluice__run_finish(struct sluice_client *client, const struct sluice_call *call, const struct run_writer *writer,
                        sluice_done done, void *arg);

#endif
