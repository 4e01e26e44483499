/* Follows a change of old readings through a pipeline, to find the lambdas whose results it outdates. Pure functions;
 * see docs/design/results.md. */
#ifndef PROTOCOL_IMPACT_H
#define PROTOCOL_IMPACT_H

#include "protocol/lambda/backfill/replace.h"

/* The ranges are of event times. An empty one is all zero. */
struct impact_stage {
    const struct map_lambda *lambda;
    size_t depth;
    bool follows;                    /* its results follow this change without a backfill */
    struct withdrawn_range imported; /* new old events, for which it runs by itself */
    struct withdrawn_range followed; /* outdated results that it replaces after an earlier stage's backfill */
    struct withdrawn_range own;      /* outdated results that only a backfill of its own replaces */
};

struct impact {
    const struct map *map;
    uint64_t now;
    bool is_late; /* the import, or a result of it so far, goes beyond the lateness of its pool */
    size_t count;
    struct impact_stage stages[STAGES_LAMBDAS_MAX]; /* earlier ones first */
};

/* Set the ranges of the lambdas that read the changed keys, pass them on from each stage in order, and free it. NULL:
 * no memory. */
struct impact *impact_create(const struct map *map, uint64_t now);
void impact_extend(struct withdrawn_range *self, struct withdrawn_range more);
/* The outdated results of a join whose joined readings have changed in that range. */
struct withdrawn_range impact_joined_range(const struct impact *self, const struct map_lambda *lambda,
                                           struct withdrawn_range changed);
void impact_pass_on(struct impact *self, struct impact_stage *stage);

bool impact_needs_backfill(const struct impact_stage *stage);
/* Could the first results of this stage outdate a lambda that the change has not reached? */
bool impact_may_hide_readers(const struct impact *self, const struct impact_stage *stage);

/* The results of a stage that come from an import or a correction. */
struct impact_results {
    bool amends;     /* one of them changes what was final */
    uint64_t age_ns; /* the largest distance of another one's event time from its origin's commit timestamp */
};
/* The lambdas that those outdate if the stage has the outputs `after`, but not if it has `before`, which may be empty.
 * They are the keys of an object. NULL: no memory. */
struct json_t *impact_of_outputs(const struct map *map, const char *stage, struct json_t *before, struct json_t *after,
                                 struct impact_results results, uint64_t now);

#endif
