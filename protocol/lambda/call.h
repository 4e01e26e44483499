/* Calls of pipelines, between libsluice and the nodes. Frozen. See docs/design/calls.md. */
#ifndef PROTOCOL_CALL_H
#define PROTOCOL_CALL_H

#include "protocol/lambda/run.h"

#define CALL_LEVEL 6U

/* In wire_operation.reserved of a command's only put: a client waits for the result of this write. */
#define WIRE_OPERATION_CALL 1U

/* The origin of such a write has an even ID. All other origins have odd ones. */
static inline bool run_origin_is_call(const struct run_origin *origin)
{
    return (origin->id & 1) == 0 && origin->id != 0;
}
uint64_t call_origin_id(const struct run_place *place);

/* A flag of WIRE_WATCH: only the writes of lambdas whose origin is a call. Before each comes a record of the same
 * position without a key or a version, whose object_time is the origin's ID. */
#define WIRE_FLAG_CALL_RESULTS (1U << 26)

/* A request to any node. The body is up to CALL_ORIGINS_MAX IDs of origins. The reply is JSON:
 *
 *     {"journal": ID, "map_epoch": N, "calls": [null or {"count": N, "partial": BOOL, "reports": {NAME: REPORT}}]}
 *
 * The journal's ID changes with each start. "count" includes the reports that a partial list leaves out. A REPORT is
 * {"kind", "hops", "lambda", "key", "text"}, and has the same NAME on every node that handles its event. */
#define WIRE_CALL_REPORTS 40
#define CALL_ORIGINS_MAX  64U

/* An ID in that request may have CALL_CALLER_GONE set: the call's write was a trigger event, and
 * nobody waits for its result any more. Lambdas with LAMBDA_LATE_CALLS_DROP then drop its trigger events. */
#define CALL_CALLER_GONE UINT64_C(1)
enum lambda_late_calls { LAMBDA_LATE_CALLS_RUN, LAMBDA_LATE_CALLS_DROP };

enum call_report_kind {
    /* The lambda is finished with an event. */
    CALL_HANDLED = 1,
    CALL_TIMER_HANDLED = 2, /* the timeout of a fan-in, or a replay */
    CALL_FILTERED = 3,
    CALL_SUPERSEDED = 4,
    CALL_DROPPED = 5, /* an event of a trigger pool found the queue full, or its caller had gone */
    /* These precede one of the above. */
    CALL_PUT = 6, /* the key of these three is that of the write */
    CALL_REMOVED = 7,
    CALL_REFUSED = 8,
    CALL_PARKED = 9,
    CALL_PRECEDED = 10, /* a former leader may have committed a run, whose writes are not known */
};

/* In place of the labels of a patch that keeps those of its object. */
#define CALL_LABELS_KEPT "?"

/* One thing that a lambda did with an event of a call. */
struct call_report {
    enum call_report_kind kind;
    struct run_origin origin; /* of the event */
    uint64_t time;            /* likewise */
    uint32_t shard;           /* likewise */
    uint32_t index;           /* of a write within its run */
    const char *lambda;
    const char *key;
    size_t key_size;
    const char *text; /* UTF-8: an error message, the labels of a CALL_PUT, or "" */
};

#endif
