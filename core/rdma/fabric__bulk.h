/* Messages in bulk: what a link keeps of them, and what bulk.c, bulk_out.c and bulk_in.c do. See bulk.c for how they
 * travel. */
#ifndef RDMA_FABRIC_BULK_H
#define RDMA_FABRIC_BULK_H

#include "core/base/memory/buf.h"
#include "core/rdma/fabric__list.h"
#include "core/rdma/ring.h"

struct fabric;
struct fabric_link;

/* A feature bit of the fabric's own, beside those of the application. */
#define FABRIC__FEATURE_BULK (UINT64_C(1) << 63)

/* A small message that waits for one in bulk of its stream. */
struct fabric__held {
    struct fabric__held *next;
    struct slice part;
    struct buf *buf;
    uint32_t offset, size;
    uint8_t bytes[];
};
/* A message on its way out: held until the peer has it. */
struct fabric__bulk_out {
    struct fabric__bulk_out *next;
    uint64_t id; /* 0: not offered yet */
    uint64_t stream;
    struct fabric__held *held_first, *held_last; /* of its stream, sent after it and before the next in bulk */
    struct buf *buf;
    const uint8_t *payload;
    struct buf *value; /* the payload as a buffer of its own, if bulk_local.c lists it; borrowed from buf */
    struct fabric__bulk_out *next_listed;
    uint32_t head_size, prefix_size, payload_size; /* the prefix is what of the parts follows the head */
    uint32_t sent, taken;                          /* of the payload; taken <= sent <= payload_size once granted */
    bool waits;                                    /* for an earlier one of its stream */
    bool granted;                                  /* to be sent in slices */
    _Atomic uint64_t proof; /* as offered for as long as the payload may be read here; 0 before it goes */
    uint8_t bytes[];        /* head and prefix */
};

enum fabric__bulk_state {
    BULK__WAITING, /* for memory */
    BULK__PULLED,  /* read out of the peer's memory */
    BULK__PUSHED,  /* the peer sends slices */
    BULK__LOST,    /* can't be read: the peer's end, or its mistake */
    BULK__WHOLE,   /* to be delivered */
    BULK__DONE,    /* delivered; the peer is to be told */
};
/* A message on its way in. */
struct fabric__bulk_in {
    struct fabric__bulk_in *next;
    uint64_t id;
    enum fabric__bulk_state state;
    struct buf *buf;   /* prefix and payload; NULL before the first bytes come, and when DONE */
    struct buf *value; /* the payload as a shared value, or NULL. Without `buf` it is delivered by itself */
    uint32_t head_size, prefix_size, payload_size;
    uint32_t have;                               /* of the payload: told <= have <= payload_size */
    uint32_t told;                               /* that the peer knows of */
    bool grant_owed;                             /* the peer does not know yet that it shall send */
    uint64_t address, proof_address, proof;      /* address 0: it can't be read */
    uint8_t bytes[] __attribute__((aligned(8))); /* head and prefix */
};

struct fabric__bulk {
    bool agreed; /* both sides know of it */
    /* out, in the order of sending; offered ones need not come first */
    struct fabric__bulk_out *out_first, *out_last;
    uint64_t out_bytes; /* with what is held behind them */
    uint64_t out_id;    /* the last that was given */
    uint64_t turn;      /* whose slice went last */
    uint32_t offered;   /* and not taken yet */
    uint64_t flight;    /* slices sent and not taken */
    bool wants_room;    /* of the ring */
    bool again_owed;    /* somebody was told AGAIN */
    /* in, by number */
    struct fabric__bulk_in *in_first, *in_last;
    uint64_t in_id;
    uint32_t in_count, granted;
    uint64_t granted_bytes;
    uint64_t pull_turn;
    uint64_t moved_ns;           /* when something of what was granted came last */
    bool unreadable;             /* the peer's memory can't be read: it must send */
    struct fabric__node waiting; /* in fabric.bulk_waiting: something here waits for memory */
};

/* --- for the rest of the folder --- */

/* What this side says in its hello that it knows. */
uint64_t fabric__features(const struct fabric *self);
void fabric__bulk_init(struct fabric_link *link, uint64_t peer_features);
/* A frame of the ring. Returns what is wrong with it, or NULL. */
const char *fabric__bulk_frame(struct fabric_link *link, enum ring__kind kind, const uint8_t *data,
                               uint32_t size) SLUICE_MUST_CHECK;
/* Where the next `length` bytes of a message that is being sent to us go; NULL: no correct peer sends that, or the link
 * has failed for want of memory. */
uint8_t *fabric__bulk_place(struct fabric_link *link, uint64_t id, uint64_t offset, uint32_t length);
void fabric__bulk_landed(struct fabric_link *link, uint64_t id, uint32_t length);
/* Is there something to do that no message, credit or descriptor will tell of? */
bool fabric__bulk_work(const struct fabric_link *link);
/* Reads a slice out of the peer's memory, where there is something to be read. */
void fabric__bulk_pull(struct fabric_link *link);
/* The next that is whole, to be delivered; NULL: none. fabric__bulk_delivered follows where the link is still there. */
struct fabric__bulk_in *fabric__bulk_next(const struct fabric_link *link);
void fabric__bulk_delivered(struct fabric_link *link, struct fabric__bulk_in *in);
/* Goes on with what is on its way out, and with what the peer is to be told. */
void fabric__bulk_pump(struct fabric_link *link);
/* Fails the link where the peer has not gone on for too long. */
void fabric__bulk_look(struct fabric_link *link);
/* Nothing more goes out or comes in; what is whole can still be delivered. */
void fabric__bulk_end(struct fabric_link *link);
void fabric__bulk_drop(struct fabric_link *link);
/* Memory was given back: who waits for it goes on. */
void fabric__bulk_retry(struct fabric *self);

/* --- frames, and between the three files --- */

#define BULK__OFFERS_MAX      32u /* of one link that were not taken */
#define BULK__PARTS_BYTES_MAX (16u << 10)
#define BULK__SLICE_BYTES     (256u << 10)

struct bulk__offer {
    uint64_t id;      /* 1, 2, 3 … of each direction */
    uint64_t address; /* of the payload in the sender's memory; 0: it can't be read */
    uint64_t proof_address;
    uint64_t proof;
    uint64_t key; /* that goes with the address; 0 where none is needed */
    uint32_t head_size;
    uint32_t prefix_size;
    uint32_t payload_size;
    uint32_t unused; /* 0 */
    /* head and prefix follow */
};
_Static_assert(sizeof(struct bulk__offer) == 56, "frozen layout");
struct bulk__grant {
    uint64_t id;
};
_Static_assert(sizeof(struct bulk__grant) == 8, "frozen layout");
struct bulk__slice {
    uint64_t id;
    uint64_t offset;
    /* the bytes follow */
};
_Static_assert(sizeof(struct bulk__slice) == 16, "frozen layout");
struct bulk__taken {
    uint64_t id;
    uint64_t have; /* of the payload; all of it: delivered */
};
_Static_assert(sizeof(struct bulk__taken) == 16, "frozen layout");

/* A frame of a fixed part and more. False: there is no room now, or the link has failed. */
bool bulk__place(struct fabric_link *link, enum ring__kind kind, const void *fixed, size_t size, const uint8_t *more,
                 uint32_t more_size) SLUICE_MUST_CHECK;

/* bulk_out.c */
/* False: the link has failed. */
bool bulk__offer_all(struct fabric_link *link) SLUICE_MUST_CHECK;
void bulk__push_slice(struct fabric_link *link);
bool bulk__may_push(const struct fabric_link *link);
const char *bulk__on_grant(struct fabric_link *link, const uint8_t *data, uint32_t size);
const char *bulk__on_taken(struct fabric_link *link, const uint8_t *data, uint32_t size);
void bulk__end_out(struct fabric_link *link);

/* bulk_local.c */
void bulk__local_list(struct fabric__bulk_out *out);
void bulk__local_unlist(struct fabric__bulk_out *out);
/* A reference to the payload, if its sender is in this process and has it as a shared value. */
struct buf *bulk__local_take(const struct fabric__bulk_in *in);

/* bulk_in.c */
/* What the peer is to know: that it may send, and what is here. False: there is no room for it now, or
 * the link has failed. */
bool bulk__tell(struct fabric_link *link) SLUICE_MUST_CHECK;
bool bulk__may_pull(const struct fabric_link *link);
const char *bulk__on_offer(struct fabric_link *link, const uint8_t *data, uint32_t size);
const char *bulk__on_slice(struct fabric_link *link, const uint8_t *data, uint32_t size);
void bulk__end_in(struct fabric_link *link);
#endif
