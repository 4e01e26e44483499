/* What a whole column of times shows about its format, and one cell cannot. */
#ifndef CLI_DATES_EVIDENCE_H
#define CLI_DATES_EVIDENCE_H

#include "cli/dates/date.h"

/* The first cell of a kind, for messages. */
struct example {
    uint64_t line; /* 0: none */
    char text[44];
};

void example_note(struct example *self, uint64_t line, const char *text);

/* The dates with two-digit years, under one order of their fields. All count in days, with 31 in each month. */
struct date_reading {
    uint64_t valid;
    uint64_t travel; /* from each row to the next, in sum */
    int previous, latest;
};

struct date_evidence {
    uint64_t written_ns; /* the file's last change, which the caller sets */
    uint64_t rows;
    bool named_months;
    struct example day_first, month_first, short_year;
    struct date_reading year_last, year_first;
    /* Times that end like 06:00-07:00, which is an interval or has an offset. */
    struct {
        struct example first;
        uint64_t count, impossible_offsets;
        int start, length; /* of the first, in minutes */
        bool starts_differ, lengths_differ;
    } ranges;
    struct example rounded; /* such as 1.71039E+12 */
    uint64_t rounded_count;
};

void date_evidence_add(struct date_evidence *self, uint64_t line, const char *text);
/* Completes `format`. Returns 0, or a line that needs an option, with a message in `why`. */
uint64_t date_evidence_decide(const struct date_evidence *self, bool has_zone, struct date_format *format, char *why,
                              size_t why_size);

#endif
