#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/local_time.h"

static uint64_t instant(const char *text)
{
    uint64_t ns = 0;
    cr_assert(clock_parse(text, strlen(text), &ns), "%s", text);
    return ns;
}

static void follows(const char *time, const char *zone_name, const char *after, const char *expected)
{
    struct time_zone zone;
    uint32_t second = 0;
    char found[CLOCK_TEXT_BYTES];
    cr_assert(time_of_day_parse(time, &second) && time_zone_find(zone_name, &zone));
    const uint64_t next = time_of_day_next(second, &zone, instant(after));
    clock_format_rfc3339(next, found);
    cr_assert_eq(next, instant(expected), "%s in %s after %s is %s", time, zone_name, after, found);
}

Test(local_time, the_next_time_is_strictly_later)
{
    follows("06:00", "UTC", "2027-01-03T05:59:59.999Z", "2027-01-03T06:00:00Z");
    follows("06:00", "UTC", "2027-01-03T06:00:00Z", "2027-01-04T06:00:00Z");
    follows("0:00:30", "+05:30", "2027-01-03T18:30:00Z", "2027-01-03T18:30:30Z");
    follows("23:59:59", "Pacific/Honolulu", "2027-01-03T00:00:00Z", "2027-01-03T09:59:59Z");
}

Test(local_time, it_follows_daylight_saving_time)
{
    follows("06:00", "Europe/Berlin", "2027-03-27T05:00:00Z", "2027-03-28T04:00:00Z");
    follows("06:00", "Europe/Berlin", "2027-10-30T04:00:00Z", "2027-10-31T05:00:00Z");
}

Test(local_time, a_skipped_time_is_the_moment_of_the_jump)
{
    follows("02:30", "Europe/Berlin", "2027-03-27T01:30:00Z", "2027-03-28T01:00:00Z");
    follows("02:30", "Europe/Berlin", "2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z");
    follows("00:00", "America/Havana", "2024-03-09T05:00:00Z", "2024-03-10T05:00:00Z");
}

Test(local_time, a_repeated_time_counts_once)
{
    follows("02:30", "Europe/Berlin", "2027-10-30T00:30:00Z", "2027-10-31T00:30:00Z");
    follows("02:30", "Europe/Berlin", "2027-10-31T00:30:00Z", "2027-11-01T01:30:00Z");
    follows("02:30", "Europe/Berlin", "2027-10-31T01:10:00Z", "2027-11-01T01:30:00Z");
}

Test(local_time, every_day_of_a_year_has_one)
{
    static const char *const zones[] = {"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Africa/Cairo"};
    for (size_t i = 0; i < sizeof(zones) / sizeof(zones[0]); i++)
        for (uint32_t second = 0; second < 86400; second += 900) {
            struct time_zone zone;
            cr_assert(time_zone_find(zones[i], &zone));
            const uint64_t first = time_of_day_next(second, &zone, instant("2025-01-10T00:00:00Z"));
            uint64_t time = first;
            for (int day = 0; day < 365; day++)
                time = time_of_day_next(second, &zone, time);
            cr_assert_eq(time - first, NS_PER_S * 86400 * 365, "second %u in %s", second, zones[i]);
        }
}

Test(local_time, without_a_zone_it_is_the_machines)
{
    cr_assert_eq(setenv("TZ", "Asia/Tokyo", 1), 0);
    cr_assert_eq(time_of_day_next(0, NULL, instant("2027-01-03T00:00:00Z")), instant("2027-01-03T15:00:00Z"));
}

Test(local_time, the_machines_zone_can_be_a_posix_rule)
{
    constexpr uint32_t half_past_two = 9000;
    cr_assert_eq(setenv("TZ", "JST-9", 1), 0);
    cr_assert_eq(time_of_day_next(0, NULL, instant("2027-01-03T00:00:00Z")), instant("2027-01-03T15:00:00Z"));
    cr_assert_eq(setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1), 0);
    struct time_zone berlin;
    cr_assert(time_zone_find("Europe/Berlin", &berlin));
    for (uint64_t day = 0, time = instant("2027-01-01T00:00:00Z"); day < 365; day++) {
        const uint64_t next = time_of_day_next(half_past_two, &berlin, time);
        cr_assert_eq(time_of_day_next(half_past_two, NULL, time), next, "day %llu", (unsigned long long)day);
        time = next;
    }
}

Test(local_time, other_texts_are_refused)
{
    static const char *const times[] = {"",       "6",     "6:0",   "24:00",  "06:60",     "06:00:60", "06:00:",
                                        "006:00", "06.00", "-6:00", "6:00pm", "06:00:00Z", ":00"};
    static const char *const zones[] = {"Berlin", "europe/berlin", "Europe", "../zoneinfo/UTC", "/etc/localtime", ""};
    struct time_zone zone;
    uint32_t second;
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++)
        cr_assert_not(time_of_day_parse(times[i], &second), "%s", times[i]);
    for (size_t i = 0; i < sizeof(zones) / sizeof(zones[0]); i++)
        cr_assert_not(time_zone_find(zones[i], &zone), "%s", zones[i]);
}
