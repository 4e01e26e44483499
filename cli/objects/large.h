/* Transfers of values of any size: they hold only a part in memory, continue after a broken connection, and show their
 * progress if standard error is a terminal. */
#ifndef CLI_LARGE_H
#define CLI_LARGE_H

#include "cli/common/http.h"

/* As http_call, for a put of `key` whose body is the rest of `file`. `name` is the file's, for messages. */
int large_put(const struct cli_common *common, const char *key, FILE *file, const char *name,
              struct http_request *request, struct http_answer *answer);
/* As http_call, for a get of `key` with a sink. The answer is that to the first request. */
int large_get(const struct cli_common *common, const char *key, struct http_request *request,
              struct http_answer *answer);

#endif
