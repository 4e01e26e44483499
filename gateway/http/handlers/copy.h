/* PUT /v1/objects/KEY?copy=SOURCE. The loop's thread alone. */
#ifndef GATEWAY_HTTP_COPY_H
#define GATEWAY_HTTP_COPY_H

#include "gateway/http/http__.h"

bool copy__wanted(const struct request *request);
/* Checks any put before its body is read. False: it has replied. */
bool copy__check(struct request *request);
/* service_write, with the source as the value of its put. */
void copy__send(struct request *request, const struct sluice_write *write, sluice_done done);

#endif
