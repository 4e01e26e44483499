/* Processes with RDMA cards: the handshake, what a visit of a link does, its end. How connections are made is
 * verbs_connect.c's, what flows afterwards verbs_ring.c's. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/panic.h"
#include "core/rdma/verbs/verbs__queue.h"

#define LINGER_NS (250 * NS_PER_MS) /* a fabric that is destroyed waits so long for what its links had placed */
#define BEAT_NS   (5 * NS_PER_S)

#define HANDSHAKE_EXTENSIONS_MAX 29u

/* --- handshake --- */

static void hello_add(const struct fabric_link *link, struct fabric__hello *hello)
{
    (void)link;
    (void)hello;
}

/* Our ring was made: the control line and the ring once, though it is mapped twice; who writes across its end writes
 * twice. */
static bool verbs_ready(struct fabric_link *link)
{
    struct verbs__queue *queue = link->verbs.queue;
    (void)close(link->ring.fd);
    link->ring.fd = -1;
    size_t bytes = RING__CONTROL_BYTES + (size_t)link->ring.size;
    queue->ring_mr = verbs__register(queue->cq->device, link->ring.control, bytes, true);
    if (queue->ring_mr)
        return true;
    char text[FABRIC__TEXT_BYTES];
    verbs__memory_text(bytes, text, sizeof(text));
    fabric__complain(link->fabric, "%s: %s", link->name, text);
    return false;
}

static enum sluice_status send_hello(struct fabric_link *link, const struct fabric__hello *hello)
{
    struct verbs__queue *queue = link->verbs.queue;
    struct verbs__hello own = {
        .hello = *hello,
        .ring_address = (uintptr_t)link->ring.control,
        .ring_key = queue->ring_mr->rkey,
        .page_address = (uintptr_t)queue->page,
        .page_key = queue->page_mr->rkey,
    };
    own.crc = crc32c(&own, offsetof(struct verbs__hello, crc));
    return verbs__message(queue, &own, sizeof(own));
}

static enum sluice_status send_verdict(struct fabric_link *link, const char *text)
{
    struct fabric__verdict verdict;
    fabric__verdict_make(text, &verdict);
    return verbs__message(link->verbs.queue, &verdict, sizeof(verdict));
}

/* The peer's memory was told with its hello, which take_hello has put into the queue. What we write there lies in a
 * ring of the same size of our own. */
static enum sluice_status adopt(struct fabric_link *link, const struct fabric__hello *hello)
{
    struct verbs__queue *queue = link->verbs.queue;
    if (hello->ring_bytes > VERBS__RING_BYTES_MAX)
        return SLUICE_TOO_LARGE;
    enum sluice_status status = ring__memory_create(hello->ring_bytes, &queue->send);
    if (status != SLUICE_OK)
        return status;
    (void)close(queue->send.fd);
    queue->send.fd = -1;
    size_t bytes = RING__CONTROL_BYTES + (size_t)hello->ring_bytes;
    queue->send_mr = verbs__register(queue->cq->device, queue->send.control, bytes, false);
    if (queue->send_mr)
        return SLUICE_OK;
    char text[FABRIC__TEXT_BYTES];
    verbs__memory_text(bytes, text, sizeof(text));
    fabric__complain(link->fabric, "%s: %s", link->name, text);
    return SLUICE_MEMORY;
}

static void take_hello(struct fabric_link *link, const struct verbs__hello *came)
{
    struct verbs__queue *queue = link->verbs.queue;
    if (came->crc != crc32c(came, offsetof(struct verbs__hello, crc))) {
        fabric__refuse(link, "the hello is corrupt");
        return;
    }
    queue->peer_ring = came->ring_address;
    queue->peer_ring_key = came->ring_key;
    queue->peer_page = came->page_address;
    queue->peer_page_key = came->page_key;
    fabric__on_hello(link, &came->hello);
}

static void take_message(struct fabric_link *link, const uint8_t *data, uint32_t size)
{
    uint64_t magic = 0;
    if (size >= sizeof(magic))
        memcpy(&magic, data, sizeof(magic));
    if (magic == FABRIC__MAGIC_HELLO && size == sizeof(struct verbs__hello) && link->state == LINK__HELLO) {
        struct verbs__hello hello;
        memcpy(&hello, data, sizeof(hello));
        take_hello(link, &hello);
    } else if (magic == FABRIC__MAGIC_VERDICT && size == sizeof(struct fabric__verdict) &&
               (link->state == LINK__VERDICT || !link->accepted)) {
        struct fabric__verdict verdict;
        memcpy(&verdict, data, sizeof(verdict));
        fabric__on_verdict(link, &verdict);
    } else {
        char text[64];
        fabric__describe(data, size < 12 ? size : 12, text, sizeof(text));
        fabric__fail(link, FABRIC_DOWN_PROTOCOL, "expected a Sluice handshake, got %u bytes that begin with \"%s\"",
                     size, text);
    }
}

void verbs__take_inbox(struct fabric_link *link)
{
    struct verbs__queue *queue;
    while ((queue = link->verbs.queue) && queue->inbox_taken < queue->inbox_count && link->state > LINK__OPENING &&
           link->state < LINK__ANSWERED) {
        uint8_t data[VERBS__MESSAGE_BYTES];
        uint32_t at = queue->inbox_taken++;
        uint32_t size = queue->inbox[at].size < sizeof(data) ? queue->inbox[at].size : (uint32_t)sizeof(data);
        memcpy(data, queue->page->received[queue->inbox[at].slot], size);
        take_message(link, data, size);
    }
    if (queue && link->state >= LINK__ANSWERED && link->state < LINK__ENDING && queue->inbox_taken < queue->inbox_count)
        fabric__fail(link, FABRIC_DOWN_PROTOCOL, "received a handshake message after the handshake");
}

/* --- service --- */

/* What the failure of a request or a receive means for its link. That a write failed does not say that it was not
 * placed. */
static void fail_link(struct fabric_link *link, const struct verbs__queue *queue)
{
    const char *text;
    switch (queue->error) {
    case IBV_WC_RETRY_EXC_ERR:
        text = "the peer does not answer: its host, a port or the network between is down";
        break;
    case IBV_WC_RNR_RETRY_EXC_ERR:
        text = "the peer is not receiving";
        break;
    case IBV_WC_REM_ACCESS_ERR:
    case IBV_WC_REM_INV_REQ_ERR:
        text = "the peer has revoked write access, or has closed the link";
        break;
    case IBV_WC_LOC_ACCESS_ERR:
        text = "the peer wrote to memory without write access";
        break;
    case IBV_WC_REM_OP_ERR:
        text = "the peer's RDMA device reported a failure";
        break;
    case IBV_WC_WR_FLUSH_ERR:
        text = "the queue pair is in its error state";
        break;
    case IBV_WC_BAD_RESP_ERR:
        text = "it acknowledged more wake-ups than it was sent";
        break;
    case IBV_WC_LOC_LEN_ERR:
        text = "it sent an invalid handshake message";
        break;
    default:
        text = ibv_wc_status_str(queue->error);
        break;
    }
    fabric__fail(link, queue->rude ? FABRIC_DOWN_PROTOCOL : FABRIC_DOWN_CLOSED, "%s", text);
}

static bool verbs_work(const struct fabric_link *link)
{
    const struct fabric__verbs *verbs = &link->verbs;
    if (verbs->queue && verbs->queue->attention)
        return true;
    return link->state == LINK__OPENING && !verbs->channel && verbs->lookup && fabric__lookup_done(verbs->lookup);
}

static bool verbs_rest(struct fabric_link *link)
{
    /* A look-up rings no bell of the link's: it is looked at while it lasts. */
    return link->state != LINK__OPENING || link->verbs.channel;
}

static void service_up(struct fabric_link *link, unsigned flags)
{
    struct verbs__queue *queue = link->verbs.queue;
    if (flags & LINK__TIMER)
        verbs__beat(queue);
    if (link->timer_at == 0) /* all links beat together: one wake-up for all of them */
        fabric__set_timer(link, (clock_monotonic_ns() / BEAT_NS + (flags & LINK__TIMER ? 1 : 2)) * BEAT_NS);
    verbs__go_on(queue);
}

/* Each side pins two rings during a handshake, and a node that returns has a dozen handshakes at once. On a slow host
 * they would all expire together, and every retry would repeat the same work. So a handshake continues once its queue
 * pair is connected. An empty write, which needs no key, fails the queue pair if the peer has gone. */
static void handshake_overdue(struct fabric_link *link)
{
    if (!verbs__usable(link->verbs.queue) || link->extensions == HANDSHAKE_EXTENSIONS_MAX) {
        fabric__handshake_expired(link);
        return;
    }
    link->extensions++;
    fabric__set_timer(link, clock_monotonic_ns() + link->fabric->options.connect_timeout_ms * NS_PER_MS);
    verbs__beat(link->verbs.queue);
}

static void verbs_service(struct fabric_link *link)
{
    unsigned flags = link->flags;
    if (link->state == LINK__ANSWERED)
        return;
    link->flags = 0;
    if (link->state >= LINK__ENDING)
        return;
    if (link->state == LINK__OPENING && !link->verbs.channel && verbs_work(link))
        verbs__on_lookup(link);
    if (link->verbs.queue)
        link->verbs.queue->attention = false;
    verbs__take_inbox(link);
    if ((flags & LINK__READABLE) && link->state != LINK__ANSWERED)
        verbs__take_events(link);
    if (link->state == LINK__ANSWERED) {
        link->flags |= flags & LINK__READABLE; /* what follows the handshake comes after LINK_UP */
        if (link->verbs.queue)
            link->verbs.queue->attention = true;
        return;
    }
    struct verbs__queue *queue = link->verbs.queue;
    if (queue && queue->failed && link->state < LINK__ENDING)
        fail_link(link, queue);
    if (link->state == LINK__UP)
        service_up(link, flags);
    else if (link->state < LINK__ANSWERED && (flags & LINK__TIMER))
        handshake_overdue(link);
}

/* --- the end --- */

static void verbs_close(struct fabric_link *link)
{
    struct fabric__verbs *verbs = &link->verbs;
    if (link->lane != 0 && link->accepted)
        verbs__seal(link); /* what it places from now on would not be read */
    fabric__epoll_remove(link->fabric, link->fd);
    link->fd = -1;
    struct rdma_cm_id *id = verbs->id;
    struct rdma_event_channel *channel = verbs->channel;
    verbs->id = NULL;
    verbs->channel = NULL;
    if (verbs->queue) {
        verbs->queue->id = id;
        verbs->queue->channel = channel;
        verbs__queue_close(verbs->queue);
        return;
    }
    if (id)
        (void)rdma_destroy_id(id);
    if (channel)
        rdma_destroy_event_channel(channel);
}

static void verbs_release(struct fabric_link *link)
{
    fabric__lookup_release(link->verbs.lookup);
    link->verbs.lookup = NULL;
    struct verbs__queue *queue = link->verbs.queue;
    if (!queue)
        return;
    /* The peer may be writing to it still, and should it be refused that, our own last words would be lost. */
    queue->ring = link->ring;
    link->ring = (struct ring__memory){.fd = -1};
    queue->link = NULL;
    link->verbs.queue = NULL;
}

static void discard(struct fabric *self)
{
    struct verbs *verbs = self->verbs;
    if (!verbs)
        return;
    uint64_t until = clock_monotonic_ns() + LINGER_NS;
    fabric__verbs_scan(self);
    while (!fabric__list_empty(&verbs->closing) && clock_monotonic_ns() < until) {
        fabric__verbs_arm(self);
        struct pollfd wake = {.fd = self->epoll_fd, .events = POLLIN};
        if (!fabric__verbs_work(self))
            (void)poll(&wake, 1, 10);
        (void)fabric__collect(self, 0);
        fabric__verbs_scan(self);
    }
    while (!fabric__list_empty(&verbs->closing))
        verbs__queue_end((struct verbs__queue *)(void *)verbs->closing.next);
    verbs__shut(self);
}

const struct fabric__provider fabric__verbs_provider = {
    .scheme = "verbs:",
    .asks_kernel = false,
    .init = verbs__init,
    .discard = discard,
    .listen = verbs__listen,
    .accept = verbs__accept,
    .unlisten = verbs__unlisten,
    .connect = verbs__connect,
    .work = verbs_work,
    .rest = verbs_rest,
    .service = verbs_service,
    .hello_add = hello_add,
    .send_hello = send_hello,
    .send_verdict = send_verdict,
    .ready = verbs_ready,
    .adopt = adopt,
    .place = verbs__place,
    .place_whole = verbs__place_whole,
    .publish = verbs__publish,
    .credit = verbs__credit,
    .backlog = verbs__backlog,
    .seal = verbs__seal,
    .close = verbs_close,
    .release = verbs_release,
};
