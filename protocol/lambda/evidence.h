/* A run's evidence: the code that ran, and what it read. Each stored result has a copy in its
 * run header. docs/design/lambdas.md gives the reasons. Frozen layout; "number" is a varint.
 *
 * Head: the size in units of 8 bytes (1 byte), the flags (1), the omitted items (2), the lambda's name (a size byte and
 * text), its version (number), the start of its SHA-256, and the event's shard and epoch (numbers). The fields of the
 * flags follow in the order of struct evidence_head.
 *
 * Item: its kind and marks (1 byte), the bytes that its key shares with the previous one and the size of the rest
 * (numbers), that rest, and the fields of its kind. Zero bytes fill the last unit. */
#ifndef PROTOCOL_EVIDENCE_H
#define PROTOCOL_EVIDENCE_H

#include "protocol/wire.h"

#define EVIDENCE_BYTES_MAX    1024U
#define EVIDENCE_BYTES_MIN    256U /* the least limit, within which every head fits */
#define EVIDENCE_TEXT_BYTES   80U  /* the most of a name or a timer */
#define EVIDENCE_SHA256_BYTES 6U

#define EVIDENCE_ORIGIN_CUT 1U
#define EVIDENCE_STATE      2U /* the run used state, which has no history */
#define EVIDENCE_TRIGGER    4U
#define EVIDENCE_TIMER      8U
#define EVIDENCE_JOIN       16U
#define EVIDENCE_BATCH      32U
#define EVIDENCE_REPLAY     64U
#define EVIDENCE_MEMBER     128U /* it names its event: one of a batch with one commit, or a replayed one */

struct evidence_head {
    uint8_t flags;
    uint16_t omitted; /* items for which there was no room; saturates */
    const char *name;
    size_t name_size;
    uint64_t version;
    uint8_t sha256[EVIDENCE_SHA256_BYTES];
    uint64_t shard, epoch;
    uint64_t at;       /* TRIGGER or TIMER: the run's cut. Otherwise that is the event's timestamp */
    const char *timer; /* TIMER: its registration ... */
    size_t timer_size;
    uint64_t window_start; /* ... and the start of its window, if it has one */
    uint64_t join_delay;   /* JOIN: from the run's cut to that of its joins, modulo 2^64 */
    uint64_t batch_size;   /* BATCH: its events ... */
    uint64_t batch_span;   /* ... and the time from the first to the last */
    uint64_t event;        /* MEMBER: its number, because the write's identity names another */
};

enum evidence_kind {
    EVIDENCE_SUBJECT = 1, /* the key of the trigger or timer */
    EVIDENCE_MODEL,       /* a resource: `version` and `check` */
    EVIDENCE_VERSION,     /* `version` and `check` */
    EVIDENCE_ABSENT,      /* a read of the key found no version */
    EVIDENCE_RANGE,       /* `count` versions of the key, from `version` to `last_version` */
    EVIDENCE_PREFIX,      /* `count` keys or versions below the prefix; `from` and `to` */
    EVIDENCE_SERIES,      /* the key's history as a tensor; `from` and `to` */
};
#define EVIDENCE_BY_EVENT_TIME 8U
#define EVIDENCE_JOINED        16U /* the key is below a prefix that the lambda waits for */
#define EVIDENCE_PROVISIONAL   32U /* its result was not final */

struct evidence_item {
    uint8_t kind, marks;
    uint16_t check; /* see evidence_check */
    const char *key;
    size_t key_size;
    uint64_t version, last_version, count;
    uint64_t from, to; /* the times that the read named; 0: none */
};

/* Tells a version from a later one with its number, which a pool gives out again after it has lost its memory. 0:
 * unknown, as for a total that was still on its way. */
static inline uint16_t evidence_check(uint64_t time)
{
    return (uint16_t)(time * UINT64_C(0x9e3779b97f4a7c15) >> 48);
}

static inline size_t evidence_size(const uint8_t *evidence)
{
    return evidence == NULL ? 0 : (size_t)evidence[0] * 8;
}
/* Does a record of a valid size begin these bytes? */
static inline bool evidence_fits(const uint8_t *data, size_t size)
{
    return size > 0 && data[0] > 0 && evidence_size(data) <= size && evidence_size(data) <= EVIDENCE_BYTES_MAX;
}

struct evidence_writer {
    size_t size, limit;
    uint64_t omitted;
    size_t key_size;
    char key[WIRE_KEY_BYTES_MAX];
    uint8_t data[EVIDENCE_BYTES_MAX];
};
/* `limit` is a multiple of 8 from EVIDENCE_BYTES_MIN to EVIDENCE_BYTES_MAX. */
void evidence_begin(struct evidence_writer *self, const struct evidence_head *head, size_t limit);
/* Counts the item as omitted if it does not fit. */
void evidence_add(struct evidence_writer *self, const struct evidence_item *item);
/* Returns the record, which lies in the writer. */
const uint8_t *evidence_end(struct evidence_writer *self);

struct evidence_reader {
    const uint8_t *at, *end;
    bool failed;
    size_t key_size;
    char key[WIRE_KEY_BYTES_MAX];
};
/* For a record that evidence_fits has accepted. The head borrows from it. False: it is malformed. */
bool evidence_open(struct evidence_reader *self, const uint8_t *evidence, struct evidence_head *out) SLUICE_MUST_CHECK;
/* The key is valid until the next call. Returns 1, 0 at the end, or -1 if the record is malformed. */
int evidence_next(struct evidence_reader *self, struct evidence_item *out);

#endif
