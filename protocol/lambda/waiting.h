/* The events that were waiting for lambdas in a backup of 0.6.0 or 0.7.0; see docs/design/lambdas.md. Those releases
 * found them with requests of type 44, so that number must not be used again.
 *
 * A waiting event has the JSON of a parked one (parked.h), and optional members. `outbox`, in hexadecimal, replaces
 * the run. `sent` is the number of the run's first effects that the backup already has. With `yields`, its writes
 * do not replace current values; see precedence.h. */
#ifndef PROTOCOL_WAITING_H
#define PROTOCOL_WAITING_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* A type of core RPC, to a shard's leader in a store that a restore has paused. It counts the events that a lambda has
 * not recorded as finished. The body is a waiting_request, and the reply a waiting_count. */
#define WIRE_WAITING_COUNT 45

struct waiting_request {
    uint64_t lambda; /* its index in the map, which a paused store keeps */
    uint64_t from;   /* 0, or the `next` of the previous reply */
};
_Static_assert(sizeof(struct waiting_request) == 16, "frozen layout");

struct waiting_count {
    uint64_t events;
    uint64_t oldest_ns; /* of those */
    uint64_t next;      /* 0: there are no more */
};
_Static_assert(sizeof(struct waiting_count) == 24, "frozen layout");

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
