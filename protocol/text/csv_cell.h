/* What the text of a CSV cell means to an import or a spreadsheet. Pure functions. */
#ifndef PROTOCOL_CSV_CELL_H
#define PROTOCOL_CSV_CELL_H

#include <stdbool.h>
#include <string.h>

#include "protocol/text/json_scan.h"

#define CELL_NUMBER_BYTES 80

/* Writes the cell as a JSON number, given its decimal mark. False: it is not a number; 007 is an identifier. */
bool cell_number(const char *text, char mark, char out[CELL_NUMBER_BYTES]);
/* The same for a whole number with leading zeros. */
bool cell_padded_number(const char *text, char out[CELL_NUMBER_BYTES]);
/* A shortcut for cells like 12 or -3.50: their size without trailing zeros, and their mark or 0. Returns 0 for others.
 */
size_t cell_plain_size(const char *text, char *mark);
/* The value of the digits that begin the text. `end` is what follows them. */
double cell_leading_digits(const char *text, const char **end);
/* Is it one of `words`, which end with NULL, in any letter case? */
bool cell_is_one_of(const char *text, const char *const *words);
/* Such as NaN or #N/A. */
bool cell_is_missing(const char *text);
/* "true", "false" or NULL. */
const char *cell_boolean(const char *text);
/* Can an import store the cell as this JSON number or Boolean, under any decimal mark and column type? */
bool cell_can_mean(const char *text, struct json_text json);
/* Would a spreadsheet or an import take this text for something else, unless an apostrophe precedes it? */
bool cell_needs_guard(const char *text);
/* Without such an apostrophe. */
const char *cell_unguarded(const char *text);

static inline bool json_text_equals(struct json_text a, struct json_text b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline struct json_text json_text_of(const char *text)
{
    return (struct json_text){text, strlen(text)};
}

#endif
