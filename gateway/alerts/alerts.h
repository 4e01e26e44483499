/* Evaluates the rules of alerts, on a thread that starts with the first rule. README.md has the design. */
#ifndef GATEWAY_ALERTS_ALERTS_H
#define GATEWAY_ALERTS_ALERTS_H

#include "api/sluice.h"

struct alerts;
/* Borrows what `options` points to. NULL: no memory. */
struct alerts *alerts_create(const struct sluice_options *options);
/* Starts the thread once the map of the caller's client has the rules' pool. Call it regularly, from one thread. */
void alerts_notice(struct alerts *self, const struct sluice_client *client);
/* Waits for the webhook calls in progress. It ignores NULL. */
void alerts_destroy(struct alerts *self);

#endif
