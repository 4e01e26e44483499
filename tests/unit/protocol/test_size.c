#include <criterion/criterion.h>
#include <string.h>

#include "protocol/text/size.h"

Test(size, units_are_binary_unless_they_are_si_symbols)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } cases[] = {{"0", 0},
                 {"1048576", 1048576},
                 {"12B", 12},
                 {"1K", 1024},
                 {"512m", 512u << 20},
                 {"512Mi", 512u << 20},
                 {"512MiB", 512u << 20},
                 {"512 mib", 512u << 20},
                 {"1G", 1u << 30},
                 {"1.5G", 3u << 29},
                 {"0.1K", 102},
                 {"2T", UINT64_C(2) << 40},
                 {"1kB", 1000},
                 {"1 MB", 1000000},
                 {"2.5GB", 2500000000},
                 {"16383P", UINT64_C(16383) << 50},
                 {"18446744073709551615", UINT64_MAX}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t bytes = 1, again = 1;
        char text[SIZE_TEXT_BYTES];
        cr_assert(size_parse(cases[i].text, strlen(cases[i].text), &bytes), "%s", cases[i].text);
        cr_assert_eq(bytes, cases[i].bytes, "%s", cases[i].text);
        size_format(bytes, text);
        cr_assert(size_parse(text, strlen(text), &again) && again == bytes, "%s", text);
    }
}

Test(size, ambiguous_and_overflowing_sizes_are_refused)
{
    static const char *const cases[] = {"",       "G",       "-1", "+1",  "1.5",  "1.5B",   "1.G",
                                        ".5G",    "1,5G",    "1 ", "1X",  "1GG",  "1iB",    "1e9",
                                        "16384P", "0.0001K", " 1", "1G ", "0x10", "1Gbits", "18446744073709551616"};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t bytes = 0;
        cr_assert_not(size_parse(cases[i], strlen(cases[i]), &bytes), "%s", cases[i]);
    }
}
