/* Who wrote a version, as its log entry tells. Frozen layout, little-endian. */
#ifndef SLUICE_AUTHOR_H
#define SLUICE_AUTHOR_H

#include "protocol/lambda/run.h"

/* The reply to a query_author is a wire_author and a wire_record without a value, also for a tombstone. It is GONE if
 * the shard does not have that revision.
 *
 * The reply to a query_authors has up to AUTHORS_PAGE of those, in the order of event time and then of number. */

#define AUTHORS_PAGE 256U

#define WIRE_AUTHOR_RUN        1U  /* an effect of a lambda */
#define WIRE_AUTHOR_EARLY_RUN  2U  /* an effect from below RUN_LEVEL, which knows only its origin's time */
#define WIRE_AUTHOR_BATCH      4U  /* the commit of a batch; the batch's other effects have no mark */
#define WIRE_AUTHOR_EXPIRY     8U  /* the leader's own delete */
#define WIRE_AUTHOR_UNTIMED    16U /* a put or patch without an object time */
#define WIRE_AUTHOR_EVIDENCE   32U /* the run's evidence follows the wire_author */
#define WIRE_AUTHOR_PATCH      64U
#define WIRE_AUTHOR_COPY       128U /* a restatement or reinstatement; `sequence` is its original's number, or 0 if gone */
#define WIRE_AUTHOR_WITHDRAWAL 256U  /* or the tombstone that ends one */
#define WIRE_AUTHOR_IF_VERSION 1024U /* the write had that condition ... */
#define WIRE_AUTHOR_IF_ABSENT  2048U /* ... or this one */
#define WIRE_AUTHOR_BULK       4096U /* a record of a bulk write */
/* Only for a query_authors. */
#define WIRE_AUTHOR_HIDDEN 512U /* a correction has superseded it, or it is no reading */

struct wire_author {
    uint64_t client, sequence; /* as in wire_command */
    struct run_origin origin;  /* as run_origin_of gives it */
    uint32_t flags;            /* WIRE_AUTHOR_... */
    uint32_t results;          /* of its run, as WIRE_RUN_RESULTS has it; only with_copies asks for it */
};
_Static_assert(sizeof(struct wire_author) == 56, "frozen layout");

/* Of the version that `operation` of a checked command made at `place`. */
struct wire_author author_of(const struct wire_command *command, const struct wire_operation *operation,
                             const struct run_place *place);
/* Takes a reply apart; `record` borrows from `data`, which is 8-byte aligned. False: it is malformed. */
bool author_read(const void *data, size_t size, struct wire_author *author,
                 struct wire_record_view *record) SLUICE_MUST_CHECK;
/* One version in the reply to a query_authors, from which it borrows. */
struct authored {
    const struct wire_author *author;
    const uint8_t *evidence; /* NULL: it has none */
    struct wire_record_view view;
};
/* Returns 1, 0 at the end, or -1 if the reply is malformed. */
int authors_next(const void *data, size_t size, size_t *offset, struct authored *out);
/* Of a reply that author_read has accepted; NULL: it has none. */
const uint8_t *author_evidence(const void *data);

/* The ID of a feed, and so the client ID of its effects; never 0. `name` is that of its cursor. Frozen: nodes of
 * different releases must agree on it. */
uint64_t author_feed(const char *name, uint32_t shard, uint64_t epoch);

#endif
