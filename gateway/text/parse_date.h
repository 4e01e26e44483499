/* HTTP dates (RFC 9110, 5.6.7). Any thread. */
#ifndef GATEWAY_TEXT_PARSE_DATE_H
#define GATEWAY_TEXT_PARSE_DATE_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PARSE_HTTP_DATE_BYTES 32

/* Reads any of the three forms as whole seconds since 1970. */
bool parse_http_date(const char *text, int64_t *out_seconds);
/* "Mon, 23 Nov 2026 02:40:00 GMT". */
void parse_http_date_format(int64_t seconds, char out[PARSE_HTTP_DATE_BYTES]);

#ifdef __cplusplus
}
#endif
#endif
