/* The large values of one run, which effects refer to instead of copying them: those that it was given, and the output
 * buffers that it fills. The run's outbox holds them. The same code serves the node and a sandboxed process. */
#ifndef LAMBDA_VALUES_INTERNAL_H
#define LAMBDA_VALUES_INTERNAL_H

#include "core/lambda/lambda__.h"

#define LAMBDA__VALUES_GIVEN_MAX 256u /* further ones are copied */
/* Output buffers, and as much again for the copies that effects make. */
#define LAMBDA__VALUES_CREATED_BYTES_MAX (2 * (uint64_t)LAMBDA_RUN_BYTES_MAX)

enum lambda__value_kind {
    LAMBDA__VALUE_FINAL,  /* immutable and checksummed */
    LAMBDA__VALUE_COPY,   /* immutable, and not checksummed yet */
    LAMBDA__VALUE_OUTPUT, /* user code can write to it */
};

struct lambda__value {
    struct lambda__value *next;
    struct buf *buf;
    uint64_t size; /* without the buffer's padding */
    enum lambda__value_kind kind;
    uint32_t loan; /* its number between the node and a sandboxed process; 0: none */
    bool borrowed; /* this is that process, and the node has the value */
};

/* Takes over the reference to `buf`. NULL if `buf` is NULL or memory is out. */
struct lambda__value *lambda__value_add(struct sluice_context *context, struct buf *buf, uint64_t size,
                                        enum lambda__value_kind kind);
/* The run is given these bytes of `owner`. NULL unless they are a shared value. */
struct lambda__value *lambda__value_note(struct sluice_context *context, struct buf *owner, const void *data,
                                         uint64_t size);
/* The run's value that begins at this address; NULL: none. */
struct lambda__value *lambda__value_at(const struct sluice_context *context, const void *data);
/* The run's value that consists of exactly these bytes; NULL: none. */
struct lambda__value *lambda__value_find(struct sluice_context *context, const void *data, uint64_t size);
struct lambda__value *lambda__value_of_loan(const struct sluice_context *context, uint64_t loan);
/* Counts `size` bytes that the run creates. False: that is more than it may. */
bool lambda__values_charge(struct sluice_context *context, uint64_t size);
/* What an effect refers to for these bytes: a value of the run, or their only copy. NULL: the caller copies them. */
struct lambda__value *lambda__value_for_effect(struct sluice_context *context, const void *data, uint64_t size);
/* After a successful run: makes the values of its effects immutable. False with `context->error` if memory is out. */
bool lambda__values_seal(struct sluice_context *context);

/* In a sandboxed process: the function that borrows an output buffer from the node, or returns NULL. */
void lambda__values_borrow_with(struct lambda__value *(*borrow)(struct sluice_context *context, uint64_t size));

/* For struct sluice_host. */
void *lambda__buffer(struct sluice_context *context, uint64_t size);
void *lambda__pin(struct sluice_context *context, const void *value);
void lambda__unpin(void *pin);

#endif
