/* Large bodies that travel apart from their log entries: values that lambdas hand on, which peers hold already, and
 * writes that a leader sends ahead so that small ones can pass them. docs/design/consensus.md explains both.
 *
 * None of this is replicated state. Consensus sees full entries, and at most a message that came late or was cut short.
 * `replica.bodies` is NULL until a replica needs it. */
#ifndef SHARD_BODIES_H
#define SHARD_BODIES_H

#include "core/shard/host__.h"

/* ---- bodies.c ---- */

/* These need replica.bodies. */
void bodies__pump(struct replica *self);
bool bodies__busy(const struct replica *self);
uint64_t bodies__next_ns(const struct replica *self);
void bodies__destroy(struct replica *self);
/* A PEER_BODY. */
void bodies__message(struct replica *self, uint16_t from, const uint8_t *data, size_t size, struct buf *payload);

/* ---- source.c ---- */

/* A peer_resolve for the message in host.received; `arg` is the replica. */
struct buf *source__resolve(void *arg, const struct wire_reference *reference, struct slice head, uint32_t crc,
                            uint32_t earlier);
/* A WIRE_WRITE with WIRE_FLAG_REFERENCE. */
void source__serve(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body);

/* ---- refer.c; these need replica.bodies ---- */

/* For each entry that leaves the queue. */
void refer__proposing(struct replica *self, const struct entry *entry);
/* Instead, if the first one leaves it without being proposed. */
void refer__refusing(struct replica *self, const struct buf *body);
/* What can take the place of the end of the entry's body for one of these nodes; NULL: nothing. */
const struct wire_reference *refer__of(const struct replica *self, const struct entry *entry, uint64_t nodes);

/* ---- defer.c ---- */

/* Takes in a PEER_PAXOS that did not come by the direct path, now or when the bytes that it names have arrived. */
void defer__receive(struct replica *self, uint16_t from, const uint8_t *data, size_t size, struct buf *payload);
/* Must the message be held like one with a missing source, because applying its entries would wait for the disk? */
bool defer__awaits_disk(struct replica *self, const struct paxos_message *message, const struct entry *entries);
/* Keeps the first `count` entries of an ACCEPT, and asks its sender for the next one in full. */
void defer__cut_short(struct replica *self, struct paxos_message *message, uint32_t count);

/* ---- stage.c ---- */

/* For a write of at least host_options.large_bytes. */
bool stage__wanted(struct replica *self, const struct wire_header *header, const struct wire_command *command);
/* Sends the body ahead, and calls serve__admit later. It takes its own reference. False: no memory. */
bool stage__begin(struct replica *self, void *link, const struct wire_header *header, struct buf *body);
/* These need replica.bodies. The first admits the staged writes that this command must not pass. */
void stage__make_way(struct replica *self, const void *link, const struct wire_command *command);
void stage__link_down(struct replica *self, const void *link);
void stage__redirect_all(struct replica *self);
/* The part of a leader's load that delays no small write: bodies that are or were staged. */
uint64_t stage__bytes(const struct replica *self);

#endif
