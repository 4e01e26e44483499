/* What the files of this folder share. */
#ifndef SHARD_SCRUB_SCRUB___H
#define SHARD_SCRUB_SCRUB___H

#include "core/shard/host__.h"
#include "core/shard/scrub/message.h"
#include "core/shard/scrub/scrub.h"

#define SCRUB_PATIENCE_NS (20 * NS_PER_S) /* for a replica that makes no progress */
#define SCRUB_POLL_NS     (20 * NS_PER_MS)

/* A pass verifies the tables, and then takes each replica from OPEN on. Steps are named for what they wait for. */
enum scrub__step {
    STEP_BEGIN,
    STEP_EVICT,
    STEP_TABLE,
    STEP_OPEN,
    STEP_STATE,
    STEP_STORED,
    STEP_ENTRIES,
    STEP_REPAIR,
    STEP_INDEX,
    STEP_DIGESTS,
    STEP_JUDGE,
    STEP_UNNAMED,
    STEP_CONSENT,
    STEP_ERASE,
    STEP_DATABASE,
};

/* All that a restart needs to resume a pass. */
struct scrub__progress {
    struct scrub_pass pass;
    uint64_t table; /* the next one; SCRUB_TABLES_DONE: none */
    uint64_t group, epoch, revision;
    uint64_t finding_count;
};
#define SCRUB_TABLES_DONE INT64_MAX
#define SCRUB_NAMED       1u /* a version of this corrupt entry has been reported */

/* The pass's work on one replica. Nodes are in masks. */
struct scrub__visit {
    struct replica *replica; /* NULL: none */
    uint64_t upto;           /* the last revision that it covers */
    uint64_t repairing;      /* the revision whose repair was tried last */
    uint64_t voters, peers;  /* at its start; the other voters that still take part */
    uint64_t awaited, differing;
    uint64_t peers_applied; /* the highest revision in their responses */
    uint64_t asked_ns;      /* for consent */
    size_t row;             /* the next one to judge */
    struct versions_fetch *fetch;
    bool flawed;    /* it cannot stand in for a peer that erases its replica */
    bool outvoted;  /* it has a version that no peer has */
    bool needed;    /* erasing it could lose data */
    bool consented; /* the peers did so once, and the comparison is repeated for the writes since */
    bool incomplete;
};

struct scrub {
    struct host *host;
    struct scrub_options options;
    uint64_t due_ns, enabled_ns; /* monotonic */
    struct {
        uint64_t applied, reads, counted_ns; /* the host's counters at that time */
        uint64_t busy_until_ns;
    } load;
    struct scrub_pass last;
    json_t *findings, *last_findings;

    struct scrub__progress now, checkpoint;
    enum scrub__step step;
    uint64_t steps;               /* that have advanced a pass */
    uint64_t waiting_ns, watched; /* since when it has not advanced, and the position of what it waits for */
    uint64_t rebuilt;             /* the last group that this pass erased, plus 1 */
    bool hurries;                 /* a peer waits for this pass */
    bool reading;                 /* the verifier has a job */
    struct verifier *verifier;
    struct scrub__visit visit;
    struct bytes corrupt; /* the visit's unrepaired revisions, ascending, each above a bit for SCRUB_NAMED */
    struct scrub_message request;
    uint64_t requested_ns;
    struct scrub__peer {
        struct bytes digests; /* sorted */
        uint64_t position;    /* of its last SCRUB_WORKING */
    } peers[PAIRS_NODES_MAX];

    /* respond.c. The first request is being served if `serving`. */
    struct verifier *responder;
    struct scrub__request *requests;
    bool serving;

    /* survivor.c. A round verifies all tables. */
    struct scrub__survivors {
        struct verifier *verifier;
        struct replica *owner; /* of the job, if that verifies entries */
        uint64_t rounds_begun, rounds_done, table;
        uint64_t position, retry_ns;
    } survivors;
};

static inline uint64_t scrub__applied(const struct replica *replica)
{
    return versions_applied(replica->versions, NULL);
}

/* pass.c */
void scrub__begin(struct scrub *self);
void scrub__enter(struct scrub *self, enum scrub__step step);
/* Starts the verifier's job, whose results `step` takes. */
void scrub__read(struct scrub *self, enum verify_kind kind, enum scrub__step step);
/* Has the step waited too long? A change of `position` restarts the wait. */
bool scrub__gives_up(struct scrub *self, uint64_t position);
void scrub__end_visit(struct scrub *self);

/* compare.c */
void scrub__compare(struct scrub *self);
void scrub__take_index(struct scrub *self, struct verify_job *job);
void scrub__await_digests(struct scrub *self, struct verify_job *job);
void scrub__judge(struct scrub *self, struct verify_job *job);
void scrub__take_unnamed(struct scrub *self, struct verify_job *job);
uint32_t scrub__range_versions(const struct scrub *self, const struct replica *replica);

/* request.c */
void scrub__send(struct replica *replica, uint16_t node, const struct scrub_message *message);
/* Sends `request` to the visit's peers. */
void scrub__ask(struct scrub *self, enum scrub__step step);
/* Have all responded? Those that cannot are dropped from the visit's peers. */
bool scrub__gather(struct scrub *self);

/* respond.c */
void scrub__queue(struct scrub *self, struct replica *replica, uint16_t from, const struct scrub_message *request);
void scrub__respond(struct scrub *self);
/* NULL: those of all replicas. */
void scrub__drop_requests(struct scrub *self, const struct replica *replica);

/* rebuild.c */
void scrub__conclude(struct scrub *self);
void scrub__await_consent(struct scrub *self, struct verify_job *job);
void scrub__await_erasure(struct scrub *self, struct verify_job *job);
enum scrub_message_type scrub__consent(struct scrub *self, const struct replica *replica, uint16_t from,
                                       uint64_t revision);

/* report.c */
void scrub__note_corrupt(struct scrub *self, struct slice key, uint64_t number);
/* For an entry without a version in the index. */
void scrub__note_corrupt_entry(struct scrub *self, uint64_t revision);
void scrub__note_divergent(struct scrub *self, struct slice key, uint64_t number, uint64_t lacking);
/* `nodes`: those that could not take part. */
void scrub__note_incomplete(struct scrub *self, uint64_t nodes);
/* Forgets what the visit has found since the checkpoint. */
void scrub__roll_back(struct scrub *self);
void scrub__restore(struct scrub *self, const json_t *saved);

#endif
