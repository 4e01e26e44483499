#include "cli/table/convert.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "protocol/text/json_members.h"

#define REPORTS_MAX 10 /* of rows that are left out */

const char *conversion_name_column(struct conversion *self, const char *name, enum column_role role)
{
    struct table *table = &self->table;
    if (table->named_count == TABLE_NAMED_MAX || name[0] == '\0')
        return "options can name at most 64 columns, and no name can be empty; a column without one is column1, "
               "column2, ... by its position";
    if (role == ROLE_VALUE && self->value != NULL)
        return "--value-column can be given only once";
    if (role == ROLE_VALUE)
        self->value = &table->named[table->named_count];
    table->named[table->named_count++] = (struct named_column){.name = name, .role = role};
    return NULL;
}

const char *conversion_set_key(struct conversion *self, const char *pattern)
{
    const char *why = NULL;
    if (self->key_parts != NULL)
        return "--key can be given only once";
    self->key_parts = cli_must(strdup(pattern + (pattern[0] == '/')));
    for (char *open = strpbrk(self->key_parts, "{}"); why == NULL && open != NULL;) {
        char *close = strpbrk(open + 1, "{}");
        if (*open != '{' || close == NULL || *close != '}')
            return "--key has an unmatched brace; name a column as in barn/{sensor}";
        *open = *close = '\0';
        why = conversion_name_column(self, open + 1, ROLE_KEY);
        open = strpbrk(close + 1, "{}");
    }
    return why;
}

bool conversion__stores(const struct conversion *self, const struct column *column)
{
    return self->value != NULL ? column == self->value->column : (column->roles & (ROLE_TIME | ROLE_KEY)) == 0;
}

/* A cell as part of a key or a time; empty if it cannot be one. Valid until the next call. */
static struct json_text plain_text(struct conversion *self, const struct column *column)
{
    const char *cell = column != NULL && column->cell != NULL ? column->cell : "";
    if (self->table.format == TABLE_CSV)
        cell = cell_unguarded(cell);
    else if (cell[0] == '"')
        return decode_string((struct json_text){cell, strlen(cell)}, &self->scratch);
    else if (cell[0] == '{' || cell[0] == '[' || strcmp(cell, "null") == 0)
        cell = "";
    return (struct json_text){cell, strlen(cell)};
}

const char *conversion__time_text(struct conversion *self)
{
    self->time.size = 0;
    for (size_t i = 0; i < self->table.named_count; i++) {
        if (self->table.named[i].role != ROLE_TIME)
            continue;
        const struct json_text part = plain_text(self, self->table.named[i].column);
        if (part.size == 0)
            return "";
        append_text(&self->time, self->time.size > 0 ? " " : "");
        append_json(&self->time, part);
    }
    while (self->time.size > 0 && self->time.data[self->time.size - 1] <= ' ')
        self->time.size--;
    const char *text = cli_text(&self->time);
    return text + strspn(text, " \t\r\n");
}

const char *conversion__problem(struct conversion *self, const char *what, const char *text, const char *why)
{
    (void)snprintf(self->problem, sizeof(self->problem), "%s \"%.100s\": %s", what, text, why);
    return self->problem;
}

const char *conversion__read_key(struct conversion *self)
{
    self->key.size = 0;
    append_text(&self->key, self->key_parts);
    for (size_t i = 0; i < self->table.named_count; i++) {
        const struct named_column *named = &self->table.named[i];
        if (named->role != ROLE_KEY)
            continue;
        const struct json_text part = plain_text(self, named->column);
        if (part.size == 0)
            return conversion__problem(self, "the column", named->name, "it is empty, but the key needs it");
        append_json(&self->key, part);
        append_text(&self->key, named->name + strlen(named->name) + 1);
    }
    const char *key = cli_text(&self->key), *why = text_key_error(key, self->key.size);
    return why == NULL ? NULL : conversion__problem(self, "the key", key, why);
}

/* With either decimal mark; NaN if it is no number. */
static double number_of(const char *text)
{
    char number[CELL_NUMBER_BYTES];
    const bool good =
        cell_number(text, strchr(text, '.') != NULL ? '.' : ',', number) || cell_padded_number(text, number);
    return good ? strtod(number, NULL) : (double)NAN;
}

const char *conversion_add_missing(struct conversion *self, const char *value)
{
    if (self->missing_count == MISSING_VALUES_MAX)
        return "--missing can be given at most 32 times";
    self->missing[self->missing_count++] = (struct missing_value){value, number_of(value)};
    return NULL;
}

bool conversion__is_missing(struct conversion *self, const struct column *column)
{
    char json[CELL_NUMBER_BYTES];
    if (self->missing_count == 0)
        return false;
    const char *text = plain_text(self, column).data;
    const bool decided = column->decimal_mark != '\0' && cell_number(text, column->decimal_mark, json);
    const double number = decided ? strtod(json, NULL) : number_of(text);
    for (size_t i = 0; text[0] != '\0' && i < self->missing_count; i++)
        if (number == self->missing[i].number || strcmp(text, self->missing[i].text) == 0)
            return true;
    return false;
}

/* False: the cell is neither a number nor a Boolean. */
static bool append_typed(struct bytes *out, const struct column *column)
{
    char number[CELL_NUMBER_BYTES], mark = '\0';
    const char *cell = column->cell;
    const size_t size = cell_plain_size(cell, &mark);
    if (size > 0 && (mark == '\0' || (mark == '.' && column->decimal_mark == '.'))) {
        append_json(out, (struct json_text){cell, size});
        return true;
    }
    const bool numeric =
        cell_number(cell, column->decimal_mark, number) || (column->reads_padded && cell_padded_number(cell, number));
    const char *json = numeric ? number : cell_boolean(cell);
    if (json != NULL)
        append_text(out, json);
    return json != NULL;
}

/* False: the value is missing. */
static bool append_cell(struct conversion *self, struct column *column)
{
    const char *cell = column->cell;
    const bool verbatim = (column->roles & ROLE_TEXT) != 0, typed = !verbatim && !column->is_text;
    if (cell == NULL || cell[0] == '\0' || conversion__is_missing(self, column))
        return false;
    if (self->table.format == TABLE_LINES) {
        append_text(&self->record, cell);
        return true;
    }
    if (typed && append_typed(&self->record, column))
        return true;
    /* Whatever the other rows have, or a row would change when its file grows, and be stored twice. */
    const bool missing = !verbatim && cell_is_missing(cell);
    const bool numeric = typed && (column->numbers > 0 || column->reads_padded);
    if (missing && !numeric && !column->warned_of_markers)
        (void)table_complain(&self->table, self->table.line,
                             "warning: cells such as \"%s\" count as empty; --text-column '%s' would keep them", cell,
                             column->name);
    column->warned_of_markers |= missing;
    if (missing)
        return false;
    if (numeric && !column->warned_of_text)
        (void)table_complain(&self->table, self->table.line,
                             "warning: the column \"%s\" has numbers, but cells such as \"%.40s\" stay text; --missing "
                             "leaves them out, and --text-column makes all cells text",
                             column->name, cell);
    column->warned_of_text = true;
    cell = cell_unguarded(cell);
    append_quoted(&self->record, cell, strlen(cell));
    return true;
}

static void append_object(struct conversion *self)
{
    struct bytes *out = &self->record;
    append_text(out, "{");
    for (size_t i = 0, start = out->size; i < self->table.row_size; i++) {
        struct column *column = self->table.row[i];
        const size_t before = out->size;
        if (!conversion__stores(self, column))
            continue;
        if (column->member.size == 0) {
            append_quoted(&column->member, column->name, strlen(column->name));
            append_text(&column->member, ":");
        }
        if (before > start)
            append_text(out, ",");
        append_json(out, (struct json_text){(const char *)column->member.data, column->member.size});
        if (!append_cell(self, column))
            out->size = before;
    }
    append_text(out, "}");
}

/* An export has a value that is no object in the column "value". Such a row keeps that shape in a key that has it. */
static bool restore_bare_value(struct conversion *self, uint64_t time_ns)
{
    struct bytes *out = &self->record;
    struct json_members members = {
        .rest = {(const char *)out->data + self->value_start, out->size - self->value_start}};
    constexpr char start[] = "{\"value\":";
    if (self->keeps_bare == NULL || members.rest.size < sizeof(start) ||
        memcmp(members.rest.data, start, sizeof(start) - 1) != 0 || !json_members_next(&members))
        return true;
    const struct json_text value = members.value;
    bool bare = false;
    if (value.data[0] == '{' || json_members_next(&members))
        return true;
    if (!self->keeps_bare(self->arg, time_ns, &bare))
        return false;
    if (bare) {
        memmove(out->data + self->value_start, value.data, value.size);
        out->size = self->value_start + value.size;
    }
    return true;
}

/* printf would take a sixth of the conversion's time. */
static void append_digits(struct bytes *out, uint64_t positive)
{
    char digits[CLI_NUMBER_BYTES];
    size_t start = sizeof(digits);
    for (; positive > 0; positive /= 10)
        digits[--start] = (char)('0' + positive % 10);
    append_json(out, (struct json_text){digits + start, sizeof(digits) - start});
}

/* A file's only row gets no label, because the next such file can begin with it by chance. */
static bool may_be_cut(const struct conversion *self)
{
    return self->table.row_end == ROW_IN_CELL && self->labels_last_line && self->rows > 0 &&
           self->last_line != LAST_LINE_COMPLETE;
}

static bool emit_record(struct conversion *self, uint64_t time_ns)
{
    struct bytes *out = &self->record;
    out->size = 0;
    append_text(out, "{\"key\":");
    append_quoted(out, (const char *)self->key.data, self->key.size);
    append_text(out, ",\"object_time\":\"");
    append_digits(out, time_ns);
    append_text(out, "ns\",");
    if (may_be_cut(self))
        cli_must_status(bytes_printf(out, "\"labels\":{\"" LAST_LINE_LABEL "\":\"%08x\"},", self->checksum));
    append_text(out, "\"value\":");
    self->value_start = out->size;
    if (self->value == NULL)
        append_object(self);
    else if (!append_cell(self, self->value->column))
        append_text(out, "null");
    if (self->value == NULL && !restore_bare_value(self, time_ns))
        return false;
    append_text(out, "}\n");
    self->rises += self->rows > 0 && time_ns > self->previous_ns;
    self->falls += time_ns < self->previous_ns;
    self->previous_ns = time_ns;
    self->rows++;
    return self->emit(self->arg, (struct json_text){(const char *)out->data, out->size}, time_ns);
}

/* Is this row without a time a comment, a rule, a total, or the units below the header? */
static bool is_decoration(struct conversion *self)
{
    static const char *const totals[] = {"total", "totals", "total:", "sum", "average", "mean", "min", "max", NULL};
    const struct table *table = &self->table;
    bool is_rule = true, has_number = false, is_total = false;
    if (table->format != TABLE_CSV)
        return false;
    if (strncmp(table->row[0]->cell, "# ", 2) == 0 || (table->row[0]->cell[0] == '#' && table->row_size == 1))
        return true;
    if (strpbrk(conversion__time_text(self), "0123456789") != NULL)
        return false;
    for (size_t i = 0; i < table->row_size; i++) {
        char number[CELL_NUMBER_BYTES];
        const char *cell = table->row[i]->cell;
        is_rule &= cell[strspn(cell, "-=_* \x1a")] == '\0';
        is_total |= cell_is_one_of(cell, totals);
        has_number |= cell_number(cell, '.', number) || cell_number(cell, ',', number);
    }
    return is_rule || is_total || (self->rows == 0 && self->ignored < 3 && !has_number);
}

/* Does the row name the time column and another one? Only a repetition of the header never gets here. */
static bool is_other_header(const struct table *table)
{
    size_t times = 0, others = 0;
    for (size_t i = 0; table->format == TABLE_CSV && i < table->row_size; i++)
        for (size_t j = 0; isalpha((unsigned char)table->row[i]->cell[0]) && j < table->column_count; j++)
            if (table__same_name(table->row[i]->cell, table->columns[j]->name))
                ++*((table->columns[j]->roles & ROLE_TIME) != 0 ? &times : &others);
    return times > 0 && others > 0;
}

static bool leave_out_last_line(struct conversion *self)
{
    self->ignored++;
    (void)table_complain(
        &self->table, self->table.line,
        "left out: the last line has no line ending, and seems half written; --last-line keep stores it");
    return true;
}

/* Can the row be invalid just because the file ends in it? */
static bool is_cut_in_time_or_key(const struct conversion *self)
{
    return self->table.row_end != ROW_ENDED && self->rows > 0 && last_line_ends_in_time_or_key(&self->table) &&
           (self->last_line == LAST_LINE_BROKEN_OFF || self->last_line == LAST_LINE_AMBIGUOUS);
}

static bool leave_out(struct conversion *self, const char *why)
{
    const struct table *table = &self->table;
    if (self->rows > 0 && is_other_header(table))
        return table_complain(table, table->line, "the header changes here; import each part with --lines");
    const bool decoration = is_decoration(self), option_helps = strstr(why, "give --") != NULL;
    if (!decoration && !self->ambiguous && is_cut_in_time_or_key(self))
        return leave_out_last_line(self);
    if (!decoration && (self->ambiguous || !self->skip_invalid))
        return table_complain(
            table, table->line, "%s%s", why,
            option_helps ? "" : "; --skip-invalid leaves such rows out, and --lines selects a part of the file");
    if (self->ignored++ < REPORTS_MAX)
        (void)table_complain(table, table->line, "left out: %s", decoration ? "the row is not a reading" : why);
    return true;
}

bool conversion__is_partial(const struct conversion *self)
{
    return self->table.row_end != ROW_ENDED && self->last_line == LAST_LINE_PARTIAL;
}

/* A logger may still be writing only if both the file and its last rows are less than a day old. The last row's own
 * time may be cut. */
static bool may_still_grow(const struct conversion *self, uint64_t time_ns)
{
    const uint64_t modified_ns = self->table.activity.modified_ns, row_ns = MAX(time_ns, self->previous_ns);
    return (modified_ns != 0 ? MIN(modified_ns, row_ns) : row_ns) + DATE_DAY_NS > self->dates.now_ns;
}

/* A pipe has ended, so its last row counts. If it was a copy of a growing file, the next import completes that row.
 * A cut time or key would reach the readers of another key or time until then. */
static bool convert_last_line(struct conversion *self, uint64_t time_ns)
{
    const struct table *table = &self->table;
    const bool may_grow = may_still_grow(self, time_ns), is_pipe = table->activity.modified_ns == 0;
    if (may_grow && self->last_line == LAST_LINE_BROKEN_OFF)
        return leave_out_last_line(self);
    if (may_grow && self->last_line == LAST_LINE_AMBIGUOUS &&
        (!is_pipe || (self->rows > 0 && last_line_ends_in_time_or_key(table))))
        return table_complain(table, table->line,
                              "the last line has no line ending, and may be half written; give --last-line skip if the "
                              "file still grows, or else --last-line keep");
    if (self->last_line != LAST_LINE_COMPLETE)
        (void)table_complain(
            table, table->line,
            "warning: the last line has no line ending; if the file still grows, give --last-line skip");
    return emit_record(self, time_ns);
}

static bool convert_row(void *arg)
{
    struct conversion *self = arg;
    const struct table *table = &self->table;
    uint64_t time_ns = 0;
    if (self->labels_last_line)
        self->checksum = last_line_checksum(self->checksum, table);
    if (conversion__is_partial(self) && !is_decoration(self))
        return leave_out_last_line(self);
    self->ambiguous = false;
    const char *why = table->defect != NULL ? table->defect : conversion__read_key(self);
    if (why == NULL)
        why = conversion__read_time(self, &time_ns);
    if (why != NULL)
        return leave_out(self, why);
    if (table->format == TABLE_CSV && table->row_size < table->column_count && !self->warned_of_short_row) {
        (void)table_complain(table, table->line,
                             "warning: the row has fewer cells than the header; its last columns count as empty");
        self->warned_of_short_row = true;
    }
    return table->row_end == ROW_ENDED ? emit_record(self, time_ns) : convert_last_line(self, time_ns);
}

bool conversion_run(struct conversion *self)
{
    return table_read(&self->table, convert_row, self) &&
           (self->rows > 0 || self->ignored == 0 || table_complain(&self->table, 0, "no row is a valid reading"));
}

void conversion_deinit(struct conversion *self)
{
    bytes_free(&self->scratch);
    bytes_free(&self->record);
    bytes_free(&self->key);
    bytes_free(&self->time);
    repeated_hours_deinit(&self->repeated);
    free(self->key_parts);
    table_deinit(&self->table);
}
