#ifndef LAMBDA_ORIGIN_INTERNAL_H
#define LAMBDA_ORIGIN_INTERNAL_H

#include "core/lambda/lambda__.h"

/* With "cut": "origin", restricts the reads of a run to what the event's origin could see. */
void lambda__origin_cut(struct lambda_call *call, const struct lambda__event *event);

#endif
