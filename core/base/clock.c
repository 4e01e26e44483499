#include "core/base/clock.h"

#include <stddef.h>
#include <time.h>

#include "core/base/panic.h"

static uint64_t clock_read(clockid_t id)
{
    struct timespec now;
    int rc = clock_gettime(id, &now);
    ASSERT(rc == 0 && now.tv_sec >= 0);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

uint64_t clock_monotonic_ns(void)
{
    return clock_read(CLOCK_BOOTTIME);
}

uint64_t clock_realtime_ns(void)
{
    return clock_read(CLOCK_REALTIME);
}

#define DAY_S        UINT64_C(86400)
#define DAYS_TO_1970 719468u /* from 1 March of year 0 */

/* Returns the end. With snprintf, times would be a tenth of the cost of a history response. */
static char *put_field(char *out, uint64_t value, size_t digits, char separator)
{
    for (size_t i = digits; i-- > 0; value /= 10)
        out[i] = (char)('0' + value % 10);
    out[digits] = separator;
    return out + digits + 1;
}

void clock_format_rfc3339(uint64_t time_ns, char out[CLOCK_TEXT_BYTES])
{
    uint64_t seconds = time_ns / NS_PER_S;
    uint64_t days = seconds / DAY_S + DAYS_TO_1970;
    uint64_t second_of_day = seconds % DAY_S;

    uint64_t day_of_era = days % 146097;
    uint64_t year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    uint64_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    uint64_t month_from_march = (5 * day_of_year + 2) / 153;
    uint64_t day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    uint64_t month = month_from_march < 10 ? month_from_march + 3 : month_from_march - 9;
    uint64_t year = days / 146097 * 400 + year_of_era + (month <= 2);

    char *at = put_field(out, year, 4, '-'); /* UINT64_MAX lies in the year 2554 */
    at = put_field(at, month, 2, '-');
    at = put_field(at, day, 2, 'T');
    at = put_field(at, second_of_day / 3600, 2, ':');
    at = put_field(at, second_of_day / 60 % 60, 2, ':');
    at = put_field(at, second_of_day % 60, 2, '.');
    at = put_field(at, time_ns % NS_PER_S, 9, 'Z');
    *at = '\0';
}
