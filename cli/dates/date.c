/* Rewrites a time in RFC 3339, and leaves the calendar to timestamp_parse. */
#include "cli/dates/date.h"

#include <ctype.h>
#include <fnmatch.h>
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

static const char ambiguous_month[] = "the order of day and month is ambiguous; give --date-order dmy or mdy";
static const char ambiguous_year[] =
    "the order of day, month and year is ambiguous; give --date-order dmy, mdy or ymd, or --time-format";
static const char not_a_date[] =
    "it is not a time such as 2024-03-01T06:00:00Z, 01.03.2024 06:00 or Mar 1 2024 6:00 AM; "
    "--time-format reads others, as in '%Y%m%d %H.%M'";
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
    char zone_name[8];
};

/* Counts from 1; 0: none. */
static int find_name(const char *word, size_t size, const char *const *names)
{
    for (int i = 0; size >= 3 && names[i] != NULL; i++)
        if (strncasecmp(word, names[i], size) == 0)
            return i + 1;
    return 0;
}

int date__month(const char *word, size_t size)
{
    return find_name(word, size, months);
}

int date__weekday(const char *word, size_t size)
{
    return find_name(word, size, weekdays);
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
    if (is_word(text, size, "t") || date__weekday(text, size) != 0)
        return size;
    if (out->month == 0 && date__month(text, size) != 0) {
        out->month = date__month(text, size);
        return size;
    }
    if (!out->has_clock || out->zone_name[0] != '\0' || size < 3 || size > 5 ||
        strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != size || text[size] == '+' || text[size] == '-')
        return 0;
    memcpy(out->zone_name, text, size);
    return size;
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
    if (out->has_offset || size == 0 || size > 5)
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
        if (size == 0)
            return not_a_date;
    }
    if (out->has_clock && out->count == 0)
        return "the date is missing; if another column has it, give --time-column for both, or else --time-start, with "
               "--time-format for a time of day";
    return has_date(out) ? NULL : not_a_date;
}

bool date_split(const char *text, struct date_numbers *out)
{
    struct fields fields;
    if (strspn(text, DIGITS) > 2 || split(text, &fields) != NULL || fields.digits[0] > 2)
        return false;
    const bool named = fields.month != 0;
    *out = (struct date_numbers){.first = fields.numbers[0],
                                 .second = named ? fields.month : fields.numbers[1],
                                 .third = fields.numbers[fields.count - 1],
                                 .long_year = fields.digits[fields.count - 1] == 4,
                                 .usually_day_first = named || fields.dotted,
                                 .named_month = named};
    return !named || isdigit((unsigned char)text[0]);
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
        return fields.digits[2] == 4 ? ambiguous_month : ambiguous_year;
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
    memcpy(out->zone_name, fields.zone_name, sizeof(out->zone_name));
    why = parse_with(standard, out->local ? "Z" : fields.zone, &out->ns);
    out->ns += day_end && out->ns <= INT64_MAX ? DATE_DAY_NS : 0;
    return why == NULL
               ? NULL
               : "there is no such date, time of day or offset since 1970; check --date-order, or use --time-format";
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

/* Writes a number with a decimal point and no exponent. Moving the digits is exact, unlike a double. */
static bool spell_out(const char *text, char out[2 * TEXT_BYTES_MAX])
{
    const size_t whole = strspn(text, DIGITS);
    const char *fraction = text + whole + (text[whole] == '.' || text[whole] == ',');
    const size_t decimals = strspn(fraction, DIGITS);
    const char *rest = fraction + decimals;
    size_t shift = 0;
    if (*rest == 'e' || *rest == 'E') {
        rest += rest[1] == '+' ? 2 : 1;
        shift = isdigit((unsigned char)*rest) ? strtoul(rest, NULL, 10) : SIZE_MAX;
        rest += strspn(rest, DIGITS);
    }
    if (whole == 0 || *rest != '\0' || shift > 20)
        return false;
    char *at = mempcpy(out, text, whole);
    for (size_t i = 0; i < shift || i < decimals; i++) {
        if (i == shift)
            *at++ = '.';
        *at++ = i < decimals ? fraction[i] : '0';
    }
    *at = '\0';
    return true;
}

static const char *read_number(const char *number, const struct date_format *format, struct date *out)
{
    static const char *const units[] = {"s", "ms", "us", "ns"};
    const uint64_t latest = format->now_ns + 366 * DATE_DAY_NS;
    if (format->unit != NULL)
        return strcasecmp(format->unit, "excel") == 0 ? read_excel(number, out)
                                                      : parse_with(number, format->unit, &out->ns);
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (parse_with(number, units[i], &out->ns) == NULL && out->ns >= EVENT_TIME_S_MIN * NS_PER_S &&
            out->ns <= latest)
            return NULL;
    if (read_compact(number, out) && out->ns <= latest)
        return NULL;
    return "its unit is ambiguous; give --time-unit s, ms, us or ns for Unix time, or excel for a spreadsheet's days; "
           "relative times also need --time-start, and a date's digits --time-format";
}

/* timestamp_parse takes "06:00 07:00" for an offset whose plus was lost in a URL. In a file, it is an interval. */
static bool has_unsigned_offset(const char *text)
{
    const char *space = strrchr(text, ' ');
    return space != NULL && space - text > 10 && isdigit((unsigned char)space[1]);
}

const char *date_read(const char *text, const struct date_format *format, struct date *out)
{
    char number[2 * TEXT_BYTES_MAX];
    *out = (struct date){0};
    if (strlen(text) >= TEXT_BYTES_MAX)
        return not_a_date;
    if (spell_out(text, number))
        return read_number(number, format, out);
    const bool lacks_zone = strlen(text) == strlen("2024-03-01 06:00:00") && text[13] == ':' && text[16] == ':';
    if (!lacks_zone && parse_with(text, "", &out->ns) == NULL)
        return has_unsigned_offset(text) ? not_a_date : NULL;
    out->local = true;
    return parse_with(text, "Z", &out->ns) == NULL ? NULL : read_fields(text, format->order, out);
}

static uint64_t unit_ns(const char *unit)
{
    static const struct {
        const char *name;
        uint64_t ns;
    } units[] = {{"ns", 1},           {"us", NS_PER_US}, {"ms", NS_PER_MS}, {"s", NS_PER_S}, {"min", 60 * NS_PER_S},
                 {"h", DATE_HOUR_NS}, {"d", DATE_DAY_NS}};
    for (size_t i = 0; unit != NULL && i < sizeof(units) / sizeof(units[0]); i++)
        if (strcasecmp(unit, units[i].name) == 0)
            return units[i].ns;
    return 0;
}

const char *date_read_elapsed(const char *text, const char *unit, uint64_t start_ns, uint64_t *out_ns)
{
    static const char not_elapsed[] = "with --time-start, it must be a number or H:MM:SS, or match a --time-format";
    char number[TEXT_BYTES_MAX], *end = NULL;
    if (strlen(text) >= sizeof(number) || text[strspn(text, DIGITS "+-.,:eE")] != '\0')
        return not_elapsed;
    (void)stpcpy(number, text);
    char *comma = strchr(number, ',');
    if (comma != NULL)
        *comma = '.';
    const bool is_clock = fnmatch(":[0-5][0-9]:[0-5][0-9]*", number + strspn(number, DIGITS), 0) == 0;
    long double count = strtold(number, &end);
    for (int i = 0; is_clock && i < 2; i++)
        count = count * 60 + strtold(end + 1, &end);
    if (end == number || *end != '\0')
        return not_elapsed;
    if (!is_clock && unit_ns(unit) == 0)
        return "its unit is unknown; give --time-unit ns, us, ms, s, min, h or d";
    const long double ns = roundl(count * (long double)(is_clock ? NS_PER_S : unit_ns(unit))) + (long double)start_ns;
    if (!(ns > 0 && ns < (long double)INT64_MAX))
        return "it must be after the start of 1970, and before 2262";
    *out_ns = (uint64_t)ns;
    return NULL;
}

bool date_lacks_order(const char *why)
{
    return why == ambiguous_month || why == ambiguous_year;
}
