/* Splits the lines of a table's file into cells. */
#ifndef CLI_TABLE_SPLIT_H
#define CLI_TABLE_SPLIT_H

#include "cli/table/read/table.h"

struct split_row {
    struct bytes cells; /* each ends with a zero byte */
    size_t count;
    uint64_t line;
    char delimiter;
    bool has_zero;
    enum row_end end;
};

struct split {
    char delimiter;
    struct line_range lines;
    bool lenient; /* about quotation marks, for the titles above a header */
    bool (*take)(void *arg, const struct split_row *row);
    void *arg;
};

/* Calls `take` for each row that is not empty. False: it, or `take`, has reported a failure. */
bool split_rows(struct table *table, const struct split *split);
const char *split_first_cell(const struct split_row *row);
const char *split_next_cell(const char *cell);

#endif
