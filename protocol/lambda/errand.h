/* The request for a run on a node that need not have a replica of the event's shard (WIRE_LAMBDA_RUN). It carries the
 * events themselves. The layout is a wire_lambda_run that has only `lambda`, `epoch` and `reserved`; a wire_errand; and
 * for each event a wire_errand_event with its key, content type and value. Each event ends with 1 to 8 zero bytes, at
 * a multiple of 8.
 *
 * The reply is as for any WIRE_LAMBDA_RUN, with two more outcomes. CONFLICT: the run must be repeated, and that is no
 * failure. GONE, with a message: the run has not returned, and must not be tried again. */
#ifndef PROTOCOL_ERRAND_H
#define PROTOCOL_ERRAND_H

#include "protocol/lambda/run.h"
#include "protocol/map/map.h"

/* In wire_lambda_run.reserved. */
#define WIRE_LAMBDA_RUN_ERRAND 2u

enum { ERRAND_TRIGGER = 1, ERRAND_TIMER = 2, ERRAND_REPLAY = 4 };

struct wire_errand {
    char name[56];      /* of the lambda, with a NUL */
    uint32_t attempts;  /* that have failed so far */
    uint32_t conflicts; /* runs that were repeated so far */
    uint32_t count;     /* of events; more than one are a batch */
    uint32_t flags;     /* ERRAND_*, of the first event */
};
_Static_assert(sizeof(struct wire_errand) == 72, "frozen layout");
_Static_assert(MAP_LAMBDA_NAME_BYTES_MAX < 56, "a name fits");

struct wire_errand_event {
    uint64_t revision, version, time, object_time;
    struct run_origin origin;
    uint32_t operation, value_size;
    uint16_t key_size, content_type_size; /* the key of a periodic timer is empty; the type includes a trace context */
    uint32_t deleted;
};
_Static_assert(sizeof(struct wire_errand_event) == 80, "frozen layout");

struct errand_event {
    struct wire_errand_event head;
    const char *key, *content_type;
    const void *value;
};

struct errand {
    uint64_t lambda, epoch; /* as in wire_lambda_run */
    struct wire_errand head;
    struct errand_event events[LAMBDA_BATCH_MAX];
};

/* Is the body of a WIRE_LAMBDA_RUN meant to be such a request? */
bool errand_is(const void *body, size_t size);
/* Returns the size. With `out` NULL it does only that. */
size_t errand_write(const struct errand *self, uint8_t *out);
/* The events borrow from `body`. False: it is malformed. */
bool errand_read(struct errand *self, const void *body, size_t size) SLUICE_MUST_CHECK;

#endif
