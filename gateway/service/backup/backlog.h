/* The work that the lambdas of an image had left, for a restore that moves its versions to other shards. */
#ifndef GATEWAY_BACKLOG_H
#define GATEWAY_BACKLOG_H

#include "api/sluice.h"

/* In a store that a restore has paused. `until_ns` is the time to restore; 0: the image's. The answer has this JSON:
 *
 *   waiting  By lambda, its events (protocol/lambda/waiting.h).
 *   lost     By lambda, why it has further ones: "ran" after `until_ns`, an "excess", a "large" run, or "unlisted".
 *            One lambda is "changed" if any has lost a subscription since, whose events are then unknown.
 *   fan_ins  As keys, the state prefixes of the lambdas whose fan-ins can continue. */
void backlog_find(struct sluice_client *client, const struct sluice_call *call, uint64_t until_ns, sluice_done done,
                  void *arg);

#endif
