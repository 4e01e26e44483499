/* A bulk write of any length. It checks the records that a transport decodes, and gives them to the store in chunks,
 * one at a time. For the loop's thread. */
#ifndef GATEWAY_SERVICE_BULK_H
#define GATEWAY_SERVICE_BULK_H

#include "gateway/service/call.h"

struct bulk_stream;

struct bulk_refusal {
    uint64_t count; /* of records; the other members describe the first one */
    uint64_t line;
    struct slice key;
    bool forbidden;
    const char *why;
};

struct bulk_options {
    bool backfill, evict, replace;
    bool deferred;               /* nothing is stored before bulk_stream_end */
    const char *idempotency_key; /* NULL: none */
    /* A chunk has been stored or has failed. Never called from within the functions below. */
    void (*progressed)(void *arg);
    /* Not NULL: a refusal that concerns only some records is reported here, and does not fail the stream. */
    void (*refused)(void *arg, const struct bulk_refusal *refusal);
    bool skips_forbidden; /* that includes a key which the token may not write */
    void *arg;
};

/* NULL: the call is refused. */
struct bulk_stream *bulk_stream_create(struct service_call *call, const struct bulk_options *options);
/* Any thread if the backlog is 0. A chunk that the store already has is still written. */
void bulk_stream_destroy(struct bulk_stream *self);

/* From now on, errors name the line of the body that a record came from, instead of its number. */
void bulk_stream_set_line(struct bulk_stream *self, uint64_t line);
/* Copies a put, whose event time is `time` if it has one. False: the stream has failed. */
bool bulk_stream_add(struct bulk_stream *self, struct sluice_operation *put, struct timestamp time);
/* Fails the stream at its next record, and returns false. */
bool bulk_stream_refuse(struct bulk_stream *self, enum sluice_status status, const char *why);
void bulk_stream_end(struct bulk_stream *self);

/* The chunks that the store has, or that wait for it. */
size_t bulk_stream_backlog(const struct bulk_stream *self);
bool bulk_stream_failed(const struct bulk_stream *self);
/* The records that the store has left out of full histories. */
uint64_t bulk_stream_left_out(const struct bulk_stream *self);
/* The error, or the counts as a document. It points into the stream. */
struct sluice_answer bulk_stream_answer(struct bulk_stream *self);

/* Is this the message of a bulk write that may have stored some records? */
bool bulk_is_partial(const char *message);
/* The length of a single write's error message without its claim that nothing was applied. */
size_t bulk_cause_size(const char *message);

#endif
