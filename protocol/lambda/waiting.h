/* The events that a restore of versions queues for lambdas; see docs/design/lambdas.md. A backup of 0.6.0 or 0.7.0
 * lists them. Those releases found them with requests of type 44, so that number must not be used again.
 *
 * A waiting event has the JSON of a parked one (parked.h), and optional members. `outbox`, in hexadecimal, replaces
 * the run. `sent` is the number of the run's first effects that the backup already has. With `yields`, its writes
 * do not replace current values; see precedence.h. */
#ifndef PROTOCOL_WAITING_H
#define PROTOCOL_WAITING_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* A type of core RPC: a JSON request to a shard's leader, in a store that a restore has paused. It needs admin. By its
 * member `ask`, the response has:
 *
 *   runs    `runs`: for each record of a ledger and each outbox, [client, sequence, flags, revision of the outbox,
 *           number of the run's effects, key tag].
 *   late    `feeds`: by ID, the first revision whose event has an effect after the time `until`.
 *   events  `events`: those of `lambda`, or of its `backfill` with this start, from the cursor up to `until`. Each has
 * its `number`, and `skips` if it supersedes its key's earlier ones. Also the ID of their `feed`, its `cursor`, its
 * `checkpoint` in hexadecimal, and the `last` revision up to `until`. `unlisted`: there may be others. outbox  The
 * `outbox` of the revision `from`, and the `key` of its first write; nothing if it is too large.
 *
 * A response with `next` is continued by a request with that as its `from`. */
#define WIRE_WAITING 45

#define WAITING_COMMITS 1U
#define WAITING_COVERS  2U

#define WAITING_OUTBOX_BYTES_MAX (16U << 20)
#define WAITING_EVENTS_MAX       100000U /* of one lambda */

/* The key of LAMBDAS records in a backup. Each has lines of JSON: events with their `lambda`. */
#define WAITING_RECORD_KEY "_sluice/waiting"

/* A restore queues an event by writing RESUME_PREFIX LAMBDA/TIME.INDEX, with the backup's time, into the shard of the
 * event's key. Every shard accepts these keys. */
#define RESUME_PREFIX     "_sluice/resumed/"
#define RESUME_EVENTS_MAX 128U /* in one request */

/* The effect's place in its run; see run_sequence. */
static inline uint32_t run_sequence_index(uint64_t sequence)
{
    return sequence & 1023U;
}

static inline bool resume_is_key(const char *key, size_t size)
{
    return size > strlen(RESUME_PREFIX) && memcmp(key, RESUME_PREFIX, strlen(RESUME_PREFIX)) == 0;
}

/* A later backup of the chain has its own list of events. */
static inline bool resume_is_obsolete(const char *key, size_t size, uint64_t restored_until_ns)
{
    uint64_t time = 0;
    const char *at = (const char *)memrchr(key, '/', size) + 1;
    for (; at < key + size && *at >= '0' && *at <= '9'; at++)
        time = time * 10 + (uint64_t)(*at - '0');
    return at < key + size && *at == '.' && time < restored_until_ns;
}

#endif
