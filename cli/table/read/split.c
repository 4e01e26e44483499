#include "cli/table/read/split.h"

#include <csv.h>
#include <ctype.h>
#include <string.h>

struct splitter {
    struct table *table;
    const struct split *split;
    struct csv_parser parser;
    struct split_row row;
    struct bytes squeezed;
    size_t row_bytes;
    bool continues, failed;
};

const char *split_first_cell(const struct split_row *row)
{
    return (const char *)row->cells.data;
}

const char *split_next_cell(const char *cell)
{
    return cell + strlen(cell) + 1;
}

static void on_cell(void *data, size_t size, void *arg)
{
    struct splitter *self = arg;
    append_json(&self->row.cells, (struct json_text){data, size});
    append_json(&self->row.cells, (struct json_text){"", 1});
    self->row.count++;
}

static void on_row(int terminator, void *arg)
{
    struct splitter *self = arg;
    (void)terminator;
    if (self->row.cells.size > self->row.count && !self->failed)
        self->failed = !self->split->take(self->split->arg, &self->row);
    self->row.cells.size = self->row.count = self->row_bytes = 0;
    self->row.has_zero = false;
}

static void take_trimmed(struct splitter *self, const char *from, const char *to)
{
    while (from < to && isspace((unsigned char)*from))
        from++;
    while (from < to && isspace((unsigned char)to[-1]))
        to--;
    on_cell((void *)from, (size_t)(to - from), self);
}

/* Widths count characters. The rest of the line is one more cell. */
static void split_by_widths(struct splitter *self, struct json_text line)
{
    const char *at = line.data, *end = at + line.size;
    while (at < end && isspace((unsigned char)end[-1]))
        end--;
    for (size_t i = 0; i < self->table->width_count; i++) {
        const char *start = at;
        for (unsigned left = self->table->widths[i]; left > 0 && at < end; left--)
            for (at++; at < end && (*at & 0xc0) == 0x80;)
                at++;
        take_trimmed(self, start, at);
    }
    if (at < end)
        take_trimmed(self, at, end);
    on_row(0, self);
}

/* Outside quotation marks, leaves one space between cells, and none around them. */
static struct json_text squeeze(struct splitter *self, struct json_text line)
{
    struct bytes *out = &self->squeezed;
    bool quoted = self->continues, may_quote = true, gap = false;
    out->size = 0;
    for (const char *at = line.data; at < line.data + line.size; at++) {
        if (!quoted && (*at == ' ' || *at == '\t')) {
            gap = out->size > 0;
            may_quote = true;
            continue;
        }
        if (gap && *at != '\r' && *at != '\n')
            append_text(out, " ");
        append_json(out, (struct json_text){at, 1});
        may_quote &= quoted || *at == '"';
        quoted ^= may_quote && *at == '"';
        gap = false;
    }
    const char *text = cli_text(out);
    return (struct json_text){text, out->size};
}

static bool complain_of_quote(const struct splitter *self)
{
    return table_complain(self->table, self->row.line,
                          "a quotation mark is not closed, or the row exceeds the limit of 1 MiB");
}

static bool take_line(void *arg, struct json_text line, uint64_t number)
{
    struct splitter *self = arg;
    const bool lenient = self->split->lenient;
    self->continues = self->row_bytes > 0;
    if (!self->continues)
        self->row.line = number;
    self->row.end = table__row_end(line);
    self->row.has_zero |= memchr(line.data, 0, line.size) != NULL;
    if (self->table->width_count > 0) {
        split_by_widths(self, line);
        return !self->failed;
    }
    if (self->table->aligned)
        line = squeeze(self, line);
    /* A stray quotation mark is harmless within a line, but must not join rows. */
    (void)csv_set_opts(&self->parser, CSV_REPALL_NL | (self->continues && !lenient ? CSV_STRICT : 0));
    self->row_bytes += line.size;
    if (self->row_bytes > TABLE_ROW_BYTES_MAX ||
        csv_parse(&self->parser, line.data, line.size, on_cell, on_row, self) != line.size)
        return lenient || complain_of_quote(self);
    return !self->failed;
}

static bool finish(struct splitter *self)
{
    (void)csv_set_opts(&self->parser, self->split->lenient ? 0 : CSV_STRICT | CSV_STRICT_FINI);
    if (csv_fini(&self->parser, on_cell, on_row, self) == 0)
        return true;
    if (self->continues || self->row.end == ROW_ENDED)
        return complain_of_quote(self);
    self->row.end = ROW_IN_QUOTES;
    (void)csv_set_opts(&self->parser, 0);
    return csv_fini(&self->parser, on_cell, on_row, self) == 0;
}

bool split_rows(struct table *table, const struct split *split)
{
    struct splitter self = {.table = table, .split = split, .row.delimiter = split->delimiter};
    (void)csv_init(&self.parser, 0);
    csv_set_delim(&self.parser, (unsigned char)split->delimiter);
    csv_set_blk_size(&self.parser, 1U << 16);
    const bool good = table__each_line(table, split->lines, take_line, &self) && finish(&self);
    csv_free(&self.parser);
    bytes_free(&self.squeezed);
    bytes_free(&self.row.cells);
    return good && !self.failed;
}
