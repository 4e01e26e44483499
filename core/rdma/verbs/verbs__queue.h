/* Between verbs.c (handshake, service, end), verbs_connect.c (addresses and connections), verbs_device.c (devices,
 * their completions, memory), verbs_queue.c (queue pairs) and verbs_ring.c (what goes out through them). */
#ifndef RDMA_VERBS_QUEUE_H
#define RDMA_VERBS_QUEUE_H

#include <infiniband/verbs.h>
#include <rdma/rdma_cma.h>

#include "core/rdma/fabric__provider.h"

/* In the immediate of a wake-up: how many the sender has taken, and whether this one is none itself. */
#define VERBS__TELL_FLAG  (1u << 31)
#define VERBS__COUNT_MASK (~VERBS__TELL_FLAG)
#define VERBS__SENDS      128u /* requests that a queue pair holds; a power of two */
/* A write with immediate takes a receive of the peer's, and without one the queue pair would fail. So each side counts:
 * at most so many wake-ups are under way that the peer has not said it has taken. */
#define VERBS__WAKES          64u
#define VERBS__WAKES_TELL     32u /* so many were taken: the peer is told, if nothing that went its way has said so */
#define VERBS__MESSAGES       4u  /* of the handshake: a hello, a verdict, and room for a peer that errs */
#define VERBS__RECEIVES       (VERBS__WAKES + VERBS__WAKES / VERBS__WAKES_TELL + 2 + VERBS__MESSAGES)
#define VERBS__RING_BYTES_MAX (64u << 20) /* what a peer can make us pin for it */

/* Registered memory of a link beside its rings. The peer probes the link with empty writes to its start. */
#define VERBS__MESSAGE_BYTES 256u
struct verbs__page {
    uint8_t reserved[2048];
    uint8_t received[VERBS__MESSAGES][VERBS__MESSAGE_BYTES];
    uint8_t sent[VERBS__MESSAGES][VERBS__MESSAGE_BYTES];
};
_Static_assert(sizeof(struct verbs__page) == 4096, "one page");

/* What goes behind the common hello: where the sender's memory lies. */
struct verbs__hello {
    struct fabric__hello hello;
    uint64_t ring_address; /* of the control line */
    uint64_t page_address;
    uint32_t ring_key;
    uint32_t page_key;
    uint32_t unused;
    uint32_t crc; /* CRC32C of all before it */
};
_Static_assert(sizeof(struct verbs__hello) == 112, "frozen layout");

/* What the peer writes into our control line with each flush: ring__control's first words. */
struct verbs__line {
    uint64_t tail;
    uint64_t credit;
};
_Static_assert(sizeof(struct verbs__line) == 16, "frozen layout");

/* A request that was posted, until it is known to be done. */
struct verbs__sent {
    uint64_t placed; /* so many messages of a lane lie there when this one is done; 0: it tells nothing of that */
};

struct verbs__cq;
struct verbs__device;

/* A queue pair. It outlives its link by as long as it takes to send what the link had placed. */
struct verbs__queue {
    struct fabric__node all; /* of the fabric: `queues`, or `closing` once the link is closed */
    struct fabric *fabric;
    struct fabric_link *link; /* NULL when that is gone */
    struct verbs__cq *cq;
    struct ibv_qp *qp;
    struct rdma_cm_id *id; /* this and the channel: from when the link is closed */
    struct rdma_event_channel *channel;
    uint32_t index; /* in the table by which completions find it */
    uint32_t inline_max;
    struct verbs__page *page;
    struct ring__memory send; /* as large as the peer's ring; what goes there lies here at the same position */
    struct ring__memory ring; /* our receive ring, when the link is gone before */
    struct ibv_mr *page_mr, *send_mr, *ring_mr;
    uint64_t peer_ring, peer_page;
    uint32_t peer_ring_key, peer_page_key;

    /* done <= posted <= done + VERBS__SENDS; requests are numbered from 1 */
    uint64_t posted, done, signalled;
    uint32_t unsignalled_bytes;
    struct verbs__sent sent[VERBS__SENDS];
    uint32_t messages_sent;

    uint32_t wakes_sent, wakes_told;  /* ours: sent, and taken as far as the peer has said */
    uint32_t wakes_taken, wakes_said; /* the peer's: taken, and what it was told of that */
    uint32_t wakes_posted;            /* taken, and their receives posted again: what may be said */
    uint32_t receives_due;            /* to be posted again */
    struct {
        uint32_t size, slot;
    } inbox[VERBS__MESSAGES];
    uint32_t inbox_count, inbox_taken;

    bool up;        /* connected: the queue pair sends */
    bool attention; /* the link is to be visited */
    bool blocked;   /* a flush waits for room in the send queue */
    bool wake;      /* the next flush wakes the peer, whatever it carries */
    bool tell;      /* the next flush says how many wake-ups were taken */
    bool wake_owed; /* something was published that the peer was not woken for */
    bool closing;
    bool failed;
    bool rude; /* the peer did what no correct peer does */
    enum ibv_wc_status error;
    uint64_t deadline; /* of closing */
    uint64_t beat;     /* `posted` at the last beat */
};

/* Completions of a number of queue pairs, never more than it has room for. */
struct verbs__cq {
    struct verbs__cq *next;
    struct verbs__device *device;
    struct ibv_cq *cq;
    uint32_t queues, queues_max;
    bool failed; /* holds no further queue pairs */
};

/* A device as one fabric has it open. */
struct verbs__device {
    struct verbs__device *next;
    struct verbs *verbs;
    struct ibv_context *context;
    struct ibv_pd *pd;
    struct ibv_comp_channel *channel;
    struct verbs__cq *cqs;
    struct fabric__source source, async_source;
    bool failed; /* by its own word, or it was taken away: nothing is asked of it any more */
};

/* What a fabric holds that uses verbs. */
#define VERBS__STASH 32
struct verbs {
    struct fabric *fabric;
    struct verbs__device *devices;
    struct fabric__node queues, closing;
    struct verbs__queue **table;
    uint32_t table_count;
    struct ibv_wc stash[VERBS__STASH]; /* taken from a device while looking for work, and not handled yet */
    int stashed;
    bool armed;
};

/* --- verbs_device.c --- */

/* Makes the fabric's verbs state. UNAVAILABLE: there is no RDMA on this host; `error` says what to do. */
enum sluice_status verbs__open(struct fabric *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
void verbs__shut(struct fabric *self);
/* Can the provider use this device? If not, `error` names it and says why. */
bool verbs__supported(struct ibv_device *device, char *error, size_t error_size);
/* The device of a connection, opened on first use. NULL: it could not be. */
struct verbs__device *verbs__device(struct verbs *self, struct ibv_context *context);
/* A completion queue with room for one more queue pair. */
struct verbs__cq *verbs__cq_take(struct verbs__device *device);
/* A queue pair is gone. With the last one of a device that has failed goes that, so that it can be opened anew. */
void verbs__cq_give(struct verbs__cq *self);
/* Takes in all completions that are there now. */
void verbs__drain(struct verbs *self);
/* Why memory of `bytes` could not be registered: the limit, what is registered, and how to raise it. */
void verbs__memory_text(size_t bytes, char *out, size_t out_size);
/* Registers memory; counts it for the text above. NULL with errno. */
struct ibv_mr *verbs__register(struct verbs__device *device, void *memory, size_t bytes, bool remote);
void verbs__unregister(struct ibv_mr **mr);
/* What ibv_destroy_… returned. A device that is gone has nothing left to destroy; else failing is our own mistake. */
void verbs__destroyed(int error, const char *what);

/* --- verbs_connect.c --- */

void verbs__init(struct fabric_link *link);
enum sluice_status verbs__listen(struct fabric__listener *listener, const char *rest, char *error, size_t error_size);
enum sluice_status verbs__accept(struct fabric__listener *listener);
void verbs__unlisten(struct fabric__listener *listener);
enum sluice_status verbs__connect(struct fabric_link *link, const char *rest);
/* The name was looked up. */
void verbs__on_lookup(struct fabric_link *link);
/* Reads what the connection manager has to say of the link. */
void verbs__take_events(struct fabric_link *link);

/* --- verbs.c --- */

/* Reads what has come of the handshake. */
void verbs__take_inbox(struct fabric_link *link);

/* --- verbs_queue.c --- */

/* A queue pair for a connection, ready to receive the handshake. NULL: `error` says why. */
struct verbs__queue *verbs__queue_create(struct fabric_link *link, struct rdma_cm_id *id, char *error,
                                         size_t error_size);
/* Connects it with what the connection manager knows of the peer. */
bool verbs__queue_connect(struct verbs__queue *self, struct rdma_cm_id *id) SLUICE_MUST_CHECK;
/* Lets what was posted go out if it can, then ends; the connection goes with it. Never blocks. */
void verbs__queue_close(struct verbs__queue *self);
/* Ends it now. */
void verbs__queue_end(struct verbs__queue *self);
/* A completion of one of its requests or receives. */
void verbs__queue_take(struct verbs__queue *self, const struct ibv_wc *wc);
/* What closing queue pairs wait for may have come, or their time is up. */
void verbs__queue_reap(struct verbs *self);
bool verbs__usable(const struct verbs__queue *self);
/* Its link is to be visited. */
void verbs__notice(struct verbs__queue *self);
/* It can't go on. The first reason that says something is kept. */
void verbs__fail(struct verbs__queue *self, enum ibv_wc_status why);
/* Posts again what wake-ups have taken. */
void verbs__post_receives(struct verbs__queue *self);

/* --- verbs_ring.c --- */

/* Asks for a completion, by a write of nothing. */
void verbs__ask(struct verbs__queue *self);
/* A message of the handshake. */
enum sluice_status verbs__message(struct verbs__queue *self, const void *data, uint32_t size) SLUICE_MUST_CHECK;
/* After completions were taken in: goes on with what waited for them. */
void verbs__go_on(struct verbs__queue *self);
/* Sends something if nothing was sent since the last call, so that a dead peer shows. */
void verbs__beat(struct verbs__queue *self);

enum sluice_status verbs__place(struct fabric_link *link, const struct ring__plan *plan,
                                const struct fabric__message *message, uint32_t offset);
bool verbs__place_whole(struct fabric_link *link, const struct fabric__message *message, uint32_t bytes);
void verbs__publish(struct fabric_link *link);
void verbs__credit(struct fabric_link *link);
void verbs__seal(struct fabric_link *link);
uint64_t verbs__backlog(const struct fabric_link *link);

#endif
