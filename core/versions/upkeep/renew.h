/* Rewrites the copies (copy.h) that still have expired values, or that fail their checksum. Private to core/versions.
 */
#ifndef VERSIONS_UPKEEP_RENEW_H
#define VERSIONS_UPKEEP_RENEW_H

#include "core/versions/cold/cold.h"

struct store;

/* All zero at first. */
struct renewals {
    bool recovered;   /* the marks from before this start are done */
    uint64_t next_ns; /* the name and time of the lap that takes new marks; 0: there is none */
    uint64_t lap_ns;  /* the name of the lap that is under way; 0: there is none */
    uint64_t retry_ns;
    size_t from_size; /* 0: the lap is at its beginning */
    cold_key from;
};

/* When renew_step has work; UINT64_MAX: never. */
uint64_t renew_due_ns(const struct store *store);
/* Some milliseconds of work, even if that is not due yet. Writes the batch. True: the lap goes on. */
bool renew_step(struct store *store);
/* Has that page's copy checked and rewritten at once. Any thread. False: no memory, or the queue is full. */
bool renew_request(struct store *store, uint32_t group, struct slice key, uint64_t last);

#endif
