/* The fabric: rings of messages between processes, built on one-sided ordered writes, and a wake-up for a sleeping
 * receiver. One header, several providers: `shm` (processes of one host), `tcp` (anywhere), `verbs` (RDMA cards).
 *
 * A fabric belongs to one thread: create, poll, send and close from it alone. Nothing here blocks but fabric_wait, and
 * fabric_listen on a host name. A child made by fork must not touch its parent's fabrics: their memory is not
 * inherited. Addresses: "shm:NAME" (a rendezvous socket in the abstract namespace or a path when NAME has a slash),
 * "tcp:HOST:PORT", "verbs:HOST:PORT" with an address of an RDMA device. */
#ifndef RDMA_FABRIC_H
#define RDMA_FABRIC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"
#include "core/base/memory/buf.h"

struct fabric;
struct fabric_link; /* a reliable, ordered connection to one process; the fabric frees it after LINK_DOWN */
struct fabric_tls;  /* a certificate, its key, and whose certificates are accepted */

/* Who a process is. Exchanged in the handshake and checked on both sides before LINK_UP. */
struct fabric_identity {
    uint8_t cluster[16]; /* all zero: a client that does not know yet; nodes of different clusters refuse each other */
    uint32_t role;       /* enum fabric_role */
    uint32_t node;       /* core nodes: their number; clients 0 */
    uint64_t incarnation;
    uint64_t features; /* bit set; fabric_link_peer shows what both sides have */
};
enum fabric_role { FABRIC_ROLE_NODE = 1, FABRIC_ROLE_CLIENT = 2 };

struct fabric_options {
    size_t size; /* sizeof(struct fabric_options) of the caller */
    struct fabric_identity identity;
    uint32_t ring_bytes; /* receive ring of each link; a power of two; 0: 1 MiB for clients, 4 MiB between nodes */
    uint32_t message_bytes_max;  /* larger frames are refused (their link is closed with a log line); 0: 65 MiB */
    uint64_t pending_bytes_max;  /* what fabric_send may queue on a link beyond its ring, and fabric_send_stream beside
                                    it; 0: 256 MiB */
    uint32_t spin_ns;            /* how long fabric_wait spins before it sleeps. UINT32_MAX: about one wake-up, measured
                                    once a process, at most 20 us, and ever more seldom while it does not pay */
    uint32_t connect_timeout_ms; /* with looking the name up and the handshake; 0: 2,000 */
    uint32_t accept_from_node;   /* reserved, 0 */
    struct fabric_tls *tls;      /* NULL: tcp in the clear. Else every tcp link is TLS 1.3, whoever connects; the fabric
                                    takes      a reference */
    bool trust_verbs_network;    /* verbs carries everything in the clear, `tls` or not: without this word its addresses
                                    are refused */
    uint32_t nodes_expected; /* this process's links to so many nodes, and theirs to it, are what the limit of locked
                                memory is checked against when the first verbs address is used; 0: one link */
    uint64_t bulk_bytes_max; /* memory for messages in bulk that are on their way here, of all nodes together, and as
                                much again of all clients; one is always taken. 0: 512 MiB */
    bool detaches;           /* the handler understands fabric_event.detached */
    uint8_t verbs_traffic_class; /* ToS byte, both ways, of the verbs links that this side opens; 0: the default */
};

/* Reads PEM files: certificates that sign the peers', our own with its chain, its key. All three or none (then *out is
 * NULL and OK is returned). New links use changed files (see core/base/options/reload.h). Each side must show a
 * certificate that the CA has signed; names in it are not looked at, so the CA should be the cluster's own. Who comes
 * as a node needs a certificate for servers and for clients, a client one for clients (extended key usage, where it is
 * given). On failure `error` says what was expected and what came. */
enum sluice_status fabric_tls_create(const char *ca, const char *certificate, const char *key, struct fabric_tls **out,
                                     char *error, size_t error_size) SLUICE_MUST_CHECK;
/* Gives the caller's reference back. NULL is ignored. */
void fabric_tls_destroy(struct fabric_tls *self);

enum sluice_status fabric_create(const struct fabric_options *options, struct fabric **out) SLUICE_MUST_CHECK;
/* Closes all links without reporting them. */
void fabric_destroy(struct fabric *self);

/* Starts to accept links on `address`. Several may be listened on. On failure `error` (256 bytes) says what to do.
 * "tcp:HOST:0" picks a port. */
enum sluice_status fabric_listen(struct fabric *self, const char *address, char *error,
                                 size_t error_size) SLUICE_MUST_CHECK;
/* Could this fabric use a verbs address? It needs an RDMA device and enough locked memory. Opens nothing. */
enum sluice_status fabric_check_verbs(const struct fabric *self, char *error, size_t error_size) SLUICE_MUST_CHECK;
/* The address listened on, with the port that was picked; borrowed; NULL beyond the last. */
const char *fabric_listen_address(const struct fabric *self, unsigned index);
/* Starts to connect; LINK_UP or LINK_DOWN follows from fabric_poll. `context` becomes the link's. INVALID: no address.
 * Who connects to us and fails the handshake is never reported, only logged. */
enum sluice_status fabric_connect(struct fabric *self, const char *address, void *context,
                                  struct fabric_link **out) SLUICE_MUST_CHECK;

enum fabric_event_type {
    FABRIC_LINK_UP,   /* handshake done; fabric_link_peer is known. For accepted links the context is NULL until set */
    FABRIC_LINK_DOWN, /* the last event of a link; `reason`; the pointer is invalid after the callback returns */
    FABRIC_MESSAGE,   /* data (aligned to 8), size: borrowed during the callback. `payload`: NULL, or what of the
                         message follows them, of which a reference can be taken (it came in bulk) */
    FABRIC_WRITABLE,  /* a link that had pending frames has none any more */
};
enum fabric_down {
    FABRIC_DOWN_CLOSED,   /* closed, reset or timed out: a hint, nothing more */
    FABRIC_DOWN_DEAD,     /* the operating system proved that the peer's process has ended (pidfd) */
    FABRIC_DOWN_REFUSED,  /* could not connect, or the handshake was refused: `text` says why */
    FABRIC_DOWN_PROTOCOL, /* the peer sent what no correct peer sends */
};
struct fabric_event {
    enum fabric_event_type type;
    struct fabric_link *link;
    const uint8_t *data;
    uint32_t size;
    struct buf *payload;
    struct buf *detached; /* MESSAGE: NULL, or a shared value of this process that is the rest of the message, but for
                             its padding. `data` then has all of the sender's parts, and there is no payload */
    enum fabric_down reason;
    const char *text;
    enum sluice_status status; /* LINK_DOWN: not OK where something that lay in our ring was not handed up */
};
typedef void (*fabric_handler)(void *arg, const struct fabric_event *event);

/* Lanes: links for what must count once it lies in the peer's memory, before the peer has looked at it. `lane`, not 0,
 * is the connecting side's number for it, which the accepting side is told (fabric_link_lane); messages go one way,
 * from who connects. Nothing else differs, but for what follows. Over shm and verbs; elsewhere INVALID. */
enum sluice_status fabric_connect_lane(struct fabric *self, const char *address, uint32_t lane, void *context,
                                       struct fabric_link **out) SLUICE_MUST_CHECK;
uint32_t fabric_link_lane(const struct fabric_link *link);
/* Could a lane be had to such an address, over such a link's provider? */
bool fabric_places(const char *address);
bool fabric_link_places(const struct fabric_link *link);
/* How many of the messages sent on this link lie in the peer's memory for certain: its process hands them up before it
 * seals the link or reports it down, unless it ends itself. Moves on in fabric_flush and fabric_poll. A peer that
 * sleeps is woken within half a millisecond, by a later flush, fabric_wait or fabric_sleep. */
uint64_t fabric_placed(const struct fabric_link *link);
/* The accepting side ends a lane: from now on the peer places nothing more (it sees the link go down), what it has
 * placed is given to `handler` at once, all of it, and the link is closed. Allowed in handlers, but not while a message
 * of this link is handed up. CORRUPT, MEMORY: a message that had been placed could not be read. */
enum sluice_status fabric_link_seal(struct fabric_link *link, fabric_handler handler, void *arg) SLUICE_MUST_CHECK;

/* Handles what is there, at most `budget` messages, calling `handler` for each event. Returns the number of events.
 * From within the handler send, connect, close are allowed; poll and wait are not. Also flushes. */
unsigned fabric_poll(struct fabric *self, unsigned budget, fabric_handler handler, void *arg);
/* Sleeps until there may be something to poll, a watched descriptor is readable, or timeout_ns passed. Spins for a
 * bounded time first. */
void fabric_wait(struct fabric *self, uint64_t timeout_ns);
/* The same without spinning, for who knows that nothing comes as soon as that. */
void fabric_sleep(struct fabric *self, uint64_t timeout_ns);
/* A descriptor that becomes readable when fabric_poll has work, for threads that sleep elsewhere: call fabric_arm
 * before sleeping on it; it returns false when there is work already. */
int fabric_fd(const struct fabric *self);
bool fabric_arm(struct fabric *self);
/* fabric_wait also returns when `fd` becomes readable (eventfds of queues and so on). */
enum sluice_status fabric_watch(struct fabric *self, int fd) SLUICE_MUST_CHECK;
void fabric_unwatch(struct fabric *self, int fd);

/* Sends one message made of `parts` (copied) and then `payload` (NULL or a reference that the fabric takes when it must
 * queue; the caller's own reference stays the caller's). In order per link. Placed at the next fabric_flush or
 * fabric_poll at the latest. AGAIN: pending_bytes_max is reached (a single message is taken whatever its size), or
 * LINK_UP has not come yet; CLOSED: the link is down; TOO_LARGE: the peer takes no message so large; MEMORY. With each
 * of these nothing was taken. */
enum sluice_status fabric_send(struct fabric_link *link, const struct slice *parts, unsigned part_count,
                               struct buf *payload, uint32_t payload_offset, uint32_t payload_size) SLUICE_MUST_CHECK;
/* The same without a place among all messages of the link: in order only with what is sent under the same `stream` (0:
 * with nothing), so that what is large holds up nothing else. A payload of FABRIC_BULK_BYTES_MIN or more goes in bulk:
 * it takes no room in the ring, other messages overtake it, and it is written once, into a buffer of the receiver's. It
 * arrives as the first `head_size` bytes, which must lie within the parts, and one buffer with all the rest. What is
 * smaller, or goes to a peer of an earlier release, arrives in one piece. A message in bulk that is not whole when its
 * link ends is lost. Results as above; AGAIN also where messages in bulk, and what waits for them, reach
 * pending_bytes_max. Over shm, a shared value goes in bulk whatever its size. */
#define FABRIC_BULK_BYTES_MIN (256u << 10)
enum sluice_status fabric_send_stream(struct fabric_link *link, uint64_t stream, uint32_t head_size,
                                      const struct slice *parts, unsigned part_count, struct buf *payload,
                                      uint32_t payload_offset, uint32_t payload_size) SLUICE_MUST_CHECK;
/* One doorbell for everything sent since the last. */
void fabric_flush(struct fabric *self);
/* Bytes queued on the link beyond its ring. 0: all was placed. */
uint64_t fabric_pending(const struct fabric_link *link);
/* Bytes of messages in bulk that the peer does not hold yet, and of those that wait for them. */
uint64_t fabric_bulk_pending(const struct fabric_link *link);

const struct fabric_identity *fabric_link_peer(const struct fabric_link *link);
/* Is the peer on this host, as far as can be seen? Then what is sent there takes nothing of a network. */
bool fabric_link_within_host(const struct fabric_link *link);
void *fabric_link_context(const struct fabric_link *link);
void fabric_link_set_context(struct fabric_link *link, void *context);
/* Closes the link. LINK_DOWN is not reported for it; the pointer is invalid afterwards. Pending frames are dropped. */
void fabric_link_close(struct fabric_link *link);

#endif
