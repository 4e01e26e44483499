/* Times as spreadsheets and loggers write them. */
#ifndef CLI_TABLE_DATE_H
#define CLI_TABLE_DATE_H

#include <stdbool.h>
#include <stdint.h>

enum date_order { DATE_UNKNOWN, DATE_DMY, DATE_MDY, DATE_YMD };

struct date_format {
    enum date_order order;
    const char *unit; /* of numbers: s, ms, us, ns or excel; NULL: told by their size */
    uint64_t now_ns;
};

struct date {
    uint64_t ns;
    bool local;        /* it names no zone, and `ns` reads it as UTC */
    bool year_guessed; /* no field has four digits, and no order was given */
};

/* Returns NULL, or a static message that says what is wrong and which option helps. */
const char *date_read(const char *text, const struct date_format *format, struct date *out);
/* DATE_DMY or DATE_MDY if the text allows only that one. */
enum date_order date_order_shown(const char *text);

#endif
