/* A checkpoint records a feed's progress beyond its cursor, which one key's backlog can hold back for long. It says
 * that all events up to a revision are finished, except perhaps those whose keys match a small Bloom filter.
 *
 * The shard stores it as a second cursor, with the revision in the high bits. That cursor's value, unless empty,
 * lists all unfinished keys. Backups use only the filter. Frozen from RUN_CHECKPOINT_LEVEL on. */
#ifndef PROTOCOL_CHECKPOINT_H
#define PROTOCOL_CHECKPOINT_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define RUN_CHECKPOINT_LEVEL      6U
#define RUN_CHECKPOINT_NAME_BYTES 18U
#define RUN_FILTER_BITS           20U
#define RUN_LAGS_MAX              5000U

/* The events of the keys with this CRC32C are finished before `revision`. A list ascends by hash. */
struct __attribute__((packed)) run_lag {
    uint32_t hash;
    uint64_t revision;
};
_Static_assert(sizeof(struct run_lag) == 12, "frozen layout");

/* What a feed reports together with its cursor. */
struct run_progress {
    uint64_t checkpoint;
    struct run_lag *lags;
    size_t lag_count;
    /* Events whose outboxes can be dropped, in ascending order. They are the value of a WIRE_COMMAND_FENCE. */
    uint64_t *finished;
    size_t finished_count;
};

static inline void run_checkpoint_name(uint64_t feed, char out[RUN_CHECKPOINT_NAME_BYTES])
{
    (void)snprintf(out, RUN_CHECKPOINT_NAME_BYTES, "+%016llx", (unsigned long long)feed);
}

static inline uint64_t run_checkpoint(uint64_t revision, uint64_t filter)
{
    return revision << RUN_FILTER_BITS | (filter & ((1U << RUN_FILTER_BITS) - 1));
}

static inline uint64_t run_checkpoint_revision(uint64_t checkpoint)
{
    return checkpoint >> RUN_FILTER_BITS;
}

/* The filter that matches a key with this CRC32C. */
static inline uint64_t run_filter_of(uint32_t hash)
{
    return 1U << hash % RUN_FILTER_BITS | 1U << (hash >> 10) % RUN_FILTER_BITS | 1U << (hash >> 20) % RUN_FILTER_BITS;
}

static inline bool run_checkpoint_covers(uint64_t checkpoint, uint64_t revision, uint32_t hash)
{
    return revision <= run_checkpoint_revision(checkpoint) && (run_filter_of(hash) & ~checkpoint) != 0;
}

#endif
