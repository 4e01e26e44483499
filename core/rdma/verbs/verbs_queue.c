/* Queue pairs: how one is made, what its completions mean, how it ends. What goes out over it is verbs_ring.c's. */
#include "core/rdma/verbs/verbs__queue.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "core/base/clock.h"
#include "core/base/panic.h"

#define INLINE_MIN     32u /* the line fits */
#define INLINE_WANTED  256u
#define RECEIVES_BATCH 16u
#define CLOSING_NS     NS_PER_S
#define RECEIVE_FLAG   (1u << 31)
/* 67 ms (4 us * 2^14) before what was not acknowledged is repeated, so many times: never 7, which some cards take for
 * ever. A loss shows sooner where anything follows it; shorter, and a busy host's late answers are all asked for again.
 */
#define PATH_TIMEOUT     14
#define PATH_RETRIES     6
#define RECEIVER_TIMEOUT 12 /* 0.64 ms: a peer without a receive is asked again, which no correct peer needs */
#define RECEIVER_RETRIES 6

bool verbs__usable(const struct verbs__queue *self)
{
    return self && self->up && !self->failed;
}

void verbs__notice(struct verbs__queue *self)
{
    self->attention = true;
    if (self->link && !self->closing)
        fabric__activate(self->link);
}

void verbs__fail(struct verbs__queue *self, enum ibv_wc_status why)
{
    if (!self->failed || self->error == IBV_WC_WR_FLUSH_ERR)
        self->error = why;
    self->failed = true;
    verbs__notice(self);
}

void verbs__post_receives(struct verbs__queue *self)
{
    struct ibv_recv_wr requests[VERBS__RECEIVES], *bad;
    uint32_t count = self->receives_due;
    for (uint32_t i = 0; i < count; i++)
        requests[i] = (struct ibv_recv_wr){.wr_id = (uint64_t)self->index << 32 | RECEIVE_FLAG | VERBS__MESSAGES,
                                           .next = i + 1 < count ? &requests[i + 1] : NULL};
    if (count > 0 && ibv_post_recv(self->qp, requests, &bad) != 0)
        verbs__fail(self, IBV_WC_GENERAL_ERR);
    self->receives_due = 0;
    self->wakes_posted = self->wakes_taken;
}

static void post_message_receives(struct verbs__queue *self)
{
    for (uint32_t i = 0; i < VERBS__MESSAGES; i++) {
        struct ibv_sge piece = {
            .addr = (uintptr_t)self->page->received[i], .length = VERBS__MESSAGE_BYTES, .lkey = self->page_mr->lkey};
        struct ibv_recv_wr *bad,
            request = {.wr_id = (uint64_t)self->index << 32 | RECEIVE_FLAG | i, .sg_list = &piece, .num_sge = 1};
        if (ibv_post_recv(self->qp, &request, &bad) != 0)
            verbs__fail(self, IBV_WC_GENERAL_ERR);
    }
}

/* --- birth --- */

static bool take_index(struct verbs__queue *self)
{
    struct verbs *verbs = self->fabric->verbs;
    uint32_t index = 0;
    while (index < verbs->table_count && verbs->table[index])
        index++;
    if (index == verbs->table_count) {
        uint32_t count = index ? 2 * index : 16;
        struct verbs__queue **table = realloc(verbs->table, count * sizeof(struct verbs__queue *));
        if (!table)
            return false;
        memset(table + index, 0, (count - index) * sizeof(struct verbs__queue *));
        verbs->table = table;
        verbs->table_count = count;
    }
    verbs->table[index] = self;
    self->index = index;
    return true;
}

static bool create_pair(struct verbs__queue *self)
{
    for (uint32_t size = INLINE_WANTED; !self->qp && size >= INLINE_MIN; size /= 2) {
        struct ibv_qp_init_attr attributes = {
            .qp_context = self,
            .send_cq = self->cq->cq,
            .recv_cq = self->cq->cq,
            .qp_type = IBV_QPT_RC,
            .cap = {.max_send_wr = VERBS__SENDS,
                    .max_recv_wr = VERBS__RECEIVES,
                    .max_send_sge = 1,
                    .max_recv_sge = 1,
                    .max_inline_data = size},
        };
        self->qp = ibv_create_qp(self->cq->device->pd, &attributes);
        self->inline_max = size;
    }
    return self->qp;
}

static bool move(struct verbs__queue *self, struct rdma_cm_id *id, enum ibv_qp_state state)
{
    struct ibv_qp_attr attributes = {.qp_state = state};
    int mask;
    if (rdma_init_qp_attr(id, &attributes, &mask) != 0)
        return false;
    if (state == IBV_QPS_INIT) {
        attributes.qp_access_flags = IBV_ACCESS_LOCAL_WRITE | IBV_ACCESS_REMOTE_WRITE;
        mask |= IBV_QP_ACCESS_FLAGS;
    } else if (state == IBV_QPS_RTR) {
        attributes.min_rnr_timer = RECEIVER_TIMEOUT;
    } else {
        attributes.timeout = PATH_TIMEOUT;
        attributes.retry_cnt = PATH_RETRIES;
        attributes.rnr_retry = RECEIVER_RETRIES;
    }
    errno = ibv_modify_qp(self->qp, &attributes, mask);
    return errno == 0;
}

static bool create_page(struct verbs__queue *self)
{
    void *memory = mmap(NULL, sizeof(struct verbs__page), PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    if (memory == MAP_FAILED)
        return false;
    (void)madvise(memory, sizeof(struct verbs__page), MADV_DONTFORK);
    self->page = memory;
    self->page_mr = verbs__register(self->cq->device, memory, sizeof(struct verbs__page), true);
    return self->page_mr;
}

struct verbs__queue *verbs__queue_create(struct fabric_link *link, struct rdma_cm_id *id, char *error,
                                         size_t error_size)
{
    struct verbs *verbs = link->fabric->verbs;
    struct verbs__device *device = verbs__device(verbs, id->verbs);
    if (!device) {
        (void)snprintf(error, error_size,
                       "the RDMA device can't be opened: %s; check the permissions of /dev/infiniband",
                       strerror(errno));
        return NULL;
    }
    struct verbs__queue *self = calloc(1, sizeof(*self));
    if (!self) {
        (void)snprintf(error, error_size, "out of memory");
        return NULL;
    }
    self->fabric = link->fabric;
    self->send.fd = self->ring.fd = -1;
    fabric__list_init(&self->all);
    if (!take_index(self)) {
        free(self);
        (void)snprintf(error, error_size, "out of memory");
        return NULL;
    }
    self->cq = verbs__cq_take(device);
    if (!self->cq || !create_pair(self)) {
        (void)snprintf(error, error_size,
                       "the RDMA device cannot create another queue pair with inline writes of %u bytes: %s",
                       INLINE_MIN, strerror(errno));
        goto fail;
    }
    if (!create_page(self)) {
        verbs__memory_text(sizeof(struct verbs__page), error, error_size);
        goto fail;
    }
    if (!move(self, id, IBV_QPS_INIT)) {
        (void)snprintf(error, error_size, "the queue pair can't be set up: %s", strerror(errno));
        goto fail;
    }
    post_message_receives(self);
    self->receives_due = VERBS__RECEIVES - VERBS__MESSAGES;
    verbs__post_receives(self);
    if (self->failed) {
        (void)snprintf(error, error_size, "cannot post receives to the RDMA device: %s", strerror(errno));
        goto fail;
    }
    self->link = link;
    fabric__list_push(&verbs->queues, &self->all);
    return self;

fail:
    verbs__queue_end(self);
    return NULL;
}

bool verbs__queue_connect(struct verbs__queue *self, struct rdma_cm_id *id)
{
    self->up = move(self, id, IBV_QPS_RTR) && move(self, id, IBV_QPS_RTS);
    return self->up;
}

/* --- the end --- */

void verbs__queue_end(struct verbs__queue *self)
{
    struct verbs *verbs = self->fabric->verbs;
    self->closing = true;
    if (self->id && self->up)
        (void)rdma_disconnect(self->id);
    if (self->qp) {
        verbs__destroyed(ibv_destroy_qp(self->qp), "a queue pair");
        self->qp = NULL;
        verbs__drain(verbs); /* nothing more comes of it, and what lies in the completion queue is out of it now */
    }
    verbs__unregister(&self->ring_mr);
    verbs__unregister(&self->send_mr);
    verbs__unregister(&self->page_mr);
    ring__memory_close(&self->ring);
    ring__memory_close(&self->send);
    if (self->page)
        (void)munmap(self->page, sizeof(*self->page));
    if (self->id)
        (void)rdma_destroy_id(self->id);
    if (self->channel)
        rdma_destroy_event_channel(self->channel);
    if (self->link)
        self->link->verbs.queue = NULL;
    verbs->table[self->index] = NULL;
    fabric__list_remove(&self->all);
    if (self->cq)
        verbs__cq_give(self->cq);
    free(self);
}

void verbs__queue_close(struct verbs__queue *self)
{
    self->closing = true;
    if (!verbs__usable(self) || self->posted == self->done) {
        verbs__queue_end(self);
        return;
    }
    if (self->signalled != self->posted)
        verbs__ask(self);
    self->deadline = clock_monotonic_ns() + CLOSING_NS;
    fabric__list_push(&self->fabric->verbs->closing, &self->all);
    fabric__timer_at(self->fabric, self->deadline);
}

void verbs__queue_reap(struct verbs *self)
{
    uint64_t now = clock_monotonic_ns();
    for (struct fabric__node *node = self->closing.next, *next; node != &self->closing; node = next) {
        struct verbs__queue *queue = (struct verbs__queue *)(void *)node; /* `all` is the first member */
        next = node->next;
        if (queue->failed || queue->done == queue->posted || now >= queue->deadline)
            verbs__queue_end(queue);
        else
            fabric__timer_at(self->fabric, queue->deadline);
    }
}

/* --- completions --- */

/* All up to number `until` are done. */
static void complete(struct verbs__queue *self, uint64_t until, bool succeeded)
{
    while (self->done < until) {
        self->done++;
        struct verbs__sent *sent = &self->sent[self->done % VERBS__SENDS];
        if (sent->placed != 0 && succeeded && !self->closing)
            self->link->placed = sent->placed;
        *sent = (struct verbs__sent){0};
    }
}

static void take_send(struct verbs__queue *self, const struct ibv_wc *wc)
{
    uint64_t number = self->posted - (((uint32_t)self->posted - (uint32_t)wc->wr_id) & VERBS__COUNT_MASK);
    if (number <= self->done || number > self->posted)
        return;
    if (wc->status == IBV_WC_SUCCESS) {
        complete(self, number, true);
    } else {
        /* Whatever before it had a completion of its own coming should have had it: that it came to its end is not for
         * a failure to say. */
        complete(self, number, false);
        verbs__fail(self, wc->status);
    }
    if (self->blocked)
        verbs__notice(self);
}

static void take_wake(struct verbs__queue *self, uint32_t word)
{
    uint32_t told = (word - self->wakes_told) & VERBS__COUNT_MASK;
    if (told > self->wakes_sent - self->wakes_told) {
        self->rude = true;
        verbs__fail(self, IBV_WC_BAD_RESP_ERR);
        return;
    }
    self->wakes_told += told;
    self->receives_due++;
    if (!(word & VERBS__TELL_FLAG))
        self->wakes_taken++;
    if ((word & VERBS__TELL_FLAG) || self->receives_due >= RECEIVES_BATCH)
        verbs__post_receives(self);
}

static void take_receive(struct verbs__queue *self, const struct ibv_wc *wc)
{
    uint32_t slot = (uint32_t)wc->wr_id & ~RECEIVE_FLAG;
    if (wc->status != IBV_WC_SUCCESS) {
        self->rude = wc->status == IBV_WC_LOC_LEN_ERR;
        verbs__fail(self, wc->status);
    } else if (wc->opcode == IBV_WC_RECV_RDMA_WITH_IMM) {
        take_wake(self, ntohl(wc->imm_data));
    } else if (slot < VERBS__MESSAGES && self->inbox_count < VERBS__MESSAGES) {
        self->inbox[self->inbox_count].size = wc->byte_len;
        self->inbox[self->inbox_count++].slot = slot;
    } else {
        self->rude = true;
        verbs__fail(self, IBV_WC_LOC_LEN_ERR);
    }
    verbs__notice(self);
}

void verbs__queue_take(struct verbs__queue *self, const struct ibv_wc *wc)
{
    if (!self->qp) /* left in the completion queue by a destroyed pair, which must not get new receives */
        return;
    if ((uint32_t)wc->wr_id & RECEIVE_FLAG)
        take_receive(self, wc);
    else
        take_send(self, wc);
}
