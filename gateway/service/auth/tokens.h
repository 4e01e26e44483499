/* Stored tokens in a restore. */
#ifndef GATEWAY_SERVICE_AUTH_TOKENS_H
#define GATEWAY_SERVICE_AUTH_TOKENS_H

#include "gateway/service/call.h"

/* Stores the record that another cluster had for the token in the argument "token_id". It never revives a token that
 * was revoked here, and of an existing one it can only move the expiry earlier. While the restore of an image is
 * paused, an empty record removes the token. */
void service_restore_token(struct service_call *call, const void *record, size_t size, sluice_done done, void *arg);

#endif
