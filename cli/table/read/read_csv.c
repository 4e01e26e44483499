/* Rows from CSV. Unless an option says otherwise, the header is the first row that has the named columns under one of
 * the usual delimiters. */
#include <ctype.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/dates/date.h"
#include "cli/table/read/split.h"
#include "core/base/clock.h"

#define HEADER_LINE_MAX     200
#define POSITION_NAME_BYTES 32
#define REPEATS_MAX         50 /* of names that are reported */

struct search {
    struct table *table;
    struct split_row best; /* the row that is most like a header so far */
    size_t score;
    uint64_t title_line; /* has all the names, but looks like a title */
};

static void keep_row(struct search *self, const struct split_row *row)
{
    struct bytes cells = self->best.cells;
    cells.size = 0;
    cli_must_status(bytes_append(&cells, row->cells.data, row->cells.size));
    self->best = *row;
    self->best.cells = cells;
}

static bool scan(struct search *self, char delimiter, bool (*take)(void *arg, const struct split_row *row))
{
    const struct table *table = self->table;
    const uint64_t first = table->header_line != 0 ? table->header_line : MAX(table->lines.first, 1);
    const uint64_t last = MIN(first + HEADER_LINE_MAX - 1, table->lines.last != 0 ? table->lines.last : UINT64_MAX);
    return split_rows(self->table, &(struct split){delimiter, {first, last}, .lenient = true, take, self});
}

/* --- Finding the header by its names --- */

/* The name of a column that has none in the file. */
static const char *name_by_position(size_t index, char out[POSITION_NAME_BYTES])
{
    (void)snprintf(out, POSITION_NAME_BYTES, "column%zu", index + 1);
    return out;
}

/* A row that ends with an empty cell may be a padded title, so its empty cells do not count as columns. */
static bool has_name(const struct split_row *row, const char *name)
{
    const char *cell = split_first_cell(row);
    bool by_position = false, is_padded = false;
    for (size_t i = 0; i < row->count; i++, cell = split_next_cell(cell)) {
        char numbered[POSITION_NAME_BYTES];
        if (table__same_name(cell_unguarded(cell), name))
            return true;
        is_padded = cell[0] == '\0';
        by_position |= is_padded && table__same_name(name_by_position(i, numbered), name);
    }
    return by_position && !is_padded;
}

/* Such as "Date;2024-03-01" above the table. A column can be named like a serial number or a channel, though, and
 * several can be named by hours. */
static bool is_title(const struct split_row *row)
{
    const char *second = row->count > 1 ? split_next_cell(split_first_cell(row)) : "";
    const size_t size = strspn(second, "0123456789-/.:");
    size_t fields = 0;
    if (row->count > 2 && fnmatch("??:?[0-9]-??:??", second, 0) == 0 &&
        strncmp(second + 6, split_next_cell(second), 5) == 0)
        return false;
    for (size_t i = 0; i < size; i++)
        fields += isdigit((unsigned char)second[i]) && !isdigit((unsigned char)second[i + 1]);
    struct date date;
    return (fields >= 3 && size >= 8) || (fields >= 2 && memchr(second, ':', size) != NULL) ||
           date_read(second, &(struct date_format){.now_ns = clock_realtime_ns()}, &date) == NULL;
}

static bool consider_header(void *arg, const struct split_row *row)
{
    struct search *self = arg;
    const struct table *table = self->table;
    size_t matches = 0;
    if (self->score == table->named_count && self->best.count > 1)
        return true;
    for (size_t i = 0; i < table->named_count; i++)
        matches += has_name(row, table->named[i].name);
    if (matches < self->score || (matches == self->score && row->count <= self->best.count))
        return true;
    if (!is_title(row)) {
        keep_row(self, row);
        self->score = matches;
    } else if (matches == table->named_count) {
        self->title_line = row->line;
    }
    return true;
}

static bool add_columns(struct table *table, const struct split_row *first);

static void tell_of_unnamed(const struct table *table, const struct split_row *header)
{
    const char *cell = split_first_cell(header);
    for (size_t i = 0; i + 1 < header->count; i++, cell = split_next_cell(cell)) {
        char numbered[POSITION_NAME_BYTES];
        if (cell[0] != '\0')
            continue;
        (void)table_complain(table, header->line, "column %zu has no name; call it %s", i + 1,
                             name_by_position(i, numbered));
        return;
    }
}

static bool complain_of_header(struct search *self)
{
    static const char advice[] = "give the header's line with --header-line, or the names with --columns";
    struct table *table = self->table;
    struct split_row *best = &self->best;
    if (self->title_line != 0)
        return table_complain(table, self->title_line,
                              "this looks like a title; if it is the header, give --header-line %" PRIu64,
                              self->title_line);
    if (best->count == 0)
        return table_complain(table, 0, "the file is empty, or has no header in its first %d lines; %s",
                              HEADER_LINE_MAX, advice);
    const char *missing = NULL; /* the last one gets the advice */
    for (size_t i = 0; i < table->named_count; i++) {
        if (has_name(best, table->named[i].name))
            continue;
        if (missing != NULL)
            (void)table_complain(table, best->line, "there is no column \"%s\"", missing);
        missing = table->named[i].name;
    }
    tell_of_unnamed(table, best);
    table->header_line = best->line;
    if (self->score > 0) /* or else the row may be no header */
        (void)add_columns(table, best);
    for (size_t i = 0; i + 1 < best->cells.size; i++)
        if (best->cells.data[i] == '\0')
            best->cells.data[i] = (uint8_t)best->delimiter;
    return table_complain(table, best->line, "there is no column \"%s\"; the header seems to be: %.400s; if not, %s%s",
                          missing, split_first_cell(best), advice,
                          best->count == 1 ? "; aligned columns need --delimiter spaces or --widths" : "");
}

static bool find_by_names(struct search *self, const char *delimiters)
{
    for (; *delimiters != '\0'; delimiters++)
        if (!scan(self, *delimiters, consider_header))
            return false;
    if (self->score < self->table->named_count)
        return complain_of_header(self);
    self->table->header_line = self->best.line;
    self->table->header_found = true;
    return true;
}

/* --- A header whose place is given, or none --- */

static bool count_row(void *arg, const struct split_row *row)
{
    struct search *self = arg;
    const uint64_t header_line = self->table->header_line;
    if (header_line != 0 ? row->line == header_line : self->score == 0)
        keep_row(self, row);
    self->score += row->count > 1 && self->best.count > 1;
    return true;
}

/* The delimiter splits the most rows. Decimal commas split them too, so a later candidate needs a clear lead. */
static bool find_by_place(struct search *self, const char *delimiters)
{
    bool good = true;
    for (; good && *delimiters != '\0'; delimiters++) {
        struct search candidate = {.table = self->table};
        good = scan(&candidate, *delimiters, count_row);
        if (self->best.count == 0 || candidate.score > self->score + self->score / 2) {
            keep_row(self, &candidate.best);
            self->score = candidate.score;
        }
        bytes_free(&candidate.best.cells);
    }
    return good && (self->best.count > 0 || table_complain(self->table, self->table->header_line,
                                                           "there is no row; check --header-line and --lines"));
}

/* --- The columns --- */

/* Reports each name that repeats an earlier one. */
static bool add_columns(struct table *table, const struct split_row *first)
{
    const size_t headings = table->header_line != 0 ? first->count : 0;
    const size_t count = MAX(table->name_count, table->header_line != 0 || table->no_header ? first->count : 0);
    const char *cell = split_first_cell(first);
    size_t repeats = 0;
    table->delimiter = first->delimiter;
    table->line = table->header_line;
    for (size_t i = 0; i < count; i++) {
        char numbered[POSITION_NAME_BYTES];
        const char *given = i < table->name_count && table->names[i] != NULL ? table->names[i] : "";
        const char *heading = i < headings ? cell_unguarded(cell) : "";
        struct column *column = table__column(table, given[0] != '\0'     ? given
                                                     : heading[0] != '\0' ? heading
                                                                          : name_by_position(i, numbered));
        if (column == NULL)
            return false;
        if (column->heading == NULL)
            column->heading = cli_must(strdup(table->header_line != 0 ? heading : column->name));
        else if (repeats++ < REPEATS_MAX)
            (void)table_complain(table, table->line,
                                 "two columns have the name \"%s\"; give --header-line %" PRIu64
                                 " and rename the second with --columns %zu=NAME",
                                 column->name, table->header_line, i + 1);
        cell = i < headings ? split_next_cell(cell) : cell;
    }
    return repeats == 0;
}

static bool check_columns(struct table *table, const struct split_row *first)
{
    bool good = add_columns(table, first);
    for (size_t i = 0; table->column_count > 0 && i < table->named_count; i++)
        if (table->named[i].column == NULL)
            good = table_complain(table, table->line,
                                  "there is no column \"%s\" among the %zu from \"%.100s\" on; check --columns, "
                                  "--header-line and --delimiter",
                                  table->named[i].name, table->column_count, table->columns[0]->name);
    return good;
}

bool csv__find_header(struct table *self)
{
    struct search search = {.table = self};
    const char given[] = {self->delimiter, '\0'};
    const bool placed = self->header_line != 0 || self->no_header || self->name_count > 0;
    const char *delimiters = given[0] != '\0' ? given : placed ? "\t;|," : "\t;,|";
    const bool good = (placed ? find_by_place(&search, delimiters) : find_by_names(&search, delimiters)) &&
                      check_columns(self, &search.best);
    bytes_free(&search.best.cells);
    return good;
}

/* --- The rows --- */

struct reader {
    struct table *table;
    table_visit visit;
    void *arg;
};

static bool visit_row(void *arg, const struct split_row *row)
{
    const struct reader *self = arg;
    struct table *table = self->table;
    const char *cell = split_first_cell(row);
    bool is_header = true; /* a logger repeats it after a restart */
    table->line = row->line;
    table->row_end = row->end == ROW_IN_CELL && row->count > table->column_count ? ROW_AFTER_CELL : row->end;
    table->defect = row->has_zero ? "the row contains a zero byte" : NULL;
    if (row->end == ROW_IN_QUOTES)
        table->defect = "a quotation mark is not closed";
    for (size_t i = 0; i < row->count; i++, cell = split_next_cell(cell)) {
        if (i < table->column_count) {
            struct column *column = table->row[table->row_size++] = table->columns[i];
            column->cell = cell;
            is_header = is_header && table__same_name(cell_unguarded(cell), column->heading);
        } else if (cell[0] != '\0') {
            table->defect = "the row has more cells than the header; a cell with the delimiter needs quotation marks, "
                            "and --columns can name all columns";
        }
    }
    const bool good = is_header || self->visit(self->arg);
    table__clear_row(table);
    return good;
}

bool csv__read(struct table *self, table_visit visit, void *arg)
{
    struct reader reader = {self, visit, arg};
    const struct line_range lines = {MAX(self->header_line, self->lines.first), self->lines.last};
    return split_rows(self, &(struct split){self->delimiter, lines, .take = visit_row, .arg = &reader});
}

bool table_read_titles(struct table *self, table_visit visit, void *arg)
{
    struct reader reader = {self, visit, arg};
    if (!self->header_found || self->header_line == 1)
        return true;
    const struct line_range lines = {self->lines.first, self->header_line - 1};
    return split_rows(self, &(struct split){self->delimiter, lines, .lenient = true, visit_row, &reader});
}
