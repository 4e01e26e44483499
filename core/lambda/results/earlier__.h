/* Finds the results that a lambda has already stored for an event or a window. The log entry of each result names its
 * run, so this needs no index of its own; see docs/design/results.md. These functions block. */
#ifndef LAMBDA_EARLIER_INTERNAL_H
#define LAMBDA_EARLIER_INTERNAL_H

#include "core/lambda/run/run__.h"
#include "protocol/lambda/backfill/lambda_pins.h"

/* Where an event is in the store. */
struct earlier_event {
    uint64_t shard, epoch, number;
    struct run_origin origin;
    uint64_t version, event_time; /* these and the next are 0 unless they were read from the store */
    bool is_restored, is_retraction;
    bool is_hidden;                       /* it no longer counts */
    uint64_t successor, successor_origin; /* in a trace: the version that has superseded it, if any, and its origin */
};

struct earlier_result {
    struct earlier_result *next;
    const char *key;
    const uint8_t *evidence; /* NULL: it has none */
    const char *type;        /* as stored */
    size_t type_size;
    uint64_t version, time, event_time, size;
    uint32_t siblings; /* the results of its run, with itself; 0: unknown */
    bool is_delete;
    bool is_taken; /* the caller's: a new result takes its place */
};

/* What it finds is in the context's arena. Set the first members, and leave the others zero. */
struct earlier {
    struct sluice_context *context;
    const char *key;     /* of the event or the window */
    const char *window;  /* its registration; NULL: it is an event */
    uint64_t from, to;   /* the event's time, or the times of the window with its end */
    bool takes_restored; /* a version that does not name its writer counts, if it is alone at its event time */
    bool takes_any;      /* so does any other, because the event of a result is unknown */

    struct bytes events; /* struct earlier_event: first the event, then those whose place it has taken */
    bool is_superseded;  /* the event no longer counts */
    struct earlier_result *results;
    size_t result_count;
};

/* Why the event's last result at a key and an event time no longer counts. All zero: it does, or there is none. */
struct earlier_fate {
    uint64_t retracted; /* the commit timestamp of its retraction */
    bool is_replaced;   /* by a client's correction, or for an event that has superseded this one */
    bool is_withdrawn;  /* by a client */
};

/* For one request. A search grows with the lambda's outputs, so each request gets the time that a run has. */
struct lambda_call earlier__call(const struct sluice_context *context);
/* A get that gives `out` only the numbers. */
[[nodiscard]] enum sluice_status earlier__head(const struct sluice_context *context, struct lambda_call call,
                                               const char *key, uint64_t version, struct lambda_object *out);
/* Adds to `events` for a version of the key, unless retention has removed that. */
[[nodiscard]] enum sluice_status earlier__trace(struct earlier *self, uint64_t version);
/* Does the key's version with that event time no longer count? False after an error. */
[[nodiscard]] enum sluice_status earlier__is_superseded(struct sluice_context *context, const char *key,
                                                        uint64_t event_time, uint64_t version, bool *out);
/* Fills `events` with the key's versions in that span, in pages of AUTHORS_PAGE until it has `limit`. */
[[nodiscard]] enum sluice_status earlier__list(struct earlier *self, struct query_authors span, size_t limit);
/* Adds the results at a key and an event time that the new run writes. */
[[nodiscard]] enum sluice_status earlier__search(struct earlier *self, const char *key, uint64_t time,
                                                 struct earlier_fate *out);
/* Does the key's pool still have what was written at that commit timestamp? */
[[nodiscard]] enum sluice_status earlier__is_retained(const struct earlier *self, const char *key, uint64_t time,
                                                      bool *out);
/* Adds those at any key below the lambda's outputs. */
[[nodiscard]] enum sluice_status earlier__search_outputs(struct earlier *self);
/* The version of a resource that the run of those results has used. NOT_FOUND: that is unknown, or gone. */
[[nodiscard]] enum sluice_status earlier__model(const struct earlier *self, const char *key, struct lambda_pin *out);
/* retractions.c: gives the run a retraction for each result that is not taken. */
[[nodiscard]] enum sluice_status earlier__retract_rest(const struct earlier *self);
/* False: the status is an error, which context->error now has. */
bool earlier__passed(struct sluice_context *context, enum sluice_status status);

#endif
