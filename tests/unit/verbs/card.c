/* The verbs of the card: regions, completion queues, queue pairs and what passes between them. */
#include "tests/unit/verbs/card__.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#undef ibv_reg_mr

#define PAIRS_MAX   256u
#define REGIONS_MAX 4096u
#define CONTEXTS    64u

struct request {
    struct ibv_send_wr wr;
    struct ibv_sge piece;
    uint8_t bytes[256]; /* sent inline */
};
struct receive {
    uint64_t id;
    struct ibv_sge piece;
};
struct completions {
    struct ibv_cq cq;
    struct ibv_wc *items;
    unsigned first, count, capacity;
    bool armed, broken;
};
struct pair {
    struct ibv_qp qp;
    struct completions *send, *recv;
    struct request *requests; /* posted, not carried out */
    unsigned first, count, capacity;
    struct receive *receives;
    unsigned receive_first, receive_count, receive_capacity;
    uint32_t peer;
    enum ibv_qp_state state;
};
struct context {
    struct ibv_context ctx;
    struct card_event_queue events;
};
struct channel {
    struct ibv_comp_channel channel;
    struct card_event_queue events;
};

static struct ibv_device device = {.name = "card0", .dev_name = "uverbs0"};
static struct ibv_device second_device = {.name = "card1", .transport_type = IBV_TRANSPORT_UNKNOWN};
static struct pair *pairs[PAIRS_MAX];
static struct ibv_mr *regions[REGIONS_MAX];
static struct context *contexts[CONTEXTS];
static uint32_t next_pair = 17;
static bool held;
static unsigned fail_at, lose, post_taken, refuse_at;
static enum ibv_wc_status fail_status;
static int post_error, receive_error;

static struct pair *pair_of(struct ibv_qp *qp)
{
    unsigned i = 0;
    while (pairs[i] != (struct pair *)qp)
        cr_assert_lt(++i, PAIRS_MAX, "a queue pair is used after it was destroyed");
    return pairs[i];
}

pthread_mutex_t card__lock = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
struct card_figures card__figures;
bool card__absent;

#define LOCKED                                                                                                         \
    __attribute__((cleanup(unlock))) pthread_mutex_t *locked = &card__lock;                                            \
    (void)pthread_mutex_lock(locked)
static void unlock(pthread_mutex_t **lock)
{
    (void)pthread_mutex_unlock(*lock);
}

/* --- events --- */

void card__queue_init(struct card_event_queue *self)
{
    *self = (struct card_event_queue){.fd = eventfd(0, EFD_SEMAPHORE | EFD_CLOEXEC)};
    cr_assert_geq(self->fd, 0);
}

void card__queue_deinit(struct card_event_queue *self)
{
    (void)close(self->fd);
}

void card__queue_push(struct card_event_queue *self, void *item)
{
    uint64_t one = 1;
    cr_assert_lt(self->count, 256);
    self->items[(self->first + self->count++) % 256] = item;
    cr_assert_eq(write(self->fd, &one, sizeof(one)), sizeof(one));
}

void *card__queue_pop(struct card_event_queue *self)
{
    uint64_t one;
    if (read(self->fd, &one, sizeof(one)) != sizeof(one))
        return NULL;
    self->count--;
    return self->items[self->first++ % 256];
}

/* --- completions --- */

static void complete(struct completions *self, const struct ibv_wc *wc)
{
    cr_assert_lt(self->count, self->capacity, "the completion queue is too small");
    self->items[(self->first + self->count++) % self->capacity] = *wc;
    if (self->armed)
        card__queue_push(&((struct channel *)self->cq.channel)->events, self);
    self->armed = false;
}

static int poll_cq(struct ibv_cq *cq, int most, struct ibv_wc *out)
{
    LOCKED;
    struct completions *self = (struct completions *)cq;
    int got = 0;
    while (got < most && self->count > 0 && !self->broken && !card__absent) {
        out[got++] = self->items[self->first++ % self->capacity];
        self->count--;
    }
    return got;
}

static int req_notify_cq(struct ibv_cq *cq, int solicited)
{
    LOCKED;
    (void)solicited;
    ((struct completions *)cq)->armed = true;
    return 0;
}

/* --- what passes between queue pairs --- */

static struct pair *find_pair(uint32_t number)
{
    for (unsigned i = 0; i < PAIRS_MAX; i++) {
        if (pairs[i] && pairs[i]->qp.qp_num == number)
            return pairs[i];
    }
    return NULL;
}

static const struct ibv_mr *find_region(uint32_t key, uint64_t address, uint64_t size)
{
    const struct ibv_mr *mr = key < REGIONS_MAX ? regions[key] : NULL;
    if (!mr || address < (uintptr_t)mr->addr || address + size > (uintptr_t)mr->addr + mr->length)
        return NULL;
    return mr;
}

static void flush(struct pair *self)
{
    self->state = IBV_QPS_ERR;
    for (; self->count > 0; self->count--, self->first++) {
        const struct request *request = &self->requests[self->first % self->capacity];
        struct ibv_wc wc = {.wr_id = request->wr.wr_id, .status = IBV_WC_WR_FLUSH_ERR, .qp_num = self->qp.qp_num};
        complete(self->send, &wc);
    }
    for (; self->receive_count > 0; self->receive_count--, self->receive_first++) {
        struct ibv_wc wc = {.wr_id = self->receives[self->receive_first % self->receive_capacity].id,
                            .status = IBV_WC_WR_FLUSH_ERR,
                            .qp_num = self->qp.qp_num};
        complete(self->recv, &wc);
    }
}

static enum ibv_wc_status receive(struct pair *peer, const struct request *request, const uint8_t *data)
{
    if (peer->receive_count == 0)
        return IBV_WC_RNR_RETRY_EXC_ERR;
    struct receive *into = &peer->receives[peer->receive_first++ % peer->receive_capacity];
    struct ibv_wc wc = {.wr_id = into->id, .byte_len = request->piece.length, .qp_num = peer->qp.qp_num};
    peer->receive_count--;
    if (request->wr.opcode == IBV_WR_RDMA_WRITE_WITH_IMM) {
        wc.opcode = IBV_WC_RECV_RDMA_WITH_IMM;
        wc.imm_data = request->wr.imm_data;
    } else {
        wc.opcode = IBV_WC_RECV;
        if (into->piece.length < request->piece.length) {
            wc.status = IBV_WC_LOC_LEN_ERR;
            complete(peer->recv, &wc);
            flush(peer);
            return IBV_WC_REM_INV_REQ_ERR;
        }
        memcpy((void *)(uintptr_t)into->piece.addr, data, request->piece.length);
    }
    complete(peer->recv, &wc);
    return IBV_WC_SUCCESS;
}

static enum ibv_wc_status perform(struct pair *self, const struct request *request)
{
    if (fail_at > 0 && --fail_at == 0)
        return fail_status;
    struct pair *peer = find_pair(self->peer);
    if (!peer || (peer->state != IBV_QPS_RTR && peer->state != IBV_QPS_RTS))
        return IBV_WC_RETRY_EXC_ERR;
    bool inlined = request->wr.send_flags & IBV_SEND_INLINE;
    uint32_t size = request->piece.length;
    const uint8_t *data = inlined ? request->bytes : (const uint8_t *)(uintptr_t)request->piece.addr;
    if (!inlined && size > 0 && !find_region(request->piece.lkey, request->piece.addr, size))
        return IBV_WC_LOC_PROT_ERR;
    if (request->wr.opcode != IBV_WR_SEND && size > 0) {
        uint64_t to = request->wr.wr.rdma.remote_addr;
        const struct ibv_mr *mr = find_region(request->wr.wr.rdma.rkey, to, size);
        if (!mr || !(mr->handle & IBV_ACCESS_REMOTE_WRITE)) {
            flush(peer);
            return IBV_WC_REM_ACCESS_ERR;
        }
        /* As a card does: word by word where words are, so that who polls sees none half written. */
        if (size == 16 && to % 8 == 0) {
            uint64_t words[2];
            memcpy(words, data, sizeof(words));
            __atomic_store_n((uint64_t *)(uintptr_t)(to + 8), words[1], __ATOMIC_SEQ_CST);
            __atomic_store_n((uint64_t *)(uintptr_t)to, words[0], __ATOMIC_SEQ_CST);
        } else {
            memcpy((void *)(uintptr_t)to, data, size);
        }
    }
    return request->wr.opcode == IBV_WR_RDMA_WRITE ? IBV_WC_SUCCESS : receive(peer, request, data);
}

static void carry_out(struct pair *self)
{
    while (self->count > 0 && !held && self->state == IBV_QPS_RTS) {
        const struct request *request = &self->requests[self->first % self->capacity];
        struct ibv_wc wc = {.wr_id = request->wr.wr_id, .status = perform(self, request), .qp_num = self->qp.qp_num};
        bool signalled = request->wr.send_flags & IBV_SEND_SIGNALED;
        self->first++;
        self->count--;
        if (wc.status == IBV_WC_SUCCESS && signalled && lose > 0)
            lose--;
        else if (wc.status != IBV_WC_SUCCESS || signalled)
            complete(self->send, &wc);
        if (wc.status != IBV_WC_SUCCESS)
            flush(self);
    }
    if (self->state == IBV_QPS_ERR)
        flush(self);
}

static int post_send(struct ibv_qp *qp, struct ibv_send_wr *wr, struct ibv_send_wr **bad)
{
    LOCKED;
    struct pair *self = pair_of(qp);
    int error = card__absent ? EIO : post_error;
    unsigned most = error ? post_taken : UINT32_MAX;
    card__figures.posts++;
    post_error = 0;
    for (; wr && most > 0 && !card__absent; wr = wr->next, most--) {
        cr_assert_lt(self->count, self->capacity, "more requests than the queue pair was made for");
        cr_assert_leq(wr->num_sge, 1);
        struct request *request = &self->requests[(self->first + self->count++) % self->capacity];
        *request = (struct request){.wr = *wr};
        if (wr->num_sge > 0)
            request->piece = *wr->sg_list;
        if (wr->send_flags & IBV_SEND_INLINE) {
            cr_assert_leq(request->piece.length, sizeof(request->bytes));
            if (request->piece.length > 0)
                memcpy(request->bytes, (const void *)(uintptr_t)request->piece.addr, request->piece.length);
        }
    }
    carry_out(self);
    *bad = wr;
    return wr ? error : 0;
}

static int post_recv(struct ibv_qp *qp, struct ibv_recv_wr *wr, struct ibv_recv_wr **bad)
{
    LOCKED;
    struct pair *self = pair_of(qp);
    int error = card__absent ? EIO : receive_error;
    receive_error = 0;
    for (; wr && !error; wr = wr->next) {
        cr_assert_lt(self->receive_count, self->receive_capacity, "more receives than the queue pair was made for");
        struct receive *receive =
            &self->receives[(self->receive_first + self->receive_count++) % self->receive_capacity];
        *receive = (struct receive){.id = wr->wr_id};
        if (wr->num_sge > 0)
            receive->piece = *wr->sg_list;
    }
    if (self->state == IBV_QPS_ERR)
        flush(self);
    *bad = wr;
    return error;
}

/* --- devices --- */

struct ibv_device **(ibv_get_device_list)(int *count)
{
    struct ibv_device **list = calloc(3, sizeof(struct ibv_device *));
    int found = 0;
    if (list && !card__absent)
        list[found++] = &device;
    if (list && !card__absent && second_device.transport_type != IBV_TRANSPORT_UNKNOWN)
        list[found++] = &second_device;
    if (count)
        *count = found;
    return list;
}
void ibv_free_device_list(struct ibv_device **list)
{
    free(list);
}
const char *ibv_get_device_name(struct ibv_device *self)
{
    return self->name;
}

struct ibv_context *ibv_open_device(struct ibv_device *of)
{
    LOCKED;
    struct context *self = card__absent ? NULL : calloc(1, sizeof(*self));
    if (!self)
        return NULL;
    card__queue_init(&self->events);
    self->ctx = (struct ibv_context){.device = of, .async_fd = self->events.fd, .num_comp_vectors = 1};
    self->ctx.ops.poll_cq = poll_cq;
    self->ctx.ops.req_notify_cq = req_notify_cq;
    self->ctx.ops.post_send = post_send;
    self->ctx.ops.post_recv = post_recv;
    unsigned i = 0;
    while (contexts[i])
        cr_assert_lt(++i, CONTEXTS);
    contexts[i] = self;
    card__figures.contexts++;
    return &self->ctx;
}

int ibv_close_device(struct ibv_context *ctx)
{
    LOCKED;
    struct context *self = (struct context *)ctx;
    for (unsigned i = 0; i < CONTEXTS; i++)
        contexts[i] = contexts[i] == self ? NULL : contexts[i];
    for (struct ibv_async_event *event; self->events.count > 0 && (event = card__queue_pop(&self->events));)
        free(event);
    card__queue_deinit(&self->events);
    free(self);
    card__figures.contexts--;
    return 0;
}

struct ibv_context *card__context(const struct sockaddr *address)
{
    static struct ibv_context first = {.device = &device}, second = {.device = &second_device};
    in_addr_t host = ((const struct sockaddr_in *)(const void *)address)->sin_addr.s_addr;
    return host == htonl(INADDR_LOOPBACK + 1) ? &second : &first;
}

void card_transports(enum ibv_transport_type first, enum ibv_transport_type second)
{
    device.transport_type = first;
    second_device.transport_type = second;
}

int ibv_query_device(struct ibv_context *ctx, struct ibv_device_attr *out)
{
    (void)ctx;
    *out = (struct ibv_device_attr){.max_cqe = 1 << 20, .max_qp = PAIRS_MAX};
    return card__absent ? EIO : 0;
}

struct ibv_pd *ibv_alloc_pd(struct ibv_context *ctx)
{
    LOCKED;
    struct ibv_pd *self = calloc(1, sizeof(*self));
    self->context = ctx;
    card__figures.domains++;
    return self;
}
int ibv_dealloc_pd(struct ibv_pd *self)
{
    LOCKED;
    card__figures.domains--;
    free(self);
    return 0;
}

struct ibv_mr *ibv_reg_mr(struct ibv_pd *pd, void *memory, size_t bytes, int access)
{
    LOCKED;
    card__figures.registrations++;
    if (card__absent || (refuse_at > 0 && --refuse_at == 0)) {
        errno = ENOMEM;
        return NULL;
    }
    uint32_t key = 1;
    while (regions[key])
        cr_assert_lt(++key, REGIONS_MAX);
    struct ibv_mr *self = calloc(1, sizeof(*self));
    *self = (struct ibv_mr){.context = pd->context,
                            .pd = pd,
                            .addr = memory,
                            .length = bytes,
                            .lkey = key,
                            .rkey = key,
                            .handle = (uint32_t)access};
    regions[key] = self;
    card__figures.regions++;
    return self;
}
struct ibv_mr *ibv_reg_mr_iova2(struct ibv_pd *pd, void *memory, size_t bytes, uint64_t iova, unsigned access)
{
    (void)iova;
    return ibv_reg_mr(pd, memory, bytes, (int)access);
}
/* What belonged to a device that is gone was destroyed with it, and can't be destroyed again. */
static int destroyed(void)
{
    return card__absent ? EIO : 0;
}
int ibv_dereg_mr(struct ibv_mr *self)
{
    LOCKED;
    regions[self->lkey] = NULL;
    card__figures.regions--;
    free(self);
    return destroyed();
}

struct ibv_comp_channel *ibv_create_comp_channel(struct ibv_context *ctx)
{
    LOCKED;
    struct channel *self = calloc(1, sizeof(*self));
    card__queue_init(&self->events);
    self->channel = (struct ibv_comp_channel){.context = ctx, .fd = self->events.fd};
    card__figures.channels++;
    return &self->channel;
}
int ibv_destroy_comp_channel(struct ibv_comp_channel *channel)
{
    LOCKED;
    card__queue_deinit(&((struct channel *)channel)->events);
    free(channel);
    card__figures.channels--;
    return 0;
}

struct ibv_cq *ibv_create_cq(struct ibv_context *ctx, int entries, void *arg, struct ibv_comp_channel *channel,
                             int vector)
{
    LOCKED;
    (void)vector;
    struct completions *self = calloc(1, sizeof(*self));
    self->cq = (struct ibv_cq){.context = ctx, .channel = channel, .cq_context = arg, .cqe = entries};
    self->capacity = (unsigned)entries;
    self->items = calloc(self->capacity, sizeof(*self->items));
    card__figures.queues++;
    return &self->cq;
}
/* Events of what is destroyed that nobody has read are told no more. */
static void forget_events(const struct ibv_context *ctx, const void *element)
{
    struct card_event_queue *events = &((struct context *)(uintptr_t)ctx)->events;
    for (unsigned left = events->count; left > 0; left--) {
        struct ibv_async_event *event = card__queue_pop(events);
        bool own = event->event_type == IBV_EVENT_CQ_ERR     ? event->element.cq == element
                   : event->event_type == IBV_EVENT_QP_FATAL ? event->element.qp == element
                                                             : false;
        if (own)
            free(event);
        else
            card__queue_push(events, event);
    }
}
int ibv_destroy_cq(struct ibv_cq *cq)
{
    LOCKED;
    forget_events(cq->context, cq);
    struct completions *self = (struct completions *)cq;
    struct channel *channel = (struct channel *)cq->channel;
    for (unsigned i = 0; i < PAIRS_MAX; i++)
        cr_assert(!pairs[i] || (pairs[i]->send != self && pairs[i]->recv != self), "it has queue pairs");
    for (unsigned i = 0; i < channel->events.count; i++)
        cr_assert_neq(channel->events.items[(channel->events.first + i) % 256], self, "it has events that nobody took");
    free(self->items);
    free(self);
    card__figures.queues--;
    return destroyed();
}
int ibv_get_cq_event(struct ibv_comp_channel *channel, struct ibv_cq **cq, void **context)
{
    LOCKED;
    struct completions *self = card__queue_pop(&((struct channel *)channel)->events);
    if (!self)
        return -1;
    *cq = &self->cq;
    *context = self->cq.cq_context;
    return 0;
}
void ibv_ack_cq_events(struct ibv_cq *cq, unsigned count)
{
    (void)cq;
    (void)count;
}

struct ibv_qp *ibv_create_qp(struct ibv_pd *pd, struct ibv_qp_init_attr *attributes)
{
    LOCKED;
    struct pair *self = card__absent ? NULL : calloc(1, sizeof(*self));
    if (!self || attributes->cap.max_inline_data > sizeof(((struct request *)0)->bytes)) {
        free(self);
        errno = EINVAL;
        return NULL;
    }
    self->qp =
        (struct ibv_qp){.context = pd->context, .qp_context = attributes->qp_context, .pd = pd, .qp_num = next_pair++};
    self->send = (struct completions *)attributes->send_cq;
    self->recv = (struct completions *)attributes->recv_cq;
    self->capacity = attributes->cap.max_send_wr;
    self->receive_capacity = attributes->cap.max_recv_wr;
    self->requests = calloc(self->capacity, sizeof(*self->requests));
    self->receives = calloc(self->receive_capacity, sizeof(*self->receives));
    unsigned i = 0;
    while (pairs[i])
        cr_assert_lt(++i, PAIRS_MAX);
    pairs[i] = self;
    card__figures.pairs++;
    return &self->qp;
}
int ibv_modify_qp(struct ibv_qp *qp, struct ibv_qp_attr *attributes, int mask)
{
    LOCKED;
    struct pair *self = pair_of(qp);
    if (card__absent)
        return EIO;
    if (mask & IBV_QP_STATE)
        self->state = attributes->qp_state;
    if (mask & IBV_QP_DEST_QPN)
        self->peer = attributes->dest_qp_num;
    if (self->state == IBV_QPS_RTS)
        cr_assert(attributes->retry_cnt < 7 && attributes->rnr_retry < 7, "retries without an end");
    return 0;
}
int ibv_destroy_qp(struct ibv_qp *qp)
{
    LOCKED;
    struct pair *self = pair_of(qp);
    forget_events(qp->context, qp);
    for (unsigned i = 0; i < PAIRS_MAX; i++)
        pairs[i] = pairs[i] == self ? NULL : pairs[i];
    free(self->requests);
    free(self->receives);
    free(self);
    card__figures.pairs--;
    return destroyed();
}

int ibv_get_async_event(struct ibv_context *ctx, struct ibv_async_event *out)
{
    LOCKED;
    struct ibv_async_event *event = card__queue_pop(&((struct context *)ctx)->events);
    if (!event)
        return -1;
    *out = *event;
    free(event);
    return 0;
}
void ibv_ack_async_event(struct ibv_async_event *event)
{
    (void)event;
}
const char *ibv_wc_status_str(enum ibv_wc_status status)
{
    return status == IBV_WC_FATAL_ERR ? "fatal error" : status == IBV_WC_GENERAL_ERR ? "general error" : "an error";
}

/* --- what tests ask for --- */

void card_hold(bool hold)
{
    LOCKED;
    held = hold;
    for (unsigned i = 0; i < PAIRS_MAX; i++) {
        if (pairs[i])
            carry_out(pairs[i]);
    }
}
void card_fail_request(unsigned count, enum ibv_wc_status status)
{
    LOCKED;
    fail_at = count;
    fail_status = status;
}
void card_lose_completions(unsigned count)
{
    LOCKED;
    lose = count;
}
void card_fail_post(int error, unsigned taken)
{
    LOCKED;
    post_error = error;
    post_taken = taken;
}
void card_fail_receive(int error)
{
    LOCKED;
    receive_error = error;
}
void card_refuse_registration(unsigned count)
{
    LOCKED;
    refuse_at = count;
}

static void tell(struct context *self, struct ibv_async_event event)
{
    struct ibv_async_event *copy = malloc(sizeof(*copy));
    *copy = event;
    card__queue_push(&self->events, copy);
}

void card_event(enum ibv_event_type type)
{
    LOCKED;
    for (unsigned i = 0; i < CONTEXTS; i++) {
        if (contexts[i] && type != IBV_EVENT_CQ_ERR && type != IBV_EVENT_QP_FATAL)
            tell(contexts[i], (struct ibv_async_event){.event_type = type, .element.port_num = 1});
        for (unsigned k = 0; contexts[i] && k < PAIRS_MAX; k++) {
            struct pair *pair = pairs[k];
            if (!pair || pair->qp.context != &contexts[i]->ctx)
                continue;
            if (type == IBV_EVENT_QP_FATAL)
                tell(contexts[i], (struct ibv_async_event){.event_type = type, .element.qp = &pair->qp});
            if (type == IBV_EVENT_CQ_ERR && !pair->send->broken)
                tell(contexts[i], (struct ibv_async_event){.event_type = type, .element.cq = &pair->send->cq});
            pair->send->broken = pair->send->broken || type == IBV_EVENT_CQ_ERR;
        }
    }
}

void card_present(bool present)
{
    LOCKED;
    if (!present) {
        card__removed();
        card_event(IBV_EVENT_DEVICE_FATAL);
    }
    card__absent = !present;
}

struct card_figures card_figures(void)
{
    LOCKED;
    card__figures.pinned = 0;
    for (unsigned i = 0; i < REGIONS_MAX; i++)
        card__figures.pinned += regions[i] ? regions[i]->length : 0;
    return card__figures;
}
