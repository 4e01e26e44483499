#include "video/files/name_time.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS "0123456789"
#define SECOND INT64_C(1000000000)
#define HOUR_S 3600

/* Consumes up to `separators` other characters and a number of so many digits, if it is in the range. */
static bool take(const char **at, size_t separators, size_t digits, int low, int high, int *out)
{
    const size_t skipped = strcspn(*at, DIGITS);
    const char *number = *at + skipped;
    if (skipped > separators || strspn(number, DIGITS) < digits)
        return false;
    int value = 0;
    for (size_t i = 0; i < digits; i++)
        value = 10 * value + number[i] - '0';
    if (value < low || value > high)
        return false;
    *out = value;
    *at = number + digits;
    return true;
}

static bool take_date(const char **at, struct tm *out)
{
    int year = 0, month = 0, day = 0;
    if (!take(at, 0, 4, 1990, 2099, &year) || !take(at, 1, 2, 1, 12, &month) || !take(at, 1, 2, 1, 31, &day))
        return false;
    *out = (struct tm){.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
    return timegm(out) > 0 && out->tm_mday == day;
}

static bool is_word(const char *at, const char *word)
{
    return strncasecmp(at, word, strlen(word)) == 0 && !isalpha((unsigned char)at[strlen(word)]);
}

/* Only ISO 8601 has a negative offset, because elsewhere it looks like a serial number. */
static bool read_zone(const char *at, bool iso, int *out_offset_s)
{
    const int sign = *at == '+' ? 1 : *at == '-' && iso ? -1 : 0;
    int hours = 0, minutes = 0;
    if (is_word(at, "Z") || is_word(at + strspn(at, " _-"), "UTC"))
        return true;
    if (sign == 0 || !take(&at, 1, 2, 0, 14, &hours) || !take(&at, 1, 2, 0, 45, &minutes) || minutes % 15 != 0 ||
        isdigit((unsigned char)*at) || (sign < 0 && hours == 0))
        return false;
    *out_offset_s = sign * (hours * HOUR_S + minutes * 60);
    return true;
}

static time_t from_local(struct tm fields, time_t modified)
{
    struct tm summer = fields, winter = fields;
    summer.tm_isdst = 1;
    winter.tm_isdst = 0;
    fields.tm_isdst = -1;
    const time_t first = mktime(&summer), second = mktime(&winter);
    if (summer.tm_isdst == 1 && winter.tm_isdst == 0 && first < second)
        return modified > second && modified <= second + HOUR_S ? second : first;
    return mktime(&fields);
}

/* The time of day at `at`, which must end within the file's `name`. */
static bool read_time(const char *at, const char *name, struct tm fields, time_t modified, struct name_time *out)
{
    const bool iso = *at == 'T', alone = at == name;
    int milliseconds = 0, offset_s = 0;
    if (!take(&at, alone ? SIZE_MAX : strlen(" at "), 2, 0, 23, &fields.tm_hour))
        return false;
    const bool separated = !isdigit((unsigned char)*at);
    if (!take(&at, 1, 2, 0, 59, &fields.tm_min))
        return false;
    const bool has_seconds = take(&at, separated, 2, 0, 59, &fields.tm_sec);
    if (has_seconds && strspn(at + (*at == '.'), DIGITS) % 3 == 0 && take(&at, *at == '.', 3, 0, 999, &milliseconds))
        at += strspn(at, DIGITS);
    /* Four digits could be a serial number, or minutes and seconds. */
    if (at <= name || isdigit((unsigned char)*at) || (!has_seconds && (!separated || alone)))
        return false;
    const char *word = at + strspn(at, " _-\u202f");
    if (fields.tm_hour <= 12 && (is_word(word, "AM") || is_word(word, "PM")))
        fields.tm_hour = fields.tm_hour % 12 + 12 * is_word(word, "PM");
    out->local = !read_zone(at, iso, &offset_s);
    out->ns = (out->local ? from_local(fields, modified) : timegm(&fields) - offset_s) * SECOND +
              milliseconds * (SECOND / 1000);
    out->resolution_ns = has_seconds ? SECOND : 60 * SECOND;
    return true;
}

static const char *next_number(const char *at)
{
    at += strspn(at, DIGITS);
    return at + strcspn(at, DIGITS);
}

/* Seconds or milliseconds since 1970, from 2001 to 2033. Later ones look like dates. */
static bool read_epoch(const char *at, struct name_time *out)
{
    const size_t digits = strspn(at, DIGITS);
    if (*at != '1' || (digits != 10 && digits != 13))
        return false;
    *out = (struct name_time){.ns = strtoll(at, NULL, 10) * (digits == 10 ? SECOND : SECOND / 1000),
                              .resolution_ns = SECOND};
    return true;
}

bool name_time_read(const char *path, time_t modified, struct name_time *out)
{
    const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    bool found = false;
    /* The name's first time counts, because a second one is the end. Otherwise the innermost folder has the date. */
    for (const char *number = path + strcspn(path, DIGITS); *number != '\0'; number = next_number(number)) {
        const char *at = number;
        struct tm date;
        const bool dated = take_date(&at, &date);
        if (number >= name && ((dated && read_time(at, name, date, modified, out)) || read_epoch(number, out)))
            return true;
        if (dated)
            found = number < name &&
                    (read_time(name, name, date, modified, out) || read_time(at, name, date, modified, out));
    }
    return found;
}
