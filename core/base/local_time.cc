// The C library has one time zone for the whole process, so this file uses Abseil's for all but the machine's own.
#include "core/base/local_time.h"

#include <absl/time/civil_time.h>
#include <absl/time/time.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <ctime>
#include <string>

extern "C" {
#include "core/base/timestamp.h"
}

namespace
{

constexpr int64_t SECOND = 1000000000, DAY = 86400;

std::string path_of(const char *name)
{
    return std::string(TIME_ZONE_FOLDER) + name;
}

// Abseil remembers every name that it is given, so it gets only those of files, each in one spelling.
bool is_zone_name(const char *name)
{
    struct stat file = {};
    for (const char *at = name; *at != '\0'; at++)
        if ((at == name || at[-1] == '/') && (*at < 'A' || *at > 'Z'))
            return false;
    return stat(path_of(name).c_str(), &file) == 0 && S_ISREG(file.st_mode);
}

absl::TimeZone clocks_of(const time_zone *zone)
{
    absl::TimeZone loaded = absl::FixedTimeZone(static_cast<int>(zone->offset_s));
    if (zone->name[0] != '\0')
        (void)absl::LoadTimeZone(path_of(zone->name), &loaded); // Abseil has kept it since time_zone_find
    return loaded;
}

absl::CivilSecond machine_clock_at(time_t time)
{
    struct tm fields = {};
    (void)localtime_r(&time, &fields);
    return absl::CivilSecond(fields.tm_year + 1900, fields.tm_mon + 1, fields.tm_mday, fields.tm_hour, fields.tm_min,
                             fields.tm_sec);
}

// The first instant at which the machine's clock shows that time or a later one. mktime leaves open which instant it
// takes for a time that is skipped or repeated.
time_t machine_clock_reaches(absl::CivilSecond wanted)
{
    const time_t plain = wanted - absl::CivilSecond(1970);
    const auto with_offset_of = [&](time_t other) { return other + (wanted - machine_clock_at(other)); };
    const time_t before = with_offset_of(plain - DAY), after = with_offset_of(plain + DAY);
    time_t time = std::min(before, after);
    if (machine_clock_at(time) != wanted && machine_clock_at(std::max(before, after)) == wanted)
        return std::max(before, after);
    while (machine_clock_at(time) < wanted) // the clock skips it
        time++;
    return time;
}

// Abseil takes a TZ that is a POSIX rule, such as JST-9, for UTC.
uint64_t machine_time_of_day_next(uint32_t second, time_t after)
{
    tzset();
    for (absl::CivilDay day(machine_clock_at(after));; day++) {
        const time_t time = machine_clock_reaches(absl::CivilSecond(day) + second);
        if (time > after)
            return static_cast<uint64_t>(time) * SECOND;
    }
}

bool take_colon(const char **text)
{
    return *(*text)++ == ':';
}

// Takes `digits` digits that make a number below `end`.
bool take_number(const char **text, size_t digits, uint32_t end, uint32_t *out)
{
    if (strspn(*text, "0123456789") != digits)
        return false;
    for (*out = 0; digits > 0; digits--)
        *out = *out * 10 + static_cast<uint32_t>(*(*text)++ - '0');
    return *out < end;
}

} // namespace

bool time_zone_find(const char *text, time_zone *out)
{
    *out = {};
    if (strlen(text) >= sizeof(out->name))
        return false;
    const std::string second_day = std::string("1970-01-02T00:00:00") + text;
    timestamp parsed = {};
    if (strpbrk(text, ".,") == nullptr && timestamp_parse(second_day.data(), second_day.size(), &parsed) == nullptr) {
        out->offset_s = DAY - static_cast<int64_t>(parsed.ns) / SECOND;
        return true;
    }
    absl::TimeZone loaded;
    memcpy(out->name, text, strlen(text));
    return is_zone_name(text) && absl::LoadTimeZone(path_of(text), &loaded);
}

bool time_of_day_parse(const char *text, uint32_t *out_second)
{
    uint32_t hour = 0, minute = 0, second = 0;
    if (!take_number(&text, strcspn(text, ":") == 1 ? 1 : 2, 24, &hour) || !take_colon(&text) ||
        !take_number(&text, 2, 60, &minute))
        return false;
    if (*text != '\0' && (!take_colon(&text) || !take_number(&text, 2, 60, &second) || *text != '\0'))
        return false;
    *out_second = (hour * 60 + minute) * 60 + second;
    return true;
}

uint64_t time_of_day_next(uint32_t second, const time_zone *zone, uint64_t after_ns)
{
    if (zone == nullptr)
        return machine_time_of_day_next(second, static_cast<time_t>(after_ns / SECOND));
    const absl::TimeZone clocks = clocks_of(zone);
    const absl::Time after = absl::FromUnixSeconds(static_cast<int64_t>(after_ns / SECOND));
    for (absl::CivilDay day = absl::ToCivilDay(after, clocks);; day++) {
        const absl::TimeZone::TimeInfo found = clocks.At(absl::CivilSecond(day) + second);
        const absl::Time time = found.kind == found.SKIPPED ? found.trans : found.pre;
        if (time > after)
            return static_cast<uint64_t>(absl::ToUnixSeconds(time)) * SECOND;
    }
}
