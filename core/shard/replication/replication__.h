/* A replica's log, and its exchanges with peers. */
#ifndef SHARD_REPLICATION_INTERNAL_H
#define SHARD_REPLICATION_INTERNAL_H

#include "core/shard/host__.h"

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

/* peers.c */
/* Sends and persists what a call of pairs left in host.pairs_effects. */
void peers__carry_out(struct host *self);
/* parts[1] is what the header's checksum covers; parts[0] is filled in. */
void peers__seal(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts);
/* The same, and sends it. */
void peers__send(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts, unsigned count);
/* The same under a stream: see host_env.send_peer_stream. There is room for one more part. */
void peers__send_stream(struct host *self, uint16_t node, uint64_t stream, struct peer_header *header,
                        struct slice *parts, unsigned count, struct buf *payload);
#define PEER_STREAM_ACCEPTS(group)  (((uint64_t)(group) << 1) + 1)
#define PEER_STREAM_SNAPSHOT(group) (((uint64_t)(group) << 1) + 2)
#define PEER_STREAM_BODIES(group)   ((uint64_t)(group) | UINT64_C(1) << 40)
bool peers__send_direct(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts,
                        unsigned count);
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
void relay__message(struct host *self, uint16_t from, uint32_t group, const uint8_t *data, size_t size,
                    struct buf *payload);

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
/* Is there room for one more value? */
bool replica__takes_writes(const struct replica *self);
/* Where this replica leads: the next step towards the wanted members, if it is time. */
void replica__propose_members(struct replica *self);
/* Applies one stable entry, whatever its kind. `reply`: see host_env.map_apply. */
enum sluice_status replica__apply(struct replica *self, const struct entry *entry, struct machine_outcome *outcome,
                                  char **reply);
/* Applies a members entry over what was before; the result is kept with the versions. */
enum sluice_status replica__members_apply(struct versions *versions, struct paxos_members *members, uint64_t *map_epoch,
                                          const struct entry *entry) SLUICE_MUST_CHECK;
/* The facts that keep them, and what a snapshot that ends here says of the ballot. Values are borrowed. */
struct versions_fact replica__members_fact(const struct replica *self);
struct versions_fact replica__opened_fact(const struct host__opened *opened);
bool replica__is_members_fact(struct slice name);
/* One of these two: the rest are the state machine's. */
bool replica__is_own_fact(struct slice name);
/* Lets go of old entries that made no version, some steps at a time. */
void replica__compact(struct replica *self);
/* What was kept of these with the versions. */
enum sluice_status replica__load_facts(struct replica *self);
void replica__tick(struct replica *self);
/* What was held up to `index` to be applied was applied otherwise. */
void replica__forget_until(struct replica *self, uint64_t index);
void replica__persisted(struct replica *self, uint64_t ticket);
void replica__submitted(struct replica *self, uint64_t ticket);
/* Entry at `index`, in memory or stable, with a reference. */
enum sluice_status replica__entry(struct replica *self, uint64_t index, struct entry *out);
enum sluice_status replica__queue(struct replica *self, struct buf *body, uint32_t crc, uint16_t kind,
                                  const struct host__pending *who);
/* The same for what the leader itself has to say: a copy, and nobody waits for it. False: no memory. */
bool replica__queue_own(struct replica *self, const void *body, size_t size, uint16_t kind);
/* Time up to now is to be closable for a while. `time`: of the host's clock. */
void replica__want_ceiling(struct replica *self, uint64_t time, uint64_t wall);
/* Is the history up to `time` complete here? Moves closed time on where this replica leads. */
bool replica__closed(struct replica *self, uint64_t time);
/* Everything up to this is closed and stable here, as far as is known without asking anybody. */
uint64_t replica__closed_time(struct replica *self);
/* Does this replica follow a leader whose heartbeats arrive? */
bool replica__follows(const struct replica *self, uint64_t now);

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

/* install.c */
void install__message(struct replica *self, uint16_t from, const void *data, size_t size);
/* Sends the answers that were put off, or goes on with what they wait for. */
void install__pump(struct replica *self);
/* Forgets about what was being taken in; what the versions have of it is found again. */
void install__drop(struct replica *self);

/* repair.c */
/* Asks another replica for a damaged entry. False: there is nobody to ask. */
bool repair__want(struct replica *self, uint64_t revision);
bool repair__pending(const struct replica *self, uint64_t revision);
void repair__pump(struct replica *self, uint64_t now);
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

#endif
