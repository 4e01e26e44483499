/* Rules that all HTTP clients of a gateway share: secrets, request headers, and who wrote a response. */
#ifndef BASE_HTTP_CLIENT_H
#define BASE_HTTP_CLIENT_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

/* `text` without the white space and byte order mark that it gets when it is saved in a file. */
struct slice http_client_trim(const char *text);

/* Makes a line for CURLOPT_HTTPHEADER, which libcurl sends unchecked. The caller frees `*out`. An empty value removes
 * the header, and NULL sends it empty. SLUICE_INVALID: the value has a control character other than a tab. */
enum sluice_status http_client_header(const char *name, const char *value, char **out);
/* The same for "Authorization: Bearer", with the token trimmed. A token of only white space removes the header. */
enum sluice_status http_client_bearer(const char *token, char **out);

struct http_client_response {
    const char *path; /* of the request, from /v1/ on */
    long status;
    const char *content_type; /* NULL: none */
    bool has_time;            /* the header Sluice-Time is present */
};

enum http_client_sender {
    HTTP_FROM_GATEWAY,
    /* A proxy refused the request or could not forward it. The status has its usual meaning, such as 413 or 502. */
    HTTP_FROM_PROXY,
    /* A captive portal's page, a redirect or a proxy's own 404. The status says nothing about the store. */
    HTTP_FROM_STRANGER,
};
/* Uses only what the gateways of all releases send. */
enum http_client_sender http_client_sender(struct http_client_response response);

#endif
