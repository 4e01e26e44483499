/* What a leader needs to refill replicas, beside the protocol of replication/snapshot.c. */
#ifndef SHARD_REFILL_INTERNAL_H
#define SHARD_REFILL_INTERNAL_H

#include "core/shard/refill/refill.h"
#include "core/shard/replication/peer.h"

struct replica;
struct export_run;

#define REFILL_ENTRY_BYTES 96u /* about what a snapshot adds to an entry's body */

/* See pace.c. */
struct refill__pace {
    uint64_t client_ns;                               /* the last request that read or wrote data */
    uint64_t written_bytes, written_ns, written_rate; /* proposed since written_ns; bytes per second before that */
    uint64_t looked_ns, busy_until_ns;
    uint64_t applied, applied_ns;    /* the host's count of entries, and when it last rose */
    bool sending;                    /* since looked_ns, a chunk is being read or is on its way */
    uint64_t period_ns, period_work; /* when the period began, and the count of entries and reads by then */
    uint64_t base_rate;              /* of that count, per second, at the smallest share */
    uint32_t periods, doublings;     /* since then; of the share */
    int64_t credit_ns, credit_bytes;
};

struct refill__peer {
    struct refill_report report;
    uint64_t sent_bytes; /* since the last sample */
    uint64_t began_ns;
    double sent, written, seconds; /* sums over the samples, in which the older ones fade */
};

struct refill__host {
    struct host__sending *turns; /* all snapshots that are being sent; the one that has waited longest comes first */
    struct exporter *exporter;
    struct refill__pace pace;
    uint64_t sampled_ns;
    struct refill__peer peers[PAIRS_NODES_MAX];
};

struct refill__replica {
    uint64_t written_bytes; /* ever proposed, with REFILL_ENTRY_BYTES for each entry */
    struct refill__follower *followers;
};

/* chunk.c */
/* Fills a run on the reactor, with entries up to `last`. AGAIN: its first entry waits for `*fetch`. BUSY: that entry is
 * being repaired. */
enum sluice_status chunk__gather_step(struct replica *self, uint64_t last, bool only_one, struct export_run *run,
                                      struct versions_fetch **fetch) SLUICE_MUST_CHECK;
/* The run as a PEER_SNAPSHOT_ENTRIES, of whose head the caller gives epoch, id and end. NULL: no memory. */
struct buf *chunk__encode(const struct export_run *run, struct peer_snapshot head);

/* pace.c */
void pace__request(struct host *self, const struct wire_header *header);
void pace__proposed(struct replica *self, uint64_t bytes, uint32_t entries);
/* A page of committed entries went to `node`. If much more is to come, a snapshot takes over. */
void pace__page_sent(struct replica *self, uint16_t node, uint64_t began_ns, uint64_t first, uint32_t entries,
                     uint64_t bytes);
/* These two enclose each round of snapshots. `written_bytes`: what their shards have proposed since the last one. */
void pace__begin(struct host *self, uint64_t written_bytes);
void pace__end(struct host *self, bool sending);
/* When the replica's next chunk may begin. */
uint64_t pace__chunk_due_ns(const struct replica *self);
void pace__chunk_sent(struct host *self, uint64_t began_ns, uint64_t bytes, uint64_t entries);

/* progress.c */
/* So many entries were all that is kept of the revisions in [first, next). */
void progress__sent(struct replica *self, uint16_t node, uint64_t first, uint64_t next, uint32_t entries,
                    uint64_t bytes);
/* An estimate of what `node` has yet to be sent. */
uint64_t progress__left_bytes(const struct replica *self, uint16_t node);
void progress__sample(struct host *self);
void progress__forget(struct replica *self);

#endif
