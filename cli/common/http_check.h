/* Checks around each HTTP exchange, for what a proxy between the CLI and the gateway can change. */
#ifndef CLI_HTTP_CHECK_H
#define CLI_HTTP_CHECK_H

#include "cli/common/http.h"

/* Refuses a key such as a/../b. The gateway would too, but a proxy may first turn it into another key or route. */
bool http_check_path(const char *path, char error[CURL_ERROR_SIZE]);
/* Whether the path names the root's pool, quota or expectation, whose %2F a proxy may remove. */
bool http_check_names_root(const char *path);
/* Needs the status and the headers of the response. */
enum http_client_sender http_check_sender(const struct http_request *request, const struct http_answer *answer);
/* Whether it is a successful JSON response without a gateway's headers, as from a portal. */
bool http_check_is_unmarked(const struct http_answer *answer);
/* Whether a gateway's error says that it lacks the request's method, route or a parameter. */
bool http_check_is_unknown_request(long status, const char *detail);
/* False if the response acknowledges a put of another size than the one that was sent. */
bool http_check_size(const struct http_request *request, const struct http_answer *answer, char error[CURL_ERROR_SIZE]);

#endif
