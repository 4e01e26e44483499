/* Events that a restore has queued; see protocol/lambda/waiting.h. Each runs like the replay of a parked event, but
 * under its own key, so it keeps its place among that key's events. */
#ifndef LAMBDA_RESUMED___H
#define LAMBDA_RESUMED___H

#include "core/lambda/delivery/feed__.h"
#include "protocol/lambda/waiting.h"

enum sluice_status lambda__resumed_pattern(const char *lambda, struct pattern **out) SLUICE_MUST_CHECK;
/* Gives the run the remaining effects of one that had committed before the backup. NOT_FOUND: there was none. */
enum sluice_status lambda__resumed_outbox(struct sluice_context *context,
                                          const struct lambda__event *event) SLUICE_MUST_CHECK;
/* Drops the effects of a deterministic run that the backup already has. False: no memory. */
bool lambda__resumed_trim(const struct lambda__event *event, struct lambda__outbox *outbox) SLUICE_MUST_CHECK;

#endif
