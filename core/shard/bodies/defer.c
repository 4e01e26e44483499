/* A reference is small, and can overtake the bytes that it names (docs/design/consensus.md, "Handed-on values").
 * The follower then:
 *
 * 1. holds the ACCEPT, and those behind it;
 * 2. asks the leader for a response on a staged body's stream, which tells a lost body from a slow link;
 * 3. delivers the messages in order once the bytes have arrived;
 * 4. or else cuts the ACCEPT short, and asks for the full entry.
 *
 * An ACCEPT also waits here for the direct path, and for the reads of lookahead.h.
 *
 * Invariants: at most two windows of messages wait, in the order of arrival. Only the first one has been tried. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/bodies/bodies__.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/lookahead.h"

#define SOURCE_BYTE_NS 10U /* how long a follower waits for each byte of another shard's entry */
#define LANE_SHARE     5U  /* it waits for the direct path for this share of host_options.resend_ns */

struct defer__message {
    struct defer__message *prev, *next;
    struct wire_reference awaited; /* all zero until the message has been tried */
    uint64_t ballot;
    uint64_t arrived_ns;
    uint64_t asked_ns; /* whether the awaited body is still on its way */
    struct buf *payload;
    size_t size;
    uint8_t data[] __attribute__((aligned(8)));
};

static uint64_t weight(size_t size, const struct buf *payload)
{
    return size + (payload == NULL ? 0 : payload->size);
}

/* Has a reference overtaken entries on the direct path? If consensus refused it for the gap, the leader would still
 * wait as long as the entry's bytes could take, and send nothing meanwhile. */
static bool is_early(const struct replica *self, const uint8_t *data, size_t size)
{
    struct peer_paxos head;
    struct wire_reference reference;
    if (self->paxos.granted == 0 || size < sizeof(head) ||
        peer_reference_read(data + sizeof(head), size - sizeof(head), &reference) != SLUICE_OK)
        return false;
    memcpy(&head, data, sizeof(head));
    return head.first > self->paxos.match + 1;
}

static uint64_t due_ns(const struct replica *self, const struct defer__message *message)
{
    const uint64_t patience_ns = self->host->options.resend_ns;
    if (message->awaited.magic == 0)
        return message->arrived_ns + patience_ns / LANE_SHARE;
    if (message->awaited.index == 0)
        return message->asked_ns + patience_ns;
    return message->arrived_ns + patience_ns + (uint64_t)message->awaited.size * SOURCE_BYTE_NS;
}

static bool waits(const struct replica *self, const struct defer__message *message)
{
    const uint64_t now = host__turn(self->host);
    if (message->ballot != self->paxos.promised || !replica__follows(self, now))
        return false;
    if (self->lookahead != NULL && message->awaited.magic == 0)
        return !versions_fetch_done(self->lookahead);
    if (message->awaited.magic == 0)
        return now < due_ns(self, message) && is_early(self, message->data, message->size);
    if (message->awaited.index == 0)
        return ahead__expected(self, &message->awaited);
    return now < due_ns(self, message) && source__expected(self, &message->awaited);
}

static bool from_leader(const struct replica *self, uint16_t from, const uint8_t *data, size_t size)
{
    struct peer_paxos head;
    if (size < sizeof(head))
        return false;
    memcpy(&head, data, sizeof(head));
    return head.type == PAXOS_ACCEPT && head.ballot == self->paxos.ballot && from == paxos_ballot_node(head.ballot);
}

static struct defer__message *append(struct replica *self, const uint8_t *data, size_t size, struct buf *payload)
{
    struct bodies *bodies = self->bodies;
    const uint64_t now = host__turn(self->host);
    if (bodies->deferred_count >= 2 * self->host->options.window || !host__load_room(self, weight(size, payload)))
        return NULL;
    struct defer__message *message = malloc(sizeof(*message) + size);
    if (message == NULL)
        return NULL;
    *message = (struct defer__message){.ballot = self->paxos.ballot,
                                       .arrived_ns = now,
                                       .asked_ns = now,
                                       .payload = payload == NULL ? NULL : buf_ref(payload),
                                       .size = size};
    memcpy(message->data, data, size);
    DL_APPEND(bodies->deferred, message);
    bodies->deferred_count++;
    host__busy(self);
    host__load_add(self, weight(size, payload));
    return message;
}

static void drop_first(struct replica *self)
{
    struct defer__message *message = self->bodies->deferred;
    ASSERT(message != NULL && self->bodies->deferred_count > 0);
    DL_DELETE(self->bodies->deferred, message);
    self->bodies->deferred_count--;
    host__load_drop(self, weight(message->size, message->payload));
    buf_unref(message->payload);
    free(message);
}

static bool deliver(struct replica *self, const struct defer__message *message, enum peers__manner manner)
{
    return peers__take_paxos(self, paxos_ballot_node(message->ballot), message->data, message->size, message->payload,
                             manner);
}

bool defer__awaits_disk(struct replica *self, const struct paxos_message *message, const struct entry *entries)
{
    if (message->type != PAXOS_ACCEPT || message->ballot != self->paxos.ballot ||
        message->ballot != self->paxos.promised || !replica__follows(self, host__turn(self->host)) ||
        lookahead__received(self, entries, message->entry_count) || bodies__of(self) == NULL)
        return false;
    self->bodies->lacking = (struct wire_reference){0};
    return true;
}

void defer__receive(struct replica *self, uint16_t from, const uint8_t *data, size_t size, struct buf *payload)
{
    const bool behind = self->bodies != NULL && (self->bodies->deferred != NULL || is_early(self, data, size)) &&
                        from_leader(self, from, data, size);
    if (!behind && peers__take_paxos(self, from, data, size, payload, PEERS__WHOLE))
        return;
    if (self->bodies != NULL && from_leader(self, from, data, size)) {
        struct defer__message *message = append(self, data, size, payload);
        if (message != NULL && !behind)
            message->awaited = self->bodies->lacking;
        if (message != NULL)
            return;
        for (; self->bodies->deferred != NULL; drop_first(self))
            (void)deliver(self, self->bodies->deferred, PEERS__PARTLY);
    }
    (void)peers__take_paxos(self, from, data, size, payload, PEERS__PARTLY);
}

void defer__cut_short(struct replica *self, struct paxos_message *message, uint32_t count)
{
    const struct peer_body missing = {.type = PEER_BODY_MISSING,
                                      .epoch = message->epoch,
                                      .ballot = message->ballot,
                                      .number = message->first + count};
    message->entry_count = count;
    self->host->figures.references_missed++;
    bodies__send(self, message->from, &missing, NULL);
}

uint64_t defer__audit(const struct replica *self)
{
    const struct defer__message *first = self->bodies->deferred;
    uint64_t bytes = 0;
    uint32_t count = 0;
    for (const struct defer__message *message = first; message != NULL; message = message->next, count++) {
        ASSERT(message == first || (message->awaited.magic == 0 && message->prev->arrived_ns <= message->arrived_ns));
        bytes += weight(message->size, message->payload);
    }
    ASSERT(count == self->bodies->deferred_count && count <= 2 * self->host->options.window);
    return bytes;
}

void defer__pump(struct replica *self)
{
    struct defer__message *first;
    while ((first = self->bodies->deferred) != NULL && !waits(self, first)) {
        if (!deliver(self, first, PEERS__WHOLE)) {
            first->awaited = self->bodies->lacking;
            if (first->awaited.magic == 0 || waits(self, first))
                break;
            (void)deliver(self, first, PEERS__PARTLY);
        }
        drop_first(self);
    }
    /* The response travels behind the body, so it tells a lost body from a slow link. */
    if (first != NULL && first->awaited.magic != 0 && first->awaited.index == 0 &&
        host__turn(self->host) >= due_ns(self, first)) {
        first->asked_ns = host__turn(self->host);
        bodies__tell(self, paxos_ballot_node(first->ballot), PEER_BODY_ASK, first->awaited.time);
    }
}

uint64_t defer__next_ns(const struct replica *self)
{
    const struct defer__message *first = self->bodies->deferred;
    if (first == NULL)
        return UINT64_MAX;
    if (!waits(self, first))
        return 0;
    return self->lookahead != NULL && first->awaited.magic == 0 ? UINT64_MAX : due_ns(self, first);
}

void defer__destroy(struct replica *self)
{
    while (self->bodies->deferred != NULL)
        drop_first(self);
}
