/* Durations as text. */
#ifndef PROTOCOL_DURATION_H
#define PROTOCOL_DURATION_H

#include <stdbool.h>
#include <stdint.h>

/* For error messages: "expected " DURATION_EXPECTED. */
#define DURATION_EXPECTED "a duration such as 500ms, 2s, 1.5h or 7d"

#define DURATION_NEEDS_UNIT 0u
#define DURATION_TEXT_BYTES 24

struct json_t;

/* Parses what people type: a number, which may have decimals or an exponent, optional spaces, and one of the units ns,
 * us, ms, s, m, min, h, d, w and y, which has 365 days. A number alone counts in `bare_ns`; with DURATION_NEEDS_UNIT it
 * must be 0. The result is rounded to nanoseconds. Returns false for any other text, beyond 64 bits, and for a nonzero
 * time that rounds to 0. */
bool duration_parse(const char *text, uint64_t bare_ns, uint64_t *out_ns);
/* The same as a whole number of `unit_ns`, which is also the unit of a number alone. */
bool duration_parse_count(const char *text, uint64_t unit_ns, uint64_t *out);

/* Parses a duration in a document: digits, and one of ms, s, m, h and d. Digits alone count in `bare_ns`. Nodes of all
 * releases must agree on a change of the map, so this grammar is frozen, and digits beyond 64 bits saturate. */
bool duration_parse_stored(const char *text, uint64_t bare_ns, uint64_t *out_ns);
/* Rewrites whole weeks or years as days, for that grammar. Returns any other text as it is, and NULL too. */
const char *duration_to_stored(const char *text, char scratch[DURATION_TEXT_BYTES]);
/* The same in place, for a member of a JSON object. Either may be absent. */
void duration_member_to_stored(struct json_t *object, const char *name);

/* Writes it in the largest unit that divides it. duration_parse_stored reads that back for whole milliseconds. */
void duration_format(uint64_t ns, char out[DURATION_TEXT_BYTES]);

#endif
