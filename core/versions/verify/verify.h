/* The reads of a scrub. A verifier runs one job at a time on its own thread, and store_fd rings when that has ended.
 * A job on a shard without a store is short, and runs in the caller. All calls are the reactor's. */
#ifndef VERSIONS_VERIFY_VERIFY_H
#define VERSIONS_VERIFY_VERIFY_H

#include "core/versions/versions.h"

/* A place in a shard's index, where keys ascend and a key's versions descend. Without a key, it is the start of the
 * index as a lower bound, and its end as an upper bound. */
struct verify_place {
    uint64_t number;
    uint16_t key_size;
    char key[KEY_BYTES_MAX];
};
bool verify_is_before(struct slice key, uint64_t number, const struct verify_place *end);

/* A version's digest does not depend on its stored format. The bits above these identify the write that made it. */
#define VERIFY_DETAIL_BITS 24

struct verify_row {
    uint64_t digest, number, revision, time;
    uint32_t key_offset, key_size; /* in the job's `keys` */
};

enum verify_kind {
    VERIFY_EVICT,   /* makes later reads of blob files come from the disk; sets `last` to the newest table */
    VERIFY_TABLE,   /* the first table in [next, last], by file number */
    VERIFY_STATE,   /* the shard's records other than entries and versions */
    VERIFY_ENTRIES, /* some of the revisions [next, last]; after CORRUPT, `next` is the corrupt one */
    VERIFY_INDEX,   /* lists the stored versions in [from, to) up to revision `last`; lowers `to` if it stops early */
};

struct verify_job {
    enum verify_kind kind;
    uint64_t next, last;
    struct verify_place from, to;
    uint32_t rows_max;
    /* Results. CORRUPT from any kind but VERIFY_ENTRIES marks the store as damaged. */
    enum sluice_status status;
    struct bytes rows, keys;
    uint64_t sum; /* of the rows' digests */
};

static inline size_t verify_row_count(const struct verify_job *job)
{
    return job->rows.size / sizeof(struct verify_row);
}

static inline const struct verify_row *verify_row(const struct verify_job *job, size_t index)
{
    return (const struct verify_row *)(const void *)job->rows.data + index;
}

static inline struct slice verify_key(const struct verify_job *job, const struct verify_row *row)
{
    return (struct slice){job->keys.data + row->key_offset, row->key_size};
}

/* After each short slice of work, the thread pauses for the longest of these. Zero means no limit. */
struct verify_pace {
    uint64_t bytes_per_second;
    uint32_t wall_factor, cpu_factor; /* times the slice's duration, and its processor time */
};

struct verifier;
/* `store` may be NULL. Returns NULL without memory. */
struct verifier *verifier_create(struct store *store);
/* NULL is fine. Call it before the store closes. */
void verifier_destroy(struct verifier *self);
/* The job, to fill in or to read its results; NULL while it runs. */
struct verify_job *verifier_job(struct verifier *self);
/* `versions` is NULL for the first two kinds. It may be destroyed while the job runs, which voids the results. */
void verifier_start(struct verifier *self, struct versions *versions);
/* Ends the job soon, with void results. */
void verifier_cancel(struct verifier *self);
void verifier_set_pace(struct verifier *self, struct verify_pace pace);
/* The bytes that were verified since the last call. */
uint64_t verifier_take_bytes(struct verifier *self);

/* Jobs see the shard's revisions up to this one. */
uint64_t verify_reach(const struct versions *versions);
/* Can retention have dropped a tombstone that followed this version? */
bool verify_may_be_deleted(const struct versions *versions, struct slice key, const struct verify_row *row);

#endif
