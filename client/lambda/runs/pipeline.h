/* What windows and joins need to know about the lambdas that feed them. The rules of api/sluice.h hold. */
#ifndef CLIENT_PIPELINE_H
#define CLIENT_PIPELINE_H

#include "api/sluice.h"
#include "protocol/query/query.h"

/* sluice_cause without the cut. If the run handled a timer, "timer" is the version of its record, where that is kept.
 * "event" is null if a client wrote the event. */
void sluice__writer(struct sluice_client *client, const struct sluice_call *call, const char *key, uint64_t version,
                    sluice_done done, void *arg);

/* Appends the reply to a query_authors (protocol/lambda/author.h) to `out` before it answers OK. Borrows the key. */
struct bytes;
void sluice__authors(struct sluice_client *client, const struct sluice_call *call, const char *key,
                     struct query_authors span, struct bytes *out, sluice_done done, void *arg);

struct pipeline_progress {
    uint64_t identity; /* of the lambda */
    uint64_t oldest;   /* its events before this timestamp are finished; UINT64_MAX: all are */
    uint64_t now;      /* no write of those runs has a later timestamp */
    uint64_t
        outputs_epoch; /* with `closing`: earlier maps lack some of its outputs; see protocol/lambda/graph/stages.h */
    bool backfills;    /* it has not finished a background backfill */
    bool stopped;      /* it is disabled or has failed to load */
    bool timed;        /* it registers a timer or window; otherwise those of earlier versions never fire */
    /* Only without `closing`, and borrowed until `done` returns. Lists of committed cursors, {"shard", "revision"}:
     * where the lambda is stopped, which `oldest` then leaves out, and those of its background backfill. */
    struct json_t *stopped_at, *backfill_at;
};
/* Fills `out` before it answers OK. NOT_FOUND: there is no such lambda. With `closing`, `oldest` also covers writes
 * that are not yet committed. It can then lag by one request and a sync. */
void sluice__progress(struct sluice_client *client, const struct sluice_call *call, const char *name, bool closing,
                      struct pipeline_progress *out, sluice_done done, void *arg);

/* Sends a STAGES_CHANGE with the members of `facts`; see protocol/lambda/graph/stages.h. NOT_FOUND: the lambda has
 * gone. */
void sluice__note_stage(struct sluice_client *client, const struct sluice_call *call, const char *name,
                        uint64_t identity, const struct json_t *facts, sluice_done done, void *arg);

#endif
