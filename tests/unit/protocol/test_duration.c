#include <criterion/criterion.h>

#include "protocol/text/duration.h"

#define SECOND UINT64_C(1000000000)

Test(duration, typed_forms_have_exact_values)
{
    static const struct {
        const char *text;
        uint64_t ns;
    } examples[] = {{"2", 2 * SECOND},       {"2s", 2 * SECOND},      {"25 s", 25 * SECOND},
                    {".5", SECOND / 2},      {"1e-3", 1000000},       {"+5.", 5 * SECOND},
                    {"0.29s", 290000000},    {"1.5h", 5400 * SECOND}, {"2min", 120 * SECOND},
                    {"7d", 604800 * SECOND}, {"250us", 250000},       {"18446744073709551615ns", UINT64_MAX}};
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        uint64_t ns = 0;
        cr_expect(duration_parse(examples[i].text, SECOND, &ns) && ns == examples[i].ns, "%s", examples[i].text);
    }
}

Test(duration, other_text_is_refused)
{
    static const char *const bad[] = {"",
                                      "s",
                                      "-1s",
                                      "nan",
                                      "infs",
                                      "1M",
                                      "1,5s",
                                      "1sx",
                                      "1h30m",
                                      "0.1ns",
                                      "1e-9999s",
                                      "213504d",
                                      "18446744073709551616ns"};
    uint64_t ns = 0;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_expect_not(duration_parse(bad[i], SECOND, &ns), "%s", bad[i]);
    cr_expect_not(duration_parse("7", DURATION_NEEDS_UNIT, &ns));
    cr_expect(duration_parse("0", DURATION_NEEDS_UNIT, &ns) && ns == 0);
    cr_expect_not(duration_parse_count("1500ms", SECOND, &ns));
    cr_expect(duration_parse_count("1.5m", SECOND, &ns) && ns == 90);
}

Test(duration, weeks_and_years_are_stored_as_days)
{
    static const char *const kept[] = {"w", "1.5w", "1 w", "1W", "585y", "36h"};
    char days[DURATION_TEXT_BYTES];
    uint64_t ns = 0;
    cr_expect(duration_parse("1.5 w", SECOND, &ns) && ns == 907200 * SECOND);
    cr_expect_not(duration_parse_stored("1w", 1, &ns) || duration_parse_stored("1y", 1, &ns));
    cr_expect_str_eq(duration_to_stored("2w", days), "14d");
    cr_expect_str_eq(duration_to_stored("1y", days), "365d");
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++)
        cr_expect_eq(duration_to_stored(kept[i], days), kept[i], "%s", kept[i]);
}

Test(duration, the_stored_grammar_is_that_of_the_released_nodes)
{
    static const char *const bad[] = {"", "1.5h", "1 s", " 1s", "+1s", "1us", "1ns", "1min", "1e3", "213504d"};
    uint64_t ns = 0;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_expect_not(duration_parse_stored(bad[i], 1, &ns), "%s", bad[i]);
    cr_expect(duration_parse_stored("036h", 1, &ns) && ns == 129600 * SECOND);
    cr_expect(duration_parse_stored("99999999999999999999", 1, &ns) && ns == UINT64_MAX);
    cr_expect_not(duration_parse_stored("0", DURATION_NEEDS_UNIT, &ns));
}
