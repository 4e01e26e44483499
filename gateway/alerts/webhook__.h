/* One call of a webhook, on a thread of its own. */
#ifndef GATEWAY_ALERTS_WEBHOOK___H
#define GATEWAY_ALERTS_WEBHOOK___H

#include "gateway/alerts/store__.h"

struct webhook_call;
/* Posts the alert's `value`, with its ID and a link to `console`, which may be NULL. NULL: no memory, or no thread. */
struct webhook_call *webhook__start(const char *url, const char *console, const char *id, json_t *value);
bool webhook__has_ended(const struct webhook_call *self);
/* Waits for it, and frees it. `why` stays empty if the receiver has taken the page. It never has the URL. */
void webhook__finish(struct webhook_call *self, char why[ALERTS_WHY_BYTES]);

#endif
