/* Rewrites a time in RFC 3339, and leaves the calendar to timestamp_parse. */
#include "cli/table/date.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/bridge/event_time.h"
#include "core/base/clock.h"
#include "core/base/timestamp.h"

#define DIGITS         "0123456789"
#define TEXT_BYTES_MAX 80
#define DAY_S          UINT64_C(86400)
#define EXCEL_1970     25569 /* in days since 1899-12-30 */
#define EXCEL_2262     132000

static const char not_a_date[] =
    "it is not a time such as 2024-03-01T06:00:00Z, 01.03.2024 06:00 or Mar 1 2024 6:00 AM";
static const char *const months[] = {"january", "february",  "march",   "april",    "may",      "june", "july",
                                     "august",  "september", "october", "november", "december", NULL};
static const char *const weekdays[] = {"monday", "tuesday",  "wednesday", "thursday",
                                       "friday", "saturday", "sunday",    NULL};

struct fields {
    int numbers[3]; /* of the date, as written */
    size_t digits[3], count;
    int month; /* if it has a name */
    bool dotted, has_clock, has_offset;
    int hour;
    char minutes[TEXT_BYTES_MAX]; /* with the seconds, from the colon on */
    char zone[TEXT_BYTES_MAX];
};

/* Counts from 1; 0: none. */
static int find_name(const char *word, size_t size, const char *const *names)
{
    for (int i = 0; size >= 3 && names[i] != NULL; i++)
        if (strncasecmp(word, names[i], size) == 0)
            return i + 1;
    return 0;
}

static bool is_word(const char *word, size_t size, const char *wanted)
{
    return size == strlen(wanted) && strncasecmp(word, wanted, size) == 0;
}

/* Each of these returns how many characters it has taken, or 0 if they make no sense. */
static size_t take_word(const char *text, struct fields *out)
{
    size_t size = 0;
    while (isalpha((unsigned char)text[size]))
        size++;
    if (is_word(text, size, "am") || is_word(text, size, "pm")) {
        const bool fits = out->hour >= 1 && out->hour <= 12;
        out->hour = out->hour % 12 + (is_word(text, size, "pm") ? 12 : 0);
        return fits ? size : 0;
    }
    if (is_word(text, size, "z") || is_word(text, size, "utc") || is_word(text, size, "gmt")) {
        if (!out->has_offset)
            out->zone[0] = 'Z';
        return size;
    }
    if (is_word(text, size, "t") || find_name(text, size, weekdays) != 0)
        return size;
    if (out->month != 0)
        return 0;
    out->month = find_name(text, size, months);
    return out->month != 0 ? size : 0;
}

static size_t take_clock(const char *text, size_t digits, struct fields *out)
{
    size_t size = strspn(text, DIGITS ":.,");
    while (!isdigit((unsigned char)text[size - 1]))
        size--;
    if (out->has_clock || digits > 2)
        return 0;
    out->has_clock = true;
    out->hour = (int)strtol(text, NULL, 10);
    memcpy(out->minutes, text + digits, size - digits);
    return size;
}

static size_t take_number(const char *text, struct fields *out)
{
    const size_t digits = strspn(text, DIGITS);
    if (text[digits] == ':' && digits <= 2)
        return take_clock(text, digits, out);
    if (out->count == 3 || digits == 3 || digits > 4)
        return 0;
    out->dotted |= out->count == 0 && text[digits] == '.';
    out->digits[out->count] = digits;
    out->numbers[out->count++] = (int)strtol(text, NULL, 10);
    return digits;
}

static size_t take_offset(const char *text, struct fields *out)
{
    const size_t size = strspn(text + 1, DIGITS ":");
    if (out->has_offset || size > 5)
        return 0;
    out->has_offset = true;
    (void)snprintf(out->zone, sizeof(out->zone), "%c%s%.*s", text[0], strspn(text + 1, DIGITS) == 1 ? "0" : "",
                   (int)size, text + 1);
    return size + 1;
}

static bool has_date(const struct fields *self)
{
    return self->count + (self->month != 0) == 3;
}

static const char *split(const char *text, struct fields *out)
{
    *out = (struct fields){0};
    if (strlen(text) >= TEXT_BYTES_MAX)
        return not_a_date;
    for (size_t size = 0; *text != '\0'; text += size) {
        if (isdigit((unsigned char)*text))
            size = take_number(text, out);
        else if (isalpha((unsigned char)*text))
            size = take_word(text, out);
        else if (out->has_clock && (*text == '+' || (*text == '-' && (has_date(out) || text[-1] == ' '))))
            size = take_offset(text, out);
        else
            size = strncmp(text, "\u202f", 3) == 0 ? 3 : strchr(" ,./-_:", *text) != NULL;
        if (size == 0 && out->has_clock && strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") >= 3)
            return "abbreviations of time zones are ambiguous; remove it and give --time-zone, or write an offset";
        if (size == 0)
            return not_a_date;
    }
    if (out->has_clock && out->count == 0)
        return "the date is missing; if another column has it, give --time-column for both";
    return has_date(out) ? NULL : not_a_date;
}

enum date_order date_order_shown(const char *text)
{
    struct fields fields;
    if (strspn(text, DIGITS) > 2 || split(text, &fields) != NULL || fields.digits[2] != 4 ||
        (fields.numbers[0] > 12) == (fields.numbers[1] > 12))
        return DATE_UNKNOWN;
    return fields.numbers[0] > 12 ? DATE_DMY : DATE_MDY;
}

static enum date_order order_of(const struct fields *fields, enum date_order given)
{
    if (fields->digits[0] == 4)
        return DATE_YMD;
    if (given != DATE_UNKNOWN)
        return given;
    const bool either = fields->digits[2] == 4 && fields->numbers[0] == fields->numbers[1];
    return fields->month != 0 || fields->dotted || either ? DATE_DMY : DATE_UNKNOWN;
}

/* `suffix` is a unit or a zone. */
static const char *parse_with(const char *text, const char *suffix, uint64_t *out)
{
    char joined[3 * TEXT_BYTES_MAX];
    struct timestamp time = {0};
    const char *end = stpcpy(stpcpy(joined, text), suffix);
    const char *why = timestamp_parse(joined, (size_t)(end - joined), &time);
    *out = time.ns;
    return why;
}

static const char *read_fields(const char *text, enum date_order given, struct date *out)
{
    struct fields fields;
    const char *why = split(text, &fields);
    if (why != NULL)
        return why;
    const enum date_order order = order_of(&fields, given);
    if (order == DATE_UNKNOWN)
        return fields.digits[2] == 4
                   ? "the order of day and month is ambiguous; give --date-order dmy or mdy"
                   : "the order of day, month and year is ambiguous; give --date-order dmy, mdy or ymd";
    const int *numbers = fields.numbers, last = numbers[fields.count - 1];
    const int month = fields.month != 0 ? fields.month : numbers[order != DATE_MDY];
    const int day = order == DATE_YMD ? last : numbers[order == DATE_MDY && fields.month == 0];
    int year = order == DATE_YMD ? numbers[0] : last;
    if (fields.digits[order == DATE_YMD ? 0 : fields.count - 1] <= 2) {
        year += year < 70 ? 2000 : 1900;
        out->year_guessed = given == DATE_UNKNOWN;
    }
    const bool day_end = fields.hour == 24 && strpbrk(fields.minutes, "123456789") == NULL;
    char standard[2 * TEXT_BYTES_MAX];
    (void)snprintf(standard, sizeof(standard), "%04d-%02d-%02dT%02d%s", year, month, day, day_end ? 0 : fields.hour,
                   fields.has_clock ? fields.minutes : ":00");
    out->local = fields.zone[0] == '\0';
    why = parse_with(standard, out->local ? "Z" : fields.zone, &out->ns);
    out->ns += day_end && out->ns <= INT64_MAX ? DAY_S * NS_PER_S : 0;
    return why;
}

static const char *read_excel(const char *number, struct date *out)
{
    char *end = NULL;
    const double days = strtod(number, &end);
    if (*end != '\0' || days < EXCEL_1970 || days > EXCEL_2262)
        return "it is not a spreadsheet's day number between 1970 and 2261";
    *out = (struct date){.ns = (uint64_t)llround((days - EXCEL_1970) * DAY_S * 1000) * NS_PER_MS, .local = true};
    return NULL;
}

/* Such as 20240301 or 202403010600. */
static bool read_compact(const char *number, struct date *out)
{
    char basic[] = "00000000T000000";
    const size_t size = strlen(number);
    if (size < 8 || size > 14 || size % 2 != 0 || strspn(number, DIGITS) != size)
        return false;
    for (size_t i = 0; i < size; i++)
        basic[i + (i >= 8)] = number[i];
    out->local = true;
    return parse_with(basic, "Z", &out->ns) == NULL;
}

static const char *read_number(const char *text, const struct date_format *format, struct date *out)
{
    static const char *const units[] = {"s", "ms", "us", "ns"};
    const uint64_t latest = format->now_ns + 366 * DAY_S * NS_PER_S;
    char number[TEXT_BYTES_MAX];
    (void)stpcpy(number, text);
    char *comma = strchr(number, ',');
    if (comma != NULL)
        *comma = '.';
    if (format->unit != NULL)
        return strcasecmp(format->unit, "excel") == 0 ? read_excel(number, out)
                                                      : parse_with(number, format->unit, &out->ns);
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (parse_with(number, units[i], &out->ns) == NULL && out->ns >= EVENT_TIME_S_MIN * NS_PER_S &&
            out->ns <= latest)
            return NULL;
    if (read_compact(number, out) && out->ns <= latest)
        return NULL;
    return "its unit is ambiguous; give --time-unit s, ms, us or ns for Unix time, or excel for a spreadsheet's days";
}

const char *date_read(const char *text, const struct date_format *format, struct date *out)
{
    const size_t digits = strspn(text, DIGITS);
    const char *rest = text + digits;
    *out = (struct date){0};
    if (strlen(text) >= TEXT_BYTES_MAX)
        return not_a_date;
    if (*rest == '.' || *rest == ',')
        rest += 1 + strspn(rest + 1, DIGITS);
    if (digits > 0 && *rest == '\0')
        return read_number(text, format, out);
    if (parse_with(text, "", &out->ns) == NULL)
        return NULL;
    out->local = true;
    return parse_with(text, "Z", &out->ns) == NULL ? NULL : read_fields(text, format->order, out);
}
