/* What goes out over a queue pair: frames into the peer's ring by one-sided writes, the words behind them, wake-ups,
 * messages of the handshake.
 *
 * A frame is copied into a send ring of the same size as the peer's ring, at the same position. A flush posts one
 * chain: the bytes since the last, then the line {tail, credit}, which a reliable connection places behind them. Credit
 * says that the peer has read what lay at a position, so the send ring may be written there again: should the card
 * still repeat that write for want of an acknowledgement, the peer's card knows it as a duplicate and drops it. */
#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/rdma/verbs/verbs__queue.h"

#define SIGNAL_EVERY    32u /* requests; a completion tells of all before it */
#define WRITE_BYTES_MAX (1u << 30)

/* --- posting --- */

struct batch {
    struct ibv_send_wr requests[4];
    struct ibv_sge pieces[4];
    unsigned count;
};

static uint32_t room(const struct verbs__queue *self)
{
    return VERBS__SENDS - (uint32_t)(self->posted - self->done);
}

/* A write of `size` bytes at `data`, which lies in memory of `mr` or is small enough to go with the request. */
static struct ibv_send_wr *add(const struct verbs__queue *self, struct batch *batch, const void *data, uint32_t size,
                               const struct ibv_mr *mr, uint64_t remote, uint32_t remote_key)
{
    ASSERT(batch->count < sizeof(batch->requests) / sizeof(batch->requests[0]));
    struct ibv_send_wr *request = &batch->requests[batch->count];
    struct ibv_sge *piece = &batch->pieces[batch->count];
    *piece = (struct ibv_sge){.addr = (uintptr_t)data, .length = size, .lkey = mr ? mr->lkey : 0};
    *request = (struct ibv_send_wr){
        .sg_list = piece,
        .num_sge = size > 0,
        .opcode = IBV_WR_RDMA_WRITE,
        .send_flags = size <= self->inline_max ? IBV_SEND_INLINE : 0,
        .wr.rdma = {.remote_addr = remote, .rkey = remote_key},
    };
    if (batch->count > 0)
        batch->requests[batch->count - 1].next = request;
    batch->count++;
    return request;
}

/* One doorbell. A completion is asked for where one is due, so that room is known to be free again. */
static void post(struct verbs__queue *self, struct batch *batch, bool signal)
{
    ASSERT(batch->count > 0 && batch->count <= room(self));
    for (unsigned i = 0; i < batch->count; i++) {
        self->posted++;
        self->sent[self->posted % VERBS__SENDS] = (struct verbs__sent){0};
        batch->requests[i].wr_id = (uint64_t)self->index << 32 | (self->posted & VERBS__COUNT_MASK);
        self->unsignalled_bytes += batch->pieces[i].length;
    }
    if (signal || self->posted - self->signalled >= SIGNAL_EVERY || self->unsignalled_bytes >= self->send.size / 8) {
        batch->requests[batch->count - 1].send_flags |= IBV_SEND_SIGNALED;
        self->signalled = self->posted;
        self->unsignalled_bytes = 0;
    }
    struct ibv_send_wr *bad;
    if (ibv_post_send(self->qp, batch->requests, &bad) != 0)
        verbs__fail(self, IBV_WC_GENERAL_ERR);
}

/* Room for `count` requests and one more, with which a closing queue pair asks for its last completion. */
static bool has_room(struct verbs__queue *self, uint32_t count)
{
    if (room(self) <= count)
        verbs__drain(self->fabric->verbs);
    return room(self) > count && !self->failed;
}

/* --- messages of the handshake --- */

enum sluice_status verbs__message(struct verbs__queue *self, const void *data, uint32_t size)
{
    ASSERT(size <= VERBS__MESSAGE_BYTES);
    if (!verbs__usable(self) || self->messages_sent == VERBS__MESSAGES || !has_room(self, 1))
        return SLUICE_CLOSED;
    uint8_t *at = self->page->sent[self->messages_sent++];
    memcpy(at, data, size);
    struct batch batch = {0};
    add(self, &batch, at, size, self->page_mr, 0, 0)->opcode = IBV_WR_SEND;
    post(self, &batch, true);
    return self->failed ? SLUICE_CLOSED : SLUICE_OK;
}

/* --- the ring --- */

enum sluice_status verbs__place(struct fabric_link *link, const struct ring__plan *plan,
                                const struct fabric__message *message, uint32_t offset)
{
    const struct ring__memory *ring = &link->verbs.queue->send;
    fabric__copy_frame(ring->bytes + (link->writer.tail & (ring->size - 1)), plan, message, offset);
    return SLUICE_OK;
}

bool verbs__place_whole(struct fabric_link *link, const struct fabric__message *message, uint32_t bytes)
{
    (void)bytes;
    const struct ring__memory *ring = &link->verbs.queue->send;
    fabric__copy_whole(ring->bytes + (link->writer.tail & (ring->size - 1)), message);
    return true;
}

/* The line goes last. With an immediate it wakes the peer; without one left, the peer has a wake-up before it or owes
 * us word that it has taken some, and then it is woken. */
static void add_line(struct verbs__queue *self, struct batch *batch, struct verbs__line *line)
{
    struct fabric_link *link = self->link;
    *line = (struct verbs__line){.tail = link->writer.tail, .credit = link->reader.head};
    struct ibv_send_wr *request = add(self, batch, line, sizeof(*line), NULL, self->peer_ring, self->peer_ring_key);
    link->reader.credited = link->reader.head;
    link->writer.published = link->writer.tail;
    bool tell = self->tell;
    self->wake = self->tell = false;
    bool wake = self->wakes_sent - self->wakes_told < VERBS__WAKES;
    self->wake_owed = !wake;
    if (!wake && !tell)
        return;
    if (wake)
        self->wakes_sent++;
    request->opcode = IBV_WR_RDMA_WRITE_WITH_IMM;
    request->imm_data = htonl((self->wakes_posted & VERBS__COUNT_MASK) | (wake ? 0 : VERBS__TELL_FLAG));
    self->wakes_said = self->wakes_posted;
    self->fabric->woke_peer = true;
}

static void add_ring(const struct verbs__queue *self, struct batch *batch, uint64_t from, uint32_t size)
{
    uint32_t at = (uint32_t)from & (self->send.size - 1);
    (void)add(self, batch, self->send.bytes + at, size, self->send_mr, self->peer_ring + RING__CONTROL_BYTES + at,
              self->peer_ring_key);
}

void verbs__publish(struct fabric_link *link)
{
    struct verbs__queue *self = link->verbs.queue;
    struct ring__writer *writer = &link->writer;
    uint32_t size = (uint32_t)(writer->tail - writer->published);
    if (!verbs__usable(self) || (size == 0 && link->reader.credited == link->reader.head && !self->wake && !self->tell))
        return;
    if (!has_room(self, 3)) {
        self->blocked = true;
        link->writable_owed = link->writable_owed || size > 0;
        return;
    }
    struct batch batch = {0};
    struct verbs__line line;
    uint32_t before_end = writer->size - ((uint32_t)writer->published & (writer->size - 1));
    if (size > 0)
        add_ring(self, &batch, writer->published, size < before_end ? size : before_end);
    if (size > before_end)
        add_ring(self, &batch, writer->published + before_end, size - before_end);
    add_line(self, &batch, &line);
    bool lane = link->lane != 0 && !link->accepted && size > 0;
    post(self, &batch, lane);
    if (lane)
        self->sent[self->posted % VERBS__SENDS].placed = link->sent;
}

void verbs__seal(struct fabric_link *link)
{
    /* The fence is that this returns: no write lands any more. */
    if (link->verbs.queue)
        verbs__unregister(&link->verbs.queue->ring_mr);
}

void verbs__credit(struct fabric_link *link)
{
    verbs__publish(link);
}

uint64_t verbs__backlog(const struct fabric_link *link)
{
    const struct verbs__queue *self = link->verbs.queue;
    return self && self->blocked ? link->writer.tail - link->writer.published : 0;
}

void verbs__go_on(struct verbs__queue *self)
{
    if (self->wake_owed && self->wakes_sent - self->wakes_told < VERBS__WAKES)
        self->wake = true;
    if (self->wakes_taken - self->wakes_said >= VERBS__WAKES_TELL) {
        verbs__post_receives(self);
        self->tell = true;
    }
    if (!self->blocked && !self->wake && !self->tell)
        return;
    self->blocked = false;
    verbs__publish(self->link);
}

void verbs__ask(struct verbs__queue *self)
{
    struct batch batch = {0};
    (void)add(self, &batch, NULL, 0, NULL, self->peer_page, self->peer_page_key);
    post(self, &batch, true);
}

void verbs__beat(struct verbs__queue *self)
{
    /* Any request fails if the peer is dead, signalled or not. `done` cannot tell an idle link from a busy one: it
     * stays behind `posted` for as long as the last requests were unsignalled. */
    if (self->posted == self->beat && has_room(self, 1))
        verbs__ask(self);
    self->beat = self->posted;
}
