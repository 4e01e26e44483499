/* Counts and restores the events of protocol/lambda/waiting.h, for the gateway. The rules of api/sluice.h hold here
 * too. */
#ifndef CLIENT_WAITING_H
#define CLIENT_WAITING_H

#include "api/sluice.h"
#include "protocol/lambda/waiting.h"

/* In a store that a restore has paused. The answer is {"lambdas": [{"name", "queued", "oldest_ns"}]}. `queued` is an
 * upper bound, because a lambda records its progress about once a second. */
void sluice__waiting_count(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg);

/* Queues a page of events: {"lambda", "at_ns", "first", "events"}. Repeating the same page changes nothing. CONFLICT:
 * the store was not restored to that time. */
void sluice__waiting_resume(struct sluice_client *client, const struct sluice_call *call, const char *page, size_t size,
                            sluice_done done, void *arg);

#endif
