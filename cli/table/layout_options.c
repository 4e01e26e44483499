#include "cli/table/layout_options.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/bridge/event_time.h"
#include "cli/table/convert.h"
#include "cli/table/options.h"

#define DIGITS "0123456789"

enum {
    OPTION_TIME_ZONE = 0x300,
    OPTION_TIME_FORMAT,
    OPTION_TIME_START,
    OPTION_TIME_UNIT,
    OPTION_DATE_ORDER,
    OPTION_REPEATED_HOUR,
    OPTION_FORMAT,
    OPTION_DELIMITER,
    OPTION_WIDTHS,
    OPTION_HEADER_LINE,
    OPTION_COLUMNS,
    OPTION_LINES,
    OPTION_LAST_LINE,
    OPTION_DECIMAL,
    OPTION_MISSING,
    OPTION_TEXT_COLUMN,
    OPTION_NUMBER_COLUMN,
};

static const struct argp_option options[] = {
    {NULL, 0, NULL, 0, "Times:", 1},
    {"time-zone", OPTION_TIME_ZONE, "ZONE", 0, "Zone of times that have none: Europe/Berlin, UTC, +01:00", 1},
    {"time-format", OPTION_TIME_FORMAT, "FORMAT", 0,
     "Such as '%d/%m/%Y %H.%M', for the time columns joined by spaces; %f is a fraction, and %* skips text", 1},
    {"time-start", OPTION_TIME_START, "TIME", 0, "Start of relative times, or the first date if the format has no year",
     1},
    {"time-unit", OPTION_TIME_UNIT, "UNIT", 0,
     "Unit of numeric times: s, ms, us, ns, or excel for days since 1900; of relative times also min, h, d", 1},
    {"date-order", OPTION_DATE_ORDER, "ORDER", 0, "dmy, mdy or ymd, if the dates do not show it", 1},
    {"repeated-hour", OPTION_REPEATED_HOUR, "RULE", 0,
     "For local times that occur twice: first, second, or order (of the rows)", 1},
    {NULL, 0, NULL, 0, "Layout:", 2},
    {"format", OPTION_FORMAT, "FORMAT", 0, "csv or jsonl (default: detected)", 2},
    {"delimiter", OPTION_DELIMITER, "CHAR", 0, "Delimiter of cells, or the word spaces (default: detected)", 2},
    {"widths", OPTION_WIDTHS, "N,N,...", 0, "Widths of columns that have no delimiter", 2},
    {"header-line", OPTION_HEADER_LINE, "N", 0, "Line of the header; with 0, the names are column1, column2, ...", 2},
    {"columns", OPTION_COLUMNS, "NAMES", 0, "Names of all columns: time,temp; with --header-line, of some: 1=time,4=rh",
     2},
    {"lines", OPTION_LINES, "FROM-TO", 0, "Read only these lines, such as 9-80 or 9-", 2},
    {"last-line", OPTION_LAST_LINE, "RULE", 0,
     "keep or skip a last line that has no line ending (default: keep it, unless the file seems to grow)", 2},
    {NULL, 0, NULL, 0, "Values:", 3},
    {"decimal", OPTION_DECIMAL, "MARK", 0, "point or comma (default: detected)", 3},
    {"missing", OPTION_MISSING, "VALUE", 0, "Leave out cells with this value, such as -9999; may be repeated", 3},
    {"text-column", OPTION_TEXT_COLUMN, "NAME", 0, "Keep this CSV column as text; may be repeated", 3},
    {"number-column", OPTION_NUMBER_COLUMN, "NAME", 0, "Read this CSV column as numbers, even 007; may be repeated", 3},
    {0},
};

static bool take_number(const char **text, uint64_t *out)
{
    const size_t digits = strspn(*text, DIGITS);
    if (digits == 0 || digits > 18)
        return false;
    *out = strtoull(*text, NULL, 10);
    *text += digits;
    return true;
}

/* Each of these returns NULL, or an error message. */
static const char *set_lines(struct line_range *out, const char *text)
{
    *out = (struct line_range){1, UINT64_MAX};
    (void)take_number(&text, &out->first);
    const bool good = *text++ == '-' && (*text == '\0' || take_number(&text, &out->last)) && *text == '\0';
    return good && out->first >= 1 && out->first <= out->last ? NULL
                                                              : "--lines must be a range such as 9-80, 9- or -80";
}

static const char *set_widths(struct table *table, const char *text)
{
    table->width_count = 0;
    do {
        uint64_t width = 0;
        if (!take_number(&text, &width) || width == 0 || width > UINT16_MAX || (*text != ',' && *text != '\0') ||
            table->width_count == TABLE_COLUMNS_MAX)
            return "--widths must be up to 4096 numbers from 1 to 65535, such as 19,6,6";
        table->widths[table->width_count++] = (uint16_t)width;
    } while (*text++ == ',');
    return NULL;
}

static const char *check_combination(const struct conversion *self)
{
    static const char *const long_units[] = {"min", "h", "d", NULL};
    const char *unit = self->dates.unit != NULL ? self->dates.unit : "";
    const bool has_pattern = self->pattern.text != NULL, has_start = self->start_text != NULL;
    if (has_pattern && unit[0] != '\0')
        return "--time-format and --time-unit exclude each other";
    if (has_pattern && self->pattern.has_year == has_start)
        return has_start ? "--time-start has no use if --time-format has a year"
                         : "--time-format has no year; give the first row's date with --time-start";
    if (has_start ? strcasecmp(unit, "excel") == 0 : cell_is_one_of(unit, long_units))
        return "--time-unit min, h and d need --time-start, and excel excludes it";
    if (self->table.width_count > 0 && self->table.delimiter != '\0')
        return "--widths and --delimiter exclude each other";
    return NULL;
}

static error_t finish(const struct argp_state *state, const char *why)
{
    if (why != NULL)
        argp_error(state, "%s", why);
    return 0;
}

static error_t parse_time_option(int key, const char *arg, const struct argp_state *state)
{
    struct conversion *out = state->input;
    const char *why = NULL;
    switch (key) {
    case OPTION_TIME_ZONE:
        out->has_zone = event_time_set_zone(arg);
        if (!out->has_zone)
            argp_error(state, "--time-zone must be an offset such as +01:00, or a zone of the package tzdata; got: %s",
                       arg);
        return 0;
    case OPTION_TIME_FORMAT:
        return finish(state, date_pattern_init(&out->pattern, arg));
    case OPTION_TIME_START:
        out->start_text = arg;
        return 0;
    case OPTION_TIME_UNIT:
        (void)table_option_choice(state, "--time-unit", arg, "s, ms, us, ns, excel, min, h, d");
        out->dates.unit = arg;
        return 0;
    case OPTION_DATE_ORDER:
        out->dates.order = table_option_choice(state, "--date-order", arg, "dmy, mdy, ymd");
        return 0;
    case OPTION_REPEATED_HOUR:
        out->repeated_hour = table_option_choice(state, "--repeated-hour", arg, "first, second, order");
        return 0;
    case ARGP_KEY_END:
        (void)finish(state, check_combination(out));
        why = out->start_text != NULL ? conversion_set_start(out, out->start_text) : NULL;
        if (why != NULL)
            argp_error(state, "--time-start %s: %s", out->start_text, why);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static error_t parse_option(int key, char *arg, struct argp_state *state)
{
    struct conversion *out = state->input;
    struct table *table = &out->table;
    const char *rest = arg;
    switch (key) {
    case OPTION_FORMAT:
        table->format = table_option_format(state, arg);
        return 0;
    case OPTION_DELIMITER:
        table->aligned = strcasecmp(arg, "spaces") == 0;
        table->delimiter = table_option_delimiter(state, table->aligned ? " " : arg);
        return 0;
    case OPTION_WIDTHS:
        return finish(state, set_widths(table, arg));
    case OPTION_HEADER_LINE:
        if (!take_number(&rest, &table->header_line) || *rest != '\0')
            argp_error(state, "--header-line must be the number of a line, or 0 for none; got: %s", arg);
        table->no_header = table->header_line == 0;
        return 0;
    case OPTION_COLUMNS:
        return finish(state, table_set_names(table, arg));
    case OPTION_LINES:
        return finish(state, set_lines(&table->lines, arg));
    case OPTION_LAST_LINE:
        out->last_line =
            table_option_choice(state, "--last-line", arg, "keep, skip") == 1 ? LAST_LINE_COMPLETE : LAST_LINE_PARTIAL;
        return 0;
    case OPTION_DECIMAL:
        out->decimal_mark = table_option_decimal(state, arg);
        return 0;
    case OPTION_MISSING:
        return finish(state, conversion_add_missing(out, arg));
    case OPTION_TEXT_COLUMN:
    case OPTION_NUMBER_COLUMN:
        return finish(state, conversion_name_column(out, arg, key == OPTION_TEXT_COLUMN ? ROLE_TEXT : ROLE_NUMBER));
    default:
        return parse_time_option(key, arg, state);
    }
}

const struct argp table_layout_argp = {.options = options, .parser = parse_option};
