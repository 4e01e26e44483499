/* Calls, as gRPC's C core has them: what comes is received, checked and handed to the loop, what goes waits for its
 * turn. See grpc__.h for the life of a call.
 *
 * A call is freed by its last reference. One is its owner's, given back by rpc_finish; one is gRPC's, given back when
 * the stream is closed and no batch is under way; one is that of the list of calls that the loop must attend to. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "gateway/grpc/grpc__core.h"
#include "gateway/grpc/protowire.h"
#include "gateway/text/parse.h"

#define CALLS_MAX         16384
#define BATCHED_BYTES_MAX (16u << 10) /* a longer message is sent alone, without a copy of its value */

struct outgoing { /* a message that waits for its turn */
    struct outgoing *next;
    grpc_byte_buffer *buffer;
    size_t size;
};

struct call {
    struct rpc rpc;
    struct gateway_grpc *server;
    atomic_uint refs;
    struct tag closed_tag, received_tag, sent_tag;
    int was_cancelled;

    /* The completion-queue thread's. */
    grpc_byte_buffer *incoming;
    bool receive_waits; /* until what was sent has left */

    pthread_mutex_t lock;
    /* Under `lock`. */
    grpc_call *call; /* NULL: gRPC is done with it */
    unsigned batches;
    bool handed;  /* the loop owns it from here, or, by turns, until rpc_next */
    bool closed;  /* the client is gone, or has been told the end */
    bool broken;  /* a send failed */
    bool sending; /* at most one at a time */
    bool open_wanted, opened;
    bool status_sent;
    bool blocked; /* rpc_send has said that there is no room */
    struct outgoing *first, *last;
    struct rpc_message batch; /* follows `last`, and still grows; see rpc.batch_field */
    struct outgoing *in_flight;
    size_t backlog;
    grpc_status_code status;
    grpc_slice detail;
    grpc_metadata trailers[RPC_TRAILERS_MAX];
    size_t trailer_count;
};

static struct call *call_of(struct rpc *rpc)
{
    return OWNER(rpc, struct call, rpc);
}

/* --- Lifetimes ---------------------------------------------------------------------------------------------------*/

static void outgoing_free(struct outgoing *self)
{
    if (self == NULL)
        return;
    grpc_byte_buffer_destroy(self->buffer);
    free(self);
}

void rpc__ref(struct rpc *self)
{
    atomic_fetch_add(&call_of(self)->refs, 1);
}

void rpc__unref(struct rpc *rpc)
{
    struct call *self = call_of(rpc);
    if (atomic_fetch_sub(&self->refs, 1) != 1)
        return;
    struct gateway_grpc *server = self->server;
    ASSERT(self->call == NULL && rpc->over);
    if (self->rpc.state != NULL)
        self->rpc.method->release(self->rpc.state);
    rpc__request_free(rpc);
    pthread_mutex_destroy(&self->lock);
    free(self);
    atomic_fetch_sub(&server->calls, 1);
    rpc__shared_unref(server->loops);
}

/* Lock held. True once: when the stream has ended and nothing of gRPC's is under way any more. The caller detaches. */
static bool take_finished(struct call *self, grpc_call **out)
{
    if (self->call == NULL || !self->closed || self->batches > 0)
        return false;
    *out = self->call;
    self->call = NULL; /* from here on nobody makes or sends anything of gRPC's for it */
    return true;
}

static void queue_free(struct call *self)
{
    for (struct outgoing *next; self->first != NULL; self->first = next) {
        next = self->first->next;
        outgoing_free(self->first);
    }
    self->last = NULL;
    rpc_message_free(&self->batch);
}

/* The call itself may live on until the store has answered, also beyond gRPC's own shutdown. */
static void detach(struct call *self, grpc_call *call)
{
    queue_free(self);
    for (size_t i = 0; i < self->trailer_count; i++)
        grpc_slice_unref(self->trailers[i].value);
    grpc_slice_unref(self->detail);
    grpc_call_unref(call);
    rpc__queue_unref(self->server);
    rpc__unref(&self->rpc);
}

/* --- Sending -----------------------------------------------------------------------------------------------------*/

static void batch_start(struct call *self, const grpc_op *operations, size_t count, struct tag *tag)
{
    self->batches++;
    grpc_call_error error = grpc_call_start_batch(self->call, operations, count, tag, NULL);
    if (error != GRPC_CALL_OK)
        PANIC("gRPC refused a batch: %s", grpc_call_error_to_string(error));
}

static void value_unref(void *value)
{
    sluice_value_unref(value);
}

/* Takes the message. NULL: no memory. */
static struct outgoing *outgoing_create(struct rpc_message *message)
{
    struct outgoing *self = malloc(sizeof(*self));
    if (self == NULL) {
        rpc_message_free(message);
        return NULL;
    }
    grpc_slice slices[2];
    size_t count = 0;
    *self = (struct outgoing){.size = message->head.size + message->data_size};
    if (message->head.size > 0)
        slices[count++] = grpc_slice_new(message->head.data, message->head.size, free);
    else
        bytes_free(&message->head);
    if (message->value != NULL)
        slices[count++] = grpc_slice_new_with_user_data((void *)(uintptr_t)message->data, message->data_size,
                                                        value_unref, message->value);
    self->buffer = grpc_raw_byte_buffer_create(slices, count);
    for (size_t i = 0; i < count; i++)
        grpc_slice_unref(slices[i]);
    *message = (struct rpc_message){0};
    return self;
}

/* Lock held, as for the next four. A stream with a hole is worse than none. */
static void break_off(struct call *self)
{
    self->broken = true;
    grpc_call_cancel_with_status(self->call, GRPC_STATUS_RESOURCE_EXHAUSTED, "no memory for a reply", NULL);
}

static void push(struct call *self, struct rpc_message *message)
{
    struct outgoing *outgoing = outgoing_create(message);
    if (outgoing == NULL) {
        break_off(self);
        return;
    }
    if (self->last != NULL)
        self->last->next = outgoing;
    else
        self->first = outgoing;
    self->last = outgoing;
}

static void end_batch(struct call *self)
{
    if (self->batch.head.size > 0)
        push(self, &self->batch);
}

static void add_to_batch(struct call *self, struct rpc_message *message)
{
    struct bytes *batch = &self->batch.head;
    const size_t before = batch->size;
    if (protowire_append_head(batch, self->rpc.batch_field, message->head.size + message->data_size) != SLUICE_OK ||
        bytes_append(batch, message->head.data, message->head.size) != SLUICE_OK ||
        bytes_append(batch, message->data, message->data_size) != SLUICE_OK)
        break_off(self);
    rpc_message_free(message);
    self->backlog += batch->size - before;
    if (batch->size >= RPC_BACKLOG_BYTES_MAX)
        end_batch(self);
}

static void enqueue(struct call *self, struct rpc_message *message)
{
    const size_t size = message->head.size + message->data_size;
    if (self->call == NULL || self->closed || self->broken) {
        rpc_message_free(message);
    } else if (self->rpc.batch_field != 0 && size <= BATCHED_BYTES_MAX) {
        add_to_batch(self, message);
    } else {
        end_batch(self);
        push(self, message);
        self->backlog += size;
    }
}

/* Lock held. Starts the next send where one is due: at most one message at a time, so that a client that does not read
 * holds one message in gRPC and its backlog here. */
static void advance(struct call *self)
{
    grpc_op operations[3];
    size_t count = 0;
    if (self->call == NULL || self->sending)
        return;
    if (self->first == NULL || self->rpc.over)
        end_batch(self);
    if (self->closed || self->broken) {
        queue_free(self);
        self->backlog = 0;
        return;
    }
    memset(operations, 0, sizeof(operations));
    if (!self->opened && (self->open_wanted || self->first != NULL || self->rpc.over)) {
        operations[count++].op = GRPC_OP_SEND_INITIAL_METADATA;
        self->opened = true;
    }
    if (self->first != NULL) {
        self->in_flight = self->first;
        self->first = self->first->next;
        if (self->first == NULL)
            self->last = NULL;
        operations[count].op = GRPC_OP_SEND_MESSAGE;
        operations[count++].data.send_message.send_message = self->in_flight->buffer;
    }
    if (self->rpc.over && self->first == NULL && !self->status_sent) {
        grpc_op *operation = &operations[count++];
        operation->op = GRPC_OP_SEND_STATUS_FROM_SERVER;
        operation->data.send_status_from_server.status = self->status;
        operation->data.send_status_from_server.status_details = &self->detail;
        operation->data.send_status_from_server.trailing_metadata_count = self->trailer_count;
        operation->data.send_status_from_server.trailing_metadata = self->trailers;
        self->status_sent = true;
    }
    if (count == 0)
        return;
    self->sending = true;
    atomic_fetch_add(&self->server->sending, 1);
    batch_start(self, operations, count, &self->sent_tag);
}

void rpc_open(struct rpc *rpc)
{
    struct call *self = call_of(rpc);
    pthread_mutex_lock(&self->lock);
    self->open_wanted = true;
    advance(self);
    pthread_mutex_unlock(&self->lock);
}

bool rpc_send(struct rpc *rpc, struct rpc_message *message)
{
    struct call *self = call_of(rpc);
    pthread_mutex_lock(&self->lock);
    ASSERT(!self->rpc.over);
    enqueue(self, message);
    advance(self);
    self->blocked = self->backlog > RPC_BACKLOG_BYTES_MAX;
    bool room = !self->blocked;
    pthread_mutex_unlock(&self->lock);
    return room;
}

bool rpc_has_gone(void *rpc)
{
    struct call *self = OWNER(rpc, struct call, rpc);
    pthread_mutex_lock(&self->lock);
    const bool closed = self->closed;
    pthread_mutex_unlock(&self->lock);
    return closed;
}

bool rpc_has_room(struct rpc *rpc)
{
    struct call *self = call_of(rpc);
    pthread_mutex_lock(&self->lock);
    bool room = self->backlog <= RPC_BACKLOG_BYTES_MAX;
    pthread_mutex_unlock(&self->lock);
    return room;
}

/* Lock held, call not NULL. */
static void outcome_keep(struct call *self, const struct rpc_outcome *outcome)
{
    struct rpc_trailer trailers[RPC_TRAILERS_MAX];
    self->status = (grpc_status_code)sluice_status_grpc(outcome->status);
    if (outcome->status != SLUICE_OK) {
        const char *detail;
        size_t size = rpc__detail(outcome, &detail);
        self->detail = grpc_slice_from_copied_buffer(detail, size);
        self->trailer_count = rpc__trailers(outcome, trailers);
    }
    if (self->rpc.call.warning != NULL)
        trailers[self->trailer_count++] =
            (struct rpc_trailer){.name = "sluice-warning", .value = self->rpc.call.warning};
    for (size_t i = 0; i < self->trailer_count; i++) {
        self->trailers[i].key = grpc_slice_from_static_string(trailers[i].name);
        self->trailers[i].value = grpc_slice_from_copied_string(trailers[i].value);
    }
}

void rpc_finish(struct rpc *rpc, const struct rpc_outcome *outcome, struct rpc_message *message)
{
    struct call *self = call_of(rpc);
    const struct rpc_outcome lapse = {.status = rpc->call.status, .detail = rpc->call.why};
    if (rpc->lapsed && outcome->status != SLUICE_OK)
        outcome = &lapse;
    /* Before the caller learns of it, who may ask for the figures next. */
    atomic_fetch_add_explicit(&rpc->figures->ended[sluice_status_grpc(outcome->status)], 1, memory_order_relaxed);
    service_outcome(&rpc->call, outcome->status, outcome->detail);
    audit_call(&rpc->call); /* service_end comes only when the client has read the response */
    pthread_mutex_lock(&self->lock);
    ASSERT(!self->rpc.over);
    if (message != NULL)
        enqueue(self, message);
    if (self->call != NULL)
        outcome_keep(self, outcome);
    self->rpc.over = true;
    advance(self);
    pthread_mutex_unlock(&self->lock);
    rpc__unlink(rpc);
    rpc__unref(&self->rpc);
}

static void receive_next(struct call *self);

static void sent_done(struct tag *tag, bool ok)
{
    struct call *self = OWNER(tag, struct call, sent_tag);
    grpc_call *finished;
    pthread_mutex_lock(&self->lock);
    self->batches--;
    self->sending = false;
    atomic_store_explicit(&self->server->active_ns, clock_monotonic_ns(), memory_order_relaxed);
    atomic_fetch_sub(&self->server->sending, 1);
    if (self->in_flight != NULL)
        self->backlog -= self->in_flight->size;
    outgoing_free(self->in_flight);
    self->in_flight = NULL;
    self->broken |= !ok;
    advance(self);
    bool ready = self->blocked && !self->rpc.over && self->backlog <= RPC_BACKLOG_BYTES_MAX / 2;
    if (ready)
        self->blocked = false;
    ready &= self->handed;
    bool receive = self->receive_waits && self->backlog == 0 && !self->rpc.over;
    bool detachable = take_finished(self, &finished);
    pthread_mutex_unlock(&self->lock);
    if (ready)
        rpc__attend(&self->rpc, RPC_ATTEND_READY);
    if (receive)
        receive_next(self);
    if (detachable)
        detach(self, finished);
}

/* --- Receiving ---------------------------------------------------------------------------------------------------*/

static void closed_done(struct tag *tag, bool ok)
{
    struct call *self = OWNER(tag, struct call, closed_tag);
    (void)ok; /* this operation always succeeds */
    grpc_call *finished;
    pthread_mutex_lock(&self->lock);
    self->batches--;
    self->closed = true;
    advance(self);
    bool tell = self->handed && !self->rpc.over;
    bool detachable = take_finished(self, &finished);
    pthread_mutex_unlock(&self->lock);
    if (tell)
        rpc__attend(&self->rpc, RPC_ATTEND_GONE);
    if (detachable)
        detach(self, finished);
}

/* The request is complete: the loop takes over. */
static void hand_over(struct call *self)
{
    bool late = self->rpc.deadline_ns <= clock_monotonic_ns();
    pthread_mutex_lock(&self->lock);
    bool closed = self->closed;
    self->handed = !closed && !late;
    pthread_mutex_unlock(&self->lock);
    if (closed) {
        rpc_fail(&self->rpc, SLUICE_UNAVAILABLE, "the client cancelled the call");
        return;
    }
    if (late) {
        rpc_fail(&self->rpc, SLUICE_DEADLINE,
                 "the deadline had passed before the request arrived; nothing was applied");
        return;
    }
    rpc__attend(&self->rpc, RPC_ATTEND_START);
}

/* Unpacks `incoming` into the rpc. On failure the call is finished. */
static bool decode(struct call *self)
{
    const grpc_slice_buffer *buffer = &self->incoming->data.raw.slice_buffer;
    const char *why = NULL;
    enum sluice_status status = SLUICE_OK;
    struct slice few[8] = {{0}}, *pieces = few;
    if (buffer->count > sizeof(few) / sizeof(few[0]))
        pieces = malloc(buffer->count * sizeof(*pieces));
    for (size_t i = 0; i < buffer->count && pieces != NULL; i++)
        pieces[i] = (struct slice){GRPC_SLICE_START_PTR(buffer->slices[i]), GRPC_SLICE_LENGTH(buffer->slices[i])};
    if (pieces == NULL) {
        status = SLUICE_MEMORY;
    } else if (self->incoming->data.raw.compression != GRPC_COMPRESS_NONE) {
        status = SLUICE_METHOD_NOT_ALLOWED;
        why = "compressed messages are not supported";
    } else {
        status = rpc__decode(&self->rpc, pieces, buffer->count, &why);
    }
    if (pieces != few)
        free(pieces);
    grpc_byte_buffer_destroy(self->incoming);
    self->incoming = NULL;
    if (status != SLUICE_OK)
        rpc_fail(&self->rpc, status, why);
    return status == SLUICE_OK;
}

/* Lock held. False: nothing comes any more. */
static bool receive_start(struct call *self)
{
    grpc_op operation = {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message.recv_message = &self->incoming};
    bool open = self->call != NULL && !self->closed;
    if (open)
        batch_start(self, &operation, 1, &self->received_tag);
    return open;
}

static void receive_next(struct call *self)
{
    self->receive_waits = false;
    pthread_mutex_lock(&self->lock);
    bool open = receive_start(self);
    pthread_mutex_unlock(&self->lock);
    if (!open)
        rpc_fail(&self->rpc, SLUICE_UNAVAILABLE, "the client cancelled the call");
}

void rpc_next(struct rpc *rpc, size_t kept)
{
    struct call *self = call_of(rpc);
    rpc__keep(rpc, kept);
    pthread_mutex_lock(&self->lock);
    /* Where the client has gone, the loop is told so, and keeps the call until then. */
    if (receive_start(self)) {
        rpc__unlink(rpc);
        self->handed = false;
    }
    pthread_mutex_unlock(&self->lock);
}

/* One message of a stream, in `incoming`. */
static void stream_message(struct call *self)
{
    const char *why = NULL;
    if (!decode(self))
        return;
    if (self->rpc.method->by_turns) {
        hand_over(self);
        return;
    }
    enum sluice_status status = self->rpc.method->received(&self->rpc, &why);
    if (status != SLUICE_OK) {
        rpc_fail(&self->rpc, status, why);
        return;
    }
    /* A client that sends without reading waits, rather than what it is owed here. */
    pthread_mutex_lock(&self->lock);
    self->receive_waits = self->backlog > 0 && !self->closed && !self->broken;
    bool waits = self->receive_waits;
    pthread_mutex_unlock(&self->lock);
    if (!waits)
        receive_next(self);
}

static void received_done(struct tag *tag, bool ok)
{
    struct call *self = OWNER(tag, struct call, received_tag);
    grpc_call *finished;
    atomic_store_explicit(&self->server->active_ns, clock_monotonic_ns(), memory_order_relaxed);
    /* What a failed call leaves must not be taken for the end of its stream. */
    if (!ok || (self->incoming == NULL && grpc_call_failed_before_recv_message(self->call)))
        rpc_fail(&self->rpc, SLUICE_UNAVAILABLE, "the client cancelled the call");
    else if (self->incoming != NULL)
        stream_message(self);
    else if (self->rpc.method->start != NULL)
        hand_over(self);
    else
        rpc_finish(&self->rpc, &(struct rpc_outcome){.status = SLUICE_OK}, NULL);
    pthread_mutex_lock(&self->lock);
    self->batches--;
    bool detachable = take_finished(self, &finished);
    pthread_mutex_unlock(&self->lock);
    if (detachable)
        detach(self, finished);
}

static struct slice borrow(const grpc_slice *slice)
{
    return (struct slice){GRPC_SLICE_START_PTR(*slice), GRPC_SLICE_LENGTH(*slice)};
}

static void deadline_read(struct call *self, gpr_timespec deadline)
{
    self->rpc.deadline_ns = UINT64_MAX;
    if (gpr_time_cmp(deadline, gpr_inf_future(deadline.clock_type)) == 0)
        return;
    gpr_timespec left = gpr_time_sub(deadline, gpr_now(deadline.clock_type));
    int64_t left_ms = gpr_time_to_millis(left);
    self->rpc.deadline_ns = clock_monotonic_ns() + (left_ms > 0 ? (uint64_t)left_ms * NS_PER_MS : 0);
}

static void note_facts(struct call *self)
{
    struct audit_facts *facts = &self->rpc.call.facts;
    char *peer = grpc_call_get_peer(self->call); /* a URI, such as ipv6:%5B::1%5D:4711 */
    const char *address = strchr(peer, ':') != NULL ? strchr(peer, ':') + 1 : peer;
    size_t size;
    *facts = (struct audit_facts){.transport = "grpc", .started_ns = clock_monotonic_ns(), .peer = strdup(address)};
    if (facts->peer != NULL && parse_percent(address, strlen(address), facts->peer, &size))
        facts->peer[size] = '\0';
    gpr_free(peer);
}

static void call_begin(struct call *self, const struct slot *slot)
{
    self->rpc.call.service = self->rpc.shared->service;
    if (self->rpc.call.service->audit != NULL)
        note_facts(self);
    grpc_op operation = {.op = GRPC_OP_RECV_CLOSE_ON_SERVER,
                         .data.recv_close_on_server.cancelled = &self->was_cancelled};
    pthread_mutex_lock(&self->lock);
    batch_start(self, &operation, 1, &self->closed_tag);
    pthread_mutex_unlock(&self->lock);

    const struct rpc_method *method = self->rpc.method;
    const char *why = NULL;
    enum sluice_status status;
    deadline_read(self, slot->deadline);
    for (size_t i = 0; i < slot->metadata.count; i++)
        rpc__metadata(&self->rpc, borrow(&slot->metadata.metadata[i].key), borrow(&slot->metadata.metadata[i].value));
    if (method == NULL) {
        char detail[256];
        snprintf(detail, sizeof(detail), "there is no method %.*s", (int)GRPC_SLICE_LENGTH(slot->details.method),
                 (const char *)GRPC_SLICE_START_PTR(slot->details.method));
        rpc_fail(&self->rpc, SLUICE_METHOD_NOT_ALLOWED, detail);
    } else if (atomic_load(&self->server->calls) > CALLS_MAX) {
        rpc_fail(&self->rpc, SLUICE_BUSY,
                 "the gateway has reached its limit of 16384 gRPC calls in flight; nothing was applied");
    } else if ((status = rpc__admit(&self->rpc, &why)) != SLUICE_OK) {
        rpc_fail(&self->rpc, status, why);
    } else if (method->takes_stream) {
        receive_next(self);
    } else if (self->incoming == NULL) {
        rpc_fail(&self->rpc, SLUICE_INVALID, "the request message is missing");
    } else if (decode(self)) {
        hand_over(self);
    }
    if (self->incoming != NULL && !(method != NULL && method->takes_stream)) {
        grpc_byte_buffer_destroy(self->incoming); /* refused before it was looked at */
        self->incoming = NULL;
    }
}

void rpc__call_create(struct slot *slot)
{
    struct gateway_grpc *server = slot->server;
    struct call *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        grpc_byte_buffer_destroy(slot->payload);
        grpc_call_unref(slot->call); /* cancels it */
        return;
    }
    self->rpc =
        (struct rpc){.method = slot->method, .shared = &server->loops[server->next_loop], .figures = slot->figures};
    server->next_loop = (server->next_loop + 1) % server->loop_count;
    self->server = server;
    self->call = slot->call;
    self->incoming = slot->payload;
    self->closed_tag.done = closed_done;
    self->received_tag.done = received_done;
    self->sent_tag.done = sent_done;
    self->detail = grpc_empty_slice();
    atomic_init(&self->refs, 2); /* its owner's and gRPC's */
    pthread_mutex_init(&self->lock, NULL);
    atomic_fetch_add(&server->refs, 1);
    atomic_fetch_add(&server->calls, 1);
    rpc__queue_ref(server);
    call_begin(self, slot);
}
