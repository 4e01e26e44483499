/* A follower's part in staged writes: it keeps and syncs the bodies that its leader has sent ahead of their entries.
 * Holding one promises nothing. Only the entry's acknowledgement counts toward a commit.
 *
 * 1. Keep the body, or decline it if the memory for waiting requests is used up.
 * 2. Sync its large values to the value files, and tell the leader.
 * 3. Hand it to the ACCEPT that refers to it, if its size and checksum match.
 * 4. Drop it once the entry is in the log, the ballot has changed, or it has stayed unused.
 *
 * Invariants: a body is held once, no held body counts as still on its way, and the first one expires first. */
#include <stdlib.h>

#include "core/shard/bodies/bodies__.h"

#define KEPT_PATIENCE (5 * STAGE__PATIENCE)

struct ahead__body {
    struct ahead__body *prev, *next;
    uint64_t ballot, number;
    uint64_t index; /* of its entry; 0: not known yet */
    uint64_t until_ns;
    struct buf *body;
    uint32_t crc;
    void *ticket;
    bool reported;
};

static struct ahead__body *find(const struct replica *self, uint64_t ballot, uint64_t number)
{
    struct ahead__body *held = self->bodies->ahead;
    while (held != NULL && (held->ballot != ballot || held->number != number))
        held = held->next;
    return held;
}

static void drop(struct replica *self, struct ahead__body *held)
{
    DL_DELETE(self->bodies->ahead, held);
    host__load_drop(self, held->body->size);
    bodies__release(self, held->ticket);
    buf_unref(held->body);
    free(held);
}

static void keep(struct replica *self, const struct peer_body *message, struct buf *body)
{
    ASSERT(body != NULL); /* peer_body_read refuses the message otherwise */
    struct ahead__body *held = host__load_room(self, body->size) ? malloc(sizeof(*held)) : NULL;
    if (held == NULL) {
        bodies__tell(self, paxos_ballot_node(message->ballot), PEER_BODY_DECLINED, message->number);
        return;
    }
    *held = (struct ahead__body){.ballot = message->ballot,
                                 .number = message->number,
                                 .until_ns = host__turn(self->host) + self->host->options.resend_ns * KEPT_PATIENCE,
                                 .body = buf_ref(body),
                                 .crc = message->crc,
                                 .ticket = bodies__write(self, body)};
    DL_APPEND(self->bodies->ahead, held);
    host__load_add(self, body->size);
}

void ahead__heard(struct replica *self, const struct peer_body *message, struct buf *body)
{
    struct bodies *bodies = self->bodies;
    struct ahead__body *held = find(self, message->ballot, message->number);
    if (bodies->passed_ballot != message->ballot || bodies->passed < message->number) {
        bodies->passed_ballot = message->ballot;
        bodies->passed = message->number;
    }
    if (message->type == PEER_BODY_AHEAD && held == NULL)
        keep(self, message, body);
    else if (message->type == PEER_BODY_DROP && held != NULL)
        drop(self, held);
}

struct buf *ahead__take(struct replica *self, const struct wire_reference *reference, uint32_t crc, uint64_t index)
{
    struct ahead__body *held = find(self, reference->ballot, reference->time);
    if (held == NULL || held->body->size != wire_pad(reference->size) || held->crc != crc)
        return NULL;
    held->index = index;
    return buf_ref(held->body);
}

bool ahead__expected(const struct replica *self, const struct wire_reference *reference)
{
    return reference->ballot == self->paxos.ballot &&
           (self->bodies->passed_ballot != reference->ballot || self->bodies->passed < reference->time);
}

uint64_t ahead__audit(const struct replica *self)
{
    uint64_t bytes = 0;
    for (const struct ahead__body *held = self->bodies->ahead; held != NULL; held = held->next) {
        ASSERT(find(self, held->ballot, held->number) == held);
        ASSERT(!ahead__expected(self, &(struct wire_reference){.ballot = held->ballot, .time = held->number}));
        ASSERT(held->until_ns >= ahead__next_ns(self));
        bytes += held->body->size;
    }
    return bytes;
}

void ahead__pump(struct replica *self)
{
    for (struct ahead__body *held = self->bodies->ahead, *next; held != NULL; held = next) {
        next = held->next;
        const bool logged = held->index != 0 && held->index <= self->paxos.match;
        if (logged || held->ballot != self->paxos.ballot || host__turn(self->host) >= held->until_ns) {
            drop(self, held);
        } else if (!held->reported && bodies__written(self, held->ticket)) {
            held->reported = true;
            bodies__tell(self, paxos_ballot_node(held->ballot), PEER_BODY_HELD, held->number);
        }
    }
}

uint64_t ahead__next_ns(const struct replica *self)
{
    return self->bodies->ahead == NULL ? UINT64_MAX : self->bodies->ahead->until_ns;
}

void ahead__destroy(struct replica *self)
{
    while (self->bodies->ahead != NULL)
        drop(self, self->bodies->ahead);
}
