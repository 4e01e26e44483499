/* A file of rows with named columns, which can be read several times. A function that returns false has reported why.
 */
#ifndef CLI_TABLE_TABLE_H
#define CLI_TABLE_TABLE_H

#include "cli/table/cell.h"

#define TABLE_COLUMNS_MAX   4096
#define TABLE_ROW_BYTES_MAX (1U << 20)
#define TABLE_NAMED_MAX     64

enum table_format { TABLE_DETECT, TABLE_CSV, TABLE_LINES };
enum column_role { ROLE_TIME = 1, ROLE_KEY = 2, ROLE_VALUE = 4, ROLE_TEXT = 8 };

/* The first cell of a kind, for messages. */
struct example {
    uint64_t line; /* 0: none */
    char text[44];
};

struct column {
    char *name;
    bool unnamed;   /* in the file */
    unsigned roles; /* enum column_role */
    /* Of the current row: a CSV cell's text, or a member's JSON. It ends with a zero byte; NULL: there is none. */
    const char *cell;
    /* What the survey has found. */
    struct example point, comma, ambiguous;
    bool has_numbers, has_text, has_markers;
    char decimal_mark;
};

/* A column that an option names. */
struct named_column {
    const char *name;
    enum column_role role;
    struct column *column; /* NULL: not found */
};

struct table {
    const struct cli_common *common;
    const char *path;
    FILE *file; /* seekable, and in UTF-8 */
    enum table_format format;
    char delimiter; /* 0: detect it */
    struct named_column named[TABLE_NAMED_MAX];
    size_t named_count;

    struct column *columns[TABLE_COLUMNS_MAX];
    size_t column_count;
    json_t *positions; /* of the columns, by name */
    uint64_t header_line;

    /* The current row. */
    uint64_t line;
    struct column *row[TABLE_COLUMNS_MAX]; /* the columns for which it has cells, in its order */
    size_t row_size;
    const char *defect; /* NULL, or why the row is malformed */
};

/* False ends the reading as a failure. */
typedef bool (*table_visit)(void *arg);

/* Finds the format, and the header of a CSV file. */
bool table_open(struct table *self);
bool table_read(struct table *self, table_visit visit, void *arg);
/* Leaves the file open. */
void table_deinit(struct table *self);
/* Reports a problem with a line, or with the file if that is 0. Returns false. */
bool table_complain(const struct table *self, uint64_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* --- For the readers --- */

/* Calls `take` for each line, with its line ending. `line_max`: 0, or the last line to read. */
bool table__each_line(struct table *self, uint64_t line_max,
                      bool (*take)(void *arg, struct json_text line, uint64_t number), void *arg);
/* Whatever their letter case, and the spaces around them. */
bool table__same_name(const char *a, const char *b);
/* Finds or adds a column. NULL: there are too many. */
struct column *table__column(struct table *self, const char *name);
void table__clear_row(struct table *self);
bool csv__find_header(struct table *self);
bool csv__read(struct table *self, table_visit visit, void *arg);
bool jsonl__read(struct table *self, table_visit visit, void *arg);

#endif
