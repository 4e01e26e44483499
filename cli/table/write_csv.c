#include "cli/table/write_csv.h"

#include <csv.h>
#include <string.h>

struct writer {
    struct table *table;
    struct csv_style style;
    FILE *out;
    bool beyond_ascii;
    struct bytes decoded, cell;
};

/* Any usual delimiter is quoted: a spreadsheet that expects another one could otherwise find a formula behind it. */
static void write_text(struct writer *self, struct json_text text)
{
    self->cell.size = 0;
    append_text(&self->cell, cell_needs_guard(text.data) ? "'" : "");
    append_json(&self->cell, text);
    const char *cell = cli_text(&self->cell);
    if (strcspn(cell, "\",;|~^ \t\r\n") < self->cell.size)
        (void)csv_fwrite(self->out, cell, self->cell.size);
    else
        (void)fputs(cell, self->out);
}

static void write_value(struct writer *self, const char *json)
{
    const struct json_text text = {json, strlen(json)};
    if (json[0] == '"')
        write_text(self, decode_string(text, &self->decoded));
    else if (json[0] == '{' || json[0] == '[')
        write_text(self, text);
    else if (strcmp(json, "null") != 0)
        for (; *json != '\0'; json++)
            (void)putc_unlocked(*json == '.' ? self->style.decimal_mark : *json, self->out);
}

const char *table_write_time(const char *time, size_t size, FILE *out)
{
    const size_t given = strcspn(time, "Z");
    (void)fwrite(time, 1, given, out);
    for (size_t i = given; i < size; i++)
        (void)putc_unlocked(i == strlen("1970-01-01T00:00:00") ? '.' : '0', out);
    return time + given;
}

static void end_cell(const struct writer *self, size_t index)
{
    (void)putc_unlocked(index + 1 < self->table->column_count ? self->style.delimiter : '\n', self->out);
}

static bool write_row(void *arg)
{
    struct writer *self = arg;
    for (size_t i = 0; i < self->table->column_count; i++) {
        const char *cell = self->table->columns[i]->cell;
        if (i == 0)
            (void)putc_unlocked(*table_write_time(cell + 1, self->style.time_size, self->out), self->out);
        else if (cell != NULL)
            write_value(self, cell);
        end_cell(self, i);
    }
    return true;
}

static bool is_ascii(const char *json)
{
    for (; *json != '\0'; json++)
        if ((*json & 0x80) != 0 || (json[0] == '\\' && json[1] == 'u'))
            return false;
    return true;
}

/* Reading a row adds its columns to the table. */
static bool survey_row(void *arg)
{
    struct writer *self = arg;
    const struct table *table = self->table;
    for (size_t i = 0; i < table->row_size; i++)
        self->beyond_ascii |= !is_ascii(table->row[i]->name) || !is_ascii(table->row[i]->cell);
    return table->defect == NULL || table_complain(table, table->line, "%s; give --format jsonl", table->defect);
}

bool table_write_csv(struct table *table, struct csv_style style, FILE *out)
{
    struct writer self = {.table = table, .style = style, .out = out};
    if (!table_read(table, survey_row, &self))
        return false;
    if (style.marks_utf8 && self.beyond_ascii)
        (void)fputs("\ufeff", out);
    for (size_t i = 0; i < table->column_count; i++) {
        const char *name = table->columns[i]->name;
        write_text(&self, (struct json_text){name, strlen(name)});
        end_cell(&self, i);
    }
    const bool good = table_read(table, write_row, &self);
    bytes_free(&self.cell);
    bytes_free(&self.decoded);
    return good;
}
