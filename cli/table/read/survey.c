/* The first pass over a file decides what one cell cannot show. */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "cli/table/convert.h"
#include "cli/table/read/column_type.h"

#define JSON_ADVICE "if the file is one JSON document, select its rows first, as with jq -c '.data[]'"

struct survey {
    struct conversion *conversion;
    struct date_evidence dates;
    struct last_line last_line;
    uint64_t early_rows, early_line; /* above the header; the first of them */
};

static bool survey_row(void *arg)
{
    struct survey *survey = arg;
    struct conversion *self = survey->conversion;
    const struct table *table = &self->table;
    const char *time = conversion__time_text(self);
    if (table->row_end != ROW_ENDED && self->last_line == LAST_LINE_UNKNOWN)
        self->last_line = last_line_judge(&survey->last_line, table);
    if (table->defect != NULL || conversion__is_partial(self) || strpbrk(time, "0123456789") == NULL)
        return true;
    if (self->pattern.text == NULL && self->start_ns == 0)
        date_evidence_add(&survey->dates, table->line, time);
    if (table->format != TABLE_CSV || time[0] == '#')
        return true;
    last_line_learn(&survey->last_line, table);
    for (size_t i = 0; i < table->row_size; i++) {
        struct column *column = table->row[i];
        if (conversion__stores(self, column) && (column->roles & ROLE_TEXT) == 0 &&
            !conversion__is_missing(self, column))
            column_type_learn(column, table->line);
    }
    return true;
}

/* In a sorted file, or in the tail of a log that repeats its header, rows come before the header. */
static bool survey_title(void *arg)
{
    struct survey *survey = arg;
    struct conversion *self = survey->conversion;
    const struct table *table = &self->table;
    if (table->defect == NULL && table->row_size == table->column_count && conversion__has_time(self) &&
        survey->early_rows++ == 0)
        survey->early_line = table->line;
    return true;
}

static bool check_titles(struct survey *survey)
{
    struct table *table = &survey->conversion->table;
    if (!table_read_titles(table, survey_title, survey))
        return false;
    if (survey->early_rows > 0)
        (void)table_complain(table, survey->early_line,
                             "warning: %" PRIu64 " lines above the header look like rows, but are left out; to import "
                             "them, give the header's names with --columns",
                             survey->early_rows);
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
    const uint64_t modified_ns = table->activity.modified_ns;
    struct survey survey = {.conversion = self,
                            .dates.written_ns = modified_ns != 0 ? modified_ns : self->dates.now_ns};
    if (!table_open(table) || !table_read(table, survey_row, &survey))
        return false;
    if (table->column_count == 0)
        return table_complain(table, 0, "expected one valid JSON object on each line, but found none; " JSON_ADVICE);
    bool has_all = true;
    for (size_t i = 0; i < table->named_count; i++)
        if (table->named[i].column == NULL)
            has_all = table_complain(table, 0, "no row has a member \"%s\"; " JSON_ADVICE, table->named[i].name);
    if (!has_all)
        return false;
    follow_letter_case(table);
    const enum date_order given = self->dates.order;
    const uint64_t line =
        date_evidence_decide(&survey.dates, self->has_zone, &self->dates, self->problem, sizeof(self->problem));
    if (line != 0)
        return table_complain(table, line, "%s", self->problem);
    self->order_guessed = self->dates.order != given;
    if (self->order_guessed && self->dates.order == DATE_YMD)
        (void)table_complain(table, survey.dates.short_year.line,
                             "warning: \"%s\" is read with the year first; give --date-order if that is wrong",
                             survey.dates.short_year.text);
    return check_titles(&survey) && column_types_decide(table, self->decimal_mark) && conversion__survey_days(self) &&
           conversion__survey_order(self);
}
