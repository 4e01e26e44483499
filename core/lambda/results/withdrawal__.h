/* Takes back the results of withdrawn readings; see docs/design/results.md. */
#ifndef LAMBDA_WITHDRAWAL_INTERNAL_H
#define LAMBDA_WITHDRAWAL_INTERNAL_H

#include "core/lambda/intake/intake__.h"
#include "core/lambda/run/run__.h"

/* Reactor: offers the feed the request that stands for a withdrawal. */
enum lambda__offered withdrawal__offer(struct lambda_feed *feed, const struct version *version,
                                       const struct run_origin *origin);
/* The run of such a request, which calls no handler. It blocks. False: context->error says why it has failed. */
[[nodiscard]] bool withdrawal__run(struct sluice_context *context, const struct lambda__event *event,
                                   struct sluice_event *view);

#endif
