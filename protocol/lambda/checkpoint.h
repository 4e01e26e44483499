/* A checkpoint records a feed's progress beyond its cursor, which one key's backlog can hold back for long. It says
 * that all events up to a revision are finished, except for the keys that it lists.
 *
 * The feed's shard stores it as a second cursor, whose value is the list, and appends it to each wire_fenced. Once that
 * is committed, it replaces the records of those events in the targets' ledgers. Frozen.
 */
#ifndef PROTOCOL_CHECKPOINT_H
#define PROTOCOL_CHECKPOINT_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define RUN_CHECKPOINT_NAME_BYTES 18U
#define RUN_LAGS_MAX              5000U
/* In the run header of a WIRE_COMMAND_CURSOR: the checkpoint is committed, and is meant for the shard's ledgers. */
#define WIRE_RUN_PRUNES 32U
/* An effect's map stamp has the tag of its event's key in its high bits. With tag 0, no checkpoint covers it. */
#define RUN_TAG_SHIFT 48U

/* The events of the keys with this CRC32C are finished before `revision`. A list ascends by hash. */
struct __attribute__((packed)) run_lag {
    uint32_t hash;
    uint64_t revision;
};
_Static_assert(sizeof(struct run_lag) == 12, "frozen layout");

struct run_checkpoint {
    uint64_t revision; /* 0: there is none */
    const struct run_lag *lags;
    size_t lag_count;
};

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

/* Tags ascend with hashes. */
static inline uint16_t run_key_tag(uint32_t hash)
{
    return hash >> 16 == 0 ? 1 : (uint16_t)(hash >> 16);
}

static inline uint16_t run_stamp_tag(uint64_t stamp)
{
    return (uint16_t)(stamp >> RUN_TAG_SHIFT);
}

static inline uint64_t run_stamp_untagged(uint64_t stamp)
{
    return stamp & ((UINT64_C(1) << RUN_TAG_SHIFT) - 1);
}

/* Borrows from the stored form: the revision, then the list. Fewer than 8 bytes are no checkpoint. */
struct run_checkpoint run_checkpoint_read(const void *data, size_t size);
/* The first revision that may be unfinished for any of these hashes. */
uint64_t run_checkpoint_unfinished(struct run_checkpoint self, uint32_t first_hash, uint32_t last_hash);
bool run_checkpoint_covers(struct run_checkpoint self, uint64_t revision, uint32_t hash);
/* Does it cover this revision for all keys with the tag? */
bool run_checkpoint_covers_tag(struct run_checkpoint self, uint64_t revision, uint16_t tag);

#endif
