/* Finds the joins and windows that may have run without a stage's result, because they did not wait for it. The cluster
 * map then marks them until a backfill has replaced their results. See docs/design/watermarks.md. */
#ifndef LAMBDA_MISSED_INTERNAL_H
#define LAMBDA_MISSED_INTERNAL_H

#include "core/lambda/watermarks/survey__.h"

/* Adds them to `suspects`, which has an event time for each lambda's name. `outputs` are those that this node knows of
 * the stage. The survey's map must not have the new ones yet. */
void missed_suspect(const struct survey *survey, const char *stage, const struct json_t *outputs,
                    const struct lambda__unawaited *results, struct json_t *suspects);
/* Marks those that may have passed that event time, and removes the ones that need no further attempt. */
void missed_mark(const struct survey *survey, struct json_t *suspects);

#endif
