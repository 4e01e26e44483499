#ifndef LAMBDA_ORIGIN_INTERNAL_H
#define LAMBDA_ORIGIN_INTERNAL_H

#include "core/lambda/lambda__.h"

/* These two do nothing unless the event's lambda has "cut": "origin". */
/* Restricts the reads of a run to what the event's origin could see. */
void lambda__origin_cut(struct lambda_call *call, const struct lambda__event *event);
/* Gives an effect the origin's event time, unless it has its own. */
void lambda__origin_inherit(const struct lambda__event *event, struct lambda__effect *effect);

/* The member "origin" of a parked event's note. NULL: no memory. */
struct json_t *lambda__origin_json(const struct run_origin *origin);
/* Gives a replay the origin in its note. Its hops are counted from 0 again. */
void lambda__origin_of_replay(struct lambda__event *event);

#endif
