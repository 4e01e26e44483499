/* POST /v1/call/KEY: its request is that of a put, and its response that of a get. */
#ifndef GATEWAY_HTTP_INVOKE_H
#define GATEWAY_HTTP_INVOKE_H

#include "gateway/http/http__.h"

bool invoke__check(struct request *request);
/* Has the client of this request closed its connection? libmicrohttpd does not watch one that is suspended. */
bool invoke__has_gone(void *arg);
static inline bool invoke__wanted(const struct request *request)
{
    return request->endpoint->check == invoke__check;
}
/* Names the result. */
void invoke__headers(const struct request *request, struct MHD_Response *response, const struct sluice_object *object);

#endif
