/* Keeps a gateway's copy of the stored tokens current, with a listing and then a watch. A process has one feed, which
 * belongs to the thread of one service. */
#ifndef GATEWAY_SERVICE_TOKEN_FEED_H
#define GATEWAY_SERVICE_TOKEN_FEED_H

#include "gateway/service/service.h"

struct token_feed;

/* Does nothing if the gateway is open. NULL: no memory. */
struct token_feed *token_feed_create(struct service *service);
/* After service_close. NULL is ignored. */
void token_feed_destroy(struct token_feed *self);

#endif
