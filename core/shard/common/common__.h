/* Services for all higher layers. None of them steps a group. */
#ifndef SHARD_COMMON_INTERNAL_H
#define SHARD_COMMON_INTERNAL_H

#include "core/shard/host__.h"

/* queue.c */
/* Is there room for one more value? */
bool replica__takes_writes(const struct replica *self);
enum sluice_status replica__queue(struct replica *self, struct buf *body, uint32_t crc, uint16_t kind,
                                  const struct host__pending *who);
/* The same for what the leader itself has to say: a copy, and nobody waits for it. False: no memory. */
bool replica__queue_own(struct replica *self, const void *body, size_t size, uint16_t kind);
/* Bookkeeping waits for a sync. All of it is written after `wait_ns` at most. */
void host__unhurried(struct host *self, uint64_t wait_ns);
/* The entry that was queued last is bookkeeping, and should cause no sync of its own. It is proposed with the node's
 * next entry for a persistent shard, or else with all such entries after `wait_ns` at most. */
void replica__defer_last(struct replica *self, uint64_t wait_ns);

/* closed.c */
/* Time up to now is to be closable for a while. `time`: of the host's clock. */
void replica__want_ceiling(struct replica *self, uint64_t time, uint64_t wall);
/* Is the history up to `time` complete here? Moves closed time on where this replica leads. */
bool replica__closed(struct replica *self, uint64_t time);
/* Everything up to this is closed and stable here, as far as is known without asking anybody. */
uint64_t replica__closed_time(struct replica *self);

/* queries.c */
/* Does this replica follow a leader whose heartbeats arrive? */
bool replica__follows(const struct replica *self, uint64_t now);
/* What an entry writes; NULL: nothing. */
const struct wire_command *watch__command(const struct entry *entry);

/* peer_send.c */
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

/* reply.c */
void serve__written(struct replica *self, const struct host__pending *who, const struct entry *entry,
                    const struct machine_outcome *outcome, char *reply);
void serve__lost(struct replica *self, const struct host__pending *who);
void serve__not_leader(struct replica *self, void *link, uint64_t request_id);
void serve__send(struct host *self, void *link, const struct wire_header *header, const struct slice *parts,
                 unsigned count, struct buf *payload, uint32_t offset, uint32_t size);
struct wire_header serve__header(struct host *self, uint64_t request_id, uint32_t shard, enum sluice_status status,
                                 uint32_t flags, size_t body_size);
void serve__text(struct host *self, void *link, const struct wire_header *request, enum sluice_status status,
                 const char *text);
/* What a client is told that must look elsewhere: who leads, or that nobody can. */
void serve__elsewhere(struct replica *self, void *link, uint64_t request_id);
/* The version's type for a request with these flags. Returns its own text or `scratch`. */
const char *serve__type(const struct version *version, uint32_t flags, size_t *size,
                        char scratch[WIRE_STORED_TYPE_BYTES_MAX]);
/* A record as it goes to clients: fills `record`; the strings are the version's, and the type is serve__type's. */
void serve__record(const struct replica *self, const struct version *version, size_t type_size, uint32_t carried,
                   struct wire_record *record);
enum sluice_status serve__append(struct bytes *out, const struct replica *self, const struct version *version,
                                 uint32_t flags, bool with_value);

#endif
