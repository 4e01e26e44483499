/* One phase of one replacing backfill. Its functions block. */
#ifndef NODE_REPLACER_INTERNAL_H
#define NODE_REPLACER_INTERNAL_H

#include <stdatomic.h>

#include "client/lambda/backfill/replacing.h"
#include "client/lambda/runs/pipeline.h"
#include "core/base/clock.h"
#include "core/base/memory/buf.h"
#include "node/lambda/inner.h"
#include "protocol/lambda/backfill/replace.h"

struct replacer {
    struct inner *inner;
    atomic_bool stop;        /* the phase has ended, the map's lambdas have changed, or another node leads */
    atomic_bool lacks_space; /* for the write that it is repeating */
    struct map *map;         /* its own copy */
    const struct map_lambda *lambda;
    struct replace_ranges ranges;
    uint64_t client, sequence; /* the identity of its last retraction */
    char refusal[sizeof(((struct map_replace *)0)->refusal)];
    char detail[256]; /* of the last response */
};

/* --- replacer_calls.c. These repeat a request that may succeed later, and return CLOSED once they are to stop. --- */

/* False ends the page and the walk. It runs on the client's thread. */
typedef bool (*replacer_visit)(void *arg, const struct sluice_object *object);
/* `request` has no call and no cursor. */
enum sluice_status replacer__list(struct replacer *self, struct sluice_list request, replacer_visit visit, void *arg);
enum sluice_status replacer__history(struct replacer *self, struct sluice_history request, replacer_visit visit,
                                     void *arg);
/* GONE: a version below the prefix that was committed since then is missing. */
enum sluice_status replacer__probe(struct replacer *self, struct slice prefix, uint64_t from_ns);
enum sluice_status replacer__writer(struct replacer *self, const char *key, uint64_t version,
                                    struct version_writer *out);
struct stale {
    uint64_t event_time, time;
    struct run_origin origin; /* all zero: unknown */
};
enum sluice_status replacer__retract(struct replacer *self, const char *key, const struct stale *results, size_t count);
enum sluice_status replacer__progress(struct replacer *self, const char *name, struct pipeline_progress *out);
/* The event time up to which the key's pool is final, or at least whether that has reached `wanted`. */
enum sluice_status replacer__watermark(struct replacer *self, const char *key, uint64_t wanted, uint64_t *out);
/* The caller owns the status of the lambda. */
enum sluice_status replacer__status(struct replacer *self, struct json_t **out);
/* Adds the phase's name to `step`, and sends that. */
enum sluice_status replacer__step(struct replacer *self, struct json_t *step);
/* Waits for a moment. OK or CLOSED. */
enum sluice_status replacer__pause(struct replacer *self);
/* Sets `refusal`, and returns UNPROCESSABLE. */
enum sluice_status replacer__refuse(struct replacer *self, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Appends the names of the keys below the prefix, deleted ones too, each with a NUL. */
enum sluice_status replacer__keys(struct replacer *self, struct slice prefix, struct bytes *out);

/* --- replacer_results.c --- */

/* Before the run. UNPROCESSABLE: the lambda's results in the range could not all be replaced; see `refusal`. */
enum sluice_status replacer__check_results(struct replacer *self);
/* After the run: takes back the earlier results that no new one has revised. UNPROCESSABLE: some stay. */
enum sluice_status replacer__sweep(struct replacer *self);

/* --- replacer.c --- */

/* Returns when it has ended the phase, or is to stop. */
void replacer__run(struct replacer *self);

#endif
