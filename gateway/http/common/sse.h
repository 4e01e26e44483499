/* The framing of server-sent events. */
#ifndef GATEWAY_HTTP_SSE_H
#define GATEWAY_HTTP_SSE_H

#include "gateway/http/http__.h"

#define SSE_RETRY_TEXT "retry: 1000\n"

void sse__emit_id(struct emit *out, const char *cursor);
void sse__emit_error(struct emit *out, enum sluice_status status, const char *detail);
void sse__reply(struct request *request, struct MHD_Response *response);
/* Answers a browser's EventSource with a stream in place of a transient problem. False: it has not replied. */
bool sse__ask_to_reconnect(struct request *request, enum sluice_status status, const char *detail);

#endif
