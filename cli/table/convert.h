/* From the rows of a table to the records of a bulk write. A function that returns false has reported why. */
#ifndef CLI_TABLE_CONVERT_H
#define CLI_TABLE_CONVERT_H

#include "cli/table/date.h"
#include "cli/table/table.h"

enum repeated_hour { REPEATED_REFUSE, REPEATED_FIRST, REPEATED_SECOND, REPEATED_ORDER };

struct conversion {
    struct table table;
    struct date_format dates;
    char decimal_mark; /* 0: detect it */
    bool has_zone;     /* see event_time_set_zone */
    enum repeated_hour repeated_hour;
    bool skip_invalid;
    /* Takes one line of JSON. */
    bool (*emit)(void *arg, struct json_text record, uint64_t time_ns);
    void *arg;

    uint64_t rows, ignored;
    uint64_t rises, falls; /* of the time from one row to the next */

    char *key_parts;                  /* the key's literal parts and column names in turn, each with a zero byte */
    const struct named_column *value; /* NULL: a row becomes an object */
    struct example day_first, month_first;
    uint64_t previous_ns;
    bool warned_of_short_row, warned_of_year;
    json_t *repeated; /* by key: its latest time in an hour that occurs twice */
    struct bytes time, key, record, scratch;
    char problem[512];
};

/* These two return NULL, or a static error message. `name` is borrowed. */
const char *conversion_name_column(struct conversion *self, const char *name, enum column_role role);
const char *conversion_set_key(struct conversion *self, const char *pattern);

/* The first pass, which opens the table. */
bool conversion_survey(struct conversion *self);
bool conversion_run(struct conversion *self);
void conversion_deinit(struct conversion *self);

/* The time columns of the current row, joined. */
const char *conversion__time_text(struct conversion *self);
/* Is the column part of the value? */
bool conversion__stores(const struct conversion *self, const struct column *column);

#endif
