#include "cli/table/convert.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "core/base/text.h"

#define REPORTS_MAX 10 /* of rows that are left out */

const char *conversion_name_column(struct conversion *self, const char *name, enum column_role role)
{
    struct table *table = &self->table;
    if (table->named_count == TABLE_NAMED_MAX || name[0] == '\0')
        return "options can name at most 64 columns, and no name can be empty";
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

/* The functions that read a row return NULL, or what is wrong with it. */
static const char *problem(struct conversion *self, const char *what, const char *text, const char *why)
{
    (void)snprintf(self->problem, sizeof(self->problem), "%s \"%.100s\": %s", what, text, why);
    return self->problem;
}

static const char *read_key(struct conversion *self)
{
    self->key.size = 0;
    append_text(&self->key, self->key_parts);
    for (size_t i = 0; i < self->table.named_count; i++) {
        const struct named_column *named = &self->table.named[i];
        if (named->role != ROLE_KEY)
            continue;
        const struct json_text part = plain_text(self, named->column);
        if (part.size == 0)
            return problem(self, "the column", named->name, "it is empty, but the key needs it");
        append_json(&self->key, part);
        append_text(&self->key, named->name + strlen(named->name) + 1);
    }
    const char *key = cli_text(&self->key), *why = text_key_error(key, self->key.size);
    return why == NULL ? NULL : problem(self, "the key", key, why);
}

/* A key's second pass through the hour begins where its time stops rising. */
static const char *choose_by_order(struct conversion *self, const uint64_t instants[2], uint64_t *out)
{
    if (self->repeated == NULL)
        self->repeated = cli_must(json_object());
    const uint64_t latest = (uint64_t)json_integer_value(json_object_get(self->repeated, cli_text(&self->key)));
    *out = instants[instants[0] <= latest];
    if (*out <= latest || self->falls > self->rises + 1 || (self->falls > 0 && self->rises == 0))
        return "it occurs twice, and the key's rows do not rise in time; give --repeated-hour first or second";
    if (json_object_set_new(self->repeated, cli_text(&self->key), json_integer((json_int_t)*out)) != 0)
        cli_must_status(SLUICE_MEMORY);
    return NULL;
}

static const char *apply_zone(struct conversion *self, uint64_t *time_ns)
{
    uint64_t instants[2];
    if (!self->has_zone)
        return "it has no time zone; give --time-zone, such as UTC, Europe/Berlin or +01:00";
    const size_t count = event_time_instants(*time_ns, instants);
    if (count == 0)
        return "the zone's clocks skip that time; if the logger ignores daylight saving time, give --time-zone as an "
               "offset";
    if (count == 2 && self->repeated_hour == REPEATED_REFUSE)
        return "it occurs twice, as daylight saving time ends; give --repeated-hour order, first or second";
    if (count == 2 && self->repeated_hour == REPEATED_ORDER)
        return choose_by_order(self, instants, time_ns);
    *time_ns = instants[count == 2 && self->repeated_hour == REPEATED_SECOND];
    return NULL;
}

static const char *read_time(struct conversion *self, uint64_t *out)
{
    struct date date;
    const char *text = conversion__time_text(self), *why = date_read(text, &self->dates, &date);
    if (text[0] == '\0')
        return "the row has no time";
    if (why == NULL && date.year_guessed && !self->warned_of_year) {
        (void)table_complain(&self->table, self->table.line,
                             "warning: \"%s\" is read with the year last; give --date-order if that is wrong", text);
        self->warned_of_year = true;
    }
    if (why == NULL && date.local)
        why = apply_zone(self, &date.ns);
    if (why == NULL && (date.ns == 0 || date.ns > INT64_MAX))
        why = "it must be after the start of 1970, and before 2262";
    *out = date.ns;
    return why == NULL ? NULL : problem(self, "the time", text, why);
}

/* False: the value is missing. */
static bool append_cell(struct conversion *self, struct column *column)
{
    char number[CELL_NUMBER_BYTES];
    const char *cell = column->cell, *json = cell;
    if (cell == NULL || cell[0] == '\0')
        return false;
    if (self->table.format == TABLE_CSV && (column->roles & ROLE_TEXT) != 0)
        json = NULL;
    else if (self->table.format == TABLE_CSV)
        json = cell_number(cell, column->decimal_mark, number) ? number : cell_boolean(cell);
    if (json != NULL) {
        append_text(&self->record, json);
        return true;
    }
    /* Whatever the other rows have, or a row would change when its file grows, and be stored twice. */
    const bool missing = (column->roles & ROLE_TEXT) == 0 && cell_is_missing(cell);
    if (missing && !column->has_numbers && !column->has_markers)
        (void)table_complain(&self->table, self->table.line,
                             "warning: cells such as \"%s\" count as empty; --text-column '%s' would keep them", cell,
                             column->name);
    column->has_markers |= missing;
    if (missing)
        return false;
    if (column->has_numbers && !column->has_text)
        (void)table_complain(&self->table, self->table.line,
                             "warning: the column \"%s\" has numbers, but cells such as \"%.40s\" stay text",
                             column->name, cell);
    column->has_text = true;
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
        append_text(out, before > start ? "," : "");
        append_quoted(out, column->name, strlen(column->name));
        append_text(out, ":");
        if (!append_cell(self, column))
            out->size = before;
    }
    append_text(out, "}");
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

static bool emit_record(struct conversion *self, uint64_t time_ns)
{
    struct bytes *out = &self->record;
    out->size = 0;
    append_text(out, "{\"key\":");
    append_quoted(out, (const char *)self->key.data, self->key.size);
    append_text(out, ",\"object_time\":\"");
    append_digits(out, time_ns);
    append_text(out, "ns\",\"value\":");
    if (self->value == NULL)
        append_object(self);
    else if (!append_cell(self, self->value->column))
        append_text(out, "null");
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

static bool leave_out(struct conversion *self, const char *why)
{
    const struct table *table = &self->table;
    if (self->rows > 0 && is_other_header(table))
        return table_complain(table, table->line, "the header changes here; split the file, and import each part");
    const bool decoration = is_decoration(self), option_helps = strstr(why, "give --") != NULL;
    const bool valid = strstr(why, "--date-order") != NULL || strstr(why, "--repeated-hour") != NULL;
    if (!decoration && (valid || !self->skip_invalid))
        return table_complain(table, table->line, "%s%s", why,
                              option_helps ? "" : "; --skip-invalid leaves such rows out");
    if (self->ignored++ < REPORTS_MAX)
        (void)table_complain(table, table->line, "left out: %s", decoration ? "the row is not a reading" : why);
    return true;
}

static bool convert_row(void *arg)
{
    struct conversion *self = arg;
    const struct table *table = &self->table;
    uint64_t time_ns = 0;
    const char *why = table->defect != NULL ? table->defect : read_key(self);
    if (why == NULL)
        why = read_time(self, &time_ns);
    if (why != NULL)
        return leave_out(self, why);
    if (table->format == TABLE_CSV && table->row_size < table->column_count && !self->warned_of_short_row) {
        (void)table_complain(table, table->line,
                             "warning: the row has fewer cells than the header; its last columns count as empty");
        self->warned_of_short_row = true;
    }
    return emit_record(self, time_ns);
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
    json_decref(self->repeated);
    free(self->key_parts);
    table_deinit(&self->table);
}
