#include "core/base/timestamp.h"

#include <math.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "core/base/clock.h"
#include "protocol/text/time_unit.h"

#define DAY_S  86400
#define BLANKS " \t\r\n"

static const char not_a_time[] = "not a time such as 2026-11-23T02:40:00Z, 2026-11-23 03:40+01:00, 1795401600s, or "
                                 "nanoseconds since 1970";
static const char no_zone[] = "the time zone is missing; add Z for UTC, or an offset such as +01:00";
static const char no_time_of_day[] = "the time of day and the time zone are missing; add T00:00Z for midnight in UTC";
static const char no_such_time[] = "no such date, time of day or time zone";
static const char out_of_range[] = "out of range; a time must be between 1970 and 2554";
static const char decimal_out_of_range[] = "out of range as seconds; add the unit, as in 1795401600123.5ms";
static const char too_precise[] = "more precise than a nanosecond";

/* What is left of the text. */
struct cursor {
    const char *at, *end;
};

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static bool take(struct cursor *self, const char *set)
{
    bool found = self->at < self->end && is_one_of(*self->at, set);
    self->at += found;
    return found;
}

static size_t count_digits(const struct cursor *self)
{
    const char *at = self->at;
    while (at < self->end && *at >= '0' && *at <= '9')
        at++;
    return (size_t)(at - self->at);
}

/* At most 9 digits. */
static bool take_digits(struct cursor *self, size_t count, int *out)
{
    if (count_digits(self) < count)
        return false;
    for (*out = 0; count > 0; count--)
        *out = *out * 10 + (*self->at++ - '0');
    return true;
}

static bool rest_is(const struct cursor *self, const char *word)
{
    return (size_t)(self->end - self->at) == strlen(word) && strncasecmp(self->at, word, strlen(word)) == 0;
}

/* Decimals as a share of `unit_ns`. False if a digit other than 0 lies below a nanosecond. */
static bool fraction_ns(struct cursor digits, uint64_t unit_ns, uint64_t *out)
{
    for (*out = 0; digits.at < digits.end; digits.at++) {
        unit_ns /= 10;
        if (unit_ns == 0 && *digits.at != '0')
            return false;
        *out += (uint64_t)(*digits.at - '0') * unit_ns;
    }
    return true;
}

/* `digits` stays empty if there is no decimal mark. False if no digit follows the mark. */
static bool take_decimals(struct cursor *self, const char *marks, struct cursor *digits)
{
    bool marked = take(self, marks);
    *digits = (struct cursor){self->at, self->at + (marked ? count_digits(self) : 0)};
    self->at = digits->end;
    return !marked || digits->at < digits->end;
}

/* --- Numbers ----------------------------------------------------------------------------------------------------- */

static const char *parse_number(struct cursor text, struct timestamp *out)
{
    struct cursor whole = {text.at, text.at + count_digits(&text)}, decimals;
    text.at = whole.end;
    if (whole.at == whole.end || !take_decimals(&text, ".", &decimals))
        return not_a_time;
    uint64_t unit_ns = 1, ns = 0, fraction = 0;
    enum timestamp_form form = TIMESTAMP_BARE;
    if (text.at < text.end) {
        (void)take(&text, " ");
        unit_ns = time_unit_parse(text.at, (size_t)(text.end - text.at));
        form = TIMESTAMP_UNIT;
    } else if (decimals.at < decimals.end) {
        unit_ns = NS_PER_S;
        form = TIMESTAMP_DECIMAL;
    }
    if (unit_ns == 0)
        return not_a_time;
    if (!fraction_ns(decimals, unit_ns, &fraction))
        return too_precise;
    bool overflow = false;
    for (; whole.at < whole.end && !overflow; whole.at++)
        overflow = __builtin_mul_overflow(ns, 10u, &ns) || __builtin_add_overflow(ns, *whole.at - '0', &ns);
    if (overflow || __builtin_mul_overflow(ns, unit_ns, &ns) || __builtin_add_overflow(ns, fraction, &ns))
        return form == TIMESTAMP_DECIMAL ? decimal_out_of_range : out_of_range;
    *out = (struct timestamp){.ns = ns, .form = form};
    return NULL;
}

/* --- Dates ------------------------------------------------------------------------------------------------------- */

struct calendar {
    int year, month, day, hour, minute, second;
    int zone_sign, zone_hour, zone_minute;
    struct cursor decimals;
};

/* False: there is no such time. */
static bool to_seconds(const struct calendar *self, int64_t *out)
{
    struct tm date = {.tm_year = self->year - 1900, .tm_mon = self->month - 1, .tm_mday = self->day};
    const int64_t minutes =
        (self->hour - self->zone_sign * self->zone_hour) * 60 + self->minute - self->zone_sign * self->zone_minute;
    *out = timegm(&date) + minutes * 60 + self->second;
    /* timegm moves a date that does not exist to another month. */
    return self->year >= 1 && date.tm_mon == self->month - 1 && self->hour <= 23 && self->minute <= 59 &&
           self->second <= 60 && self->zone_hour <= 23 && self->zone_minute <= 59;
}

/* Two digits after `separator`, which ISO 8601's basic format leaves out. */
static bool take_field(struct cursor *text, const char *separator, bool basic, int *out)
{
    struct cursor rest = *text;
    if ((!basic && !take(&rest, separator)) || !take_digits(&rest, 2, out))
        return false;
    *text = rest;
    return true;
}

/* In a query, form encoding turns a space into a plus, and form decoding turns a plus into a space. So either may
 * stand for the other. */
static bool parse_zone(struct cursor text, struct calendar *out)
{
    bool spaced = text.end - text.at >= 2 && is_one_of(text.at[0], " +") && (text.at[1] < '0' || text.at[1] > '9');
    text.at += spaced;
    if (rest_is(&text, "Z") || rest_is(&text, "UTC") || rest_is(&text, "GMT"))
        return true;
    bool lost_plus = take(&text, " ");
    out->zone_sign = lost_plus || take(&text, "+") ? 1 : take(&text, "-") ? -1 : 0;
    if (out->zone_sign == 0 || !take_digits(&text, 2, &out->zone_hour))
        return false;
    if (text.at == text.end)
        return !lost_plus;
    (void)take(&text, ":");
    return take_digits(&text, 2, &out->zone_minute) && text.at == text.end;
}

static const char *parse_fields(struct cursor text, bool basic, struct calendar *out)
{
    if (!take_digits(&text, 4, &out->year) || !take_field(&text, "-", basic, &out->month) ||
        !take_field(&text, "-", basic, &out->day))
        return not_a_time;
    if (text.at == text.end)
        return no_time_of_day;
    if (!take(&text, "Tt +") || !take_digits(&text, 2, &out->hour) || !take_field(&text, ":", basic, &out->minute))
        return not_a_time;
    if (take_field(&text, ":", basic, &out->second) && !take_decimals(&text, ".,", &out->decimals))
        return not_a_time;
    if (text.at == text.end)
        return no_zone;
    return parse_zone(text, out) ? NULL : not_a_time;
}

static const char *parse_calendar(struct cursor text, bool basic, struct timestamp *out)
{
    struct calendar time = {.decimals = {text.at, text.at}};
    const char *error = parse_fields(text, basic, &time);
    if (error != NULL)
        return error;
    int64_t seconds = 0;
    if (!to_seconds(&time, &seconds))
        return no_such_time;
    /* A leap second ends a day of UTC. It counts as the next day's first, as in POSIX. */
    if (time.second == 60 && seconds % DAY_S != 0)
        return no_such_time;
    uint64_t ns = 0, fraction = 0;
    if (!fraction_ns(time.decimals, NS_PER_S, &fraction))
        return too_precise;
    if (__builtin_mul_overflow(seconds, NS_PER_S, &ns) || __builtin_add_overflow(ns, fraction, &ns))
        return out_of_range;
    *out = (struct timestamp){.ns = ns, .form = TIMESTAMP_CALENDAR};
    return NULL;
}

const char *timestamp_parse(const char *text, size_t size, struct timestamp *out)
{
    struct cursor rest = {text, text + size};
    while (take(&rest, BLANKS))
        ;
    while (rest.at < rest.end && is_one_of(rest.end[-1], BLANKS))
        rest.end--;
    size_t digits = count_digits(&rest);
    char next = rest.at + digits < rest.end ? rest.at[digits] : '\0';
    bool basic = digits == 8 && is_one_of(next, "Tt");
    return basic || next == '-' ? parse_calendar(rest, basic, out) : parse_number(rest, out);
}

const char *timestamp_from_json(const json_t *value, struct timestamp *out)
{
    if (json_is_string(value))
        return timestamp_parse(json_string_value(value), json_string_length(value), out);
    if (!json_is_number(value) || json_number_value(value) < 0)
        return not_a_time;
    if (json_is_integer(value)) {
        *out = (struct timestamp){.ns = (uint64_t)json_integer_value(value), .form = TIMESTAMP_BARE};
        return NULL;
    }
    double seconds = json_real_value(value);
    if (seconds >= (double)(UINT64_MAX / NS_PER_S))
        return decimal_out_of_range;
    uint64_t whole = (uint64_t)seconds, microseconds = (uint64_t)llround((seconds - (double)whole) * 1e6);
    *out = (struct timestamp){.ns = whole * NS_PER_S + microseconds * NS_PER_US, .form = TIMESTAMP_DECIMAL};
    return NULL;
}

bool clock_parse(const char *text, size_t len, uint64_t *out_ns)
{
    struct timestamp time;
    if (timestamp_parse(text, len, &time) != NULL)
        return false;
    *out_ns = time.ns;
    return true;
}

/* --- Units ------------------------------------------------------------------------------------------------------- */

static bool has_doubtful_unit(struct timestamp time)
{
    return time.form == TIMESTAMP_BARE && time.ns > NS_PER_S && time.ns < TIMESTAMP_SMALL;
}

/* The unit in which the number is closest to the present. */
static const char *likely_unit(uint64_t number, const char **suffix)
{
    bool seconds = number < 100 * NS_PER_S, milliseconds = number < 100000 * NS_PER_S;
    *suffix = seconds ? "s" : milliseconds ? "ms" : "us";
    return seconds ? "seconds" : milliseconds ? "milliseconds" : "microseconds";
}

bool timestamp_check_commit(struct timestamp time, char error[TIMESTAMP_ERROR_BYTES])
{
    if (has_doubtful_unit(time)) {
        const char *suffix = NULL, *unit = likely_unit(time.ns, &suffix);
        snprintf(error, TIMESTAMP_ERROR_BYTES,
                 "%llu looks like %s since 1970, but a number without a unit is nanoseconds; convert it, or write "
                 "\"%llu%s\"",
                 (unsigned long long)time.ns, unit, (unsigned long long)time.ns, suffix);
        return false;
    }
    if (time.form == TIMESTAMP_BARE || time.form == TIMESTAMP_CALENDAR || time.ns >= TIMESTAMP_SMALL)
        return true;
    char date[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(time.ns, date);
    snprintf(error, TIMESTAMP_ERROR_BYTES, "a number counts from 1970, so this is %.19sZ; check its unit", date);
    return false;
}

bool timestamp_parse_commit(const char *text, size_t size, uint64_t *out_ns, char error[TIMESTAMP_ERROR_BYTES])
{
    struct timestamp time = {0};
    const char *why = timestamp_parse(text, size, &time);
    if (why != NULL)
        snprintf(error, TIMESTAMP_ERROR_BYTES, "%s", why);
    if (why != NULL || !timestamp_check_commit(time, error))
        return false;
    *out_ns = time.ns;
    return true;
}

bool timestamp_needs_unit(struct timestamp time)
{
    return time.form == TIMESTAMP_DECIMAL || (time.form == TIMESTAMP_BARE && time.ns > 0 && time.ns < TIMESTAMP_SMALL);
}

/* The unit that puts the number within a day of the present, or 0. The nanoseconds of a relative clock run through
 * those numbers in under three minutes of its first four months, and are refused during all the rest. */
static uint64_t unit_of_the_present(uint64_t number, uint64_t now_ns)
{
    constexpr uint64_t near_ns = 86400 * NS_PER_S;
    for (uint64_t unit_ns = NS_PER_S; unit_ns > 1; unit_ns /= 1000)
        if (number + near_ns / unit_ns >= now_ns / unit_ns && number <= (now_ns + near_ns) / unit_ns)
            return unit_ns;
    return 0;
}

bool timestamp_event(struct timestamp time, uint64_t unit_ns, uint64_t now_ns, uint64_t *out_ns,
                     char message[TIMESTAMP_ERROR_BYTES])
{
    unsigned long long number = time.ns;
    *out_ns = time.ns;
    message[0] = '\0';
    if (unit_ns == 0 && has_doubtful_unit(time)) {
        unit_ns = time.may_be_old && time.ns <= now_ns / NS_PER_S ? NS_PER_S : unit_of_the_present(time.ns, now_ns);
        if (unit_ns == 0) {
            const char *suffix = NULL;
            (void)likely_unit(time.ns, &suffix);
            snprintf(message, TIMESTAMP_ERROR_BYTES,
                     "%llu has no unit, and is not within a day of now in any; write \"%llu%s\", or set the pool's "
                     "event_time_unit (to ns for a relative clock)",
                     number, number, suffix);
            return false;
        }
    }
    if (unit_ns == 0 || !timestamp_needs_unit(time) || (time.form == TIMESTAMP_DECIMAL && unit_ns == NS_PER_S))
        return true;
    if (time.form == TIMESTAMP_DECIMAL) {
        snprintf(message, TIMESTAMP_ERROR_BYTES,
                 "a number with decimals is in seconds, but the pool's event_time_unit is %s; add the unit",
                 time_unit_name(unit_ns));
        return false;
    }
    if (!__builtin_mul_overflow(time.ns, unit_ns, out_ns) && *out_ns <= INT64_MAX)
        return true;
    snprintf(message, TIMESTAMP_ERROR_BYTES,
             "%llu is after the year 2262 in the pool's event_time_unit, %s; add its unit", number,
             time_unit_name(unit_ns));
    return false;
}
