#ifndef LAMBDA_TOLERANCE_PRIVATE_H
#define LAMBDA_TOLERANCE_PRIVATE_H

#include "core/lambda/run/query__.h"

/* Warns in the lambda's log, at most once a minute, if a join's nearest was not final because it reaches past the event
 * time that the run waited for. */
void tolerance__warn_unfinished(const struct sluice_context *context, const char *key);

#endif
