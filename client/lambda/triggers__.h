/* A trigger pool keeps no events for a lambda that is still loading. A call that starts a lambda therefore waits until
 * the lambda has subscribed, so that the caller can send events as soon as it has the response. */
#ifndef CLIENT_LAMBDA_TRIGGERS_INTERNAL_H
#define CLIENT_LAMBDA_TRIGGERS_INTERNAL_H

#include "client/control__.h"

/* Does the lambda watch a trigger shard for which none of these statuses shows a subscription? False for a lambda that
 * is NULL, is disabled or has failed to load. The gather need not have started. */
bool triggers__pending(const struct gather *statuses, const struct map *map, const struct map_lambda *lambda);
/* Can the job ask the nodes once more, and still respond before its deadline? */
bool triggers__can_wait(const struct job *job);

#endif
