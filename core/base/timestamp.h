/* Times as people type them; docs/guides/time.md lists the forms. python/sluice/_time.py has the same grammar, and
 * tests/unit/base/timestamp_examples.h tests both. Pure functions; any thread. */
#ifndef BASE_TIMESTAMP_H
#define BASE_TIMESTAMP_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* April 1970 in nanoseconds. The present in seconds, milliseconds or microseconds is a smaller number. */
#define TIMESTAMP_SMALL       UINT64_C(10000000000000000)
#define TIMESTAMP_ERROR_BYTES 224

enum timestamp_form {
    TIMESTAMP_BARE,     /* a whole number without a unit, such as an integer field; `ns` is that number */
    TIMESTAMP_DECIMAL,  /* a number with decimals and no unit, read as seconds */
    TIMESTAMP_UNIT,     /* a number with a unit */
    TIMESTAMP_CALENDAR, /* a date, a time of day and a zone */
};

struct timestamp {
    uint64_t ns;
    enum timestamp_form form;
    bool may_be_old; /* it is imported, so a bare number can also be any past Unix second */
};

/* Returns NULL, or a static message that says what is wrong. A message here and below follows "NAME: ". */
const char *timestamp_parse(const char *text, size_t size, struct timestamp *out);
/* The same for a JSON string or number. A number with decimals is rounded to microseconds, as a double has no more. */
const char *timestamp_from_json(const json_t *value, struct timestamp *out);

/* Checks a commit time. Refuses a number that lies in early 1970, because its unit must be wrong. Bare numbers up to
 * 10^9 remain valid: they mean "before everything" in any unit. */
bool timestamp_check_commit(struct timestamp time, char error[TIMESTAMP_ERROR_BYTES]);
/* Both steps. */
bool timestamp_parse_commit(const char *text, size_t size, uint64_t *out_ns, char error[TIMESTAMP_ERROR_BYTES]);

/* Whether timestamp_event's result depends on the pool's unit. */
bool timestamp_needs_unit(struct timestamp time);
/* Converts an event time to nanoseconds. `unit_ns` is the pool's unit, or 0 if it has none: a bare number above 10^9
 * must then be within a day of `now_ns` in some unit. Returns false with an error in `message`. */
bool timestamp_event(struct timestamp time, uint64_t unit_ns, uint64_t now_ns, uint64_t *out_ns,
                     char message[TIMESTAMP_ERROR_BYTES]);

#endif
