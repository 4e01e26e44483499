/* Rows from JSON Lines. */
#include <string.h>

#include "cli/table/read/table.h"
#include "protocol/text/json_members.h"

struct reader {
    struct table *table;
    table_visit visit;
    void *arg;
    struct bytes name, cells;
};

static bool take_member(struct reader *self, const struct json_members *member)
{
    struct table *table = self->table;
    const struct json_text name = decode_string(member->name, &self->name);
    struct column *column = table__column(table, cli_must((void *)name.data));
    if (column == NULL)
        return false;
    if (column->cell != NULL) {
        table->defect = "two members have the same name";
        return true;
    }
    column->cell = (const char *)self->cells.data + self->cells.size;
    append_compact(&self->cells, member->value);
    cli_must_status(bytes_append(&self->cells, "", 1));
    table->row[table->row_size++] = column;
    return true;
}

static bool take_line(void *arg, struct json_text line, uint64_t number)
{
    struct reader *self = arg;
    struct table *table = self->table;
    struct json_members members = {.rest = line};
    struct json_text rest = line;
    const struct json_text first = json_scan_token(&rest);
    if (first.size == 0 && rest.size == 0)
        return true;
    table->line = number;
    table->row_end = table__row_end(line);
    self->cells.size = 0;
    cli_must_status(bytes_reserve(&self->cells, line.size)); /* so that the cells do not move */
    bool good = true;
    if (first.data[0] != '{' || !json_text_is_valid(line))
        table->defect = "expected one valid JSON object, with at most 65536 values and without NaN";
    while (good && table->defect == NULL && json_members_next(&members))
        good = take_member(self, &members);
    good = good && self->visit(self->arg);
    table__clear_row(table);
    return good;
}

bool jsonl__read(struct table *self, table_visit visit, void *arg)
{
    struct reader reader = {.table = self, .visit = visit, .arg = arg};
    const bool good = table__each_line(self, self->lines, take_line, &reader);
    bytes_free(&reader.cells);
    bytes_free(&reader.name);
    return good;
}
