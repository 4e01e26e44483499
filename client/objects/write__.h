/* What the files of a write share. */
#ifndef CLIENT_WRITE___H
#define CLIENT_WRITE___H

#include "client/objects/objects__.h"

struct write_job {
    struct job job;
    struct ask ask;
    struct list order; /* client->sequences */
    uint64_t sequence;
    struct wire_command *command; /* all of it, or up to the value that is sent out of its own buffer */
    size_t command_size;          /* of what lies in `command` */
    struct buf *value;
    struct buf *operations; /* of a large command: a copy, which is sent in bulk */
    struct wire_reference *reference;
    size_t count;
    uint32_t shard;     /* that it must go to; 0: that of its keys */
    uint32_t key_shard; /* as in struct write__identity */
    bool keyed;         /* an Idempotency-Key was given */
    bool patches;       /* there is one among its operations */
    bool purges;        /* its one operation is a purge */
    uint64_t until_ns;  /* not 0: it writes a descriptor, and its deadline is never later */
    enum sluice_write_into into;
    bool epochs;                    /* a condition names one */
    struct sluice_object objects[]; /* one per operation; room for the answer, until then the epoch of its condition */
};

static inline uint8_t operation_flags(const struct sluice_operation *operation)
{
    return (uint8_t)((operation->if_match ? WIRE_IF_VERSION : 0u) | (operation->if_absent ? WIRE_IF_ABSENT : 0u) |
                     (operation->if_present ? WIRE_IF_PRESENT : 0u) | (operation->mirrored ? WIRE_MIRRORED : 0u) |
                     (operation->has_object_time ? WIRE_OBJECT_TIME : 0u));
}

static inline const void *operation_data(const struct sluice_operation *operation)
{
    return operation->value != NULL ? sluice_value_data(operation->value) : operation->data;
}

/* write.c: sends puts with WIRE_BULK at once; the caller has checked their pool and shard. Returns the command's
 * sequence number, or 0 if it could not start and `done` will not be called. */
uint64_t write__bulk(struct sluice_client *client, const struct sluice_write *request, sluice_done done, void *arg);

/* Builds the one put of a pipeline's call, which write__release sends once the map is known. NULL: `done` was or will
 * be called. */
struct job *write__hold_call(struct sluice_client *client, const struct sluice_write *request, sluice_done done,
                             void *arg);
void write__release(struct job *job);

/* write_build.c. NULL, or what is wrong with the operation. */
const char *write__operation_error(const struct sluice_operation *operation, bool admin, enum sluice_status *status);
/* Makes self->command. False: the job is refused. */
bool write__build(struct write_job *self, const struct sluice_write *request, const struct wire_run *run);

/* write_digest.c: fills in the digests of a request that has an idempotency key. False: no memory. */
bool write__digest(struct write_job *self, const struct sluice_write *request);
bool write__digest_call(struct write_job *self, const struct sluice_write *request);

#endif
