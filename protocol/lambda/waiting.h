/* The events that wait for lambdas at the time of a backup. docs/design/lambdas.md explains the protocol.
 *
 * A waiting event has the JSON of a parked one (parked.h), and optional members. `outbox`, in hexadecimal, replaces
 * the run. `sent` is the number of the run's first effects that the backup already has. With `yields`, its writes
 * do not replace current values; see precedence.h. */
#ifndef PROTOCOL_WAITING_H
#define PROTOCOL_WAITING_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* A JSON request to a shard's leader; it needs admin. By its member `ask`, the response has:
 *
 *   ledger   `marks` for what the ledgers and outboxes hold now, the shard's `epoch`, and its `next` revision.
 *   cursors  By cursor name: `cursor`, `checkpoint` in hexadecimal, and whether it `watches` the pool.
 *   marks    `items`: the marks of the log from revision `from` of `epoch` to the time `to`. `next`: more follow.
 *            Also the backlog limits: an `age`, and the time `floor` before which the history is too large.
 *   events   Likewise the events of `lambda` that `checkpoint` does not cover, each with its `number` and `skips`.
 *            Unless `from` is `placed`, they start `after` a time, and `old` says whether that has skipped entries.
 *            With `background`, the backup's time, they are those of its background backfill, which has its own cursor.
 *   outbox   The `outbox` of the revision `from`, unless it is gone, and the `key` of its first write.
 *
 * A mark is [client, sequence, flags, revision of an outbox, number of the run's effects, key tag]. With `waits`, a
 * request that needs the disk fails with AGAIN. Otherwise it returns no progress. */
#define WIRE_WAITING 44

#define WAITING_APPLIED 1U
#define WAITING_COMMITS 2U
#define WAITING_COVERS  4U

#define WAITING_OUTBOX_BYTES_MAX (16U << 20)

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
    for (const char *at = (const char *)memrchr(key, '/', size) + 1; at < key + size && *at != '.'; at++)
        time = time * 10 + (uint64_t)(*at - '0');
    return time < restored_until_ns;
}

#endif
