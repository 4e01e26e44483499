#include "gateway/http/common/stream.h"

#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "core/base/panic.h"
#include "gateway/http/common/send_ring.h"

#define STREAM_TICK_NS (5 * NS_PER_S)
#define BLOCK_BYTES    (32u << 10)

struct chunk *chunk__create(struct emit *text)
{
    struct chunk *self = NULL;
    if (!text->failed && text->out.size <= UINT32_MAX)
        self = malloc(sizeof(*self) + text->out.size);
    if (self != NULL) {
        self->references = 1;
        self->size = (uint32_t)text->out.size;
        if (self->size > 0)
            memcpy(self->data, text->out.data, self->size);
    }
    emit_free(text);
    return self;
}

void chunk__unref(struct chunk *self)
{
    if (self == NULL)
        return;
    ASSERT(self->references > 0);
    if (--self->references == 0)
        free(self);
}

/* While requests are under way, and while none is: an event costs some two microseconds a client. */
#define WAKES_BUSY 8u
#define WAKES_IDLE 24u

static void wake(struct stream *self)
{
    struct http_server *server = self->request->server;
    if (!self->waiting || self->waking)
        return;
    self->waking = true;
    self->wake_next = NULL;
    self->wake_previous = server->wakes_last;
    if (server->wakes_last != NULL)
        server->wakes_last->wake_next = self;
    else
        server->wakes = self;
    server->wakes_last = self;
}

static void leave_wakes(struct stream *self)
{
    struct http_server *server = self->request->server;
    if (!self->waking)
        return;
    if (self->wake_previous != NULL)
        self->wake_previous->wake_next = self->wake_next;
    else
        server->wakes = self->wake_next;
    if (self->wake_next != NULL)
        self->wake_next->wake_previous = self->wake_previous;
    else
        server->wakes_last = self->wake_previous;
    self->waking = false;
}

/* Moves queued bytes to `out`, and returns their number. */
static size_t take(struct stream *self, char *out, size_t size)
{
    size_t filled = 0;
    self->read_ns = self->request->call.service->now_ns;
    while (self->count > 0 && filled < size) {
        struct chunk *chunk = self->chunks[self->first];
        size_t left = chunk->size - self->taken, part = left < size - filled ? left : size - filled;
        memcpy(out + filled, chunk->data + self->taken, part);
        filled += part;
        self->taken += (uint32_t)part;
        self->queued -= part;
        if (self->taken == chunk->size) {
            chunk__unref(chunk);
            self->first = (self->first + 1) % self->capacity;
            self->count--;
            self->taken = 0;
        }
    }
    if (self->count == 0 && self->drained != NULL && !self->ended)
        self->drained(self);
    return filled;
}

/* A suspended connection is out of libmicrohttpd's sight: that its client has gone is learned here. */
static bool poll_socket(struct stream *self, int operation, uint32_t events)
{
    struct epoll_event event = {.events = EPOLLRDHUP | EPOLLET | events, .data.ptr = self};
    return epoll_ctl(self->request->server->epoll_fd, operation, self->request->peer->fd, &event) == 0;
}

/* --- Writing past libmicrohttpd ---
 *
 * To resume a connection, libmicrohttpd walks through all suspended ones. So short events are written to the socket
 * here, as HTTP chunks, while the connection stays suspended. libmicrohttpd suspends a stream only between two chunks,
 * and gets it back only between two chunks, or to close it. */

#define DIRECT_BYTES_MAX 16000u /* with its framing, one TLS record */
#define FRAME_HEAD_BYTES 6u     /* four hexadecimal digits and CRLF */
#define FRAME_BYTES      (FRAME_HEAD_BYTES + 2u)
#define BATCH_BYTES      (32u << 10)
_Static_assert(DIRECT_BYTES_MAX + FRAME_BYTES <= BATCH_BYTES, "every frame fits into an empty batch");

static bool can_send_directly(const struct stream *self)
{
    return self->keep_alive && self->queued <= DIRECT_BYTES_MAX;
}

/* Takes what is queued, and makes an HTTP chunk of it in `out`, which has room for FRAME_BYTES more. HTTP/1.0 has no
 * chunks. */
static struct send_item frame(struct stream *self, char *out)
{
    char *begin = out + FRAME_HEAD_BYTES;
    size_t size = take(self, begin, self->queued);
    if (self->request->http_1_0)
        return (struct send_item){.fd = self->request->peer->fd, .data = begin, .size = size};
    char *end = begin + size;
    *end++ = '\r';
    *end++ = '\n';
    *--begin = '\n';
    *--begin = '\r';
    for (; size > 0; size /= 16)
        *--begin = "0123456789ABCDEF"[size % 16];
    return (struct send_item){.fd = self->request->peer->fd, .data = begin, .size = (size_t)(end - begin)};
}

/* False: the connection is broken, or there is no memory. */
static bool keep_unsent(struct stream *self, const struct send_item *item)
{
    if (item->sent < 0)
        return false;
    size_t left = item->size - (size_t)item->sent;
    return left == 0 || (bytes_append(&self->unsent, item->data + item->sent, left) == SLUICE_OK &&
                         poll_socket(self, EPOLL_CTL_MOD, EPOLLOUT));
}

/* False: the connection is broken. */
static bool send_unsent(struct stream *self)
{
    struct bytes *unsent = &self->unsent;
    while (unsent->size > 0) {
        ssize_t sent = server__send(self->request, unsent->data, unsent->size);
        if (sent <= 0)
            return sent == 0;
        self->read_ns = self->request->call.service->now_ns;
        unsent->size -= (size_t)sent;
        memmove(unsent->data, unsent->data + sent, unsent->size);
    }
    bytes_free(unsent);
    return poll_socket(self, EPOLL_CTL_MOD, 0);
}

/* After its turn, a stream waits again or goes back to libmicrohttpd. `item`: what was sent; NULL: nothing. */
static void settle(struct stream *self, const struct send_item *item)
{
    if (item != NULL && !keep_unsent(self, item))
        self->failed = true;
    /* At the end of a drain, no connection may stay suspended for a client that does not read. */
    if (self->unsent.size > 0 && self->request->call.service->closing)
        self->failed = true;
    self->waiting = !self->failed && (self->unsent.size > 0 || (self->queued == 0 && !self->ended));
    if (self->waiting)
        return;
    self->request->server->resumed = true;
    MHD_resume_connection(self->request->connection);
}

/* The frames of one turn. */
struct batch {
    unsigned count;
    size_t used;
    struct stream *streams[SEND_RING_ITEMS_MAX];
    struct send_item items[SEND_RING_ITEMS_MAX];
    char bytes[BATCH_BYTES];
};

static void flush(struct http_server *server, struct batch *batch)
{
    send_ring_run(server->ring, batch->items, batch->count);
    for (unsigned i = 0; i < batch->count; i++)
        settle(batch->streams[i], &batch->items[i]);
    batch->count = 0;
    batch->used = 0;
}

static void serve(struct stream *self, struct batch *batch)
{
    self->waiting = false; /* until `settle`, so that it is not served again before its frame has left */
    if (!self->failed && self->unsent.size > 0 && !send_unsent(self))
        self->failed = true;
    if (self->failed || self->unsent.size > 0 || self->queued == 0 || !can_send_directly(self)) {
        settle(self, NULL);
        return;
    }
    size_t room = self->queued + FRAME_BYTES;
    if (batch->count == SEND_RING_ITEMS_MAX || batch->used + room > BATCH_BYTES)
        flush(self->request->server, batch);
    struct send_item item = frame(self, batch->bytes + batch->used);
    if (self->request->peer->pair != NULL) {
        item.sent = server__send(self->request, item.data, item.size);
        settle(self, &item);
        return;
    }
    batch->used += room;
    batch->streams[batch->count] = self;
    batch->items[batch->count++] = item;
}

void stream__wake_some(struct http_server *server)
{
    if (server->wakes == NULL)
        return;
    /* libmicrohttpd looks through all suspended connections for those to resume, so there is a part for their number.
     */
    uint64_t most = server->service->metrics.streams / 256 +
                    (server->service->metrics.in_flight > server->service->metrics.streams ? WAKES_BUSY : WAKES_IDLE);
    struct batch batch;
    batch.count = 0;
    batch.used = 0;
    struct stream *self;
    for (uint64_t i = 0; i < most && (self = server->wakes) != NULL; i++) {
        leave_wakes(self);
        serve(self, &batch);
    }
    flush(server, &batch);
}

/* --- Writing through libmicrohttpd --- */

/* Over HTTP/1.0, only a reset tells a body that broke off from a complete one. It is also sent if the process dies. */
static void reset_on_close(const struct stream *self, bool reset)
{
    const struct linger linger = {.l_onoff = reset};
    if (self->request->http_1_0 && !self->keep_alive)
        (void)setsockopt(self->request->peer->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
}

static ssize_t on_read(void *arg, uint64_t position, char *out, size_t size)
{
    struct stream *self = arg;
    if (position == 0)
        reset_on_close(self, true);
    if (self->failed)
        return MHD_CONTENT_READER_END_WITH_ERROR;
    size_t filled = take(self, out, size);
    if (filled > 0)
        return (ssize_t)filled;
    if (self->count > 0)
        return on_read(arg, position, out, size);
    if (self->ended) {
        reset_on_close(self, false);
        if (self->request->http_1_0) /* without chunks, the body ends with the connection */
            server__free_when_closed(self->request->server, self->request->connection);
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    self->waiting = true;
    MHD_suspend_connection(self->request->connection);
    return 0;
}

static void on_tick(struct service_timer *timer)
{
    struct http_server *server = (struct http_server *)((char *)timer - offsetof(struct http_server, stream_timer));
    for (struct stream *self = server->streams; self != NULL; self = self->next) {
        if (self->queued + self->unsent.size > 0 && server->service->now_ns >= self->read_ns + STREAM_CUT_NS) {
            server->service->metrics.streams_cut++;
            self->read_ns = server->service->now_ns;
            shutdown(self->request->peer->fd, SHUT_RDWR);
        } else if (self->keep_alive && server->service->now_ns >= self->written_ns + STREAM_KEEP_ALIVE_NS) {
            stream__on_socket(self);
        }
    }
    if (server->streams != NULL)
        service_timer_set(server->service, timer, server->service->now_ns + STREAM_TICK_NS);
}

void stream__open(struct stream *self, struct request *request)
{
    struct http_server *server = request->server;
    *self =
        (struct stream){.request = request, .read_ns = server->service->now_ns, .written_ns = server->service->now_ns};
    self->next = server->streams;
    if (self->next != NULL)
        self->next->previous = self;
    server->streams = self;
    server->service->metrics.streams++;
    server->stream_timer.run = on_tick;
    if (!server->stream_timer.armed)
        service_timer_set(server->service, &server->stream_timer, server->service->now_ns + STREAM_TICK_NS);
    (void)poll_socket(self, EPOLL_CTL_ADD, 0);
}

struct MHD_Response *stream__response(struct stream *self)
{
    /* Chunks are built in the connection's own memory. Without them, libmicrohttpd sends one block at a time. */
    return MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, self->request->http_1_0 ? BLOCK_BYTES : 16, on_read,
                                             self, NULL);
}

void stream__close(struct stream *self)
{
    struct http_server *server = self->request->server;
    struct epoll_event event = {0};
    (void)epoll_ctl(server->epoll_fd, EPOLL_CTL_DEL, self->request->peer->fd, &event);
    leave_wakes(self);
    if (self->previous != NULL)
        self->previous->next = self->next;
    else
        server->streams = self->next;
    if (self->next != NULL)
        self->next->previous = self->previous;
    server->service->metrics.streams--;
    for (; self->count > 0; self->count--) {
        chunk__unref(self->chunks[self->first]);
        self->first = (self->first + 1) % self->capacity;
    }
    free(self->chunks);
    bytes_free(&self->unsent);
    *self = (struct stream){0};
}

static bool grow(struct stream *self)
{
    uint32_t capacity = self->capacity > 0 ? self->capacity * 2 : 4;
    struct chunk **chunks = malloc(capacity * sizeof(struct chunk *));
    if (chunks == NULL)
        return false;
    for (uint32_t i = 0; i < self->count; i++)
        chunks[i] = self->chunks[(self->first + i) % self->capacity];
    free(self->chunks);
    self->chunks = chunks;
    self->capacity = capacity;
    self->first = 0;
    return true;
}

void stream__push(struct stream *self, struct chunk *chunk)
{
    if (self->ended || self->failed)
        return;
    if (chunk == NULL || (self->count == self->capacity && !grow(self))) {
        self->failed = true;
        wake(self);
        return;
    }
    if (chunk->size == 0)
        return;
    chunk->references++;
    self->chunks[(self->first + self->count++) % self->capacity] = chunk;
    self->queued += chunk->size;
    self->written_ns = self->request->call.service->now_ns;
    wake(self);
}

void stream__push_text(struct stream *self, struct emit *text)
{
    struct chunk *chunk = chunk__create(text);
    stream__push(self, chunk);
    chunk__unref(chunk);
}

void stream__end(struct stream *self)
{
    self->ended = true;
    wake(self);
}

bool stream__has_room(const struct stream *self)
{
    return self->queued < STREAM_BYTES_MAX;
}

void http_end_events(struct http_server *server)
{
    for (struct stream *self = server->streams; self != NULL; self = self->next) {
        if (self->keep_alive)
            stream__end(self);
    }
}

void http_cut(struct http_server *server)
{
    http_end_events(server);
    for (struct stream *self = server->streams; self != NULL; self = self->next)
        stream__push(self, NULL);
}

void stream__on_socket(void *stream)
{
    struct stream *self = stream;
    if (!self->keep_alive)
        return;
    if (self->unsent.size > 0) {
        wake(self);
        return;
    }
    /* Writing to a client that has gone is what shows it; one that has only closed its sending side takes a comment. */
    struct emit comment = {0};
    emit_text(&comment, ":\n\n");
    stream__push_text(self, &comment);
}
