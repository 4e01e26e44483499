/* What copies and appends share: a new version that is made of a stored one, the source, and perhaps further bytes. */
#ifndef CLIENT_LARGE_DERIVE___H
#define CLIENT_LARGE_DERIVE___H

#include "client/large/large__.h"
#include "protocol/stored_labels.h"

/* The first member of its owner. The task's upload is the one that the new version will refer to. */
struct derive {
    struct large__task task;
    void (*read_source)(struct large__task *task); /* every attempt starts here */

    /* The user's request, which owns what it points to. An append's operation has a value if it has data. */
    struct sluice_write write;
    struct sluice_operation operation;
    struct sluice_trace trace;
    struct stored_labels labels;
    char type[WIRE_CONTENT_TYPE_BYTES_MAX];
    struct write__key key; /* if the request has an idempotency key */
    uint64_t bytes_max;
    bool keep_type, keep_labels;

    /* The source as this attempt has read it. Without its key and value. */
    struct sluice_object source;
    struct sluice_large source_large;
    char source_type[WIRE_CONTENT_TYPE_BYTES_MAX], source_labels[STORED_LABELS_TEXT_MAX];

    /* The rest belongs to chunks.c. */
    bool in_place;           /* the upload is the source's own */
    size_t pieces, furthest; /* stored by this attempt, and by the one that came furthest */
    struct {
        struct sluice_large source;
        uint64_t size;
    } extended; /* this call has brought the upload of that descriptor to this size */
    struct {
        uint64_t version, size, since_ns;
    } blocked; /* that version's upload has had this size, which is beyond the version's, since then */
};

/* --- derive.c --- */

/* `size` is the owner's. NULL: the call has been refused. */
struct derive *derive__create(struct sluice_client *client, size_t size, const struct sluice_write *request,
                              uint64_t bytes_max, sluice_done done, void *arg);
/* Does this answer to a get have a version that can be a source? */
bool derive__found(const struct sluice_answer *answer);
/* Keeps that version. Fails if the result would exceed a limit. */
enum sluice_status derive__take_source(struct derive *self, const struct sluice_object *source,
                                       char why[CLIENT_DETAIL_BYTES]);
/* The put of the new version, without its value. */
struct sluice_operation derive__put(const struct derive *self);
/* Writes under the request's idempotency key. The task is the argument of `done`. */
void derive__write(struct derive *self, const struct sluice_operation *operation, uint64_t until_ns, bool tentative,
                   sluice_done done);
/* Ends the task that `arg` is. */
void derive__finish(void *arg, const struct sluice_answer *answer);
/* Starts another attempt if the failure may pass, soon if another write came first. Otherwise ends the task. */
void derive__again(struct derive *self, const struct sluice_answer *failure);

/* --- chunks.c --- */

/* Both store the new version's chunks, and then write it. The first shares those of the source, which is large. */
void derive__share(struct derive *self);
void derive__upload(struct derive *self);

#endif
