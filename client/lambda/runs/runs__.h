/* What runs.c and run_feeds.c share. */
#ifndef CLIENT_RUNS___H
#define CLIENT_RUNS___H

#include "client/client__.h"
#include "client/lambda/runs/runs.h"

#include <uthash.h>

/* A shard in which some generation of the feed may have committed runs. */
struct run_target {
    uint32_t shard;
    bool fenced;   /* by this generation, which has read the shard's commits */
    uint64_t held; /* the highest revision of an event whose outbox the shard may still hold; 0: none */
};

/* A run that an earlier generation has committed. */
struct run_earlier {
    uint64_t event, outbox;
    uint32_t shard;
};

/* What this process has learnt about a feed's past. */
struct run_past {
    uint64_t id, generation;
    uint64_t cursor;            /* in the feed's shard, when that was fenced */
    uint64_t covered;           /* the highest of the fenced shards' wire_fenced.covered */
    struct run_target *targets; /* the first is the feed's own shard; the rest are known once that is fenced */
    size_t target_count;
    struct run_earlier *earlier; /* by event; those with an outbox first */
    size_t earlier_count;
    struct bytes checkpoint; /* in the feed's shard, when that was fenced */
    uint64_t ahead;          /* the revision of the last checkpoint, until the cursor reaches it; then 0 */
    struct bytes written;    /* meanwhile: the shards (uint32_t) that have got effects since they got a checkpoint */
    uint64_t prune_at_ns;
    UT_hash_handle hh;
};

/* EPOCH_LOST: this process already runs a later generation. */
enum sluice_status run_past__of(struct sluice_client *client, const struct run_feed *feed,
                                struct run_past **out) SLUICE_MUST_CHECK;
struct run_target *run_past__target(const struct run_past *self, uint32_t shard);
/* NULL: no memory. */
struct run_target *run_past__add_target(struct run_past *self, uint32_t shard, bool fenced);
/* Takes in the wire_fenced of a target. MEMORY; INTERNAL: it is malformed. */
enum sluice_status run_past__learn(struct run_past *self, uint32_t shard, const uint8_t *body,
                                   size_t size) SLUICE_MUST_CHECK;
/* NULL: no earlier generation has committed a run of the event. */
const struct run_earlier *run_past__find(const struct run_past *self, uint64_t event);

/* An effect or a commit of the feed goes to this shard, or with 0, to that of the write's key. */
void run_past__note_write(struct sluice_client *client, uint64_t feed, uint32_t shard,
                          const struct lambda_write *write);

/* A run header with room for its map stamp and its link. `run.size` says whether those are part of it. */
struct run_head {
    struct wire_run run;
    uint64_t map_stamp;
    struct run_link link;
};
static inline struct run_head run_head__make(struct wire_run run, uint64_t map_stamp, bool oldest, struct run_link link)
{
    if (map_stamp != 0)
        run.flags |= WIRE_RUN_LEDGER | (oldest ? WIRE_RUN_OLDEST : 0) | (link.own_run != 0 ? WIRE_RUN_CHAINED : 0);
    run.size = (uint32_t)wire_run_fixed_size(&run);
    return (struct run_head){.run = run, .map_stamp = map_stamp, .link = link};
}
/* Copies the head to `out`, followed by the evidence if that is not NULL. */
static inline void run_head__put(const struct run_head *head, const uint8_t *evidence, struct wire_run *out)
{
    memcpy(out, head, head->run.size);
    if (evidence == NULL)
        return;
    memcpy((uint8_t *)out + head->run.size, evidence, evidence_size(evidence));
    out->flags |= WIRE_RUN_EVIDENCE;
    out->size += (uint32_t)evidence_size(evidence);
}

/* A FENCE or CURSOR of the feed, with a run header if the feed has a generation. Heap; NULL without memory. */
struct wire_command *run_feed__command(const struct run_feed *feed, enum wire_command_kind kind, uint32_t flags,
                                       uint64_t number);

struct write__identity;

/* Starts an ask that job__ask has set up for WIRE_OUTBOX. `wanted` is a revision, and an event if `count` is 2. */
void run_outbox__ask(struct ask *ask, uint32_t shard, const uint64_t *wanted, size_t count);

/* The kinds of run_request. */
void run__commit(struct sluice_client *client, const struct sluice_call *call, struct run_commit *commit,
                 sluice_done done, void *arg);
void run__cursor(struct sluice_client *client, const struct sluice_call *call, const struct run_request *request,
                 sluice_done done, void *arg);
/* run_refusals.c: logs `status` as the write's result; see protocol/lambda/refusals.h. Responds with it, or with the
 * result that a ledger has instead. Borrows `write` until `done`. */
void run__refuse(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                 enum sluice_status status, sluice_done done, void *arg);
/* run_write.c */
void run__write(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                sluice_done done, void *arg);
/* The same under a run header of the caller's, or none. It borrows `write`, and nothing else, until `done`. */
void run__write_as(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                   struct write__identity *as, sluice_done done, void *arg);

#endif
