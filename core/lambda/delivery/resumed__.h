/* Events that a restore has queued; see protocol/lambda/waiting.h. Each runs like the replay of a parked event, but
 * under its own key, so it keeps its place among that key's events. */
#ifndef LAMBDA_RESUMED___H
#define LAMBDA_RESUMED___H

#include "core/lambda/delivery/feed__.h"
#include "protocol/lambda/waiting.h"

static inline bool lambda__event_resumed(const struct lambda__event *event)
{
    return event->replays && !wire_key_internal(event->text, event->key_size);
}

enum sluice_status lambda__resumed_pattern(const char *lambda, struct pattern **out) SLUICE_MUST_CHECK;
/* Like lambda__event_create, for the version that a restore wrote. */
struct lambda__event *lambda__resumed_create(struct lambda_feed *feed, struct lambda *lambda,
                                             const struct version *version, const struct run_origin *origin);
/* Gives the run the remaining effects of one that had committed before the backup. NOT_FOUND: there was none. */
enum sluice_status lambda__resumed_outbox(struct sluice_context *context,
                                          const struct lambda__event *event) SLUICE_MUST_CHECK;
/* Drops the effects of a deterministic run that the backup already has. False: no memory. */
bool lambda__resumed_trim(struct lambda__event *event) SLUICE_MUST_CHECK;

#endif
