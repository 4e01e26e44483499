/* Decides what one cell cannot show: the order of day and month, and each column's decimal mark. */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "cli/table/convert.h"

static void note(struct example *example, uint64_t line, const char *text)
{
    if (example->line != 0)
        return;
    example->line = line;
    (void)snprintf(example->text, sizeof(example->text), "%s", text);
}

static void survey_cell(struct column *column, uint64_t line)
{
    char with_point[CELL_NUMBER_BYTES], with_comma[CELL_NUMBER_BYTES];
    const char *text = column->cell;
    const bool point = cell_number(text, '.', with_point), comma = cell_number(text, ',', with_comma);
    column->has_numbers |= point || comma;
    if (point != comma)
        note(point ? &column->point : &column->comma, line, text);
    else if (point && strcmp(with_point, with_comma) != 0)
        note(&column->ambiguous, line, text);
}

static bool survey_row(void *arg)
{
    struct conversion *self = arg;
    const struct table *table = &self->table;
    const char *time = conversion__time_text(self);
    if (table->defect != NULL || strpbrk(time, "0123456789") == NULL)
        return true;
    const enum date_order order = date_order_shown(time);
    if (order != DATE_UNKNOWN)
        note(order == DATE_DMY ? &self->day_first : &self->month_first, table->line, time);
    for (size_t i = 0; table->format == TABLE_CSV && i < table->row_size; i++)
        if (conversion__stores(self, table->row[i]) && (table->row[i]->roles & ROLE_TEXT) == 0)
            survey_cell(table->row[i], table->line);
    return true;
}

static bool decide_date_order(struct conversion *self)
{
    const struct example *day = &self->day_first, *month = &self->month_first;
    if (self->dates.order != DATE_UNKNOWN || (day->line == 0 && month->line == 0))
        return true;
    self->dates.order = day->line != 0 ? DATE_DMY : DATE_MDY;
    return day->line == 0 || month->line == 0 ||
           table_complain(&self->table, day->line,
                          "\"%s\" has the day first, but \"%s\" in line %" PRIu64
                          " has the month first; correct the file, or give --date-order",
                          day->text, month->text, month->line);
}

/* Another column's mark can make the numbers a thousand times larger. Semicolons suggest decimal commas. */
static void borrow_mark(const struct table *table, struct column *column, char usual)
{
    const bool thousands = strchr(column->ambiguous.text, usual) == NULL;
    if (thousands && usual == '.' && table->delimiter == ';')
        return;
    column->decimal_mark = usual;
    if (thousands)
        (void)table_complain(
            table, column->ambiguous.line,
            "warning: \"%s\" in the column \"%s\" is read as thousands, because other columns have a decimal %s",
            column->ambiguous.text, column->name, usual == '.' ? "point" : "comma");
}

/* `usual`: the mark of the other columns; 0 if they show none, or both. */
static bool decide_mark(const struct table *table, struct column *column, char usual)
{
    const struct example *point = &column->point, *comma = &column->comma, *ambiguous = &column->ambiguous;
    if (point->line != 0 && comma->line != 0)
        return table_complain(table, comma->line,
                              "the column \"%s\" has \"%s\" here, but \"%s\" in line %" PRIu64
                              "; give --decimal point or comma, or --text-column",
                              column->name, comma->text, point->text, point->line);
    const bool plain = table->delimiter == ',' && strchr(ambiguous->text, '.') != NULL;
    if (comma->line != 0)
        column->decimal_mark = ',';
    else if (point->line != 0 || ambiguous->line == 0 || (plain && usual != ','))
        column->decimal_mark = '.';
    else if (!plain && usual != '\0')
        borrow_mark(table, column, usual);
    return column->decimal_mark != '\0' ||
           table_complain(
               table, ambiguous->line,
               "\"%s\" in the column \"%s\" is ambiguous: it has decimals or thousands; give --decimal point or comma",
               ambiguous->text, column->name);
}

static bool decide_marks(const struct conversion *self)
{
    const struct table *table = &self->table;
    bool points = false, commas = false;
    char usual = '\0';
    for (size_t i = 0; i < table->column_count; i++) {
        points |= strchr(table->columns[i]->point.text, '.') != NULL;
        commas |= strchr(table->columns[i]->comma.text, ',') != NULL;
        table->columns[i]->decimal_mark = self->decimal_mark;
    }
    if (points != commas)
        usual = points ? '.' : ',';
    for (size_t i = 0; self->decimal_mark == '\0' && i < table->column_count; i++)
        if (!decide_mark(table, table->columns[i], usual))
            return false;
    return true;
}

static bool has_capital(const char *text)
{
    while (*text != '\0' && !isupper((unsigned char)*text))
        text++;
    return *text != '\0';
}

static bool differ_only_in_case(const struct table *table)
{
    for (size_t i = 0; i < table->column_count; i++)
        for (size_t j = 0; j < i; j++)
            if (strcasecmp(table->columns[i]->name, table->columns[j]->name) == 0)
                return true;
    return false;
}

/* So that one command stores the same members for time,temp and for TIME,TEMP. */
static void follow_letter_case(const struct table *table)
{
    const struct named_column *time = table->named;
    while (time->role != ROLE_TIME)
        time++;
    if (has_capital(time->name) || !has_capital(time->column->name) || differ_only_in_case(table))
        return;
    (void)table_complain(table, 0, "the names are stored in lower case; --time-column '%s' would keep theirs",
                         time->column->name);
    for (size_t i = 0; i < table->column_count; i++)
        for (char *c = table->columns[i]->name; *c != '\0'; c++)
            *c = (char)tolower((unsigned char)*c);
}

bool conversion_survey(struct conversion *self)
{
    struct table *table = &self->table;
    if (!table_open(table) || !table_read(table, survey_row, self))
        return false;
    if (table->column_count == 0)
        return table_complain(table, 0, "expected one valid JSON object on each line, but found none");
    for (size_t i = 0; i < table->named_count; i++)
        if (table->named[i].column == NULL)
            return table_complain(table, 0, "no row has a member \"%s\"", table->named[i].name);
    follow_letter_case(table);
    return decide_date_order(self) && decide_marks(self);
}
