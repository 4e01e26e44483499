/* From the rows of a table to the records of a bulk write. A function that returns false has reported why. */
#ifndef CLI_TABLE_CONVERT_H
#define CLI_TABLE_CONVERT_H

#include "cli/dates/pattern.h"
#include "cli/dates/repeated.h"
#include "cli/table/read/last_line.h"

#define MISSING_VALUES_MAX 32

enum repeated_hour { REPEATED_REFUSE, REPEATED_FIRST, REPEATED_SECOND, REPEATED_ORDER };

struct conversion {
    struct table table;
    struct date_format dates;
    struct date_pattern pattern; /* replaces `dates` if it has a text */
    const char *start_text;
    uint64_t start_ns;              /* of relative times; 0: they are absolute */
    enum last_line_state last_line; /* the survey judges an unknown one */
    char decimal_mark;              /* 0: detect it */
    bool has_zone;                  /* see event_time_set_zone */
    enum repeated_hour repeated_hour;
    bool skip_invalid;
    bool labels_last_line; /* if it may be cut in its time or key; see cut_row.h */
    /* Takes one line of JSON. */
    bool (*emit)(void *arg, struct json_text record, uint64_t time_ns);
    /* Tells whether the current row's key has readings that are no objects. NULL: no key has. */
    bool (*keeps_bare)(void *arg, uint64_t time_ns, bool *out);
    void *arg;

    uint64_t rows, ignored;
    uint64_t rises, falls; /* of the time from one row to the next */

    char *key_parts;                  /* the key's literal parts and column names in turn, each with a zero byte */
    const struct named_column *value; /* NULL: a row becomes an object */
    struct missing_value {
        const char *text;
        double number; /* or NaN */
    } missing[MISSING_VALUES_MAX];
    size_t missing_count;
    uint64_t previous_ns;
    uint32_t checksum; /* of the rows so far, if the last line may get a label */
    bool warned_of_short_row, warned_of_year;
    struct repeated_hours repeated;
    struct {
        uint64_t hour, offset_ns; /* the latest local hour that was looked up; the offset wraps around */
        bool steady;              /* the clocks do not change in it */
    } zone;
    bool has_days;             /* all local times are midnights, so each stands for the start of its day */
    bool order_guessed;        /* the survey has set that of `dates` */
    uint64_t other_instant_ns; /* of a current row whose pass through a repeated hour is guessed; else 0 */
    struct bytes time, key, record, scratch;
    size_t value_start; /* in `record` */
    char problem[512];
    bool ambiguous; /* the current row is valid, but its time needs an option, so --skip-invalid must not drop it */
};

/* These return NULL, or a static error message. `name` and `value` are borrowed. */
const char *conversion_name_column(struct conversion *self, const char *name, enum column_role role);
const char *conversion_set_key(struct conversion *self, const char *pattern);
const char *conversion_add_missing(struct conversion *self, const char *value);
/* Call it after the zone and the pattern are set. */
const char *conversion_set_start(struct conversion *self, const char *text);

/* The first pass, which opens the table. */
bool conversion_survey(struct conversion *self);
bool conversion_run(struct conversion *self);
void conversion_deinit(struct conversion *self);

/* Sets `has_days`. The pass ends at the first other time. */
bool conversion__survey_days(struct conversion *self);
/* One more pass, if the order of the rows decides repeated hours. */
bool conversion__survey_order(struct conversion *self);
/* These two return NULL, or what is wrong with the current row. The time needs the key. */
const char *conversion__read_key(struct conversion *self);
const char *conversion__read_time(struct conversion *self, uint64_t *out);
/* The current row's time, or both if it is in a repeated hour. False: it has none. */
bool conversion__instants(struct conversion *self, uint64_t out[2]);
/* Do the current row's time columns have the form of a time? */
bool conversion__has_time(struct conversion *self);
/* The time that the current row, at `time_ns`, would have without the evidence of the other rows; 0: no other. */
uint64_t conversion__other_time(struct conversion *self, uint64_t time_ns);
/* Formats a message about a row. */
const char *conversion__problem(struct conversion *self, const char *what, const char *text, const char *why);
/* Is the current row a half-written last line? */
bool conversion__is_partial(const struct conversion *self);
/* Does the column's cell have a value that the user calls missing? */
bool conversion__is_missing(struct conversion *self, const struct column *column);
/* The time columns of the current row, joined. */
const char *conversion__time_text(struct conversion *self);
/* Is the column part of the value? */
bool conversion__stores(const struct conversion *self, const struct column *column);

#endif
