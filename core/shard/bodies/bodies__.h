/* What the files of this folder share. */
#ifndef SHARD_BODIES_INTERNAL_H
#define SHARD_BODIES_INTERNAL_H

#include "core/shard/bodies/bodies.h"
#include "core/shard/replication/replication__.h"

#include <utlist.h>

/* A write is staged for at most so many times host_options.resend_ns: a second by default. */
#define STAGE__PATIENCE 20U

struct bodies {
    /* As a leader: */
    struct stage__write *staged;           /* in the order of arrival */
    struct refer__queued *queued, *spent;  /* in the order of replica.queued; those that have left it */
    struct refer__slot *slots;             /* by index, like replica.log; NULL: none yet */
    uint64_t plain_until[PAIRS_NODES_MAX]; /* up to this index, the node gets no references */

    /* As a follower: */
    struct ahead__body *ahead;
    uint64_t passed_ballot, passed; /* no body up to this number is still on its way */
    struct defer__message *deferred;
    uint32_t deferred_count;
    struct wire_reference lacking; /* what source__resolve last failed to find */
};

/* Creates the state if needed, and has the next round look at it. NULL: no memory. */
struct bodies *bodies__of(struct replica *self);
void bodies__tell(struct replica *self, uint16_t node, enum peer_body_type type, uint64_t number);
void bodies__send(struct replica *self, uint16_t node, const struct peer_body *message, struct buf *body);
/* host_env.write_ahead and its companions. The ticket is NULL where there is nothing to wait for. */
void *bodies__write(struct replica *self, struct buf *body);
bool bodies__written(const struct replica *self, void *ticket);
void bodies__release(const struct replica *self, void *ticket);

/* Is the entry that a reference names probably on its way to this node? */
bool source__expected(const struct replica *self, const struct wire_reference *reference);

/* The body that was queued last can go to `nodes` as this reference. Takes the ticket. */
void refer__queued(struct replica *self, const struct wire_reference *reference, uint64_t nodes, void *ticket);
void refer__missed(struct replica *self, uint16_t node, uint64_t index);
/* Of the uncommitted entries whose bodies were sent ahead. */
uint64_t refer__ahead_bytes(const struct replica *self);
void refer__audit(const struct replica *self);
void refer__pump(struct replica *self);
void refer__destroy(struct replica *self);

/* This audit and the two below return their list's part of replica.load_bytes. */
uint64_t defer__audit(const struct replica *self);
void defer__pump(struct replica *self);
uint64_t defer__next_ns(const struct replica *self);
void defer__destroy(struct replica *self);

/* From the current leader. `body` is borrowed, and NULL if there is none. */
void ahead__heard(struct replica *self, const struct peer_body *message, struct buf *body);
/* The body for the entry at `index`, with a reference; NULL: it is not here. */
struct buf *ahead__take(struct replica *self, const struct wire_reference *reference, uint32_t crc, uint64_t index);
bool ahead__expected(const struct replica *self, const struct wire_reference *reference);
uint64_t ahead__audit(const struct replica *self);
void ahead__pump(struct replica *self);
uint64_t ahead__next_ns(const struct replica *self);
void ahead__destroy(struct replica *self);

void stage__answered(struct replica *self, uint16_t from, const struct peer_body *message);
uint64_t stage__audit(const struct replica *self);
void stage__pump(struct replica *self);
uint64_t stage__next_ns(const struct replica *self);
void stage__destroy(struct replica *self);

#endif
