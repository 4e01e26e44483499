/* What unfinished pipelines need to know after a restore; see docs/design/lambdas.md. Frozen from cluster level 6 on.
 *
 * Restored versions have no causes. A backup lists those that matter in a line {"causes": [NUMBER]} among its waiting
 * events. A number below CAUSES_DIGEST_MIN is the end of a backfill's range, and any other is a causes_digest of:
 *
 *   no version, an origin    The list has all writes of that origin.
 *   a version, an origin     The origin has caused the version.
 *   a version, no origin     It is a backfill's put, or a live run's delete.
 *
 * The request `causes` of WIRE_WAITING finds them in a log, like `events`. Its items are [NUMBER, origin's ID or ""];
 * it needs `origins` for the second kind and `backfills` for the third. */
#ifndef PROTOCOL_RESTORED_H
#define PROTOCOL_RESTORED_H

#include "protocol/lambda/waiting.h"

/* In every shard: the numbers as ascending little-endian uint64_t. */
#define CAUSES_KEY        RESUME_PREFIX "+causes/0"
#define CAUSES_MAX        32768U
#define CAUSES_DIGEST_MIN (UINT64_C(1) << 62)

/* A name in WAITING_INPUTS_SPACE. Its value is [[time of a backup, time of its restore]], oldest first. */
#define RESTORED_PAUSES "pauses"

/* FNV-1a */
static inline uint64_t causes_digest(const char *key, size_t key_size, uint64_t time, uint64_t origin)
{
    const uint64_t head[] = {time, origin};
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < sizeof(head) + key_size; i++) {
        hash ^= i < sizeof(head) ? head[i / 8] >> (i % 8 * 8) & 0xff : (uint64_t)(uint8_t)key[i - sizeof(head)];
        hash *= UINT64_C(0x100000001b3);
    }
    return hash % CAUSES_DIGEST_MIN + CAUSES_DIGEST_MIN;
}

/* A fan-in's timeout does not run between a backup and its restore. */
static inline uint64_t restored_due(uint64_t since, uint64_t due, uint64_t backup_time, uint64_t restore_time)
{
    return since <= backup_time && due > backup_time && restore_time > backup_time ? due + (restore_time - backup_time)
                                                                                   : due;
}

#endif
