/* Collects a run's evidence (protocol/lambda/evidence.h). The node serves the reads of every language and isolation, so
 * a lambda can neither omit nor forge one. All functions do nothing for a context without `evidence`. */
#ifndef LAMBDA_EVIDENCE_INTERNAL_H
#define LAMBDA_EVIDENCE_INTERNAL_H

#include "core/lambda/run/run__.h"

#define LAMBDA__EVIDENCE_READS 128U

/* Reads wait here until the run ends, because models come first, and the limit depends on the number of writes. */
struct lambda__evidence {
    size_t count, keys_size;
    uint64_t omitted;
    bool open; /* the writer has the head */
    struct lambda__noted {
        struct evidence_item item;
        bool unfinished; /* more pages may follow */
        uint16_t member; /* for which it was read */
    } reads[LAMBDA__EVIDENCE_READS];
    struct lambda__replayed {
        uint64_t shard, epoch, number; /* 0: the run is no replay, or its event's place is unknown */
    } replayed;
    const struct earlier *repeated;    /* how to find the results of the run that this one repeats; NULL: it is none */
    struct lambda__used_model *models; /* of a batch, in the context's arena */
    bool lacks_model;                  /* for want of memory */
    char keys[4 * EVIDENCE_BYTES_MAX];
    struct evidence_writer writer;
};

/* Forgets the reads so far. */
void lambda__evidence_reset(struct sluice_context *context);

/* A read, or one page of it. Its kind is EVIDENCE_RANGE for a key, whatever it finds; else PREFIX or SERIES. */
static inline struct evidence_item lambda__reading(enum evidence_kind kind, const char *key)
{
    return (struct evidence_item){.kind = (uint8_t)kind, .key = key, .key_size = strlen(key)};
}
/* Adds what it has found. Version 0 is nothing. */
void lambda__reading_add(struct evidence_item *reading, const struct sluice_lambda_object *object);
/* `continues`: it is not the read's first page. `unfinished`: it is not the last. */
void lambda__evidence_note(struct sluice_context *context, const struct evidence_item *reading, bool continues,
                           bool unfinished);
/* A read of one version. */
void lambda__evidence_note_one(struct sluice_context *context, const char *key,
                               const struct sluice_lambda_object *object);

/* These follow a successful run in this order. Sealing gives the outbox its evidence, or that of each
 * event if the result splits; false: no memory. */
void lambda__evidence_open(struct sluice_context *context, const struct lambda__event *event, bool may_retract);
void lambda__evidence_model(struct sluice_context *context, const char *key, uint64_t version, uint64_t time);
bool lambda__evidence_seal(struct sluice_context *context) SLUICE_MUST_CHECK;

#endif
