/* What unfinished pipelines need to know after a restore; see docs/design/lambdas.md. Frozen.
 *
 * A version takes an *origin tag* through a backup and its restore: a 54-bit hash of its origin's ID, above two flags.
 * 0 means that it has none. A backup's range or listing asks for tags from a time on. Each record
 * then has a tag in its `epoch`, or 0 if it is older than that time. */
#ifndef PROTOCOL_RESTORED_H
#define PROTOCOL_RESTORED_H

#include "protocol/lambda/waiting.h"
#include "protocol/wire.h"

#define ORIGIN_TAG_RUN   1U          /* a lambda wrote it */
#define ORIGIN_TAG_FLAGS UINT64_C(3) /* the second is set only in backups of earlier releases */

/* In every shard: the ends of the unfinished backfills' ranges, as little-endian uint64_t. */
#define BACKFILL_ENDS_KEY RESUME_PREFIX "+backfills/0"
#define BACKFILL_ENDS_MAX 32768U

/* In the state of a lambda with a fan-in: [[time of a backup, time of its restore]], oldest first. A backup names the
 * prefix of each such state in a line {"fan_in": PREFIX} among its waiting events. */
#define RESTORED_SPACE  "i"
#define RESTORED_PAUSES "pauses"

/* Without flags. */
static inline uint64_t origin_tag(uint64_t id)
{
    return (id * UINT64_C(0x9e3779b97f4a7c15) >> 8) & ~ORIGIN_TAG_FLAGS;
}

/* A tag takes `reserved` and the upper 24 bits of `flags`. */
static inline uint64_t restored_tag(const struct wire_restored *head)
{
    return (uint64_t)(head->flags >> 8) << 32 | head->reserved;
}

static inline void restored_set_tag(struct wire_restored *head, uint64_t tag)
{
    head->flags |= (uint32_t)(tag >> 32) << 8;
    head->reserved = (uint32_t)tag;
}

/* A fan-in's timeout does not run between a backup and its restore. */
static inline uint64_t restored_due(uint64_t since, uint64_t due, uint64_t backup_time, uint64_t restore_time)
{
    return since <= backup_time && due > backup_time && restore_time > backup_time ? due + (restore_time - backup_time)
                                                                                   : due;
}

#endif
