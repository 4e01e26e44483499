#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "tests/unit/seed.h"

Test(clock, monotonic_never_goes_back)
{
    uint64_t last = clock_monotonic_ns();
    for (int i = 0; i < 10000; i++) {
        uint64_t now = clock_monotonic_ns();
        cr_assert_geq(now, last);
        last = now;
    }
}

Test(clock, realtime_is_the_wall_clock)
{
    uint64_t now = clock_realtime_ns();
    uint64_t wall = (uint64_t)time(NULL) * NS_PER_S;
    cr_assert(now > wall - 2 * NS_PER_S && now < wall + 3 * NS_PER_S);
}

Test(hlc, is_strictly_increasing_when_the_wall_stands_or_goes_back)
{
    struct hlc clock = {0};
    cr_assert_eq(hlc_now(&clock, 1000), 1000);
    cr_assert_eq(hlc_now(&clock, 1000), 1001);
    cr_assert_eq(hlc_now(&clock, 10), 1002);
    cr_assert_eq(hlc_now(&clock, 2000), 2000);
}

Test(hlc, follows_causality)
{
    struct hlc clock = {0};
    cr_assert_eq(hlc_now(&clock, 1000), 1000);
    hlc_merge(&clock, 5000);
    cr_assert_eq(hlc_now(&clock, 1001), 5001);
    hlc_merge(&clock, 3); /* an older time changes nothing */
    cr_assert_eq(hlc_now(&clock, 1002), 5002);
}

struct example {
    const char *text;
    uint64_t ns;
};

Test(clock_text, formats_as_rfc3339_with_nine_decimals)
{
    static const struct example examples[] = {
        {"1970-01-01T00:00:00.000000000Z", 0},
        {"1970-01-01T00:00:00.000000001Z", 1},
        {"2000-02-29T23:59:59.999999999Z", UINT64_C(951868799999999999)},
        {"2026-11-23T02:40:00.000000000Z", UINT64_C(1795401600000000000)},
        {"2100-03-01T00:00:00.500000000Z", UINT64_C(4107542400500000000)},
        {"2554-07-21T23:34:33.709551615Z", UINT64_MAX},
    };
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        char text[CLOCK_TEXT_BYTES];
        clock_format_rfc3339(examples[i].ns, text);
        cr_assert_str_eq(text, examples[i].text);
    }
}

Test(clock_text, any_time_survives_the_way_there_and_back_and_agrees_with_libc)
{
    uint64_t seed = next_seed();
    struct random random;
    random_seed(&random, seed);
    for (int i = 0; i < 20000; i++) {
        uint64_t ns = random_next(&random) >> random_below(&random, 40), back = 0;
        char text[CLOCK_TEXT_BYTES], libc[CLOCK_TEXT_BYTES];
        clock_format_rfc3339(ns, text);
        cr_assert(clock_parse(text, strlen(text), &back), "seed %lu: %s", seed, text);
        cr_assert_eq(back, ns, "seed %lu: %s", seed, text);

        time_t seconds = (time_t)(ns / NS_PER_S);
        struct tm tm;
        gmtime_r(&seconds, &tm);
        strftime(libc, sizeof(libc), "%Y-%m-%dT%H:%M:%S.", &tm);
        cr_assert_eq(strncmp(text, libc, strlen(libc)), 0, "seed %lu: %s is not %s", seed, text, libc);
    }
}
