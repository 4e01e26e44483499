/* Times in a format that the user gives. Unlike strptime, this reads fractions of a second, 24:00 and an unpadded HHMM,
 * and rejects dates that do not exist. Both functions return NULL, or a static error message. */
#ifndef CLI_DATES_PATTERN_H
#define CLI_DATES_PATTERN_H

#include "cli/dates/date.h"

struct date_pattern {
    const char *text; /* borrowed */
    bool has_year, has_day;
    /* Without a year: the latest local time so far, which supplies the missing fields. The caller sets the first. */
    uint64_t latest_ns;
    bool has_read;
};

const char *date_pattern_init(struct date_pattern *self, const char *text);
const char *date_pattern_read(struct date_pattern *self, const char *text, struct date *out);
/* Its result for a valid time whose date is unknown. */
extern const char date_pattern_goes_back[];

#endif
