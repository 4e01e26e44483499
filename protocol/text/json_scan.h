/* Walks JSON text in linear time, without allocating and without validating it. A parsed tree can take 80 times the
 * memory of its text, so text from outside is measured here first. Pure functions. */
#ifndef PROTOCOL_JSON_SCAN_H
#define PROTOCOL_JSON_SCAN_H

#include <stdbool.h>
#include <stddef.h>

/* Their tree takes at most about 20 MiB besides its strings. */
#define JSON_SCAN_VALUES_MAX 65536u

struct json_text {
    const char *data;
    size_t size;
};

/* Takes the next token from `rest`: one of {}[]:, or a string with its quotes, or a run of other characters. Its size
 * is 0 at the end, and for a string that does not end. */
struct json_text json_scan_token(struct json_text *rest);
/* The same, but takes an object or array whole. */
struct json_text json_scan_value(struct json_text *rest);
/* Would a parser create at most so many values, at all depths? Names of members do not count. */
bool json_scan_fits(struct json_text text, size_t values_max);

#endif
