/* Records of parked events, and their replays. */
#ifndef LAMBDA_PARKED_INTERNAL_H
#define LAMBDA_PARKED_INTERNAL_H

#include "core/lambda/delivery/feed__.h"

enum sluice_status lambda__parked_pattern(const char *lambda, struct pattern **out) SLUICE_MUST_CHECK;
/* Makes an empty outbox the result that parks the event. False: no memory. */
bool lambda__park(const struct lambda__event *event, const char *error, struct lambda__outbox *out) SLUICE_MUST_CHECK;
/* Adds the write of a record below RESUME_PREFIX, which continues the run's work. False: no memory. */
bool lambda__outbox_request(struct lambda__outbox *outbox, const char *key, const char *record) SLUICE_MUST_CHECK;
/* The callbacks have returned 0: adds to the outbox what is to be recorded of the event itself. False: no memory. */
bool lambda__outbox_finish(const struct lambda__event *event, struct lambda__outbox *outbox) SLUICE_MUST_CHECK;
/* The version that was parked, for a run of `event` that replays it; the context reads as of its time from now on.
 * False: context->error says why it can't be had. */
bool lambda__replay_open(struct sluice_context *context, const struct lambda__event *event,
                         struct sluice_event *out) SLUICE_MUST_CHECK;
/* The trace context that the parked event had. False: none. */
bool lambda__replay_trace(const struct lambda__event *event, struct sluice_trace *out);
/* Is it a node's retry of a change that the order "latest" skips by now? */
bool lambda__retry_superseded(struct sluice_context *context, const struct lambda__event *event);

#endif
