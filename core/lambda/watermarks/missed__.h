/* Finds the joins and windows that may have run without a stage's result, because they did not wait for it. The cluster
 * map then marks them until a backfill has replaced their results. See docs/design/watermarks.md. */
#ifndef LAMBDA_MISSED_INTERNAL_H
#define LAMBDA_MISSED_INTERNAL_H

#include "core/lambda/watermarks/survey__.h"

/* The STAGES_SUSPECTS that follow from a stage's findings. `outputs` are those that this node knows of the stage. NULL:
 * no memory. */
struct json_t *missed_suspects(const struct survey *survey, const char *stage, struct json_t *outputs, bool are_listed,
                               const struct lambda__findings *findings);
/* Tries to mark or clear one of the map's suspects; the next map has the others. False: there is none. */
bool missed_check_suspect(const struct survey *survey);

#endif
