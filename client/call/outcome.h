/* Decides from the nodes' reports whether a call can still get a result. It does no I/O. */
#ifndef CLIENT_CALL_OUTCOME_H
#define CLIENT_CALL_OUTCOME_H

#include <jansson.h>

#include "api/sluice.h"
#include "protocol/lambda/call.h"
#include "protocol/map/map.h"

/* Why there is no result. Of several reasons, the last in this list is given. */
enum call_reason {
    REASON_NO_RESULT,
    REASON_UNWATCHED,
    REASON_UNKNOWN,
    REASON_FILTERED,
    REASON_SUPERSEDED,
    REASON_DISABLED,
    REASON_UNLOADED,
    REASON_OVERLOADED,
    REASON_REFUSED,
    REASON_FAILED,
    REASON_GONE,
};

/* Borrows from the map and the reports. */
struct call_outcome {
    enum call_reason reason;
    const char *lambda, *key, *text; /* of the reason; NULL: it has none */
    const char *awaited;             /* an unfinished lambda that may lead to a result; NULL: none is known */
    uint64_t fan_in_ns;              /* the longest timeout of a fan-in that may yet expire */
    bool written;                    /* a result */
    bool uncertain;                  /* the reports may lack writes */
};

/* The compiled patterns of the map's lambdas. After the map is gone, it can only be destroyed. NULL: no memory. */
struct call_stages *call_stages_create(const struct map *map);
void call_stages_destroy(struct call_stages *self);

/* The write of a retry's first attempt. Nodes may skip old events without a report, so a retry applies the filters. */
struct call_retry {
    const char *labels;
    uint64_t time;
};

/* `reports` are those of WIRE_CALL_REPORTS from all nodes, or NULL. `key` is what the call wrote. `retry` may be NULL.
 */
struct call_outcome call_outcome_of(const struct call_stages *stages, json_t *reports, const char *key,
                                    const struct call_retry *retry, const char *result);

/* One watch of one version of a lambda. Borrows from the stages. */
struct call_input {
    size_t stage;
    const struct map_lambda *lambda;
    const char *prefix;
    size_t prefix_size;
    bool may_skip;   /* it has a label filter or the order latest, or may have had */
    bool has_timers; /* it may run again after an event is finished */
};
/* False: there are no more. */
bool call_stages_input(const struct call_stages *self, size_t number, struct call_input *out);
/* What the map alone says about a stored write at the input's lambda: `awaited`, and the `reason` once the lambda has
 * passed it. `write` NULL: any write. */
struct call_outcome call_outcome_of_write(const struct call_stages *stages, const struct call_input *input,
                                          const struct sluice_object *write, const char *result);
/* Is a write of that time an event of the lambda's background backfill? */
bool call_backfill_covers(const struct map_lambda *lambda, uint64_t time);

#endif
