/* A *total* is a key that a run of a lambda has read with a plain get, and then put. Its *record* is a name in that
 * lambda's state. docs/design/lambdas.md explains the protocol. Frozen, little-endian. */
#ifndef PROTOCOL_TOTAL_H
#define PROTOCOL_TOTAL_H

#include "protocol/lambda/run.h"

constexpr uint32_t TOTALS_LEVEL = 8;

/* The namespace of the records. The rest of the name is the total's key. */
constexpr char LAMBDA__STATE_TOTAL = 'k';
/* In a result, such a name says that the first write is a direct total's. Its version is the total's. Its key lies
 * below TOTAL_STOPS: an object with that key in the total's shard stops all direct commits. */
constexpr char LAMBDA__STATE_DIRECT = 'd';
#define TOTAL_STOPS "_sluice/total"
static_assert(sizeof(TOTAL_STOPS) == sizeof(RUN_STATE_POOL), "one takes the other's place in a key");

/* A total only moves down this list. */
enum total_path : uint64_t {
    TOTAL_DIRECT,   /* its put is the run's commit, and checks the version that the run has read */
    TOTAL_STOPPING, /* direct commits may still be under way */
    TOTAL_SERIAL,   /* the run commits a change of the record, and the put is in its outbox */
};

struct total_record {
    uint64_t since; /* the timestamp of the earliest event whose run has put it */
    enum total_path path;
};
static_assert(sizeof(struct total_record) == 16, "frozen layout");

#endif
