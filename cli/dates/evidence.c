#include "cli/dates/evidence.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/clock.h"

#define DIGITS      "0123456789"
#define DAY_MINUTES 1440
#define RECENT_NS   (7 * DATE_DAY_NS)

void example_note(struct example *self, uint64_t line, const char *text)
{
    if (self->line != 0)
        return;
    self->line = line;
    (void)snprintf(self->text, sizeof(self->text), "%s", text);
}

static int day_number(int year, int month, int day)
{
    return (year * 12 + month) * 31 + day;
}

static void add_reading(struct date_reading *self, int year, int month, int day)
{
    if (day < 1 || day > 31)
        return;
    const int number = day_number(year + (year < 70 ? 2000 : 1900), month, day);
    if (self->valid++ > 0)
        self->travel += (uint64_t)abs(number - self->previous);
    self->previous = number;
    self->latest = MAX(self->latest, number);
}

/* Takes H:MM or HH:MM, and returns its minutes, or -1. */
static int take_clock(const char **text)
{
    const char *at = *text;
    const size_t digits = strspn(at, DIGITS);
    if (digits < 1 || digits > 2 || at[digits] != ':' || strspn(at + digits + 1, DIGITS) != 2)
        return -1;
    *text += digits + 3;
    return (int)(strtol(at, NULL, 10) * 60 + strtol(at + digits + 1, NULL, 10));
}

/* Newfoundland, Venezuela and the Marquesas have, or had, half hours. */
static bool is_western_offset(int minutes)
{
    return minutes % 60 == 0 ? minutes <= 720 : minutes == 150 || minutes == 210 || minutes == 270 || minutes == 570;
}

static void add_range(struct date_evidence *self, uint64_t line, const char *text)
{
    const char *at = strchr(text, ':');
    if (at == NULL || strchr(at, '-') == NULL)
        return;
    while (at > text && isdigit((unsigned char)at[-1]))
        at--;
    const int start = take_clock(&at);
    at += strspn(at, " ");
    if (start < 0 || *at++ != '-')
        return;
    const int end = take_clock(&at), length = (end - start + DAY_MINUTES) % DAY_MINUTES;
    if (end < 0)
        return;
    if (self->ranges.count++ == 0) {
        example_note(&self->ranges.first, line, text);
        self->ranges.start = start;
        self->ranges.length = length;
    }
    self->ranges.impossible_offsets += !is_western_offset(end);
    self->ranges.starts_differ |= start != self->ranges.start;
    self->ranges.lengths_differ |= length != self->ranges.length;
}

void date_evidence_add(struct date_evidence *self, uint64_t line, const char *text)
{
    struct date_numbers date;
    const size_t mantissa = strspn(text, DIGITS ".,");
    self->rows++;
    add_range(self, line, text);
    if (mantissa > 0 && mantissa <= strlen("1.71039") && tolower((unsigned char)text[mantissa]) == 'e') {
        example_note(&self->rounded, line, text);
        self->rounded_count++;
    }
    if (!date_split(text, &date))
        return;
    if (date.long_year && !date.named_month && (date.first > 12) != (date.second > 12))
        example_note(date.first > 12 ? &self->day_first : &self->month_first, line, text);
    if (date.long_year || !date.usually_day_first)
        return;
    example_note(&self->short_year, line, text);
    self->named_months |= date.named_month;
    add_reading(&self->year_last, date.third, date.second, date.first);
    add_reading(&self->year_first, date.first, date.second, date.third);
}

/* An offset stays while the clock moves, and the end of an interval moves with it. */
static bool has_intervals(const struct date_evidence *self, bool has_zone)
{
    const bool brief = self->ranges.length > 0 && self->ranges.length <= 60;
    return self->ranges.impossible_offsets > 0 ||
           (!self->ranges.lengths_differ && (self->ranges.starts_differ || (has_zone && brief)));
}

static int day_at(uint64_t time_ns)
{
    const time_t seconds = (time_t)(time_ns / NS_PER_S);
    struct tm day = {0};
    (void)gmtime_r(&seconds, &day);
    return day_number(day.tm_year + 1900, day.tm_mon + 1, day.tm_mday);
}

static bool ends_when_written(const struct date_reading *reading, uint64_t written_ns)
{
    return reading->latest >= day_at(written_ns - MIN(written_ns, RECENT_NS)) &&
           reading->latest <= day_at(written_ns + DATE_DAY_NS);
}

/* For a single day, or the same day of several months, whose sequence fits both orders. */
static bool place_year_without_sequence(const struct date_evidence *self, int tomorrow, struct date_format *format)
{
    const struct date_reading *last = &self->year_last, *first = &self->year_first;
    if (first->latest > tomorrow || first->latest == last->latest || ends_when_written(last, self->written_ns))
        return true;
    if (!self->named_months && last->latest > first->latest && ends_when_written(first, self->written_ns)) {
        format->order = DATE_YMD;
        return true;
    }
    const bool starts_of_months = last->travel > 0 && last->latest % 31 == 1;
    return last->latest <= tomorrow && (self->named_months || starts_of_months);
}

/* The year is usually last. Under the wrong order, dates jump by years from day to day, and often into the future.
 * Annual readings jump too, so jumps alone prove nothing. Returns false if the user must decide. */
static bool place_year(const struct date_evidence *self, struct date_format *format)
{
    const struct date_reading *last = &self->year_last, *first = &self->year_first;
    const int tomorrow = day_at(format->now_ns + DATE_DAY_NS);
    if (first->valid != last->valid && MIN(first->valid, last->valid) == 0)
        return first->valid == 0;
    if (first->travel == last->travel)
        return place_year_without_sequence(self, tomorrow, format);
    if (first->travel > last->travel || first->valid < last->valid)
        return true;
    if (last->latest > tomorrow && first->latest <= tomorrow && first->travel > 31)
        format->order = DATE_YMD;
    return format->order == DATE_YMD || (first->latest > tomorrow && last->latest <= tomorrow);
}

static uint64_t explain(const struct example *example, const char *text, char *why, size_t why_size)
{
    (void)snprintf(why, why_size, "\"%s\" %s", example->text, text);
    return example->line;
}

uint64_t date_evidence_decide(const struct date_evidence *self, bool has_zone, struct date_format *format, char *why,
                              size_t why_size)
{
    const struct example *day = &self->day_first, *month = &self->month_first;
    if (has_intervals(self, has_zone))
        return explain(&self->ranges.first,
                       "seems to be an interval; give --time-format, such as '%Y-%m-%d %H:%M%*' for its start, or with "
                       "%z if it ends with an offset",
                       why, why_size);
    if (format->unit == NULL && self->rounded_count > self->rows / 2)
        return explain(&self->rounded, "seems rounded; export it with all digits, or give --time-unit if it is exact",
                       why, why_size);
    if (format->order != DATE_UNKNOWN)
        return 0;
    if (day->line != 0 && month->line != 0) {
        (void)snprintf(why, why_size,
                       "\"%s\" has the day first, but \"%s\" in line %" PRIu64
                       " has the month first; correct the file, or give --date-order",
                       day->text, month->text, month->line);
        return day->line;
    }
    if (day->line != 0 || month->line != 0)
        format->order = day->line != 0 ? DATE_DMY : DATE_MDY;
    else if (!place_year(self, format))
        return explain(&self->short_year, "can have the year first or last; give --date-order ymd or dmy", why,
                       why_size);
    return 0;
}
