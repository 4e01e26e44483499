#include "cli/dates/pattern.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/clock.h"

const char date_pattern_goes_back[] =
    "it lacks a full date, and precedes an earlier row; give --lines and --time-start for each rising part";

#define DIGITS     "0123456789"
#define DIRECTIVES "YymbBdejHIpMSfzZaAFT*%"

struct scan {
    const char *start, *at;
    int year, month, day, day_of_year, hour, minute, second, nanosecond, offset_s;
    bool afternoon;
    struct date date;
};

/* How many of the pattern's directives are among `letters`. */
static size_t count_of(const char *pattern, const char *letters)
{
    size_t count = 0;
    for (const char *at = strchr(pattern, '%'); at != NULL; at = strchr(at + 2, '%'))
        count += strchr(letters, at[1]) != NULL;
    return count;
}

const char *date_pattern_init(struct date_pattern *self, const char *text)
{
    for (const char *at = strchr(text, '%'); at != NULL; at = strchr(at + 2, '%'))
        if (at[1] == '\0' || strchr(DIRECTIVES, at[1]) == NULL)
            return "--time-format knows only %Y %y %m %b %B %d %e %j %H %I %p %M %S %f %z %Z %a %A %F %T %* and %%";
    const size_t years = count_of(text, "YyF"), months = count_of(text, "mbBjF"), days = count_of(text, "dejF");
    const size_t hours = count_of(text, "HIT"), minutes = count_of(text, "MT"), seconds = count_of(text, "ST");
    *self = (struct date_pattern){.text = text, .has_year = years > 0, .has_day = months > 0};
    if ((years | months | days | hours | minutes | seconds) > 1)
        return "--time-format has a field twice; %m is the month, %M is the minute, and %* skips text";
    if (years + months + hours == 0 || days > months || minutes > hours || seconds > minutes ||
        (hours > days && years + months > 0))
        return "--time-format lacks a field; write it as in '%d.%m.%Y %H:%M:%S'";
    return count_of(text, "I") != count_of(text, "p") ? "--time-format needs %I and %p together" : NULL;
}

static bool take_digits(struct scan *self, size_t least, size_t most, int *out)
{
    size_t size = 0;
    for (*out = 0; size < most && isdigit((unsigned char)*self->at); size++)
        *out = *out * 10 + (*self->at++ - '0');
    return size >= least;
}

/* A field that touches another one needs all its digits: 2024111 could be in January or November. */
static bool take_field(struct scan *self, size_t width, int *out)
{
    const bool touches = self->at > self->start && isdigit((unsigned char)self->at[-1]);
    return take_digits(self, touches ? width : 1, width, out);
}

static bool take_fraction(struct scan *self)
{
    const size_t digits = strspn(self->at, DIGITS);
    const bool good = take_digits(self, 1, 9, &self->nanosecond);
    for (size_t i = digits; i < 9; i++)
        self->nanosecond *= 10;
    return good;
}

static bool take_offset(struct scan *self)
{
    const char sign = *self->at;
    int hours = 0, minutes = 0;
    if (sign != 'Z' && sign != '+' && sign != '-')
        return false;
    self->at++;
    self->date.local = false;
    if (sign == 'Z')
        return true;
    if (!take_digits(self, 1, 2, &hours))
        return false;
    self->at += *self->at == ':';
    if (isdigit((unsigned char)*self->at) && !take_digits(self, 2, 2, &minutes))
        return false;
    self->offset_s = (sign == '-' ? -60 : 60) * (hours * 60 + minutes);
    return hours < 24 && minutes < 60;
}

static bool take_word(struct scan *self, char directive)
{
    const char *word = self->at;
    while (isalpha((unsigned char)*self->at))
        self->at++;
    const size_t size = (size_t)(self->at - word);
    char *zone = self->date.zone_name;
    switch (tolower(directive)) {
    case 'a':
        return date__weekday(word, size) != 0;
    case 'b':
        self->month = date__month(word, size);
        return self->month != 0;
    case 'p':
        self->afternoon = strncasecmp(word, "pm", 2) == 0;
        return size == 2 && (self->afternoon || strncasecmp(word, "am", 2) == 0);
    default:
        if (size == 0 || size >= sizeof(self->date.zone_name))
            return false;
        *(char *)mempcpy(zone, word, size) = '\0';
        self->date.local &= strcmp(zone, "Z") != 0 && strcmp(zone, "UTC") != 0 && strcmp(zone, "GMT") != 0;
        return true;
    }
}

/* Loggers write 06:10 as the number 610. */
static bool take_packed_clock(struct scan *self, bool has_seconds)
{
    int number = 0;
    const bool good = take_field(self, has_seconds ? 6 : 4, &number);
    if (has_seconds) {
        self->second = number % 100;
        number /= 100;
    }
    self->hour = number / 100;
    self->minute = number % 100;
    return good;
}

static bool match(struct scan *self, const char *pattern);

/* `next` follows the directive in the pattern. */
static bool take_directive(struct scan *self, char directive, char next)
{
    bool good = false;
    switch (directive) {
    case 'Y':
        return take_digits(self, 4, 4, &self->year);
    case 'y':
        good = take_field(self, 2, &self->year);
        self->year += self->year < 70 ? 2000 : 1900;
        return good;
    case 'm':
        return take_field(self, 2, &self->month);
    case 'd':
    case 'e':
        return take_field(self, 2, &self->day);
    case 'j':
        return take_field(self, 3, &self->day_of_year) && self->day_of_year > 0;
    case 'H':
        return take_field(self, 2, &self->hour);
    case 'I':
        good = take_field(self, 2, &self->hour) && self->hour >= 1 && self->hour <= 12;
        self->hour %= 12;
        return good;
    case 'M':
        return take_field(self, 2, &self->minute);
    case 'S':
        return take_field(self, 2, &self->second);
    case 'f':
        return take_fraction(self);
    case 'z':
        return take_offset(self);
    case 'F':
        return match(self, "%Y-%m-%d");
    case 'T':
        return match(self, "%H:%M:%S");
    case '*':
        self->at = strchrnul(self->at, next);
        return true;
    case '%':
        return *self->at++ == '%';
    default:
        return take_word(self, directive);
    }
}

static bool match(struct scan *self, const char *pattern)
{
    bool good = true;
    for (size_t size = 0; good && *pattern != '\0'; pattern += size) {
        size = 1;
        if (*pattern == ' ') {
            self->at += strspn(self->at, " \t");
        } else if (*pattern != '%') {
            good = *self->at++ == *pattern;
        } else if (strncmp(pattern, "%H%M", 4) == 0) {
            size = strncmp(pattern + 4, "%S", 2) == 0 ? 6 : 4;
            good = take_packed_clock(self, size == 6);
        } else {
            size = 2;
            good = take_directive(self, pattern[1], pattern[2]);
        }
    }
    return good;
}

/* The local time, read as UTC. */
static const char *compose(const struct scan *self, uint64_t *out_ns)
{
    const bool ordinal = self->day_of_year > 0;
    struct tm day = {
        .tm_year = self->year - 1900, .tm_mon = self->month - 1, .tm_mday = ordinal ? self->day_of_year : self->day};
    const time_t midnight = timegm(&day);
    const int seconds = ((self->hour + 12 * self->afternoon) * 60 + self->minute) * 60 + self->second;
    const uint64_t clock_ns = (uint64_t)seconds * NS_PER_S + (uint64_t)self->nanosecond;
    if (day.tm_year != self->year - 1900 || (!ordinal && day.tm_mon != self->month - 1) || self->minute > 59 ||
        self->second > 59 || clock_ns > DATE_DAY_NS)
        return "there is no such date or time of day; check --time-format";
    *out_ns = (uint64_t)midnight * NS_PER_S + clock_ns;
    return self->year < 1970 || self->year > 2261 ? "it must be after the start of 1970, and before 2262" : NULL;
}

/* A time that falls by more than half a day or year is in the next one. Daylight saving time may take back an hour. */
static const char *complete(struct date_pattern *self, struct scan *scan)
{
    /* 24:00 still belongs to the day that it ends. */
    const time_t latest = (time_t)((self->latest_ns - (self->has_read && scan->hour == 24)) / NS_PER_S);
    uint64_t *ns = &scan->date.ns;
    struct tm known = {0};
    (void)gmtime_r(&latest, &known);
    scan->year = known.tm_year + 1900;
    if (!self->has_day)
        scan->day_of_year = known.tm_yday + 1;
    const char *why = compose(scan, ns);
    if (why == NULL && *ns + (self->has_day ? 183 * DATE_DAY_NS : DATE_DAY_NS / 2) < self->latest_ns) {
        scan->year += self->has_day;
        why = compose(scan, ns);
        *ns += self->has_day ? 0 : DATE_DAY_NS;
    }
    if (why == NULL && self->has_read && *ns + DATE_HOUR_NS < self->latest_ns)
        why = date_pattern_goes_back;
    if (why != NULL)
        return why;
    self->latest_ns = self->has_read ? MAX(self->latest_ns, *ns) : *ns;
    self->has_read = true;
    return NULL;
}

const char *date_pattern_read(struct date_pattern *self, const char *text, struct date *out)
{
    struct scan scan = {.start = text, .at = text, .month = 1, .day = 1, .date.local = true};
    *out = (struct date){0};
    if (!match(&scan, self->text) || *scan.at != '\0')
        return "it does not match --time-format";
    const char *why = self->has_year ? compose(&scan, &scan.date.ns) : complete(self, &scan);
    *out = scan.date;
    out->ns -= (uint64_t)scan.offset_s * NS_PER_S;
    return why;
}
