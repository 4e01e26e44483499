/* Rows from CSV. The header is the first row that has the named columns under one of the usual delimiters. */
#include <csv.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cli/table/date.h"
#include "cli/table/table.h"
#include "core/base/clock.h"

#define HEADER_LINE_MAX 200

struct reader {
    struct table *table;
    struct csv_parser parser;
    bool (*take_row)(struct reader *self);
    table_visit visit;
    void *arg;
    struct bytes cells; /* each ends with a zero byte */
    size_t count, row_bytes;
    uint64_t first_line; /* of the row */
    bool has_zero, failed;
    /* The row that is most like a header so far. */
    struct {
        struct bytes cells;
        size_t count, matches;
        uint64_t line;
        char delimiter;
    } best;
};

static const char *first_cell(const struct bytes *cells)
{
    return (const char *)cells->data;
}

static const char *next_cell(const char *cell)
{
    return cell + strlen(cell) + 1;
}

static void on_cell(void *data, size_t size, void *arg)
{
    struct reader *self = arg;
    self->has_zero |= size > 0 && memchr(data, 0, size) != NULL;
    cli_must_status(bytes_append(&self->cells, data, size));
    cli_must_status(bytes_append(&self->cells, "", 1));
    self->count++;
}

static void on_row(int terminator, void *arg)
{
    struct reader *self = arg;
    (void)terminator;
    if (self->cells.size > self->count && !self->failed)
        self->failed = !self->take_row(self);
    self->cells.size = self->count = self->row_bytes = 0;
    self->has_zero = false;
}

static bool complain_of_quote(const struct reader *self)
{
    return table_complain(self->table, self->first_line,
                          "a quotation mark is not closed, or the row exceeds the limit of 1 MiB");
}

static bool take_line(void *arg, struct json_text line, uint64_t number)
{
    struct reader *self = arg;
    const bool searching = self->visit == NULL, continues = self->row_bytes > 0;
    if (number < self->table->header_line)
        return true;
    if (!continues)
        self->first_line = number;
    /* A stray quotation mark is harmless within a line, but must not join rows. */
    (void)csv_set_opts(&self->parser, CSV_REPALL_NL | (continues && !searching ? CSV_STRICT : 0));
    self->row_bytes += line.size;
    if (self->row_bytes > TABLE_ROW_BYTES_MAX ||
        csv_parse(&self->parser, line.data, line.size, on_cell, on_row, self) != line.size)
        return searching || complain_of_quote(self);
    return !self->failed;
}

static bool parse(struct reader *self, char delimiter, uint64_t line_max)
{
    (void)csv_init(&self->parser, 0);
    csv_set_delim(&self->parser, (unsigned char)delimiter);
    csv_set_blk_size(&self->parser, 1U << 16);
    self->cells.size = self->count = self->row_bytes = 0;
    bool good = table__each_line(self->table, line_max, take_line, self);
    (void)csv_set_opts(&self->parser, line_max == 0 ? CSV_STRICT | CSV_STRICT_FINI : 0);
    good = good && (csv_fini(&self->parser, on_cell, on_row, self) == 0 || complain_of_quote(self));
    csv_free(&self->parser);
    bytes_free(&self->cells);
    return good && !self->failed;
}

/* --- The header --- */

static bool has_name(const struct bytes *cells, size_t count, const char *name)
{
    for (const char *cell = first_cell(cells); count > 0; count--, cell = next_cell(cell))
        if (table__same_name(cell_unguarded(cell), name))
            return true;
    return false;
}

/* Such as "Date;2024-03-01" above the table. A column can be named like a serial number or a channel, though. */
static bool is_title(const struct reader *self)
{
    const char *second = self->count > 1 ? next_cell(first_cell(&self->cells)) : "";
    const size_t size = strspn(second, "0123456789-/.:");
    size_t fields = 0;
    for (size_t i = 0; i < size; i++)
        fields += isdigit((unsigned char)second[i]) && !isdigit((unsigned char)second[i + 1]);
    struct date date;
    return (fields >= 3 && size >= 8) || (fields >= 2 && memchr(second, ':', size) != NULL) ||
           date_read(second, &(struct date_format){.now_ns = clock_realtime_ns()}, &date) == NULL;
}

static bool consider_header(struct reader *self)
{
    const struct table *table = self->table;
    size_t matches = 0;
    for (size_t i = 0; i < table->named_count; i++)
        matches += has_name(&self->cells, self->count, table->named[i].name);
    const bool settled = self->best.matches == table->named_count && self->best.count > 1;
    if (settled || is_title(self) || matches < self->best.matches ||
        (matches == self->best.matches && self->count <= self->best.count))
        return true;
    self->best.cells.size = 0;
    cli_must_status(bytes_append(&self->best.cells, self->cells.data, self->cells.size));
    self->best.count = self->count;
    self->best.matches = matches;
    self->best.line = self->first_line;
    self->best.delimiter = (char)csv_get_delim(&self->parser);
    return true;
}

static bool complain_of_header(struct reader *self)
{
    const struct table *table = self->table;
    const struct named_column *missing = table->named;
    if (self->best.count == 0)
        return table_complain(table, 0, "the file is empty, or has no header in its first %d lines", HEADER_LINE_MAX);
    while (has_name(&self->best.cells, self->best.count, missing->name))
        missing++;
    for (size_t i = 0; i + 1 < self->best.cells.size; i++)
        if (self->best.cells.data[i] == '\0')
            self->best.cells.data[i] = (uint8_t)self->best.delimiter;
    return table_complain(table, self->best.line, "there is no column \"%s\"; the header seems to be: %.400s",
                          missing->name, first_cell(&self->best.cells));
}

static bool take_header(const struct reader *self)
{
    struct table *table = self->table;
    const char *cell = first_cell(&self->best.cells);
    table->delimiter = self->best.delimiter;
    table->line = table->header_line = self->best.line;
    for (size_t i = 0; i < self->best.count; i++, cell = next_cell(cell)) {
        char numbered[32];
        (void)snprintf(numbered, sizeof(numbered), "column%zu", i + 1);
        struct column *column = table__column(table, cell[0] != '\0' ? cell_unguarded(cell) : numbered);
        if (column == NULL)
            return false;
        if (table->column_count == i)
            return table_complain(table, table->line, "two columns have the name \"%s\"; rename one", column->name);
        column->unnamed = cell[0] == '\0';
    }
    return true;
}

bool csv__find_header(struct table *self)
{
    struct reader reader = {.table = self, .take_row = consider_header};
    const char given[] = {self->delimiter, '\0'};
    bool good = true;
    for (const char *delimiter = given[0] != '\0' ? given : "\t;,|"; good && *delimiter != '\0'; delimiter++)
        good = parse(&reader, *delimiter, HEADER_LINE_MAX);
    good = good && (reader.best.matches == self->named_count ? take_header(&reader) : complain_of_header(&reader));
    bytes_free(&reader.best.cells);
    return good;
}

/* --- The rows --- */

static bool visit_row(struct reader *self)
{
    struct table *table = self->table;
    const char *cell = first_cell(&self->cells);
    bool is_header = true; /* a logger repeats it after a restart */
    table->line = self->first_line;
    table->defect = self->has_zero ? "the row contains a zero byte" : NULL;
    for (size_t i = 0; i < self->count; i++, cell = next_cell(cell)) {
        if (i < table->column_count) {
            struct column *column = table->row[table->row_size++] = table->columns[i];
            column->cell = cell;
            is_header = is_header && table__same_name(cell_unguarded(cell), column->unnamed ? "" : column->name);
        } else if (cell[0] != '\0') {
            table->defect = "the row has more cells than the header; a cell with the delimiter needs quotation marks";
        }
    }
    const bool good = is_header || self->visit(self->arg);
    table__clear_row(table);
    return good;
}

bool csv__read(struct table *self, table_visit visit, void *arg)
{
    struct reader reader = {.table = self, .take_row = visit_row, .visit = visit, .arg = arg};
    return parse(&reader, self->delimiter, 0);
}
