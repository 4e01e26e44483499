/* How a node commits the runs of its lambdas, so that the effects of exactly one run of each event are applied. See
 * protocol/lambda/run.h and docs/design/lambdas.md. The rules of api/sluice.h hold. What a request points to must last
 * until `done`. */
#ifndef CLIENT_RUNS_H
#define CLIENT_RUNS_H

#include "api/sluice.h"
#include "protocol/lambda/run.h"

/* Commits the run, or finds that another run of its event has. With OK the results in `commit` are set. CONFLICT: state
 * that the run read has changed, so it must run again. EPOCH_LOST: a later generation has taken the feed over. After
 * any other failure the outcome is unknown, and the caller must repeat the call with the same run. */
void sluice__run_commit(struct sluice_client *client, const struct sluice_call *call, struct run_commit *commit,
                        sluice_done done, void *arg);

/* Sends one effect. Whoever repeats it, in whatever process, has it applied once. */
void sluice__run_write(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                       sluice_done done, void *arg);

/* Sets `*write->made` from the answer to that write. */
void run_write_made(const struct lambda_write *write, const struct sluice_answer *answer);

/* OK once RUN_STATE_POOL is live in the client's map. It creates the pool if need be. */
void sluice__run_state_pool(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg);

/* Reads the outbox that the commit at this revision left: the answer's one object holds it. NOT_FOUND: there is none,
 * or all of it has been sent. */
void sluice__run_outbox(struct sluice_client *client, const struct sluice_call *call, uint32_t shard, uint64_t revision,
                        sluice_done done, void *arg);

/* Records in the feed's shard that its events up to `feed->settled` are finished, and releases their outboxes. The
 * cursor only moves forward. */
void sluice__run_cursor(struct sluice_client *client, const struct run_feed *feed, sluice_done done, void *arg);

#endif
