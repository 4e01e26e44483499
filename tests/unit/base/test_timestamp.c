#include <criterion/criterion.h>
#include <string.h>

#include "core/base/clock.h"
#include "tests/unit/base/timestamp_examples.h"

static char message[TIMESTAMP_ERROR_BYTES];

static struct timestamp parsed(const char *text)
{
    struct timestamp time = {0};
    cr_assert_null(timestamp_parse(text, strlen(text), &time), "%s", text);
    return time;
}

Test(timestamp, accepts_the_examples)
{
    for (size_t i = 0; i < sizeof(accepted) / sizeof(accepted[0]); i++) {
        struct timestamp time = parsed(accepted[i].text);
        cr_assert(time.ns == accepted[i].ns && time.form == accepted[i].form, "%s gave %lu", accepted[i].text, time.ns);
    }
}

Test(timestamp, refuses_the_examples_with_their_cause_and_leaves_the_result_alone)
{
    struct timestamp time = {.ns = 42};
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        const char *why = timestamp_parse(refused[i].text, strlen(refused[i].text), &time);
        cr_assert(why != NULL && strstr(why, refused[i].message) != NULL, "%s: %s", refused[i].text, why);
    }
    cr_assert_not_null(timestamp_parse("2026-11-23T02:40:00Z\0", 21, &time), "a zero byte is no end");
    cr_assert_eq(time.ns, 42);
}

Test(timestamp, a_json_number_is_nanoseconds_or_decimal_seconds)
{
    json_t *values = json_loads("[1795401600123456789, 1795401600.123, \"5ms\", 1.8e18, -1, true]", 0, NULL);
    const uint64_t expected[] = {1795401600123456789, 1795401600123000000, 5 * NS_PER_MS, 0, 0, 0};
    for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++) {
        struct timestamp time = {0};
        const char *why = timestamp_from_json(json_array_get(values, i), &time);
        cr_assert((why == NULL) == (expected[i] != 0) && time.ns == expected[i], "case %zu", i);
    }
    json_decref(values);
}

Test(timestamp, a_commit_time_in_a_coarse_unit_is_refused_and_the_unit_is_named)
{
    static const char *const cases[][2] = {{"1795401600", "looks like seconds"},
                                           {"1795401600123", "write \"1795401600123ms\""},
                                           {"1795401600123456", "looks like microseconds"},
                                           {"1795401600ms", "1970-01-21T18:43:21Z"},
                                           {"90s", "check its unit"},
                                           {"1.5", "check its unit"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert_not(timestamp_check_commit(parsed(cases[i][0]), message), "%s", cases[i][0]);
        cr_assert_not_null(strstr(message, cases[i][1]), "%s", message);
    }
}

Test(timestamp, the_ways_to_say_from_the_beginning_remain_commit_times)
{
    static const char *const cases[] = {"0", "1", "1000000000", "1970-01-02T00:00:00Z", "10000000000000000"};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        cr_assert(timestamp_check_commit(parsed(cases[i]), message), "%s: %s", cases[i], message);
}

Test(timestamp, the_unit_of_a_pool_applies_to_small_numbers_without_one)
{
    static const struct {
        const char *text;
        uint64_t unit_ns, ns; /* 0 ns: refused */
        const char *message;
    } cases[] = {{"1795401600", 0, 1795401600 * NS_PER_S, NULL},
                 {"1795401600123", 0, 1795401600123 * NS_PER_MS, NULL},
                 {"1795401600123456", 0, 1795401600123456 * NS_PER_US, NULL},
                 {"1000000000", 0, 1000000000, NULL},
                 {"1795314600", 0, 1795314600 * NS_PER_S, NULL},
                 {"1795314599", 0, 0, "write \"1795314599s\""},
                 {"1795487400000", 0, 1795487400 * NS_PER_S, NULL},
                 {"1795487400001", 0, 0, "write \"1795487400001ms\""},
                 {"4294967296", 0, 0, "has no unit"},
                 {"9999999999999999", 0, 0, "for a relative clock)"},
                 {"5000", 0, 5000, NULL},
                 {"1795401600123", 1, 1795401600123, NULL},
                 {"1795401600123ns", 0, 1795401600123, NULL},
                 {"1795401600123", NS_PER_MS, 1795401600123 * NS_PER_MS, NULL},
                 {"5000", NS_PER_MS, 5 * NS_PER_S, NULL},
                 {"5s", NS_PER_MS, 5 * NS_PER_S, NULL},
                 {"1795401600123456789", NS_PER_S, 1795401600123456789, NULL},
                 {"1.5", NS_PER_S, 1500 * NS_PER_MS, NULL},
                 {"1.5", NS_PER_MS, 0, "add the unit"},
                 {"1795401600123", NS_PER_S, 0, "after the year 2262"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t ns = 0;
        bool good = timestamp_event(parsed(cases[i].text), cases[i].unit_ns, 1795401000 * NS_PER_S, &ns, message);
        cr_assert(good == (cases[i].ns != 0) && (!good || ns == cases[i].ns), "case %zu", i);
        cr_assert(cases[i].message == NULL ? message[0] == '\0' : strstr(message, cases[i].message) != NULL, "%s",
                  message);
    }
}

Test(timestamp, an_uptime_in_nanoseconds_is_no_unix_time)
{
    const uint64_t now_ns = 1795401000 * NS_PER_S;
    uint64_t ns = 0, taken = 0;
    for (uint64_t uptime = NS_PER_S + 1; uptime < 3600 * NS_PER_S; uptime += 40 * NS_PER_MS)
        taken += timestamp_event((struct timestamp){.ns = uptime}, 0, now_ns, &ns, message);
    cr_assert_leq(taken, 5); /* of 90,000 frames */
    taken = 0;
    for (uint64_t uptime = 3600 * NS_PER_S; uptime < TIMESTAMP_SMALL; uptime += 60 * NS_PER_S)
        taken += timestamp_event((struct timestamp){.ns = uptime}, 0, now_ns, &ns, message);
    cr_assert_leq(taken, 3); /* of 166,000 readings */
}
