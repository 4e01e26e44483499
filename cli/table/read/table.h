/* A file of rows with named columns, which can be read several times. A function that returns false has reported why.
 */
#ifndef CLI_TABLE_TABLE_H
#define CLI_TABLE_TABLE_H

#include "cli/dates/evidence.h"
#include "cli/table/cell.h"
#include "cli/table/read/input.h"

#define TABLE_COLUMNS_MAX   4096
#define TABLE_ROW_BYTES_MAX (1U << 20)
#define TABLE_NAMED_MAX     64

enum table_format { TABLE_DETECT, TABLE_CSV, TABLE_LINES };
enum column_role { ROLE_TIME = 1, ROLE_KEY = 2, ROLE_VALUE = 4, ROLE_TEXT = 8, ROLE_NUMBER = 16 };
/* A row has a line ending, or the file ends somewhere in it. */
enum row_end { ROW_ENDED, ROW_IN_CELL, ROW_IN_QUOTES, ROW_AFTER_CELL };

struct line_range {
    uint64_t first, last; /* 0: no bound */
};

struct cell_kind {
    uint64_t count;
    struct example first;
};

struct column {
    char *name;
    char *heading;       /* in a CSV file */
    struct bytes member; /* the name in JSON, with its colon */
    unsigned roles;      /* enum column_role */
    /* Of the current row: a CSV cell's text, or a member's JSON. It ends with a zero byte; NULL: there is none. */
    const char *cell;
    /* What the survey has found. */
    struct example point, comma, ambiguous, sentinel;
    struct cell_kind padded, lists, codes; /* such as 007, 1,2,3 and 12F3 */
    struct {
        struct cell_kind cells; /* such as 204,205,204 */
        uint64_t like_lists;
        bool has_three_groups;
        bool has_proof;                 /* of thousands, such as 1,234.5 or 1,000,000 */
    } grouped;                          /* its numbers that could be lists */
    uint64_t numbers, separated, texts; /* `separated` counts the numbers with a mark or a space */
    size_t padded_size_max;
    struct {
        double previous[2];                 /* without and with padding */
        uint64_t drifts, jumps;             /* small and large changes */
        bool has_small;                     /* such as 00450 */
    } whole;                                /* its numbers that are only digits */
    bool has_quantities, has_bare_exponent; /* such as -5 or 1.5, and 12E3 */
    /* What it has decided. */
    bool is_text, reads_padded;
    char decimal_mark;

    bool warned_of_text, warned_of_markers;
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
    struct input_activity activity;
    char delimiter; /* 0: detect it */
    bool aligned;   /* any run of spaces and tabs is a delimiter */
    uint16_t widths[TABLE_COLUMNS_MAX];
    size_t width_count;
    struct line_range lines;
    uint64_t header_line;           /* 0: find it, unless there is none or `names` replace it */
    bool no_header, header_found;   /* the latter: by its names */
    char *names[TABLE_COLUMNS_MAX]; /* NULL: that of the header */
    size_t name_count;
    struct named_column named[TABLE_NAMED_MAX];
    size_t named_count;

    struct column *columns[TABLE_COLUMNS_MAX];
    size_t column_count;
    json_t *positions; /* of the columns, by name */
    uint64_t size;     /* when the file was opened; every pass ends there, even if the file grows */

    /* The current row. */
    uint64_t line;
    struct column *row[TABLE_COLUMNS_MAX]; /* the columns for which it has cells, in its order */
    size_t row_size;
    enum row_end row_end;
    const char *defect; /* NULL, or why the row is malformed */
};

/* False ends the reading as a failure. */
typedef bool (*table_visit)(void *arg);

/* Takes a list such as time,temp,7=rh. Returns NULL, or a static error message. */
const char *table_set_names(struct table *self, const char *list);
/* Finds the format, and the header of a CSV file. */
bool table_open(struct table *self);
bool table_read(struct table *self, table_visit visit, void *arg);
/* Reads the lines that are taken for titles, because a header was found below them. */
bool table_read_titles(struct table *self, table_visit visit, void *arg);
/* Leaves the file open. */
void table_deinit(struct table *self);
/* Reports a problem with a line, or with the file if that is 0. Returns false. */
bool table_complain(const struct table *self, uint64_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* --- For the readers --- */

/* Calls `take` for each line, with its line ending. */
bool table__each_line(struct table *self, struct line_range lines,
                      bool (*take)(void *arg, struct json_text line, uint64_t number), void *arg);
enum row_end table__row_end(struct json_text line);
/* Whatever their letter case, and the spaces around them. */
bool table__same_name(const char *a, const char *b);
/* Finds or adds a column. NULL: there are too many. */
struct column *table__column(struct table *self, const char *name);
void table__clear_row(struct table *self);
bool csv__find_header(struct table *self);
bool csv__read(struct table *self, table_visit visit, void *arg);
bool jsonl__read(struct table *self, table_visit visit, void *arg);

#endif
