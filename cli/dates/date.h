/* Times as spreadsheets and loggers write them. A function that returns text returns NULL, or a static message that
 * says what is wrong and which option helps. */
#ifndef CLI_DATES_DATE_H
#define CLI_DATES_DATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DATE_HOUR_NS UINT64_C(3600000000000)
#define DATE_DAY_NS  (24 * DATE_HOUR_NS)

enum date_order { DATE_UNKNOWN, DATE_DMY, DATE_MDY, DATE_YMD };

struct date_format {
    enum date_order order;
    const char *unit; /* of numbers; NULL: told by their size */
    uint64_t now_ns;
};

struct date {
    uint64_t ns;
    bool local;        /* it has no offset, and `ns` reads it as UTC */
    bool year_guessed; /* no field has four digits, and no order was given */
    char zone_name[8]; /* such as CET, or empty */
};

/* A date that begins with a number of one or two digits, as written. A month's name counts as its number. */
struct date_numbers {
    int first, second, third;
    bool long_year;         /* the third has four digits */
    bool usually_day_first; /* as with 01.03.24 and 01-Mar-24, but not 01/03/24 */
    bool named_month;
};

const char *date_read(const char *text, const struct date_format *format, struct date *out);
/* Does this result of date_read concern a valid date whose order of fields is unknown? */
bool date_lacks_order(const char *why);
/* A number of `unit`, or H:MM:SS, after `start_ns`. */
const char *date_read_elapsed(const char *text, const char *unit, uint64_t start_ns, uint64_t *out_ns);
bool date_split(const char *text, struct date_numbers *out);

/* These two take the start of a word, and count from 1; 0: there is no such name. */
int date__month(const char *word, size_t size);
int date__weekday(const char *word, size_t size);

#endif
