/* Checks the body of a request against its digests. The loop's thread alone. */
#ifndef GATEWAY_INTEGRITY_H
#define GATEWAY_INTEGRITY_H

#include "gateway/http/http__.h"
#include "gateway/text/digest.h"

/* Before the body: sets request->digest if the headers have or announce one. False: it has replied. */
bool integrity__open(struct request *request);
/* After the body and its trailers, and before anything is written. False: it has replied. */
bool integrity__check(struct request *request);

#endif
