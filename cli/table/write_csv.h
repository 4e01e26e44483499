/* JSON Lines as CSV that is safe to open in a spreadsheet. */
#ifndef CLI_TABLE_WRITE_CSV_H
#define CLI_TABLE_WRITE_CSV_H

#include "cli/table/read/table.h"

struct csv_style {
    char delimiter, decimal_mark;
    bool marks_utf8;  /* with a byte order mark, without which Excel assumes a legacy encoding */
    size_t time_size; /* of the longest time in the first column, without its Z */
};

/* Writes a time up to its Z, with zeros as decimals until it has `size` characters. Returns where the Z is. */
const char *table_write_time(const char *time, size_t size, FILE *out);

/* Writes all rows of an open table. False: it has reported why not. The caller checks `out` for errors. */
bool table_write_csv(struct table *table, struct csv_style style, FILE *out);

#endif
