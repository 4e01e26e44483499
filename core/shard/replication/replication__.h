/* A replica's log, and its exchanges with peers. */
#ifndef SHARD_REPLICATION_INTERNAL_H
#define SHARD_REPLICATION_INTERNAL_H

#include "core/shard/host__.h"
#include "core/versions/replication/export.h"

/* A frame that was placed by a direct path, and that its group has not taken in yet. */
struct host__frame {
    struct host__frame *next;
    uint32_t group;
    size_t size;
    uint8_t data[] __attribute__((aligned(8)));
};

/* What was sent by a direct path, and is not known to be placed yet. */
struct host__placing {
    uint64_t number; /* of the frame in its session */
    uint32_t group;
    struct paxos_placing placing;
};

/* receive.c */
struct peers__message {
    struct peer_header header;
    const uint8_t *body;
    size_t size;
    struct buf *payload; /* what follows the body, or NULL */
};
/* Validates a message, and takes in one of Paxos. True: it is of another kind, and `out` borrows it for the caller. */
bool peers__receive(struct host *self, uint16_t from, const void *data, size_t size, struct buf *payload,
                    struct peers__message *out);
void peers__direct_message(struct host *self, uint16_t from, const void *data, size_t size);
enum peers__manner {
    PEERS__DIRECT, /* it came by the direct path, which has no references */
    PEERS__WHOLE,  /* false, and nothing is taken in, if a reference cannot be resolved */
    PEERS__PARTLY, /* up to such a reference; the leader is asked for the rest */
};
/* Takes in what follows the header of a PEER_PAXOS. */
bool peers__take_paxos(struct replica *replica, uint16_t from, const uint8_t *body, size_t size, struct buf *payload,
                       enum peers__manner manner);

/* relay.c */
/* Sends an ACCEPT straight or by way of another, as the effect says. There is room for one more part. */
void relay__send(struct replica *self, const struct paxos_effect *effect, struct peer_header *header,
                 struct slice *parts, unsigned count, struct buf *payload);

/* direct.c */
/* The group must leave `node`: nothing more of it is placed, and what was is taken in. */
void direct__fence(struct replica *self, uint16_t node);
/* The same, then the event that wanted it comes once more; it is a message. */
void direct__fence_before(struct replica *self, uint16_t node, struct paxos_event *event, struct entry *entries);
/* What was sealed is told to all. */
void direct__finish(struct host *self);
/* Entries up to `last` under `ballot`. False: there is no direct path any more. */
bool direct__send(struct replica *self, uint16_t node, uint64_t ballot, uint64_t last, struct peer_header *header,
                  struct slice *parts, unsigned count);
void direct__destroy(struct host *self);

/* replica.c */
void replica__step(struct replica *self, struct paxos_event *event, struct entry *entries,
                   const struct host__pending *who);
void replica__propose(struct replica *self);
/* Applies one stable entry, whatever its kind. `reply`: see host_env.map_apply. */
enum sluice_status replica__apply(struct replica *self, const struct entry *entry, struct machine_outcome *outcome,
                                  char **reply);
/* Lets go of old entries that made no version, some steps at a time. */
void replica__compact(struct replica *self);
void replica__tick(struct replica *self);
/* What was held up to `index` to be applied was applied otherwise. */
void replica__forget_until(struct replica *self, uint64_t index);
void replica__persisted(struct replica *self, uint64_t ticket);
void replica__submitted(struct replica *self, uint64_t ticket);
/* Entry at `index`, in memory or stable, with a reference. */
enum sluice_status replica__entry(struct replica *self, uint64_t index, struct entry *out);

/* send.c */
/* Carries out the PAXOS_EFFECT_SEND at `at`, and perhaps some that follow it. Returns how many. */
uint32_t send__effects(struct replica *self, const struct paxos_effects *effects, uint32_t at);
/* Messages whose first value had to be read from the disk. */
void send__late(struct replica *self);
void send__drop_late(struct replica *self);

/* snapshot.c */
void snapshot__begin(struct replica *self, uint16_t node);
void snapshot__pump(struct host *host, uint64_t now);
uint64_t snapshot__next_ns(const struct replica *self);
void snapshot__acknowledged(struct replica *self, uint16_t from, const struct peer_snapshot_ack *ack);
void snapshot__drop_all(struct replica *self);
uint64_t snapshot__receivers(const struct replica *self);

/* state.c: the replicated state at the end of a snapshot. */
struct snapshot__state {
    uint64_t end;           /* what was applied when it was captured */
    uint64_t time, opened;  /* of that entry */
    uint32_t dedup_second;  /* the deduplication table's time */
    struct bytes facts;     /* as they are sent */
    struct export_job *job; /* reads the stored ones, which `facts` lacks until snapshot__state_complete */
};
/* Appends a fact to a struct export_facts. */
void snapshot__gather_fact(void *arg, struct slice name, struct slice value);
enum sluice_status snapshot__state_capture(struct replica *self, struct snapshot__state *out) SLUICE_MUST_CHECK;
/* Once the job has its result. */
enum sluice_status snapshot__state_complete(struct snapshot__state *self) SLUICE_MUST_CHECK;
/* Appends a PEER_SNAPSHOT_FACTS with about `bytes_max` from `*offset` on, and moves that behind them. */
enum sluice_status snapshot__state_page(const struct snapshot__state *self, struct peer_snapshot head, size_t bytes_max,
                                        size_t *offset, struct bytes *out) SLUICE_MUST_CHECK;
void snapshot__state_drop(struct snapshot__state *self);

/* install.c */
/* Takes in the entries of a PEER_SNAPSHOT_ENTRIES that lie beyond `*position`, and moves that. */
enum sluice_status install__take_entries(struct versions *versions, uint32_t group, uint64_t epoch, uint64_t *position,
                                         const struct peer_snapshot *snapshot, const uint8_t *data,
                                         size_t size) SLUICE_MUST_CHECK;
/* Appends those of a PEER_SNAPSHOT_FACTS, unless they are there. */
enum sluice_status install__take_facts(struct bytes *facts, const struct peer_snapshot *snapshot, const uint8_t *data,
                                       size_t size) SLUICE_MUST_CHECK;
/* All facts as the versions take them, on the heap and borrowed from `bytes`; the members among them. */
enum sluice_status install__read_facts(const struct bytes *bytes, struct versions_fact **out, uint64_t *out_count,
                                       struct paxos_members *members) SLUICE_MUST_CHECK;
void install__message(struct replica *self, uint16_t from, const void *data, size_t size);
/* Sends the answers that were put off, or goes on with what they wait for. */
void install__pump(struct replica *self);
/* Forgets about what was being taken in; what the versions have of it is found again. */
void install__drop(struct replica *self);

/* repair.c */
/* Asks another replica for a damaged entry. False: there is nobody to ask. */
bool repair__want(struct replica *self, uint64_t revision);
bool repair__pending(const struct replica *self, uint64_t revision);
/* Returns the last revision that no replica can repair; 0: none. */
uint64_t repair__pump(struct replica *self, uint64_t now);
/* What peers have asked for, and has been read by now. */
void repair__give(struct replica *self);
uint64_t repair__next_ns(const struct replica *self);
void repair__message(struct replica *self, uint16_t from, uint8_t kind, const void *data, size_t size,
                     struct buf *payload);
void repair__drop_all(struct replica *self);

/* marks.c */
#define HOST_MARKS_UNSUBMITTED UINT64_MAX
/* False: the record is no mark. */
bool marks__recover(struct host *self, const struct wal_record *record);
void marks__persisted(struct host *self);

/* vote.c */
/* Records of a promise under a group's number with this bit, with the placement where an epoch is otherwise, say from
 * which replica (its instance) on the node's vote is good again: it had lost something, or begins without what its node
 * held of the group at an earlier time; so what older replicas promised can't be relied upon, and what the log says of
 * them is not said of it. */
#define LOST_GROUP 0x80000000u
enum sluice_status group__note_whole_from(struct replica *self) SLUICE_MUST_CHECK;
/* Durably: this replica has no vote until the members take it in anew, as this process or a later one. */
enum sluice_status group__note_lost(struct replica *self) SLUICE_MUST_CHECK;

/* facts.c */
/* Applies a members entry over what was before; the result is kept with the versions. */
enum sluice_status replica__members_apply(struct versions *versions, struct paxos_members *members, uint64_t *map_epoch,
                                          const struct entry *entry) SLUICE_MUST_CHECK;
/* The facts that keep them, and what a snapshot that ends here says of the ballot. Values are borrowed. */
struct versions_fact replica__fact_of_members(const struct paxos_members *members);
struct versions_fact replica__opened_fact(const struct host__opened *opened);
bool replica__is_members_fact(struct slice name);
/* One of these two: the rest are the state machine's. */
bool replica__is_own_fact(struct slice name);
/* Or the map that the members follow. */
bool replica__is_placement_fact(struct slice name);
/* What was kept of these with the versions. */
enum sluice_status replica__load_facts(struct replica *self);

#endif
