/* A leader stages a large write: it sends and syncs the body before the write takes a place in the log, where every
 * later entry would wait for it. The write is then admitted as if it had only just arrived. Until then it has no
 * timestamp and reserves nothing but memory, so it is no different from a request that is still in the network.
 *
 * 1. Send the body to the followers that keep up, on a stream of its own, and sync it to the value files.
 * 2. Wait until the leader and a quorum are done, no quorum can respond, or the time is up.
 * 3. Admit the write. Its ACCEPT refers to the body (refer.c).
 * 4. If the write is refused, tell the followers to drop the body.
 *
 * Invariant: staged writes keep their order, and their numbers rise in that order. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/bodies/bodies__.h"
#include "core/shard/common/common__.h"
#include "core/shard/write/quota.h"
#include "core/shard/write/write__.h"

/* Staging costs a round trip, which pays only in a shard that also gets small writes. */
#define SMALL_WRITES_NS (60 * NS_PER_S)
#define COMPARISONS_MAX 4096U /* larger pairs of batches are assumed to share a key */

struct stage__write {
    struct stage__write *prev, *next;
    void *link;
    struct wire_header header;
    struct buf *body;
    void *ticket;
    uint64_t ballot, number;
    uint64_t sent, held; /* masks of followers */
    uint64_t until_ns;
};

/* A follower that lags gets the body with its entry, at the pace of its catch-up. */
static uint64_t receivers(const struct replica *self)
{
    const struct paxos *paxos = &self->paxos;
    uint64_t found = 0;
    for (uint64_t rest = paxos->members.voters & ~paxos_mask(paxos->options.node); rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        const struct paxos_follower *follower = &paxos->followers[node];
        if (follower->acknowledged && !follower->snapshot && follower->next > paxos->stable &&
            host_peer_alive(self->host, node))
            found |= paxos_mask(node);
    }
    return found;
}

static bool quorum_with(const struct replica *self, uint64_t followers)
{
    const uint64_t voters = self->paxos.members.voters;
    return paxos_mask_count((followers | paxos_mask(self->paxos.options.node)) & voters) >=
           quorum_size(paxos_mask_count(voters));
}

bool stage__wanted(struct replica *self, const struct wire_header *header, const struct wire_command *command)
{
    const struct host *host = self->host;
    if (!self->leading || self->small_write_ns == 0 || host__turn(host) >= self->small_write_ns + SMALL_WRITES_NS ||
        command->kind != WIRE_COMMAND_WRITE || (header->flags & (WIRE_FLAG_DELIVERED | WIRE_FLAG_REFERENCE)) != 0 ||
        patch__concerns(self, command) || disk__pressed(self))
        return false;
    const uint64_t followers = receivers(self);
    return (followers != 0 || !self->memory_only) && quorum_with(self, followers) &&
           (host->quotas == NULL || quota__has_room(self, command));
}

/* The write must reach the log well before its deadline, however slow the links and disks are. */
static uint64_t patience_ns(const struct host *host, const struct wire_command *command)
{
    const uint64_t most = host->options.resend_ns * STAGE__PATIENCE;
    if (command->deadline == 0)
        return most;
    return command->deadline > host->clock.last ? MIN(most, (command->deadline - host->clock.last) / 4) : 0;
}

bool stage__begin(struct replica *self, void *link, const struct wire_header *header, struct buf *body)
{
    struct host *host = self->host;
    struct stage__write *write = bodies__of(self) == NULL ? NULL : malloc(sizeof(*write));
    if (write == NULL)
        return false;
    *write = (struct stage__write){.link = link,
                                   .header = *header,
                                   .body = buf_ref(body),
                                   .ballot = self->paxos.ballot,
                                   .number = host_time(host),
                                   .sent = receivers(self)};
    write->until_ns = host__turn(host) + patience_ns(host, (const void *)body->data);
    write->ticket = bodies__write(self, body);
    DL_APPEND(self->bodies->staged, write);
    host__load_add(self, body->size);
    host->figures.staged++;
    const struct peer_body message = {.type = PEER_BODY_AHEAD,
                                      .crc = header->body_crc,
                                      .epoch = self->epoch,
                                      .ballot = write->ballot,
                                      .number = write->number};
    for (uint64_t rest = write->sent; rest != 0; rest &= rest - 1)
        bodies__send(self, (uint16_t)__builtin_ctzll(rest), &message, body);
    return true;
}

void stage__answered(struct replica *self, uint16_t from, const struct peer_body *message)
{
    struct stage__write *write = self->bodies->staged;
    while (write != NULL && write->number != message->number)
        write = write->next;
    if (write != NULL && message->type == PEER_BODY_HELD)
        write->held |= paxos_mask(from);
    else if (write != NULL)
        write->sent &= ~paxos_mask(from);
}

static bool still_leads(const struct replica *self, const struct stage__write *write)
{
    return self->paxos.role == PAXOS_LEADER && self->paxos.ballot == write->ballot;
}

static void take_out(struct replica *self, struct stage__write *write)
{
    DL_DELETE(self->bodies->staged, write);
    host__load_drop(self, write->body->size);
}

/* The followers in `sent` are told that no entry will come. */
static void discard(struct replica *self, struct stage__write *write)
{
    for (uint64_t rest = still_leads(self, write) ? write->sent : 0; rest != 0; rest &= rest - 1)
        bodies__tell(self, (uint16_t)__builtin_ctzll(rest), PEER_BODY_DROP, write->number);
    bodies__release(self, write->ticket);
    buf_unref(write->body);
    free(write);
}

static void admit_first(struct replica *self)
{
    struct stage__write *write = self->bodies->staged;
    take_out(self, write);
    if (serve__admit(self, write->link, &write->header, write->body) && still_leads(self, write)) {
        const struct wire_reference reference = {.magic = REFERENCE_MAGIC,
                                                 .group = self->group,
                                                 .epoch = self->epoch,
                                                 .ballot = write->ballot,
                                                 .time = write->number,
                                                 .size = write->body->size};
        refer__queued(self, &reference, write->sent, write->ticket);
        write->sent = 0;
        write->ticket = NULL;
    }
    discard(self, write);
}

static bool is_ready(const struct replica *self, const struct stage__write *write)
{
    if (!still_leads(self, write))
        return true;
    return bodies__written(self, write->ticket) &&
           (quorum_with(self, write->held) || !quorum_with(self, write->held | (write->sent & receivers(self))));
}

uint64_t stage__next_ns(const struct replica *self)
{
    uint64_t next = UINT64_MAX;
    for (const struct stage__write *write = self->bodies->staged; write != NULL; write = write->next)
        next = MIN(next, write->until_ns);
    return next;
}

uint64_t stage__audit(const struct replica *self)
{
    uint64_t bytes = 0;
    for (const struct stage__write *write = self->bodies->staged; write != NULL; write = write->next) {
        ASSERT(write->next == NULL || write->number < write->next->number);
        ASSERT((write->sent & paxos_mask(self->paxos.options.node)) == 0);
        bytes += write->body->size;
    }
    return bytes;
}

void stage__pump(struct replica *self)
{
    while (self->bodies->staged != NULL &&
           (is_ready(self, self->bodies->staged) || host__turn(self->host) >= stage__next_ns(self)))
        admit_first(self);
}

uint64_t stage__bytes(const struct replica *self)
{
    uint64_t bytes = refer__ahead_bytes(self);
    for (const struct stage__write *write = self->bodies->staged; write != NULL; write = write->next)
        bytes += write->body->size;
    return bytes;
}

static bool share_a_key(const struct wire_command *a, const struct wire_command *b)
{
    struct wire_operation_view one, other;
    if ((uint32_t)a->operation_count * b->operation_count > COMPARISONS_MAX)
        return true;
    for (size_t in_a = 0; wire_operation_next(a, &in_a, &one);)
        for (size_t in_b = 0; wire_operation_next(b, &in_b, &other);)
            if (one.operation->key_size == other.operation->key_size &&
                memcmp(one.key, other.key, one.operation->key_size) == 0)
                return true;
    return false;
}

void stage__make_way(struct replica *self, const void *link, const struct wire_command *command)
{
    uint64_t last = 0;
    for (const struct stage__write *write = self->bodies->staged; write != NULL; write = write->next)
        if (write->link == link && share_a_key((const void *)write->body->data, command))
            last = write->number;
    while (self->bodies->staged != NULL && self->bodies->staged->number <= last)
        admit_first(self);
}

void stage__link_down(struct replica *self, const void *link)
{
    for (struct stage__write *write = self->bodies->staged, *next; write != NULL; write = next) {
        next = write->next;
        if (write->link == link) {
            take_out(self, write);
            discard(self, write);
        }
    }
}

void stage__redirect_all(struct replica *self)
{
    for (const struct stage__write *write = self->bodies->staged; write != NULL; write = write->next)
        serve__elsewhere(self, write->link, write->header.request_id);
}

void stage__destroy(struct replica *self)
{
    while (self->bodies->staged != NULL) {
        struct stage__write *write = self->bodies->staged;
        write->sent = 0; /* the links may be gone */
        take_out(self, write);
        discard(self, write);
    }
}
