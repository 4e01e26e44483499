/* POST /v1/bulk: records in JSON Lines, which are stored while the body arrives. */
#ifndef GATEWAY_HTTP_BULK_H
#define GATEWAY_HTTP_BULK_H

#include "gateway/http/http__.h"

bool lines__check(struct request *request);
/* Takes a piece of the body. After an error, `*why` is valid as long as the request. */
enum sluice_status lines__take(struct request *request, const char *data, size_t size, const char **why);
void lines__run(struct request *request);

#endif
