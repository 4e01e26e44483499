/* Clients' writes, triggers and patches. */
#ifndef SHARD_WRITE_INTERNAL_H
#define SHARD_WRITE_INTERNAL_H

#include "core/shard/host__.h"
#include "protocol/query/query.h"

/* serve.c */
void serve__write(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body);
void serve__map_change(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body);
/* For a write that was rebuilt and checksummed, and for one that was staged. True: `body` is now last in the queue. */
bool serve__rebuilt(struct replica *self, void *link, const struct wire_header *header, struct buf *body);
bool serve__admit(struct replica *self, void *link, const struct wire_header *header, struct buf *body);

/* trigger.c: where a write is an event, and there is nothing to read. */
void trigger__serve(struct replica *self, void *link, const struct wire_header *header,
                    const struct wire_command *command);
bool trigger__refuses_read(const struct replica *self, const struct query *query);

/* patch.c */
/* Is this a write that must be settled here before it is proposed, or wait for one that is? */
bool patch__concerns(const struct replica *self, const struct wire_command *command);
/* Takes such a write, and the reference on its body. BUSY, MEMORY: it was not taken. */
enum sluice_status patch__take(struct replica *self, struct buf *body,
                               const struct host__pending *who) SLUICE_MUST_CHECK;
/* Has it a patch that a lambda must apply? */
bool patch__needs_codec(const struct wire_command *command);
/* Settles and queues what waits, at the end of a round. */
void patch__pump(struct replica *self);
/* Its entry is applied. True: it was settled on a version that was not the latest one any more, and goes again. */
bool patch__applied(struct replica *self, const struct host__pending *who, struct machine_outcome *outcome);
/* It was not proposed after all, or others answered it. */
void patch__gone(struct replica *self, uint64_t number);
bool patch__waiting(const struct replica *self);
void patch__link_down(struct replica *self, void *link);
/* This replica leads no more, or ends: whoever waits is told so. */
void patch__drop_all(struct replica *self);

/* coding.c: patches that users' code applies. */
/* For a patch of this version, which is applied, and further ones behind it. NULL: no memory. */
struct host_coding *coding__create(const struct replica *self, uint64_t patch, const struct version *base);
/* False: it has enough. `body` holds the patch. */
bool coding__add(struct host_coding *self, struct buf *body, struct slice patch);
/* Of a list, with what came back: what the patch makes of `base`, or (`follows`) of what the one before it made in this
 * round. NULL: that was not asked, or of another version. */
struct host_coded *coding__take(struct host_coding *list, struct slice patch, const struct version *base, bool follows);
/* Keeps what is to tell of the patch in `body` next (NULL: nothing): is there any? The rest is of no use any more. */
bool coding__keep(struct host_coding **list, const struct buf *body);

#endif
