/* A leader's record of which entries it can send as references, and to which followers.
 *
 * 1. Note the reference when its body is queued.
 * 2. File it under the entry's index when that is proposed.
 * 3. Send it instead of the bytes. A follower that lacks the source gets that entry and the waiting ones in full.
 *
 * Invariant: the noted bodies are all in replica.queued, in the same order. They are matched by address, so a stale
 * note could attach its reference to another write. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/bodies/bodies__.h"

/* A follower that lacks one source probably lacks the next ones too, and each miss costs it a round trip. */
#define PLAIN_ENTRIES 32U

struct refer__slot {
    uint64_t index, ballot, time; /* of the entry */
    uint64_t nodes;
    struct wire_reference reference;
};

struct refer__queued {
    struct refer__queued *prev, *next;
    const struct buf *body; /* replica.queued holds it */
    void *ticket;           /* kept until the entry has been handed to the WAL */
    uint64_t index, ballot; /* of the entry, once it has left the queue */
    uint64_t nodes;
    struct wire_reference reference;
};

static struct refer__slot *slot_of(const struct replica *self, uint64_t index)
{
    return &self->bodies->slots[index & (self->host->options.window - 1)];
}

void refer__queued(struct replica *self, const struct wire_reference *reference, uint64_t nodes, void *ticket)
{
    ASSERT(self->queued_count > 0);
    AUDIT(reference->size <= self->queued[self->queued_count - 1].body->size);
    struct bodies *bodies = bodies__of(self);
    if (bodies != NULL && bodies->slots == NULL)
        bodies->slots = calloc(self->host->options.window, sizeof(*bodies->slots));
    struct refer__queued *queued = bodies == NULL || bodies->slots == NULL ? NULL : malloc(sizeof(*queued));
    if (queued == NULL) {
        bodies__release(self, ticket);
        return;
    }
    *queued = (struct refer__queued){
        .body = self->queued[self->queued_count - 1].body, .ticket = ticket, .nodes = nodes, .reference = *reference};
    DL_APPEND(bodies->queued, queued);
}

void refer__proposing(struct replica *self, const struct entry *entry)
{
    struct refer__queued *queued = self->bodies->queued;
    if (queued == NULL || queued->body != entry->body)
        return;
    if (self->paxos.role == PAXOS_LEADER)
        *slot_of(self, entry->index) = (struct refer__slot){.index = entry->index,
                                                            .ballot = entry->ballot,
                                                            .time = entry->time,
                                                            .nodes = queued->nodes,
                                                            .reference = queued->reference};
    queued->index = entry->index;
    queued->ballot = entry->ballot;
    DL_DELETE(self->bodies->queued, queued);
    DL_APPEND(self->bodies->spent, queued);
}

const struct wire_reference *refer__of(const struct replica *self, const struct entry *entry, uint64_t nodes)
{
    const struct refer__slot *slot = self->bodies->slots == NULL ? NULL : slot_of(self, entry->index);
    if (slot == NULL || slot->index != entry->index || slot->ballot != entry->ballot || slot->time != entry->time)
        return NULL;
    for (uint64_t rest = nodes & slot->nodes; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (entry->index > self->bodies->plain_until[node])
            return &slot->reference;
    }
    return NULL;
}

void refer__missed(struct replica *self, uint16_t node, uint64_t index)
{
    if (index <= self->bodies->plain_until[node] || index > self->paxos.last)
        return;
    self->bodies->plain_until[node] = MIN(index + PLAIN_ENTRIES, self->paxos.last);
    paxos_resend(&self->paxos, node, index);
}

static bool awaits_commit(const struct replica *self, const struct refer__queued *spent)
{
    const struct entry *entry = &self->log[spent->index & (self->host->options.window - 1)];
    return self->paxos.role == PAXOS_LEADER && self->paxos.ballot == spent->ballot && entry->index == spent->index &&
           entry->ballot == spent->ballot;
}

uint64_t refer__ahead_bytes(const struct replica *self)
{
    uint64_t bytes = 0;
    for (const struct refer__queued *spent = self->bodies->spent; spent != NULL; spent = spent->next)
        bytes += spent->reference.index == 0 && awaits_commit(self, spent) ? spent->reference.size : 0;
    return bytes;
}

static void drop_first(const struct replica *self, struct refer__queued **list)
{
    struct refer__queued *first = *list;
    DL_DELETE(*list, first);
    bodies__release(self, first->ticket);
    free(first);
}

void refer__refusing(struct replica *self, const struct buf *body)
{
    if (self->bodies->queued != NULL && self->bodies->queued->body == body)
        drop_first(self, &self->bodies->queued);
}

void refer__audit(const struct replica *self)
{
    const struct refer__queued *unmatched = self->bodies->queued;
    for (uint32_t i = 0; unmatched != NULL && i < self->queued_count; i++)
        if (self->queued[i].body == unmatched->body)
            unmatched = unmatched->next;
    ASSERT(unmatched == NULL);
}

void refer__pump(struct replica *self)
{
    while (self->bodies->spent != NULL && !awaits_commit(self, self->bodies->spent))
        drop_first(self, &self->bodies->spent);
}

void refer__destroy(struct replica *self)
{
    while (self->bodies->spent != NULL)
        drop_first(self, &self->bodies->spent);
    while (self->bodies->queued != NULL)
        drop_first(self, &self->bodies->queued);
    free(self->bodies->slots);
}
