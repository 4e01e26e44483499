/* What the delivery of events asks of the store. The caller owns a request, and all that it points to, until the
 * response. */
#ifndef SLUICE_RUN_REQUEST_H
#define SLUICE_RUN_REQUEST_H

#include "protocol/lambda/run.h"

/* On a write: its shard may hold it back for this long, so that it shares a sync with other work. */
#define WIRE_FLAG_UNHURRIED (1U << 29)
#define RUN_UNHURRIED_MS    1000U

enum run_request_kind {
    /* Commits a run, or finds that another run of its event has committed. With OK, the results in `commit` are set.
     * CONFLICT: state that the run read has changed, or the commit's predecessor has not been applied. EPOCH_LOST: a
     * later generation has taken the feed over. After any other failure the outcome is unknown, and the caller must
     * repeat the request with the same run. */
    RUN_REQUEST_COMMIT,
    /* Sends one effect. Whoever repeats it, in whatever process, has it applied once. */
    RUN_REQUEST_WRITE,
    /* Makes the refusal of `write` final; see refusals.h. The request carries it in `status`, and responds with it, or
     * with the result that the write has had after all. */
    RUN_REQUEST_REFUSE,
    /* Records in the feed's shard that its events up to `cursor.settled` are finished, and releases their outboxes. A
     * cursor only moves forward. */
    RUN_REQUEST_CURSOR,
};

struct run_request {
    struct run_request *next; /* for whoever holds the request */
    enum run_request_kind kind;
    enum sluice_status status; /* the response */
    uint32_t timeout_ms;
    bool unhurried;       /* of a cursor; see WIRE_FLAG_UNHURRIED */
    uint64_t after;       /* the writes get later timestamps than this */
    uint64_t deadline_ns; /* monotonic; set when the request leaves the lambda host */
    void *sender;         /* for whoever sends it */
    union {
        struct run_commit commit;
        struct lambda_write write;
        struct run_feed cursor;
    };
};

#endif
